//! Malformed and abusive HTTP requests that need a real socket to test.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{Answer, ask, get, post};
use quorate_tests::programs;
use quorate_tests::wait::until;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const FORM: &str = "application/x-www-form-urlencoded";
/// A query that takes minutes and needs no stored data.
const BOMB: &str =
    "query=double_exponential_smoothing(vector(1)[1000s:1ms],0.5,0.5)&start=0&end=2000&step=0.2";

struct Caller {
    address: String,
    token: String,
}

impl Caller {
    fn head(&self, line: &str, more: &str) -> String {
        let Caller { address, token } = self;
        format!(
            "{line} HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\nConnection: close{more}"
        )
    }

    async fn ask(&self, line: &str, more: &str, body: &str) -> Answer {
        ask(&self.address, &self.head(line, more), body).await
    }

    /// Starts an expensive query that runs while the connection is held.
    async fn bomb(&self) -> TcpStream {
        let more = format!("\r\nContent-Type: {FORM}\r\nContent-Length: {}", BOMB.len());
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        let head = self.head("POST /api/v1/query_range", &more);
        stream.write_all(format!("{head}\r\n\r\n{BOMB}").as_bytes()).await.unwrap();
        stream
    }

    async fn value(&self, query: &str) -> Answer {
        post(&self.address, "/api/v1/query", &self.token, (FORM, &format!("query={query}"))).await
    }
}

async fn cluster(variables: &[(&str, &str)]) -> (Cluster, Caller) {
    let cluster = Cluster::start_with(programs!(), variables).await;
    let address = cluster.ports.http.clone();
    let token = cluster.http_token("hostile", v1::Role::Operator).await.token;
    (cluster, Caller { address, token })
}

#[tokio::test]
async fn handles_malformed_requests() {
    let limits =
        [("QUORATE_LIMITS__HTTP__BODY_BYTES_MAX", "1024"), ("QUORATE_LIMITS__CALL__WATCHERS_MAX", "2")];
    let (_cluster, caller) = cluster(&limits).await;
    body_without_length(&caller).await;
    conflicting_headers(&caller).await;
    cross_site_requests(&caller).await;
    stalled_readers(&caller).await;
}

async fn body_without_length(caller: &Caller) {
    let chunked = format!("\r\nContent-Type: {FORM}\r\nTransfer-Encoding: chunked");
    let body = format!("800\r\nquery={}\r\n0\r\n\r\n", "1".repeat(0x800 - 6));
    for path in ["/api/v1/query", "/auth/session", "/api/v1/metrics/collect"] {
        let answer = caller.ask(&format!("POST {path}"), &chunked, &body).await;
        // An endpoint that reads no body ignores its length.
        let is_read = path != "/api/v1/metrics/collect";
        assert_eq!(answer.status == 413, is_read, "{path}: {answer:?}");
    }
}

async fn conflicting_headers(caller: &Caller) {
    let two = "\r\nContent-Length: 7\r\nContent-Length: 8";
    let both = "\r\nContent-Length: 7\r\nTransfer-Encoding: chunked";
    for (line, more, statuses) in [
        ("POST /api/v1/query", two, &[400][..]),
        // The length is then ignored; what follows is never parsed as a request.
        ("POST /api/v1/query", both, &[400]),
        ("GET /api/v1/nodes/%2e%2e%2f", "", &[404]),
        ("GET //api/v1/nodes", "", &[404]),
        ("GET /api/v1/nodes/%00", "", &[400, 404]),
        ("GET /api/v1/nodes/../../etc/passwd", "", &[404]),
    ] {
        let answer = caller.ask(line, more, "0\r\n\r\nGET /metrics HTTP/1.1\r\n\r\n").await;
        assert!(statuses.contains(&answer.status), "{line}{more}: {answer:?}");
        assert_eq!(answer.body.matches("HTTP/1.1 ").count(), 0, "{line}{more}: {answer:?}");
    }
    let long = caller.ask(&format!("GET /{}", "a".repeat(8 * 1024)), "", "").await;
    assert_eq!(long.status, 404, "{long:?}");
    let answer = caller.ask("TRACE /api/v1/nodes", "", "").await;
    assert_eq!((answer.status, answer.header("allow")), (405, Some("GET,HEAD")), "{answer:?}");
}

async fn cross_site_requests(caller: &Caller) {
    let upgrade =
        "\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==";
    for (line, more) in [
        ("POST /api/v1/metrics/collect", ""),
        ("POST /api/v1/query", ""),
        ("POST /auth/session", ""),
        ("GET /api/v1/events", ""),
        ("GET /ws", upgrade),
    ] {
        let foreign = format!("{more}\r\nOrigin: http://evil.example");
        let answer = caller.ask(line, &foreign, "").await;
        assert_eq!(answer.status, 403, "{line}: {answer:?}");
    }
}

async fn stalled_readers(caller: &Caller) {
    let mut readers = Vec::new();
    for _ in 0..2 {
        let mut stream = TcpStream::connect(&caller.address).await.unwrap();
        let head = caller.head("GET /api/v1/events", "");
        stream.write_all(format!("{head}\r\n\r\n").as_bytes()).await.unwrap();
        let mut begun = [0; 12];
        stream.read_exact(&mut begun).await.unwrap();
        assert_eq!(&begun, b"HTTP/1.1 200");
        readers.push(stream);
    }
    let answer = get(&caller.address, "/api/v1/events", &caller.token).await;
    assert_eq!((answer.status, answer.header("retry-after")), (503, Some("1")), "{answer:?}");
}

/// With more expensive queries than the scheduler has slots, cheap ones are still answered. Once their clients
/// disconnect, so is a query that needs a slot.
#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_expensive_queries_do_not_block_and_cancel_on_disconnect() {
    let limits = [("QUORATE_LIMITS__QUERY__LIGHT_AT_ONCE_MAX", "2")];
    let (_cluster, caller) = cluster(&limits).await;
    let mut bombs = Vec::new();
    for _ in 0..4 {
        bombs.push(caller.bomb().await);
        let answer = caller.value("vector(1)").await;
        assert_eq!(answer.status, 200, "{answer:?}");
    }
    drop(bombs);
    let long = caller.value("sum_over_time(vector(1)[2000s:1ms])");
    // Queries that were not cancelled would hold their slots until their deadline of two minutes.
    let answer = tokio::time::timeout(Duration::from_secs(60), long).await.expect("a slot becomes free");
    assert!(answer.body.contains("\"2000000\""), "{answer:?}");
}

/// `Evaluate` takes the slots of the HTTP API's scheduler, and frees them when the call is cancelled.
#[tokio::test]
async fn grpc_queries_share_the_scheduler_and_cancel() {
    let limits =
        [("QUORATE_LIMITS__QUERY__HEAVY_AT_ONCE_MAX", "1"), ("QUORATE_LIMITS__QUERY__WAIT_MS_MAX", "200")];
    let (cluster, caller) = cluster(&limits).await;
    let query =
        "double_exponential_smoothing(vector(1)[1000s:1ms],0.5,0.5) + count_over_time(vector(1)[1d:1h])"
            .to_owned();
    let [last, step] = [4000, 1].map(|seconds| Some(prost_types::Duration { seconds, nanos: 0 }));
    let request = v1::EvaluateRequest { query, last, step, ..Default::default() };
    let mut client = cluster.query_service();
    let expensive = tokio::spawn(async move {
        // The polls below can hold the slot for longer than a query waits.
        while client.evaluate(request.clone()).await.is_err() {}
    });
    let heavy = async || caller.value("count_over_time(vector(1)[1d:1h])").await;
    until("the slot is taken", async || heavy().await.body.contains("query queue")).await;
    expensive.abort();
    // A query that was not cancelled would hold the slot until its deadline of two minutes.
    let free = until("the slot is free", async || heavy().await.status == 200);
    tokio::time::timeout(Duration::from_secs(60), free).await.expect("the query is cancelled");
    assert_eq!(cluster.run_client(&["query", "promql", "1 - 1"]).await.stdout, "0\n");
}
