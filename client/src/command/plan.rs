//! `quorate plan FILE…`: replays history against proposed rules and compares them with the active rules.

use crate::config::ConfigError;
use crate::conn::{Connection, PlanEvent, Planning};
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::{count, figure};
use crate::table::{Table, left, right};
use crate::text::{Style, Text};
use crate::time_arg::{Moment, parse_since};
use crate::view::{Plan, PlanRow, PlanTotals, PlannedAlert, Stamp};
use anyhow::Context;
use quorate_common::config::ConfigError as Faults;
use std::path::PathBuf;

/// Maximum number of rules, and of alerts, shown in tables; `-o json` has all of them.
const DRAWN_MAX: usize = 20;
/// Maximum size of a rule file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Proposed rule files; each replaces the loaded file of the same name, if any
    #[arg(required = true, value_name = "RULES")]
    pub files: Vec<PathBuf>,
    /// Start of the replay: 2026-11-20T19:06:00Z, Unix seconds, or a duration ago such as 7d
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = parse_since, allow_hyphen_values = true)]
    pub since: Moment,
    /// Exit with 1 if the proposed rules would have made a difference
    #[arg(long)]
    pub exit_code: bool,
}

/// Runs a plan and shows it.
pub(crate) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let files = args.files.iter().map(read).collect::<anyhow::Result<Vec<_>>>()?;
    let now = conn.health("").await?.timestamp;
    let start = now.map(|now| args.since.stamp(now));
    let made = finish(conn.plan(files, start, now).await?, output);
    let plan = tokio::select! {
        made = made => made?,
        _ = tokio::signal::ctrl_c() => anyhow::bail!("interrupted before the plan finished"),
    };
    output.show(&plan, draw)?;
    Ok(u8::from(args.exit_code && !plan.same))
}

fn read(file: &PathBuf) -> anyhow::Result<(String, String)> {
    let failed = || format!("failed to read `{}`", file.display());
    let size = std::fs::metadata(file).with_context(failed)?.len();
    anyhow::ensure!(size <= FILE_BYTES_MAX, "`{}` is larger than {FILE_BYTES_MAX} bytes", file.display());
    Ok((file.display().to_string(), std::fs::read_to_string(file).with_context(failed)?))
}

async fn finish(mut planning: Planning, output: &mut Output) -> anyhow::Result<Plan> {
    loop {
        match planning.next().await? {
            PlanEvent::Mistakes(problems) => return Err(ConfigError::from(Faults { problems }).into()),
            PlanEvent::Progress(done) => output.progress(&format!("{:.0} % replayed", done * 100.0)),
            PlanEvent::Done(plan) => {
                output.progress("");
                return Ok(*plan);
            }
        }
    }
}

fn draw(plan: &Plan, marks: Marks) -> Vec<Text> {
    let shown = |at: Option<Stamp>| at.map_or_else(|| "-".to_owned(), |at| at.to_string());
    let verdict =
        if plan.same { "These rules would have changed nothing." } else { "These rules would have changed:" };
    let mut lines = vec![
        Text::new().with(Style::Bold, verdict),
        Text::plain(format!("{} to {}", shown(plan.start), shown(plan.end))),
        Text::new(),
    ];
    lines.extend(totals(plan, marks));
    lines.extend(changes(plan, marks));
    lines.extend(
        plan.notes.iter().map(|note| Text::new().with(Style::Dim, format!("{} {note}", marks.bullet()))),
    );
    lines
}

fn totals(plan: &Plan, marks: Marks) -> Vec<Text> {
    let mut table =
        Table::new(&[left("RULE OR RECEIVER"), right("ALERTS"), right("PAGES"), right("PAGES A DAY")]);

    let pair = |before: String, after: String| {
        if before == after {
            Text::plain(after)
        } else {
            Text::plain(format!("{before} {} {after}", marks.arrow()))
        }
    };

    let mut row = |name: Text, before: &PlanTotals, after: &PlanTotals| {
        table.row([
            name,
            pair(before.alerts.to_string(), after.alerts.to_string()),
            pair(before.pages.to_string(), after.pages.to_string()),
            pair(figure(before.pages_per_day), figure(after.pages_per_day)),
        ]);
    };
    row(Text::new().with(Style::Bold, "all"), &plan.before, &plan.after);

    for PlanRow { name, before, after } in plan.rules.iter().take(DRAWN_MAX) {
        row(Text::plain(name), before, after);
    }

    for PlanRow { name, before, after } in &plan.receivers {
        row(Text::plain(format!("{} {name}", marks.arrow())), before, after);
    }
    table.lines(marks)
}

fn changes(plan: &Plan, marks: Marks) -> Vec<Text> {
    if plan.alerts.is_empty() {
        return Vec::new();
    }

    let mut table = Table::new(&[left("CHANGE"), left("ALERT"), left("FIRED"), left("ENDED")]);
    for alert in plan.alerts.iter().take(DRAWN_MAX) {
        let style = match &*alert.change {
            "new" => Style::Warn,
            "gone" => Style::Good,
            _ => Style::Plain,
        };

        let span = alert.after.or(alert.before);
        let shown = |at: Option<Stamp>| at.map_or_else(|| "-".to_owned(), |at| at.to_string());
        table.row([
            Text::new().with(style, &alert.change),
            Text::plain(title(alert)),
            Text::plain(shown(span.and_then(|span| span.start))),
            Text::plain(shown(span.and_then(|span| span.end))),
        ]);
    }

    let mut lines = vec![Text::new()];
    lines.extend(table.lines(marks));

    let more = plan.alerts.len().saturating_sub(DRAWN_MAX);
    if more > 0 {
        lines.push(Text::plain(format!("and {}, see -o json", count(more as u64, "more alert"))));
    }
    lines
}

fn title(alert: &PlannedAlert) -> String {
    let label = |name: &str| alert.labels.get(name).map(String::as_str).unwrap_or_default();
    format!("{} {}", label("alertname"), label("node")).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command, Format};
    use crate::command::fake::Fake;
    use crate::output::tests::captured;
    use clap::Parser;

    async fn run_command(name: &str, words: &[&str]) -> (anyhow::Result<u8>, String, Vec<String>) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(name);
        std::fs::write(&file, "groups: []").unwrap();
        let line = ["quorate", "plan", file.to_str().unwrap()];
        let Command::Plan(args) = Cli::try_parse_from(line.iter().chain(words)).unwrap().command else {
            panic!("other command")
        };
        let (mut output, results, _) = captured(Format::Table);
        let fake = Fake::default();
        let code = run(&args, &fake.serve().await, &mut output).await;
        (code, results.text(), fake.calls())
    }

    #[tokio::test]
    async fn renders_plan() {
        let (code, results, calls) = run_command("own.yml", &["--exit-code", "--since", "1d"]).await;
        let expect = "\
These rules would have changed:
2026-11-19T19:06:05.000Z to 2026-11-20T19:06:05.000Z

RULE OR RECEIVER  ALERTS  PAGES  PAGES A DAY
all                1 → 3  1 → 4        1 → 4
NodeDown               1      1            1
Busy               0 → 2  0 → 3        0 → 3
→ team                 0  1 → 4        1 → 4

CHANGE  ALERT    FIRED                     ENDED
new     Busy n1  2026-11-20T18:06:05.000Z  -
• history is short
";
        assert_eq!((code.unwrap(), results.as_str()), (1, expect));
        assert_eq!(calls, ["plan own.yml from Some(1795115165) to Some(1795201565)"]);
    }

    #[tokio::test]
    async fn invalid_rules_are_config_errors() {
        let (code, results, _) = run_command("wrong.yml", &[]).await;
        let error = code.unwrap_err();
        assert!(error.is::<ConfigError>() && results.is_empty(), "{error}");
        assert!(error.to_string().contains("wrong.yml:1:9"), "{error}");
    }
}
