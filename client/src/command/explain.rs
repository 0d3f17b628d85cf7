//! `quorate explain RULE|ALERT`: why a notification was or was not sent.

use crate::conn::{Connection, ExplainQuery};
use crate::mark::Marks;
use crate::output::Output;
use crate::text::{Style, Text};
use crate::time_arg::{Moment, parse_moment};
use crate::view::{Explanation, Reason};

/// Exit codes for scripts.
const NOTIFIED: u8 = 0;
const NOT_NOTIFIED: u8 = 1;
const NOT_FIRED: u8 = 2;
const UNKNOWN: u8 = 3;
/// Number of hexadecimal digits in an alert ID.
const ID_DIGITS: usize = 16;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Rule name, rule ID, alert ID, or a unique prefix of an alert ID
    #[arg(value_name = "RULE|ALERT")]
    pub what: String,
    /// Node to explain [default: the node that has an alert]
    #[arg(long)]
    pub node: Option<String>,
    /// Time to explain: 2026-11-20T19:06:00Z, Unix seconds, or relative such as -1h [default: when the alert fired, or
    /// now]
    #[arg(long, value_name = "TIME", value_parser = parse_moment, allow_hyphen_values = true)]
    pub at: Option<Moment>,
    /// Exit with 0 if notified, 1 if fired but not notified, 2 if not fired, 3 if unknown
    #[arg(long)]
    pub exit_code: bool,
}

/// Fetches and shows the explanation.
pub(crate) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let at = super::range::absolute_time(args.at, conn).await?;
    let is_alert = args.what.len() == ID_DIGITS && args.what.bytes().all(|byte| byte.is_ascii_hexdigit());
    let (alert, rule) =
        if is_alert { (args.what.clone(), String::new()) } else { (String::new(), args.what.clone()) };
    let why = ExplainQuery { alert, rule, node: args.node.clone().unwrap_or_default(), at };
    let explanation = conn.explain(&why).await?;
    output.show(&explanation, draw)?;
    Ok(if args.exit_code { code(&explanation.outcome) } else { NOTIFIED })
}

fn code(outcome: &str) -> u8 {
    match outcome {
        "told" => NOTIFIED,
        "muted" | "waiting" | "undelivered" | "unrouted" => NOT_NOTIFIED,
        "pending" | "quiet" | "absent" => NOT_FIRED,
        _ => UNKNOWN,
    }
}

fn draw(explanation: &Explanation, marks: Marks) -> Vec<Text> {
    let mut lines = vec![Text::new().with(Style::Bold, &explanation.summary), Text::new()];
    for reason in &explanation.reasons {
        let style = style(reason);
        let when = reason.at.map(|at| format!("{}  ", at.time_of_day())).unwrap_or_default();
        lines.push(
            Text::new()
                .with(style, format!("{} ", marks.of(style)))
                .with(Style::Dim, format!("{:<10}", reason.stage))
                .with(Style::Dim, when)
                .with(Style::Plain, &reason.text),
        );

        // Suggest changes only for steps that block or delay the alert; more would be noise.
        let change = if matches!(&*reason.mark, "stop" | "wait") { reason.change.as_deref() } else { None };
        lines.extend(change.map(|change| {
            Text::new().with(Style::Dim, format!("{:<12}{} ", "", marks.arrow())).with(Style::Plain, change)
        }));
    }
    lines
}

fn style(reason: &Reason) -> Style {
    match &*reason.mark {
        "pass" => Style::Good,
        "stop" => Style::Bad,
        "wait" => Style::Warn,
        "unknown" => Style::Unsure,
        _ => Style::Dim,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command, Format};
    use crate::command::fake::Fake;
    use crate::output::tests::captured;
    use clap::Parser;

    async fn run_command(words: &[&str], format: Format) -> (u8, String, Vec<String>) {
        let line = ["quorate", "explain"].iter().chain(words);
        let Command::Explain(args) = Cli::try_parse_from(line).unwrap().command else {
            panic!("other command")
        };
        let (mut output, results, _) = captured(format);
        let fake = Fake::default();
        let code = run(&args, &fake.serve().await, &mut output).await.unwrap();
        (code, results.text(), fake.calls())
    }

    #[tokio::test]
    async fn renders_explanation() {
        let (code, results, calls) =
            run_command(&["NodeDown", "--node", "n3", "--at", "-1m"], Format::Table).await;
        let expect = "\
NodeDown (node=n3) fired, but no notification was sent: silence 0a0a by ada

✔ rule      loaded
✔ alert     19:04:25.000  alert 00ff fired
✖ mute      19:04:26.000  silence 0a0a by ada
            → quorate silence end 0a0a
";
        assert_eq!((code, results.as_str()), (0, expect));
        assert_eq!(calls, ["explain alert= rule=NodeDown node=n3 at Some(1795201505)"]);
    }

    #[tokio::test]
    async fn maps_outcomes_to_exit_codes_and_accepts_alert_id() {
        let (code, results, calls) = run_command(&["00ff00ff00ff00ff", "--exit-code"], Format::Json).await;
        let json: serde_json::Value = serde_json::from_str(&results).unwrap();
        assert_eq!(
            (code, &json["outcome"], &json["reasons"][2]["mark"]),
            (1, &"muted".into(), &"stop".into())
        );
        assert_eq!(calls, ["explain alert=00ff00ff00ff00ff rule= node= at None"]);
        for (outcome, expect) in [("told", 0), ("unrouted", 1), ("quiet", 2), ("unknown", 3), ("fired", 3)] {
            assert_eq!(super::code(outcome), expect, "{outcome}");
        }
    }
}
