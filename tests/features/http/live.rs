//! Live updates over HTTP: events for a real node, and the reason a stream ends.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{get, post};
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, until};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Opens an event stream.
pub async fn listen(cluster: &Cluster, token: &str, topic: &str) -> TcpStream {
    let address = &cluster.ports.http;
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = format!(
        "GET /api/v1/events?topics={topic} HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\n\
         Connection: close\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut begun = [0; 12];
    stream.read_exact(&mut begun).await.unwrap();
    assert_eq!(&begun, b"HTTP/1.1 200");
    stream
}

#[tokio::test]
async fn subscribers_receive_node_analysis() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let token = cluster.http_token("listener", v1::Role::Viewer).await.token;
    let mut stream = listen(&cluster, &token, "performance_analysis").await;
    let reported = async {
        let mut output = Vec::new();
        while !String::from_utf8_lossy(&output).contains("\"analysis_type\":\"bottleneck_detection\"") {
            assert_ne!(stream.read_buf(&mut output).await.unwrap(), 0, "the stream ended");
        }
    };
    tokio::time::timeout(WAIT_MAX, reported).await.expect("an analysis");
}

/// More than the kernel buffers for a stalled reader.
fn flood() -> String {
    let alert = |n: usize| {
        let labels = json!({"alertname": "Flood", "n": n.to_string()});
        json!({"labels": labels, "annotations": {"text": "x".repeat(8_000)}})
    };
    Value::from((0..1_000).map(alert).collect::<Vec<_>>()).to_string()
}

#[tokio::test]
async fn slow_subscriber_is_disconnected_with_reason() {
    let cluster = Cluster::start(programs!()).await;
    let address = &cluster.ports.http;
    let token = cluster.http_token("sleeper", v1::Role::Operator).await.token;
    let mut stream = listen(&cluster, &token, "alerts").await;
    let answer = post(address, "/api/v2/alerts", &token, ("application/json", &flood())).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    until("the subscriber to be disconnected", async || {
        let text = get(address, "/metrics", &token).await.body;
        let count = text.split("quorate_refusals_total{reason=\"slow_consumer\"} ").nth(1);
        count.is_some_and(|count| !count.starts_with('0'))
    })
    .await;
    let mut output = Vec::new();
    stream.read_to_end(&mut output).await.ok();
    let end = String::from_utf8_lossy(&output[output.len().saturating_sub(200)..]).into_owned();
    assert!(end.contains("event: end\ndata: slow consumer: nothing read for"), "{end}");
}
