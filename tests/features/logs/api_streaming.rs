//! `LogService`, and the live tail over gRPC and WebSocket.

use crate::logs::client::{Loki, SECOND_NS, lines_of, now_ns, start};
use quorate_proto::v1::log_service_client::LogServiceClient;
use quorate_proto::v1::{self, QueryLogsRequest, TailLogsRequest};
use quorate_tests::cluster::Cluster;
use quorate_tests::http::form;
use quorate_tests::http::request;
use quorate_tests::wait::WAIT_MAX;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tonic::transport::Channel;
use tonic::{Code, Streaming};

type Client = LogServiceClient<Channel>;

/// The receiving side of a WebSocket.
pub struct Socket(BufReader<TcpStream>);

impl Socket {
    pub async fn open(address: &str, params: &[(&str, &str)], ticket: &str, headers: &str) -> Socket {
        let head = format!(
            "GET /loki/api/v1/tail?{}{ticket} HTTP/1.1\r\nHost: {address}\r\nConnection: Upgrade\r\n\
             Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\
             {headers}\r\n\r\n",
            form(params)
        );
        let (mut stream, mut response) =
            (BufReader::new(TcpStream::connect(address).await.unwrap()), String::new());
        stream.write_all(head.as_bytes()).await.unwrap();
        while stream.read_line(&mut response).await.unwrap() > 2 {}
        assert!(response.starts_with("HTTP/1.1 101"), "{response}");
        Socket(stream)
    }

    /// The next text message, or the code of the close frame.
    pub async fn next(&mut self) -> Result<Value, u16> {
        loop {
            let opcode = self.0.read_u8().await.unwrap() & 0x0f;
            let length = match self.0.read_u8().await.unwrap() {
                126 => self.0.read_u16().await.unwrap().into(),
                127 => self.0.read_u64().await.unwrap() as usize,
                length => length.into(),
            };
            let mut payload = vec![0; length];
            self.0.read_exact(&mut payload).await.unwrap();
            match opcode {
                1 => return Ok(serde_json::from_slice(&payload).unwrap()),
                8 => return Err(u16::from_be_bytes([payload[0], payload[1]])),
                _ => {}
            }
        }
    }

    async fn lines(&mut self, count: usize) -> Vec<String> {
        let mut lines = Vec::new();
        while lines.len() < count {
            lines.extend(lines_of(&self.next().await.unwrap()["streams"]));
        }
        lines
    }
}

fn numbers(range: std::ops::Range<usize>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

pub fn bearer(token: &str) -> String {
    format!("Authorization: Bearer {token}")
}

async fn query(client: &Client, request: QueryLogsRequest) -> v1::QueryLogsResponse {
    let mut stream = client.clone().query_logs(request).await.unwrap().into_inner();
    let mut all = v1::QueryLogsResponse::default();
    while let Some(message) = stream.message().await.unwrap() {
        all.lines.extend(message.lines);
        all.series.extend(message.series);
        (all.is_metric, all.limit_reached) = (message.is_metric, message.limit_reached);
    }
    all
}

async fn tail(client: &Client, query: &str, limit: u32) -> Streaming<v1::TailLogsResponse> {
    let request = TailLogsRequest { query: query.into(), start: None, limit: Some(limit) };
    client.clone().tail_logs(request).await.unwrap().into_inner()
}

async fn tail_lines(stream: &mut Streaming<v1::TailLogsResponse>, count: usize) -> Vec<String> {
    let mut lines = Vec::new();
    while lines.len() < count {
        let message = stream.message().await.unwrap().unwrap();
        assert!(!message.skipped);
        lines.extend(message.lines.into_iter().map(|line| line.line));
    }
    lines
}

#[tokio::test]
async fn streams_queries_and_tails() {
    let (cluster, loki) = start().await;
    let client = LogServiceClient::new(cluster.channel.clone());
    let all = async {
        pages_through_large_results(&client, &loki).await;
        returns_series_streams_and_errors(&client).await;
        joins_stored_and_live_lines(&client, &loki).await;
        sorts_delayed_lines_and_ends_on_revocation(&cluster, &loki).await;
        reports_skipped_lines(&client, &loki).await;
        ends_at_shutdown(&cluster, &client, &loki).await;
    };
    tokio::time::timeout(WAIT_MAX, all).await.expect("every stream delivers");
}

/// The result is larger than a gRPC message may be, and all lines have the same time.
async fn pages_through_large_results(client: &Client, loki: &Loki) {
    let mut live = tail(client, r#"{job="large"}"#, 0).await;
    let lines: Vec<String> = (0..2500).map(|number| format!("{number} {}", "x".repeat(2000))).collect();
    let at_ns = (now_ns() - SECOND_NS).to_string();
    let values: Value = lines.iter().map(|line| json!([at_ns, line, {"pid": "1"}])).collect();
    let stream = json!({"stream": {"job": "large", "level": "info"}, "values": values});
    assert_eq!(loki.push_json(&json!({"streams": [stream]})).await.status, 204);
    assert!(tail_lines(&mut live, lines.len()).await == lines);

    let request = |limit, forward| QueryLogsRequest {
        query: r#"{job="large"}"#.into(),
        limit,
        forward,
        ..Default::default()
    };
    let forward = query(client, request(2500, true)).await;
    assert!(forward.lines.iter().map(|line| &line.line).eq(&lines) && !forward.limit_reached);
    let backward = query(client, request(1500, false)).await;
    assert!(
        backward.lines.iter().map(|line| &line.line).eq(lines[1000..].iter().rev()) && backward.limit_reached
    );
    let first = &forward.lines[0];
    assert_eq!(
        (&*first.level, &*first.labels["job"], json!(first.fields)),
        ("info", "large", json!({"pid": "1"}))
    );
    assert_eq!(query(client, request(0, false)).await.lines.len(), 100);
}

async fn returns_series_streams_and_errors(client: &Client) {
    let count = QueryLogsRequest {
        query: r#"sum by (job) (count_over_time({job="large"}[1h]))"#.into(),
        ..Default::default()
    };
    let instant = query(client, count.clone()).await;
    assert!(instant.is_metric);
    assert_eq!((&*instant.series[0].labels["job"], instant.series[0].samples[0].value), ("large", 2500.0));
    let step = |seconds| QueryLogsRequest {
        step: Some(prost_types::Duration { seconds, nanos: 0 }),
        ..count.clone()
    };
    assert_eq!(query(client, step(600)).await.series[0].samples.last().unwrap().value, 2500.0);

    let listed =
        client.clone().list_log_streams(v1::ListLogStreamsRequest::default()).await.unwrap().into_inner();
    assert_eq!((listed.streams.len(), listed.streams[0].lines, listed.omitted), (1, 2500, 0));

    for (request, field) in [(step(0), "step"), (QueryLogsRequest { query: "{".into(), ..step(1) }, "query")]
    {
        let status = client.clone().query_logs(request).await.err().unwrap();
        assert!(status.code() == Code::InvalidArgument && status.message().contains(field), "{status}");
    }
    let status = client.clone().tail_logs(TailLogsRequest { query: count.query, ..Default::default() }).await;
    assert!(status.err().unwrap().message().contains("only a log query can be tailed"));
}

/// The tails start while lines are being pushed.
async fn joins_stored_and_live_lines(client: &Client, loki: &Loki) {
    let query = r#"{job="race"} != "noise""#;
    let (pushed, mut progress) = tokio::sync::watch::channel(0);
    let writer = async {
        for number in 0..20 {
            loki.push(&[("job", "race")], &[number.to_string(), "noise".into()]).await;
            pushed.send_replace(number);
        }
    };
    let readers = async {
        progress.wait_for(|number| *number >= 3).await.unwrap();
        let grpc = tail(client, query, 100).await;
        (grpc, Socket::open(&loki.address, &[("query", query)], "", &bearer(&loki.token)).await)
    };
    let ((), (mut grpc, mut socket)) = tokio::join!(writer, readers);
    loki.push(&[("job", "race")], &["20"]).await;
    assert_eq!(tail_lines(&mut grpc, 21).await, numbers(0..21));
    assert_eq!(socket.lines(21).await, numbers(0..21));

    // A browser authenticates with a ticket.
    let ticket = request(&loki.address, &loki.token, "POST /auth/ticket", "").await.json();
    let ticket = format!("&ticket={}", ticket["data"]["ticket"].as_str().unwrap());
    let flags = "X-Loki-Response-Encoding-Flags: categorize-labels";
    let mut socket = Socket::open(&loki.address, &[("query", query), ("limit", "2")], &ticket, flags).await;
    let message = socket.next().await.unwrap();
    assert_eq!(
        (lines_of(&message["streams"]), &message["encodingFlags"]),
        (numbers(19..21), &json!(["categorize-labels"]))
    );
    assert_eq!(
        message["streams"][0]["values"][0][2],
        json!({"structuredMetadata": {"detected_level": "unknown"}})
    );
}

async fn sorts_delayed_lines_and_ends_on_revocation(cluster: &Cluster, loki: &Loki) {
    let token = cluster.http_token("revoked", v1::Role::Viewer).await;
    let params = [("query", r#"{job="late"}"#), ("delay_for", "1")];
    let mut socket = Socket::open(&loki.address, &params, "", &bearer(&token.token)).await;
    let [earlier, later] = [1, 2].map(|offset_ns| (now_ns() + offset_ns).to_string());
    loki.push_json(
        &json!({"streams": [{"stream": {"job": "late"}, "values": [[later, "b"], [earlier, "a"]]}]}),
    )
    .await;
    assert_eq!(socket.next().await.unwrap()["streams"][0]["values"], json!([[earlier, "a"], [later, "b"]]));
    let revoke = v1::RevokeTokenRequest { token_id: token.token_id };
    cluster.admin_service().revoke_token(revoke).await.unwrap();
    assert_eq!(socket.next().await, Err(1008));
}

/// The client reads nothing while more batches arrive than the store buffers for it.
async fn reports_skipped_lines(client: &Client, loki: &Loki) {
    // The stored lines of `large` fill the HTTP/2 window, so the tail cannot advance.
    let mut stream = tail(client, r#"{job=~"large|flood"}"#, 2500).await;
    for number in numbers(0..300) {
        loki.push(&[("job", "flood")], &[number]).await;
    }
    while !stream.message().await.unwrap().unwrap().skipped {}
    loki.push(&[("job", "flood")], &["caught up"]).await;
    while !stream.message().await.unwrap().unwrap().lines.iter().any(|line| line.line == "caught up") {}
    assert_eq!(loki.lines(r#"{job="flood"}"#).await.len(), 301);
}

async fn ends_at_shutdown(cluster: &Cluster, client: &Client, loki: &Loki) {
    let query = r#"{job="quiet"}"#;
    let mut grpc = tail(client, query, 100).await;
    assert_eq!(grpc.message().await.unwrap(), Some(v1::TailLogsResponse::default()));
    let mut socket = Socket::open(&loki.address, &[("query", query)], "", &bearer(&loki.token)).await;
    cluster.aggregator.signal(Signal::TERM);
    assert_eq!(grpc.message().await.unwrap_err().code(), Code::Unavailable);
    assert_eq!(socket.next().await, Err(1001));
}
