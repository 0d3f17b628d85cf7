use super::*;
use crate::components::Components;
use crate::store::{MemorySink, SeriesStore};
use http_body_util::Full;
use quorate_common::clock::SystemClock;
use quorate_common::records::Records;
use quorate_component::OperationRecord;
use std::io::Write;

const HEALTHY: &[u8] = br#"{"component":"event store","status":"healthy","details":{"lag":3,"id":"a"}}"#;

struct Rig {
    handler: Handler,
    sink: Arc<MemorySink>,
    records: Records,
}

impl Rig {
    fn new() -> Rig {
        let (sink, records) = (Arc::new(MemorySink::default()), Records::default());
        let state =
            State::new(SeriesStore::new(sink.clone(), 100), Components::new(records.clone()), "h".into());
        Rig { handler: Handler::new(state, LogQueue::default(), Arc::new(SystemClock)), sink, records }
    }

    async fn send(&self, line: &str, headers: &[(&'static str, &str)], body: &[u8]) -> Response {
        let (method, path) = line.split_once(' ').unwrap();
        let request = http::Request::builder().method(method).uri(path).header(HOST, "localhost:4318");
        let mut request = request.body(Full::new(Bytes::copy_from_slice(body))).unwrap();
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse().unwrap());
        }
        self.handler.handle(request).await
    }

    async fn text(&self, line: &str, headers: &[(&'static str, &str)], body: &[u8]) -> String {
        let response = self.send(line, headers, body).await;
        let status = response.status().as_u16();
        format!("{status} {}", String::from_utf8_lossy(&response.collect().await.unwrap().to_bytes()))
    }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test]
async fn a_web_page_can_neither_post_nor_read() {
    let rig = Rig::new();
    for (header, expect) in [
        (("origin", "https://example.com"), "403"),
        (("origin", "null"), "403"),
        (("sec-fetch-site", "same-origin"), "403"),
        (("host", "rebound.example.com:4318"), "403"),
        (("host", "localhost.example.com"), "403"),
        (("content-type", "text/plain;charset=UTF-8"), "415"),
    ] {
        assert!(rig.text("POST /v1/components", &[header], HEALTHY).await.starts_with(expect), "{header:?}");
    }
    assert_eq!(rig.text("GET /v1/components", &[("host", "[::1]:4318")], b"").await, "200 []\n");
    assert!(rig.text("GET /v1/components", &[("host", "example.com")], b"").await.starts_with("403"));
}

#[tokio::test]
async fn refusals_name_the_cause() {
    let rig = Rig::new();
    rig.handler.state().config.body_size_max = Size::from_bytes(1024);
    let (json, packed) = (("content-type", JSON), ("content-encoding", "gzip"));
    let check = async |line, headers: &[_], body: &[u8], status: &str, expect: &str| {
        let text = rig.text(line, headers, body).await;
        assert!(text.starts_with(status) && text.contains(expect), "{text}");
    };
    check("POST /v1/metrics", &[json, packed], &gzip(b"{}"), "200", "{}").await;
    check("POST /v1/metrics", &[json], &[b' '; 1025], "413", "larger than 1KiB: raise").await;
    check("POST /v1/metrics", &[json, packed], &gzip(&[b' '; 1025]), "413", "larger than 1KiB").await;
    check("POST /v1/metrics", &[json, packed], b"{}", "400", "invalid gzip").await;
    check("POST /v1/metrics", &[json, ("content-encoding", "zstd")], b"", "415", "gzip").await;
    check("POST /v1/metrics", &[], b"{}", "415", "set Content-Type").await;
    check("POST /v1/metrics", &[("content-type", PROTOBUF)], b"\x0a\x05", "400", "truncated").await;
    check("POST /v1/traces", &[json], b"{}", "404", "no traces").await;
    check("GET /v1/metrics", &[], b"", "405", "POST /v1/metrics").await;
    check("DELETE /v1/components/db", &[], b"", "404", "no component is named `db`").await;
    check("POST /v1/metrics", &[json, ("origin", "null")], b"{}", "403", "browsers").await;
    let counts = [Refused::Request, Refused::Batch].map(|kind| rig.handler.state().refused[kind as usize].0);
    assert_eq!(counts, [10, 6]);
}

#[tokio::test]
async fn large_requests_wait_for_memory_and_small_ones_do_not() {
    let rig = Rig::new();
    rig.handler.buffered.store(16 << 20, Ordering::Relaxed);
    let busy = rig.send("POST /v1/metrics", &[("content-type", JSON)], &[b' '; SMALL_BODY_BYTES + 1]).await;
    assert_eq!((busy.status().as_u16(), busy.headers()["retry-after"].to_str().unwrap()), (503, "1"));
    assert!(rig.text("POST /v1/components", &[], HEALTHY).await.starts_with("200"));
    assert_eq!(rig.handler.buffered.load(Ordering::Relaxed), 16 << 20);
}

#[tokio::test]
async fn grpc_status_is_in_the_trailers_or_in_the_headers_of_an_error() {
    let (rig, line, grpc) = (Rig::new(), format!("POST {GRPC_EXPORT}"), [("content-type", GRPC)]);
    let done = rig.send(&line, &grpc, &[0; 5]).await.collect().await.unwrap();
    assert_eq!(done.trailers().unwrap()["grpc-status"], "0");
    assert_eq!(done.to_bytes(), [0; 5][..]);
    assert_eq!(rig.send(&line, &grpc, &[0, 0, 0, 0, 9]).await.headers()["grpc-status"], "3");
    assert_eq!(rig.send("POST /other.Service/Export", &grpc, &[0; 5]).await.headers()["grpc-status"], "12");
}

#[tokio::test]
async fn reports_become_series_and_records_until_they_expire() {
    let rig = Rig::new();
    let batch = br#"[{"operation":"write","count":50,"duration_ms":2000},{"operation":"write"},
        {"operation":"write","count":10,"rate_per_sec":4},
        {"component":"db","operation":"read","latency_ms":250,"percentile":"p99"}]"#;
    let text = rig.text("POST /v1/components", &[], batch).await;
    assert!(
        text.starts_with("207") && text.contains(r#""accepted":3"#) && text.contains(r#""index":1"#),
        "{text}"
    );
    rig.text("POST /v1/components", &[], HEALTHY).await;
    let expect = [
        r#"quorate_component_detail{component="event store",detail="lag"} 3"#,
        r#"quorate_operation_latency_seconds{component="db",operation="read",percentile="p99"} 0.25"#,
        r#"quorate_operation_rate{operation="write"} 4"#,
        r#"quorate_operations_total{operation="write"} 60"#,
    ];
    assert_eq!(rig.sink.take(), expect);
    let mut operations = rig.records.view::<OperationRecord>();
    assert!(operations.refresh() && operations.iter().count() == 2);
    rig.handler.state().expire(Duration::ZERO, rig.handler.now());
    assert!(operations.refresh() && operations.iter().count() == 0);
    assert!(rig.text("DELETE /v1/components/event%20store", &[], b"").await.starts_with("200"));
}

#[tokio::test]
async fn logs_succeed_only_once_the_collector_confirms_them() {
    let rig = Rig::new();
    let queue = &rig.handler.logs;
    queue.set_enabled(true);
    let body = br#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{},7]}]}]}"#;
    for (is_confirmed, expected) in [(false, "503 "), (true, r#""rejectedLogRecords":"1""#)] {
        let collect = async {
            queue.arrived().await;
            let export = queue.take().pop().unwrap();
            assert_eq!(export.batch().len(), 1);
            is_confirmed.then(|| export.confirm());
        };
        let (answer, ()) = tokio::join!(rig.text("POST /v1/logs", &[("content-type", JSON)], body), collect);
        assert!(answer.contains(expected), "{answer}");
    }
}
