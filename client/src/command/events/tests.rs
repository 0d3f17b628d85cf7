//! `quorate events` against the fake aggregator.

use crate::cli::{Cli, Command};
use crate::command::fake::Fake;
use crate::conn::{Connection, EventFilter};
use crate::output::tests::captured;
use clap::Parser;
use quorate_proto::current::event_service_server::{EventService, EventServiceServer};
use quorate_proto::{current, v1};
use std::time::Duration;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Endpoint, Server};
use tonic::{Request, Response, Status};

/// Returns the results, and the messages followed by any error.
async fn events(fake: &Fake, line: &str) -> (String, String) {
    events_at(&fake.serve().await, line).await
}

async fn events_at(conn: &Connection, line: &str) -> (String, String) {
    let cli = Cli::try_parse_from(format!("quorate events {line}").split_whitespace()).unwrap();
    let Command::Events(args) = cli.command else { panic!("{line}") };
    let (mut output, results, messages) = captured(cli.global.output);
    let error = super::run(args, conn, &mut output).await.err();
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
    let (_, messages) = events(&fake, "--kind many -n 20000").await;
    assert_eq!(messages, "quorate: older events omitted: add filters, or upgrade the aggregator\n");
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

/// Lists five events, two per page.
struct Paged;

type Reply<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl EventService for Paged {
    async fn list_events(
        &self,
        request: Request<current::ListEventsRequest>,
    ) -> Reply<current::ListEventsResponse> {
        let first: u32 = request.get_ref().page_token.parse().unwrap_or(0);
        let end = (first + request.get_ref().limit.min(2)).min(5);
        let mut page = current::ListEventsResponse::default();
        for index in first..end {
            let mut event = v1::ChangeEvent::default();
            event.id = format!("e{index}");
            page.events.push(event);
        }
        if end < 5 {
            (page.limit_reached, page.next_page_token) = (true, end.to_string());
        }
        Ok(Response::new(page))
    }

    async fn get_event(&self, _: Request<current::GetEventRequest>) -> Reply<current::GetEventResponse> {
        Err(Status::not_found("no such event"))
    }

    async fn add_event(&self, _: Request<v1::AddEventRequest>) -> Reply<v1::AddEventResponse> {
        Err(Status::permission_denied("read-only"))
    }

    async fn delete_event(&self, _: Request<v1::DeleteEventRequest>) -> Reply<v1::DeleteEventResponse> {
        Err(Status::permission_denied("read-only"))
    }
}

async fn serve_paged() -> Connection {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let server = Server::builder().add_service(EventServiceServer::new(Paged));
    drop(tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener))));
    Connection::over(endpoint.connect().await.unwrap(), Duration::from_secs(10))
}

#[tokio::test]
async fn reads_pages_up_to_the_limit() {
    let conn = serve_paged().await;
    for (limit, expect, limit_reached) in [(3, "e0 e1 e2", true), (9, "e0 e1 e2 e3 e4", false)] {
        let list = conn.events(EventFilter { limit, ..EventFilter::default() }).await.unwrap();
        let ids: Vec<&str> = list.events.iter().map(|event| event.id.as_str()).collect();
        assert_eq!((ids.join(" ").as_str(), list.limit_reached), (expect, limit_reached));
    }
}

#[tokio::test]
async fn unknown_event_has_a_hint() {
    let (_, error) = events_at(&serve_paged().await, "show e9").await;
    assert_eq!(error, "event `e9` not found: see `quorate events`");
}
