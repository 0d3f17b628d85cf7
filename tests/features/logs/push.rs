//! `/loki/api/v1/push`: encodings, rejected lines, retries and durability.

use crate::logs::client::{Loki, SECOND_NS, now_ns, start};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_types::Timestamp;
use quorate_common::model::time::WallTime;
use quorate_proto::convert::timestamp;
use quorate_proto::v1::Role;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::request;
use quorate_tests::remote_write::compress;
use rustix::process::Signal;
use serde_json::json;
use std::process::Stdio;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const JSON: &str = "Content-Type: application/json; charset=utf-8";
const PROTOBUF: &str = "Content-Type: application/x-protobuf";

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
    #[prost(uint64, tag = "3")]
    hash: u64,
}

#[derive(Message)]
struct Entry {
    #[prost(message, optional, tag = "1")]
    timestamp: Option<Timestamp>,
    #[prost(bytes, tag = "2")]
    line: Vec<u8>,
    /// A map is encoded as a list of name-value pairs.
    #[prost(map = "string, string", tag = "3")]
    structured_metadata: std::collections::HashMap<String, String>,
}

/// Posts bytes with Basic authentication, as most shippers do. Returns the status and the body.
pub async fn post(loki: &Loki, headers: &str, body: &[u8]) -> (u16, String) {
    let (basic, length) = (STANDARD.encode(format!("promtail:{}", loki.token)), body.len());
    let head = format!(
        "POST /loki/api/v1/push HTTP/1.0\r\nHost: localhost\r\nAuthorization: Basic {basic}\r\n{headers}\r\n\
         Content-Length: {length}\r\n\r\n"
    );
    let (mut stream, mut response) = (TcpStream::connect(&loki.address).await.unwrap(), String::new());
    stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
    stream.read_to_string(&mut response).await.unwrap();
    (response[9..12].parse().unwrap(), response.split_once("\r\n\r\n").unwrap().1.to_owned())
}

fn protobuf(labels: &str, lines: Vec<Vec<u8>>) -> Vec<u8> {
    let entry = |(at_ns, line)| Entry {
        timestamp: Some(timestamp(WallTime(at_ns))),
        line,
        structured_metadata: [("trace.id".into(), "abc".into()), ("level".into(), "WARNING".into())].into(),
    };
    let entries = (now_ns() - SECOND_NS..).zip(lines).map(entry).collect();
    let request = PushRequest { streams: vec![Stream { labels: labels.to_owned(), entries, hash: 7 }] };
    compress(&request.encode_to_vec())
}

async fn gzip(text: &str) -> Vec<u8> {
    let mut command = tokio::process::Command::new("gzip");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(text.as_bytes()).await.unwrap();
    child.wait_with_output().await.unwrap().stdout
}

#[tokio::test]
async fn stores_valid_lines_durably_and_explains_the_rest() {
    let (cluster, loki) = start().await;
    accepts_every_encoding(&loki).await;
    keeps_the_neighbours_of_rejected_lines(&loki).await;
    rejects_malformed_bodies(&loki).await;

    // More than one batch of the store, sent twice as after a timeout.
    let lines = (0..90).map(|number| format!("{number} {}", ".".repeat(200_000)).into_bytes());
    let large = protobuf(r#"{job="large"}"#, lines.collect());
    let (first, retry) = tokio::join!(post(&loki, PROTOBUF, &large), post(&loki, PROTOBUF, &large));
    assert_eq!((first.0, retry.0), (204, 204), "{first:?} {retry:?}");
    loki.push(&[("job", "last")], &["acknowledged"]).await;
    cluster.aggregator.signal(Signal::KILL);
    cluster.configure("[logs]\npush_streams_max = 20\n");

    let cluster = cluster.revive_aggregator().await;
    let loki = loki.at(&cluster);
    assert_eq!(loki.wait_for(r#"{job="last"}"#, |lines| !lines.is_empty()).await, ["acknowledged"]);
    let count = loki.json("query", &[("query", r#"sum(count_over_time({job="large"}[1h]))"#)]).await;
    assert_eq!(count["data"]["result"][0]["value"][1], "90");
    asks_for_a_retry_only_if_nothing_was_stored(&cluster, &loki).await;
}

/// The limit is 20 streams.
async fn asks_for_a_retry_only_if_nothing_was_stored(cluster: &Cluster, loki: &Loki) {
    let stream = |job: &str| json!({"stream": {"job": job}, "values": [[now_ns().to_string(), job]]});
    let many: Vec<_> = (0..21).map(|number| stream(&number.to_string())).collect();
    let partial = loki.push_json(&json!({"streams": many})).await;
    assert!(partial.status == 400 && partial.body.contains("`logs.push_streams_max`"), "{partial:?}");
    let body = json!({"streams": [stream("extra")]});
    assert_eq!(loki.push_json(&body).await.status, 429);

    let admin = Loki::new(cluster, Role::Admin).await;
    for (config, status, text) in
        [("[logs]\ndisk_free_min = \"1000TiB\"", 503, "free some space"), ("", 204, "")]
    {
        cluster.configure(config);
        assert_eq!(request(&admin.address, &admin.token, "POST /-/reload", "").await.status, 200);
        let answer = loki.push_json(&body).await;
        assert!(answer.status == status && answer.body.contains(text), "{answer:?}");
    }
    assert_eq!(loki.lines(r#"{job="extra"}"#).await, ["extra"]);
}

async fn accepts_every_encoding(loki: &Loki) {
    let body =
        protobuf(r#"{app="proto", filename="C:\\a \"b\".log"}"#, vec![b"one".into(), b"t\xffo".into()]);
    assert_eq!(post(loki, PROTOBUF, &body).await.0, 204);
    let query = r#"{service_name="proto", filename=`C:\a "b".log`} | trace_id="abc" | detected_level="warn""#;
    assert_eq!(loki.lines(query).await, ["one", "t\u{fffd}o"]);

    let at_ns = now_ns();
    let body = format!(
        r#"{{"streams":[{{"values":[["{at_ns}","\u00e9\n\ud83d\ude00",{{"n":1}}],["{at_ns}","a\udc80",[]]],
           "stream":{{"host":"gz","level":"error"}}}}]}}"#
    );
    assert_eq!(post(loki, &format!("{JSON}\r\nContent-Encoding: gzip"), &gzip(&body).await).await.0, 204);
    let query = r#"{service_name="unknown_service"} | detected_level="error""#;
    assert_eq!(loki.lines(&format!("{query} | n=`1`")).await, ["é\n😀"]);
    assert!(loki.lines(&format!("{query} | n=``")).await[0].starts_with("a\u{fffd}"));
    assert_eq!(post(loki, JSON, br#"{"streams":[]}"#).await.0, 204);
}

async fn keeps_the_neighbours_of_rejected_lines(loki: &Loki) {
    let now = now_ns().to_string();
    let stream = |labels, entry| json!({"stream": labels, "values": [entry]});
    let mixed = || json!({"job": "mixed"});
    let cases = [
        (stream(json!({"bad-name": "x"}), json!([now, "x"])), "label name `bad-name`"),
        (stream(json!({}), json!([now, "x"])), "at least one label"),
        (stream(json!({"job": "quorate-log-gaps"}), json!([now, "x"])), "reserved for declared gaps"),
        (stream(mixed(), json!([now_ns(), "x"])), "an entry must be"),
        (stream(mixed(), json!(["noon", "x"])), "timestamp \"noon\""),
        (stream(mixed(), json!([now, "x", {"a": {"b": 1}}])), "`a` is not a string"),
        (stream(mixed(), json!(["1700000000", "x"])), "must be in Unix nanoseconds"),
        (stream(mixed(), json!([now, "x".repeat(300_000)])), "long"),
        (json!({"stream": mixed(), "value": []}), "rejected: a stream must be"),
    ];
    for (number, (invalid, cause)) in cases.iter().enumerate() {
        let valid = stream(mixed(), json!([now, number.to_string()]));
        let answer = loki.push_json(&json!({"streams": [invalid, valid]})).await;
        let is_explained = answer.body.starts_with("1 of 2 lines rejected: ") && answer.body.contains(cause);
        assert!(answer.status == 400 && is_explained, "{cause}: {answer:?}");
    }
    let numbers: Vec<String> = (0..cases.len()).map(|number| number.to_string()).collect();
    assert_eq!(loki.lines(r#"{job="mixed"}"#).await, numbers);
    let found = loki.json("query_range", &[("query", r#"{job="mixed"}"#)]).await;
    assert!(found["warnings"].to_string().contains("long"), "the gap is reported: {found}");
}

async fn rejects_malformed_bodies(loki: &Loki) {
    let truncated = compress(b"\x0a\x7f");
    for (headers, body, status, text) in [
        (JSON, &b"{\"streams\":["[..], 400, "not a valid JSON push"),
        (JSON, b"{}", 400, "missing field `streams`"),
        ("Content-Type: text/plain", b"{\"streams\":[]}", 400, "Content-Type: application/json"),
        (PROTOBUF, &truncated, 400, "truncated"),
        (PROTOBUF, b"\xff\xff\xff\xff\x0f", 400, "impossible uncompressed size"),
        (PROTOBUF, &protobuf("job=a", vec![b"x".into()]), 400, "invalid stream labels"),
        ("Content-Encoding: gzip", b"plain", 400, "not valid gzip"),
        ("Content-Encoding: br", b"plain", 415, "use gzip, deflate or none"),
    ] {
        let response = post(loki, headers, body).await;
        assert!(response.0 == status && response.1.contains(text), "{text}: {response:?}");
    }
}
