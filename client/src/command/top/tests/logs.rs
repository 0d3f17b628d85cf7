//! The logs view: what it asks for, and what it shows.

use super::fixture::{START, Top, alert};
use crate::command::fake::{Fake, log_line};
use crate::command::top::feed::FeedTask;
use crate::command::top::lines::{Feed, FeedEvent};
use crate::command::top::request::{Call, Response, Slot};
use crate::command::top::state::Input;
use crate::view::{LogLine, LogPage, Stamp};
use ratatui::style::Modifier;

const SMALL: (u16, u16) = (80, 24);

fn line(seconds_ago: i64, level: &str, text: &str) -> LogLine {
    LogLine { timestamp: Stamp::from_secs(START - seconds_ago), ..log_line(0, "n1", level, text).into() }
}

fn page(lines: impl IntoIterator<Item = LogLine>, is_incomplete: bool) -> LogPage {
    LogPage { lines: lines.into_iter().collect(), is_incomplete, ..LogPage::default() }
}

fn numbered(numbers: std::ops::Range<usize>) -> impl Iterator<Item = LogLine> {
    numbers.map(|number| line(1, "info", &format!("line {number}.")))
}

fn query(top: &Top) -> &str {
    top.state.wanted_feed().map_or("", |feed| &feed.query)
}

#[test]
fn lines_are_merged_with_events() {
    let mut top = Top::new(3, "");
    top.set_alerts(vec![alert("NodeDown", "")]);
    let json = r#"{"time":1,"level":"error","id":7,"stack":"Boom\n\tat main","msg":"failed \u001b[2J"}"#;
    top.input(Input::Logs(FeedEvent::Stored(page([line(100, "info", "before")], false))));
    top.input(Input::Logs(FeedEvent::New(page([line(5, "error", json)], false))));
    top.assert_shows((120, 40), &["[07:59:55.000] [ERROR] n1 chat failed"]);
    top.keys("6");
    let expect = r"│ [07:58:20.000] [INFO] n1 chat before │
│ [07:58:30.000] [ERROR] alert NodeDown on node-0000 firing │
│ [07:59:55.000] [ERROR] n1 chat failed \u{1b}[2J id=7 │
│ stack=Boom │
│ at main │";
    top.assert_shows(SMALL, &[expect]);
}

#[test]
fn search_runs_on_the_aggregator_once_confirmed() {
    let mut top = Top::new(3, "");
    top.keys("6/node=n1 timeout");
    assert_eq!(query(&top), "{}");
    top.keys("\nff");
    assert_eq!(query(&top), r#"{node="n1"} |~ "(?i)timeout" | detected_level=~"error|critical|fatal""#);
    top.input(Input::Logs(FeedEvent::Stored(page([line(1, "error", "界 Timeout!")], false))));
    let buffer = top.buffer(SMALL.0, SMALL.1, false);
    let reversed =
        buffer.content.iter().skip(4 * 80).filter(|cell| cell.modifier.contains(Modifier::REVERSED));
    assert_eq!(reversed.map(|cell| cell.symbol()).collect::<String>(), "Timeout");
    top.keys("1");
    assert_eq!(query(&top), "{}", "the dashboard is not filtered");
    top.keys("[");
    assert_eq!(top.state.wanted_feed().unwrap().at, Some(Stamp::from_secs(START - 60)));
}

#[test]
fn selected_node_or_alert_leads_to_its_logs() {
    let mut top = Top::new(3, "");
    top.set_alerts(vec![alert("NodeDown", "")]);
    for (keys, node) in [("2jjv", "node-0002"), ("1jv", "node-0001"), ("5v", "node-0000")] {
        top.keys(keys);
        assert_eq!(query(&top), format!("{{node=\"{node}\"}}"));
        assert_eq!(top.screen(SMALL).contains("alert NodeDown"), node == "node-0000");
    }
}

#[test]
fn buffer_is_bounded_and_scrolling_back_fetches_older_lines() {
    let mut top = Top::new(1, "");
    top.keys("6");
    top.input(Input::Logs(FeedEvent::Stored(page([], false))));
    top.input(Input::Logs(FeedEvent::New(page(numbered(0..6000), false))));
    assert_eq!(top.state.lines.entries.len(), 5000);
    top.keys(" ");
    top.assert_shows(SMALL, &["paused", "line 5999."]);
    assert!(query(&top).is_empty() && !top.pending.contains_key(&Slot::OlderLogs));
    top.keys("g");
    let Call::Logs(older) = &top.pending[&Slot::OlderLogs].call else { panic!("not a log query") };
    assert_eq!(older.limit, Some(5300), "the held lines have the same time");
    top.answer(Slot::OlderLogs, Ok(Response::Logs(page(numbered(700..6000), true))));
    top.assert_shows(SMALL, &["line 999. │\n│ [07:59:59.000] [INFO] n1 chat line 1000."]);
    assert_eq!(top.state.lines.entries.len(), 5000);
    top.keys("G");
    assert_eq!(query(&top), "{}");
}

#[tokio::test]
async fn old_aggregator_still_shows_events() {
    let conn = Fake { refuse_watch: true, ..Fake::default() }.serve().await;
    let mut task = FeedTask::start(conn, Feed::default(), Stamp::from_secs(START));
    let mut top = Top::new(3, "");
    top.set_alerts(vec![alert("NodeDown", "")]);
    top.keys("6");
    top.input(Input::Logs(task.events.recv().await.unwrap()));
    assert!(task.events.recv().await.is_none(), "it does not retry");
    top.assert_shows(SMALL, &["alert NodeDown", "too old to have logs"]);
}
