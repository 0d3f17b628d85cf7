//! `quorate silence list|show|add|end`: temporarily mutes notifications for matching alerts.

use crate::conn::{Connection, NewSilence};
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::parse_duration;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::time_arg::{Moment, parse_start};
use crate::view::{Silence, SilenceList, Stamp};
use anyhow::{Context, bail};
use std::time::Duration;

/// A shorter prefix could match an unrelated silence through a typo.
const PREFIX_DIGITS_MIN: usize = 4;
/// Maximum IDs named in an error.
const NAMED_MAX: usize = 5;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The subcommand [default: list].
    #[command(subcommand)]
    pub action: Option<Action>,
}

/// A `silence` subcommand.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Action {
    /// List active and pending silences
    List {
        /// Include recently ended silences
        #[arg(long)]
        all: bool,
    },
    /// Show a silence, even one that ended recently
    Show {
        /// Silence ID, or a unique prefix of it
        id: String,
    },
    /// Silence matching alerts; any still firing when the silence ends are notified then
    Add(Add),
    /// End a silence now
    End {
        /// Silence ID, as listed by `quorate silence list`, or a unique prefix of it
        id: String,
    },
}

/// The flags of `silence add`.
#[derive(Debug, clap::Args)]
pub(crate) struct Add {
    /// Label matchers, such as 'node="db-3"' or 'team=~"db|web"'; an alert must match all of them
    #[arg(value_name = "MATCHER", required_unless_present = "everything")]
    pub matchers: Vec<String>,
    /// Duration of the silence
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_duration)]
    pub lasts: Duration,
    /// Start time, such as 22:00, +2h or 2026-11-20T19:00:00Z [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_start, allow_hyphen_values = true)]
    pub from: Option<Moment>,
    /// Reason for the silence
    #[arg(short, long, value_name = "TEXT", default_value = "")]
    pub comment: String,
    /// Allow a silence that matches every alert or lasts more than 366 days
    #[arg(long)]
    pub everything: bool,
}

/// Runs the subcommand.
pub(crate) async fn run(args: Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    match args.action.unwrap_or(Action::List { all: false }) {
        Action::List { all } => output.show(&conn.silences(all).await?, draw)?,
        Action::Show { id } => {
            let silences = conn.silences(true).await?.silences;
            let id = full_id(&id, &silences)?;
            let silence = silences.iter().find(|silence| silence.id == id);
            let silence =
                silence.with_context(|| format!("silence `{id}` not found: see `quorate silences --all`"))?;
            output.show_row(silence, |one, marks| draw(&SilenceList { silences: one.to_vec() }, marks))?;
        }
        Action::Add(add) => {
            let silence = conn.create_silence(add.silence(conn).await?).await?;
            output.show(&SilenceList { silences: vec![silence] }, draw)?;
        }
        Action::End { id } => {
            let id = full_id(&id, &conn.silences(false).await?.silences)?;
            conn.end_silence(&id).await?;
            output.message(&format!("silence {id} ended"));
        }
    }
    Ok(0)
}

impl Add {
    async fn silence(self, conn: &Connection) -> anyhow::Result<NewSilence> {
        let Add { matchers, lasts, from, comment, everything } = self;
        let start = match from {
            Some(Moment::At(stamp)) => Some(stamp),
            // Relative times use the aggregator's clock.
            Some(moment) => conn.health("").await?.timestamp.map(|now| moment.stamp(now)),
            None => None,
        };
        Ok(NewSilence { matchers, start, lasts, comment, everything })
    }
}

/// Expands a unique prefix of a silence ID. Text that matches none is left for the aggregator to refuse.
fn full_id(text: &str, silences: &[Silence]) -> anyhow::Result<String> {
    let prefix = text.to_ascii_lowercase();
    let ids = silences.iter().map(|silence| silence.id.as_str()).filter(|id| id.starts_with(&prefix));
    match ids.take(NAMED_MAX).collect::<Vec<_>>()[..] {
        [] => Ok(text.to_owned()),
        _ if prefix.len() < PREFIX_DIGITS_MIN => {
            bail!("silence `{text}` not found: give at least four digits")
        }
        [id] => Ok(id.to_owned()),
        ref ids => bail!("`{text}` is a prefix of the silences {}: give more digits", ids.join(", ")),
    }
}

fn draw(list: &SilenceList, marks: Marks) -> Vec<Text> {
    if list.silences.is_empty() {
        return vec![Text::plain("No silences.")];
    }

    let mut table = Table::new(&[
        left("ID"),
        left("STATE"),
        left("MATCHERS"),
        left("FROM").extra(),
        left("UNTIL"),
        left("BY"),
        left("COMMENT"),
    ]);

    for silence in &list.silences {
        table.row([
            Text::plain(&silence.id),
            state(silence),
            Text::new().with(Style::Bold, matchers(silence)),
            Text::plain(shown(silence.start)),
            Text::plain(shown(silence.end)),
            Text::plain(&silence.created_by),
            Text::plain(&silence.comment),
        ]);
    }
    table.lines(marks)
}

fn state(silence: &Silence) -> Text {
    let style = if silence.state == "active" { Style::Warn } else { Style::Dim };
    Text::new().with(style, silence.state)
}

fn matchers(silence: &Silence) -> String {
    if silence.matchers.is_empty() { "all".to_owned() } else { silence.matchers.join(" ") }
}

fn shown(at: Option<Stamp>) -> String {
    at.map_or_else(|| "-".to_owned(), |at| at.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command, Format};
    use crate::command::fake::Fake;
    use crate::output::tests::captured;
    use clap::Parser;

    async fn run_command(fake: &Fake, words: &[&str], format: Format) -> (String, String) {
        let line = ["quorate", "silence"].iter().chain(words);
        let Command::Silence(args) = Cli::try_parse_from(line).unwrap().command else {
            panic!("not a silence command")
        };
        let (mut output, results, messages) = captured(format);
        run(args, &fake.serve().await, &mut output).await.unwrap();
        (results.text(), messages.text())
    }

    #[tokio::test]
    async fn renders_silence_table() {
        let (results, _) = run_command(&Fake::default(), &[], Format::Table).await;
        let expect = "\
ID    STATE    MATCHERS              FROM                      UNTIL                     BY    COMMENT
0a0a  active   node=\"db-3\"           2026-11-20T18:06:05.000Z  2026-11-20T20:06:05.000Z  ada   new disk
0b0b  pending  team=\"db\" job=\"cron\"  2026-11-20T20:06:05.000Z  2026-11-20T21:06:05.000Z  otto
";
        assert_eq!(results, expect);
        let (results, _) = run_command(&Fake::default(), &["list", "--all"], Format::Json).await;
        let json: serde_json::Value = serde_json::from_str(&results).unwrap();
        assert_eq!(json["silences"][2]["state"], "ended");
        assert_eq!(json["silences"][0]["matchers"], serde_json::json!(["node=\"db-3\""]));
    }

    #[test]
    fn expands_only_a_unique_id_prefix() {
        let silence = |id: &str| quorate_proto::v1::Silence { id: id.into(), ..Default::default() }.into();
        let silences: [Silence; 3] = ["00ff11", "00ff22", "a00ff3"].map(silence);
        for (text, expect) in [
            ("A00F", "a00ff3"),
            ("00ff11", "00ff11"),
            ("beef", "beef"),
            ("a0", "silence `a0` not found: give at least four digits"),
            ("00ff", "`00ff` is a prefix of the silences 00ff11, 00ff22: give more digits"),
        ] {
            assert_eq!(full_id(text, &silences).unwrap_or_else(|error| error.to_string()), expect);
        }
    }

    #[tokio::test]
    async fn creates_and_ends_silences() {
        let fake = Fake::default();
        let add = ["add", "node=\"db-3\"", "a=b", "--for", "2h", "--comment", "new disk"];
        let (results, _) = run_command(&fake, &add, Format::Table).await;
        assert!(results.contains("0c0c  active  node=\"db-3\" a=b  "), "{results}");
        run_command(&fake, &["add", "--everything", "--for", "1m", "--from", "-1m"], Format::Table).await;
        let (_, messages) = run_command(&fake, &["end", "0a0a"], Format::Table).await;
        assert_eq!(messages, "quorate: silence 0a0a ended\n");
        let expect = [
            "silence node=\"db-3\",a=b from None for 7200 s: new disk",
            "silence everything from Some(1795201505) for 60 s: ",
            "end silence 0a0a",
        ];
        assert_eq!(fake.calls(), expect);
    }
}
