//! `quorate ack ID` and `quorate resolve ID`: acknowledge or resolve an alert.

use super::alerts::{notes, state};
use crate::conn::Connection;
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::parse_duration;
use crate::text::{Style, Text};
use crate::view::Alert;
use std::time::Duration;

/// The flags of `ack`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Alert ID as listed by `quorate alerts`, or a unique prefix of it
    pub id: String,
    /// Comment to record
    #[arg(short, long, value_name = "TEXT", default_value = "")]
    pub message: String,
    /// Expire the acknowledgement and resume notifications after this long [default: until the alert resolves]
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_duration)]
    pub lasts: Option<Duration>,
    /// Also acknowledge the incident's other alerts with the same root
    #[arg(long)]
    pub incident: bool,
}

/// The flags of `resolve`.
#[derive(Debug, clap::Args)]
pub(crate) struct ResolveArgs {
    /// Alert ID as listed by `quorate alerts`, or a unique prefix of it
    pub id: String,
    /// Comment to record
    #[arg(short, long, value_name = "TEXT", default_value = "")]
    pub message: String,
}

/// Acknowledges the alert and shows it.
pub(crate) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    if args.incident {
        let incident = conn.acknowledge_incident(&args.id, &args.message, args.lasts).await?;
        output.show(&incident, super::incidents::draw)?;
        return Ok(0);
    }
    let alert = conn.acknowledge(&args.id, &args.message, args.lasts).await?;
    output.show(&alert, draw)?;
    Ok(0)
}

/// Resolves the alert and shows it.
pub(crate) async fn resolve(
    args: &ResolveArgs,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<u8> {
    let alert = conn.resolve(&args.id, &args.message).await?;
    output.show(&alert, draw)?;
    Ok(0)
}

fn draw(alert: &Alert, marks: Marks) -> Vec<Text> {
    let start = Text::new().with(Style::Bold, &alert.name).with(Style::Plain, "  ");
    vec![start.then(state(alert, marks)).with(Style::Plain, format!("  {}", notes(alert)))]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Format;
    use crate::command::fake::Fake;
    use crate::output::tests::captured;

    #[tokio::test]
    async fn ack_and_resolve_print_new_state() {
        let fake = Fake::default();
        let conn = fake.serve().await;
        let (mut output, results, _) = captured(Format::Table);
        let lasts = Some(Duration::from_secs(7200));
        run(&Args { id: "00ff".into(), message: "on it".into(), lasts, incident: false }, &conn, &mut output)
            .await
            .unwrap();
        let args = ResolveArgs { id: "00ff".into(), message: String::new() };
        resolve(&args, &conn, &mut output).await.unwrap();
        assert_eq!(
            results.text(),
            "NodeDown  ▲ acknowledged  acked by ada; no heartbeat from n3\nNodeDown  ✔ resolved  no heartbeat from n3\n"
        );
        assert_eq!(fake.calls(), ["ack 00ff on it for 7200 s", "resolve 00ff "]);
        let error =
            resolve(&ResolveArgs { id: "no".into(), message: String::new() }, &conn, &mut output).await;
        assert!(format!("{:#}", error.unwrap_err()).contains("alert `no` not found"));
    }
}
