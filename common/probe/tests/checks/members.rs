//! The readers of clustered services against mock members: new versions, and answers that they cannot understand.

mod etcd;
mod mongodb;
mod rabbitmq;
mod redis;

use crate::{check, read_request, serve};
use quorate_probe::adapter::{Adapter, Assessment, Survey, View, Writes};
use quorate_probe::reason;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::AsyncWriteExt;

const UNTESTED: &str = "the last tested version";

async fn view(url: &str, options: &str) -> View {
    View::read(&check(url, options)).await.unwrap()
}

fn assess(kind: &str, views: &[View]) -> Assessment {
    let members = View::most_trusted(views).map(|view| &view.members[..]).unwrap_or_default();
    Adapter::named(kind).unwrap().assess(&Survey::new(&views.iter().collect::<Vec<_>>(), members))
}

/// Asserts that a lone member accepts writes, and returns whether a note calls its version untested.
async fn is_available_with_note(url: &str) -> bool {
    let assessment = assess(Adapter::of_url(url).unwrap().kind, &[view(url, "").await]);
    assert_eq!(assessment.writes, Writes::Accepted, "{url}");
    assessment.notes.iter().any(|note| note.contains(UNTESTED))
}

/// Asserts that a member's error makes its quorum unknown, and returns the message.
async fn why_unreadable(url: &str) -> String {
    let report = View::read(&check(url, "")).await.unwrap_err();
    assert!([reason::PROTOCOL, reason::CONFIG].contains(&&*report.reason), "{report:?}");
    report.message
}

/// Answers each request's path and query with a status and JSON.
async fn serve_json(answer: impl Fn(&str) -> (u16, Value) + Send + Sync + 'static) -> SocketAddr {
    let answer = Arc::new(answer);
    serve(move |mut stream| {
        let answer = answer.clone();
        async move {
            while let Ok(request) = read_request(&mut stream).await {
                let (status, body) = answer(request.split(' ').nth(1).unwrap());
                let body = body.to_string();
                let response = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        }
    })
    .await
}

/// A primary whose status has its position under `position_key`.
async fn patroni(version: &'static str, position_key: &'static str) -> String {
    let address = serve_json(move |path| match path {
        "/patroni" => {
            let program = json!({"version": version, "name": "a"});
            (200, json!({"patroni": program, "state": "running", position_key: {"location": 1}}))
        }
        "/cluster" => (200, json!({"members": [{"name": "a", "role": "leader"}]})),
        _ => (200, json!({})),
    });
    format!("patroni://{}", address.await)
}

/// A leader that answers the consistent read with `read_status`.
async fn consul(version: &'static str, read_status: u16) -> String {
    let address = serve_json(move |path| match path {
        "/v1/agent/self" => {
            let config = json!({"Datacenter": "dc", "NodeID": "a", "Version": version});
            let raft = json!({"term": "1", "applied_index": "1", "commit_index": "1", "last_log_index": "1"});
            (200, json!({"Config": config, "Stats": {"raft": raft}}))
        }
        "/v1/status/leader" => (200, json!("a:8300")),
        "/v1/operator/raft/configuration?stale" => {
            let server = json!({"ID": "a", "Node": "a", "Address": "a:8300", "Leader": true, "Voter": true});
            (200, json!({"Servers": [server]}))
        }
        "/v1/operator/autopilot/health" => (200, json!({"FailureTolerance": 0})),
        _ => (read_status, Value::Null),
    });
    format!("consul://{}", address.await)
}

/// A standalone server with this answer to `/jsz`.
async fn nats(version: &'static str, jsz: Value) -> String {
    let address = serve_json(move |path| match path {
        "/varz" => (200, json!({"server_id": "1", "server_name": "a", "version": version})),
        "/healthz" => (200, json!({"status": "ok"})),
        _ => (200, jsz.clone()),
    });
    format!("nats://{}", address.await)
}

#[tokio::test]
async fn a_newer_version_is_read_with_a_note() {
    for (url, has_note) in [
        (patroni("4.1.9", "xlog").await, false),
        (patroni("5.0.0", "xlog").await, true),
        (consul("1.7.3", 200).await, false),
        (consul("3.0.0", 200).await, true),
        (nats("2.10.1", json!({"server_id": "1"})).await, false),
        (nats("3.0.0", json!({"server_id": "1"})).await, true),
    ] {
        assert_eq!(is_available_with_note(&url).await, has_note, "{url}");
    }
}

#[tokio::test]
async fn an_older_version_is_refused() {
    assert!(why_unreadable(&patroni("2.0.2", "xlog").await).await.contains("2.1"));
}

#[tokio::test]
async fn an_answer_of_another_form_is_unreadable() {
    for (url, cause, blames_version) in [
        (patroni("4.1.9", "wal").await, "lacks `xlog`", false),
        (patroni("5.0.0", "wal").await, "lacks `xlog`", true),
        (consul("3.0.0", 404).await, "HTTP 404", true),
        (nats("3.0.0", json!({"server_id": "1", "streams": 2})).await, "lists none", true),
        (nats("3.0.0", json!({})).await, "lacks `server_id`", true),
    ] {
        let message = why_unreadable(&url).await;
        assert!(message.contains(cause), "{message}");
        assert_eq!(message.contains(UNTESTED), blames_version, "{message}");
    }
}
