//! No query or push takes more than its share of memory and time.

use crate::logs::client::{Loki, form};
use crate::logs::push::post;
use crate::logs::storage::start;
use quorate_tests::http;
use quorate_tests::wait::{eventually, require};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIMITS: &str = "[limits.query]\nbytes_max = 67108864\ntogether_bytes_max = 67108864\n\
                      [limits.http2]\nwrite_deadline_ms = 300000";

/// The status of a query for lines whose JSON takes 3 MB each, and the connection on which the rest is still unread.
async fn slow_query(loki: &Loki, lines: &str) -> (String, TcpStream) {
    let query = r#"{job="x"} | line_format "{{repeat 500000 \"\\x01\"}}""#;
    let head = format!(
        "GET /loki/api/v1/query_range?{} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {}\r\n\r\n",
        form(&[("query", query), ("limit", lines)]),
        loki.token
    );
    let (mut stream, mut start) = (TcpStream::connect(&loki.address).await.unwrap(), [0; 12]);
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.read_exact(&mut start).await.unwrap();
    (String::from_utf8_lossy(&start[9..]).into_owned(), stream)
}

#[tokio::test]
async fn a_response_counts_towards_the_memory_limit_until_it_is_sent() {
    let (_cluster, loki) = start(&[], LIMITS).await;
    loki.push(&[("job", "x")], &["x"; 30]).await;
    assert_eq!(slow_query(&loki, "30").await.0, "400", "the lines fit, but their JSON does not");

    let (status, unread) = slow_query(&loki, "13").await;
    assert_eq!((&*status, &*slow_query(&loki, "13").await.0), ("200", "503"));
    let (second, third) = (slow_query(&loki, "6").await, slow_query(&loki, "2").await);
    assert_eq!((&*second.0, &*third.0), ("200", "200"));
    // Alerts are still taken and listed, although they exceed what is left of the limit.
    let note = "x".repeat(4_000);
    let alerts: Value = (0..1_000)
        .map(|n| json!({"labels": {"alertname": n.to_string()}, "annotations": {"note": note}}))
        .collect();
    let body = ("application/json", &*alerts.to_string());
    assert_eq!(http::post(&loki.address, "/api/v2/alerts", &loki.token, body).await.status, 200);
    let listed = http::get(&loki.address, "/api/v2/alerts", &loki.token).await;
    assert!(listed.status == 200 && listed.body.len() > 4_000_000, "{}", listed.status);
    drop((unread, second, third));
    eventually("free memory", async || require(slow_query(&loki, "13").await.0, |status| status == "200"))
        .await;
}

#[tokio::test]
async fn a_push_of_millions_of_empty_items_is_refused() {
    let (_cluster, loki) = start(&[], "").await;
    let empty_streams = [0x0a, 0].repeat(2 << 20);
    let mut empty_entries = vec![0x0a];
    prost::encoding::encode_varint(4 << 20, &mut empty_entries);
    empty_entries.extend([0x12, 0].repeat(2 << 20));
    let protobuf =
        |body: Vec<u8>| ("application/x-protobuf", snap::raw::Encoder::new().compress_vec(&body).unwrap());
    let json = format!(r#"{{"streams":[{{"stream":{{"a":"b"}},"values":[{}0]}}]}}"#, "0,".repeat(1 << 20));
    for (kind, body) in [protobuf(empty_streams), protobuf(empty_entries), ("application/json", json.into())]
    {
        let (status, text) = post(&loki, &format!("Content-Type: {kind}"), &body).await;
        assert!(status == 400 && text.contains("more than 1048576 streams and entries"), "{status} {text}");
    }
}
