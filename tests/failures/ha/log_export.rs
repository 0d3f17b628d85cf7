//! The export of logs, to a mock of Loki's push API and to another aggregator.

use prost::Message;
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::{self};
use quorate_tests::cluster::Cluster;
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::wait::eventually;
use quorate_tests::{http, programs};
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::watch;

const HOUR_NS: i64 = 3_600_000_000_000;

#[derive(Message)]
struct PushRequest {
    #[prost(message, repeated, tag = "1")]
    streams: Vec<Stream>,
}

#[derive(Message)]
struct Stream {
    #[prost(string, tag = "1")]
    labels: String,
    #[prost(message, repeated, tag = "2")]
    entries: Vec<Entry>,
}

#[derive(Message)]
struct Entry {
    #[prost(string, tag = "2")]
    line: String,
}

/// What the mock has seen.
#[derive(Default)]
struct Loki {
    is_down: bool,
    refused: usize,
    /// Each stored line, after its labels.
    lines: Vec<String>,
}

impl Loki {
    /// As Loki, it stores the neighbours of the line `behind`. As a proxy might, it refuses all lines beside `poison`.
    fn push(&mut self, head: &str, body: &[u8]) -> (u16, &'static str) {
        let request = PushRequest::decode(&*snap::raw::Decoder::new().decompress_vec(body).unwrap()).unwrap();
        let lines =
            request.streams.iter().flat_map(|it| it.entries.iter().map(|entry| (&it.labels, &*entry.line)));
        let has = |wanted| lines.clone().any(|(_, line)| line == wanted);
        if self.is_down || !head.contains("x-scope-orgid: team-a\r\n") {
            self.refused += 1;
            return (503, "");
        }
        if has("poison") {
            return (400, "bad request");
        }
        let stored = lines.clone().filter(|(_, line)| *line != "behind");
        self.lines.extend(stored.map(|(labels, line)| format!("{labels} {line}")));
        if has("behind") {
            (400, "entry ignored, reason: 'entry too far behind', total ignored: 1 out of 2")
        } else {
            (204, "")
        }
    }
}

async fn until_loki(loki: &watch::Sender<Loki>, what: &str, holds: impl Fn(&Loki) -> bool) {
    eventually(what, async || holds(&loki.borrow()).then_some(()).ok_or(loki.borrow().lines.join("\n")))
        .await;
}

async fn operator(cluster: &Cluster) -> String {
    cluster.http_token("shipper", v1::Role::Operator).await.token
}

/// Pushes lines that are some hours old.
async fn push(cluster: &Cluster, token: &str, lines: &[(i64, &str)]) {
    let now_ns = SystemClock.now().wall.0;
    let value =
        |(hours, line): &(i64, &str)| json!([(now_ns - hours * HOUR_NS).to_string(), line, {"trace": "7"}]);
    let values: Vec<Value> = lines.iter().map(value).collect();
    let body = json!({"streams": [{"stream": {"job": "a \"b\"\u{1}"}, "values": values}]}).to_string();
    http::post(&cluster.ports.http, "/loki/api/v1/push", token, ("application/json", &body)).await;
}

#[tokio::test]
async fn lines_survive_an_outage_a_crash_and_bad_neighbours() {
    let loki = Arc::new(watch::Sender::<Loki>::default());
    let shared = loki.clone();
    let server = Exporter::receiving(Arc::new(move |head, body| {
        let (mut status, mut text) = (0, "");
        shared.send_modify(|loki| (status, text) = loki.push(&head.to_ascii_lowercase(), body));
        Reply::Text(status, text)
    }))
    .await;
    let config = format!(
        "[export.logs]\nurl = 'http://{}/loki/api/v1/push'\ntenant = 'team-a'\nbatch_send_deadline = '100ms'\n\
         external_labels = {{ site = 'eu' }}",
        server.address
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let token = operator(&cluster).await;
    push(&cluster, &token, &[(0, "first")]).await;
    until_loki(&loki, "the first line", |loki| loki.lines.len() == 1).await;
    loki.send_modify(|loki| loki.is_down = true);
    push(&cluster, &token, &[(0, "during"), (0, "poison"), (5, "late"), (9_000, "past retention")]).await;
    until_loki(&loki, "a retry", |loki| loki.refused > 1).await;
    cluster.aggregator.kill();
    let cluster = cluster.revive_aggregator().await;
    loki.send_modify(|loki| loki.is_down = false);
    until_loki(&loki, "the backlog", |loki| loki.lines.len() >= 4).await;
    push(&cluster, &token, &[(2, "behind"), (0, "after")]).await;

    let api = PrometheusApi::of(&cluster).await;
    api.until("quorate_export_dropped_total{signal='logs',reason='rejected'}", &[2.0]).await;
    let lines = loki.borrow().lines.clone();
    let last_words: Vec<&str> = lines.iter().filter_map(|line| line.split("site=\"eu\"} ").nth(1)).collect();
    assert_eq!([&last_words[..3], &last_words[4..]].concat(), ["first", "late", "during", "after"]);
    assert!(lines[3].starts_with("{job=\"quorate-log-gaps\"") && lines[3].contains("too_old"), "{lines:?}");
}

#[tokio::test]
async fn another_aggregator_receives_the_same_entries() {
    let target = Cluster::start(programs!()).await;
    let target_token = operator(&target).await;
    let config = format!(
        "[export.logs]\nurl = 'http://{}/loki/api/v1/push'\nauthorization = {{ credentials = '{target_token}' }}",
        target.ports.http
    );
    let source = Cluster::configured(programs!(), &[], Some(&config)).await;
    let source_token = operator(&source).await;
    push(&source, &source_token, &[(0, "level=error two\nlines é")]).await;
    let streams = async |cluster: &Cluster, token: &str| {
        let path = "/loki/api/v1/query_range?query=%7Bjob%3D~%22a.%2B%22%7D";
        http::get(&cluster.ports.http, path, token).await.json()["data"]["result"].take()
    };
    let expect = streams(&source, &source_token).await;
    assert_eq!(expect[0]["stream"]["trace"], "7", "{expect}");
    eventually("the entry", async || {
        let found = streams(&target, &target_token).await;
        if found == expect { Ok(()) } else { Err(found.to_string()) }
    })
    .await;
}
