//! `quorate events` against the fake aggregator.

use crate::cli::{Cli, Command};
use crate::command::fake::Fake;
use crate::output::tests::captured;
use clap::Parser;

/// Returns the results, and the messages followed by any error.
async fn events(fake: &Fake, line: &str) -> (String, String) {
    let cli = Cli::try_parse_from(format!("quorate events {line}").split_whitespace()).unwrap();
    let Command::Events(args) = cli.command else { panic!("{line}") };
    let (mut output, results, messages) = captured(cli.global.output);
    let error = super::run(args, &fake.serve().await, &mut output).await.err();
    (results.text(), messages.text() + &error.map(|error| format!("{error:#}")).unwrap_or_default())
}

#[tokio::test]
async fn lists_events_in_every_format() {
    let fake = Fake::default();
    let table = r"TIME                      KIND    NODE  SERVICE  BY   ID  TEXT
2026-11-20T19:05:05.000Z  deploy  -     shop     ada  e1  =2.4 \u{1b}[2J
";
    assert_eq!(events(&fake, "").await, (table.to_owned(), String::new()));
    assert_eq!(events(&fake, "show e1").await.0, table);
    assert!(events(&fake, "show e2").await.1.starts_with("event `e2` not found"));
    let csv = events(&fake, "-o csv").await.0;
    let header = events(&fake, "--kind none -o csv").await.0;
    assert_eq!(csv, header + "e1,2026-11-20T19:05:05.000Z,deploy,,shop,'=2.4 \\u{1b}[2J,ada\n");
    let json: serde_json::Value = serde_json::from_str(&events(&fake, "-o json").await.0).unwrap();
    assert_eq!(json["events"][0]["text"], "=2.4 \u{1b}[2J");
}

#[tokio::test]
async fn sends_filters_and_reports_truncation() {
    let fake = Fake::default();
    let (_, messages) =
        events(&fake, "--node n1 --service shop --kind deploy --since 2h --until -1h -n 1").await;
    assert_eq!(fake.calls(), ["events n1/shop/deploy Some(-7200)..Some(-3600) limit=1"]);
    assert_eq!(messages, "quorate: older events omitted: raise -n or add filters\n");
}

#[tokio::test]
async fn empty_list_says_what_is_recorded() {
    let (text, _) = events(&Fake::default(), "--kind none").await;
    assert!(text.starts_with("No matching events in the last 24 hours;"), "{text}");
    assert!(text.contains("records reboots") && text.contains("quorate events add "), "{text}");
}

#[tokio::test]
async fn adds_and_removes_events() {
    let fake = Fake::default();
    let (text, messages) = events(&fake, "add --service shpo --kind deploy --at -5m deployed 2.4").await;
    assert!(text.contains("2026-11-20T19:01:05.000Z  deploy") && text.ends_with(" deployed 2.4\n"), "{text}");
    assert_eq!(messages, "quorate: warning: there is no service `shpo`\n");
    assert_eq!(events(&fake, "rm e1").await.1, "quorate: event e1 removed\n");
    assert_eq!(fake.calls(), ["add event /shpo/deploy Some(-300) deployed 2.4", "delete event e1"]);
    assert!(Cli::try_parse_from(["quorate", "events", "add", "--service", "", "deployed"]).is_err());
}

#[tokio::test]
async fn older_aggregator_needs_an_upgrade() {
    for line in ["", "add deployed", "rm e1"] {
        let (_, error) = events(&Fake { is_old: true, ..Fake::default() }, line).await;
        assert!(error.ends_with(": upgrade the aggregator to use events"), "{line}: {error}");
    }
}
