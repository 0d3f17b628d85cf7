//! What applications push to the agent: OTLP metrics and component reports.

use quorate_proto::v1::{self, Health, Liveness, MemberRole};
use quorate_tests::cluster::{Cluster, UNBOUND};
use quorate_tests::http::{Answer, ask, get};
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::scraping::free_address;
use quorate_tests::sink::{Received, Sink, Turn, always, notified_alerts};
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::ffi::OsStr;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The receiver of the node `n1`.
struct Receiver {
    address: String,
    config: PathBuf,
}

impl Receiver {
    async fn enrol(cluster: &Cluster, settings: &str) -> Receiver {
        cluster.enrol("n1", MemberRole::Observer, "").await;
        let address = free_address().to_string();
        let receiver = Receiver { address, config: cluster.dir().join("agent.toml") };
        receiver.configure(settings);
        receiver
    }

    fn configure(&self, settings: &str) {
        std::fs::write(&self.config, format!("[receiver]\nlisten = ['{}']\n{settings}", self.address))
            .unwrap();
    }

    fn start(&self, cluster: &Cluster) -> Process {
        let dir = cluster.agent_dir("n1");
        let args = [
            "run",
            "--stop-on-stdin-eof",
            "--dir",
            dir.to_str().unwrap(),
            "--config",
            self.config.to_str().unwrap(),
        ];
        Process::start_with(cluster.dir(), "n1", &programs!().agent, &args.map(OsStr::new), &UNBOUND)
    }

    async fn until_listening(&self, expect: bool) {
        until_equal(expect, async || TcpStream::connect(&self.address).await.is_ok()).await;
    }

    async fn send(&self, line: &str, body: &Value) -> Answer {
        let body = body.to_string();
        let head = format!(
            "{line} HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json\r\nContent-Length: {}",
            self.address,
            body.len()
        );
        ask(&self.address, &head, &body).await
    }

    async fn report(&self, body: Value) {
        let answer = self.send("POST /v1/components", &body).await;
        assert_eq!(answer.status, 200, "{answer:?}");
    }

    async fn export(&self, gauges: &[(&str, i64)]) -> Value {
        let gauge =
            |(name, value): &(&str, i64)| json!({"name": name, "gauge": {"dataPoints": [{"asInt": value}]}});
        let metrics: Vec<Value> = gauges.iter().map(gauge).collect();
        let request = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": metrics}]}]});
        self.send("POST /v1/metrics", &request).await.json()
    }
}

async fn until_equal<T: Debug + PartialEq<E>, E: Debug>(expect: E, read: impl AsyncFn() -> T) {
    eventually(&format!("{expect:?}"), async || require(read().await, |found| *found == expect)).await;
}

async fn viewer(cluster: &Cluster) -> String {
    cluster.http_token("viewer", v1::Role::Viewer).await.token
}

/// The sorted values of an instant query.
async fn values(cluster: &Cluster, query: &str) -> Vec<f64> {
    let request = v1::EvaluateRequest { query: format!("sort({query})"), ..Default::default() };
    let series = cluster.query_service().evaluate(request).await.unwrap().into_inner().series;
    series.iter().filter_map(|series| series.value).collect()
}

/// `component status` of each notified component alert, in order.
fn notified(received: &[Received]) -> Vec<String> {
    let alerts = notified_alerts(received).into_iter();
    let line = |alert: Value| {
        Some(format!("{} {}", alert["labels"]["component"].as_str()?, alert["status"].as_str()?))
    };
    alerts.filter_map(line).collect()
}

async fn node_health(cluster: &Cluster) -> (Health, Vec<String>) {
    let node = cluster.node("n1").await.node.unwrap();
    (node.health(), node.reasons)
}

#[tokio::test]
async fn a_required_component_pages_once_across_restarts_until_it_is_removed() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "[rules]\ninterval = '1s'\n[health]\nrequired_components = ['db', 'elsewhere']\n{}",
        sink.receiver()
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let receiver = Receiver::enrol(&cluster, "enabled = true").await;
    let agent = receiver.start(&cluster);
    receiver.until_listening(true).await;
    receiver
        .report(
            json!([{"component": "db", "status": "healthy"}, {"component": "cache", "status": "unhealthy"}]),
        )
        .await;
    until_equal([1.0; 2], async || values(&cluster, "quorate_component_health == 1").await).await;
    until_equal((Health::Healthy, Vec::new()), async || node_health(&cluster).await).await;

    receiver.report(json!({"component": "db", "status": "healthy", "ttl": 1})).await;
    let received = sink.until(|received| !notified(received).is_empty()).await;
    assert!(received.iter().any(|page| page.body.contains("Reason: no report for 1s.")), "{received:?}");
    let degraded = (Health::Degraded, vec!["component db is unhealthy: no report for 1s".to_owned()]);
    until_equal(degraded.clone(), async || node_health(&cluster).await).await;
    let shown = cluster.run_client(&["node", "n1"]).await.stdout;
    assert!(shown.contains("reason=no report for 1s") && shown.contains("cache"), "{shown}");

    agent.stop().await;
    cluster.until_all("stopped", &["n1"], Liveness::Left, WAIT_MAX).await;
    let components = cluster.node("n1").await.components;
    assert_eq!(components.iter().find(|it| it.component == "db").unwrap().status(), Health::Unknown);
    let _agent = receiver.start(&cluster);
    until_equal(degraded.clone(), async || node_health(&cluster).await).await;
    let cluster = cluster.restart_aggregator().await;
    until_equal(degraded, async || node_health(&cluster).await).await;
    assert_eq!(notified(&sink.received()), ["db firing"]);

    assert_eq!(receiver.send("DELETE /v1/components/db", &Value::Null).await.status, 200);
    let received = sink.until(|received| notified(received).len() > 1).await;
    assert_eq!(notified(&received), ["db firing", "db resolved"]);
    until_equal((Health::Healthy, Vec::new()), async || node_health(&cluster).await).await;
}

#[tokio::test]
async fn reports_reach_queries_rest_metrics_and_live_updates() {
    let cluster = Cluster::start(programs!()).await;
    let receiver =
        Receiver::enrol(&cluster, "enabled = true\nexpected_components = ['queue']\ncomponent_ttl = '1s'")
            .await;
    let _agent = receiver.start(&cluster);
    receiver.until_listening(true).await;
    let details = json!({"store_id": "s1", "performance_score": 80});
    receiver
        .report(json!([
            {"component": "db", "status": "degraded", "details": details, "ttl": "1h"},
            {"operation": "write", "count": 50, "duration_ms": 2000},
            {"operation": "write", "latency_ms": 250, "percentile": "p99", "sample_count": 50},
        ]))
        .await;
    until_equal([0.25, 25.0, 50.0], async || values(&cluster, "{operation='write',node='n1'}").await).await;
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;

    let (address, token) = (&cluster.ports.http, viewer(&cluster).await);
    let list = async || get(address, "/api/v1/nodes/n1", &token).await.json()["data"]["components"].take();
    until_equal("has never reported, expected within 1s", async || {
        list().await[1]["details"]["reason"].clone()
    })
    .await;
    let listed = list().await;
    assert_eq!((&listed[0]["status"], &listed[0]["details"]["store_id"]), (&json!("degraded"), &json!("s1")));
    let metrics = get(address, "/metrics", &token).await.body;
    assert!(
        metrics.contains(r#"quorate_performance{cluster="default",component="db",node="n1"} 80"#),
        "{metrics}"
    );

    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = format!(
        "GET /api/v1/events?topics=performance HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut read_until = async |parts: &[&str]| {
        let mut bytes = Vec::new();
        while !parts.iter().all(|part| String::from_utf8_lossy(&bytes).contains(part)) {
            assert_ne!(
                tokio::time::timeout(WAIT_MAX, stream.read_buf(&mut bytes)).await.unwrap().unwrap(),
                0
            );
        }
    };
    read_until(&[r#""type":"component_health""#, r#""rate_per_sec":25"#, r#""percentile":"p99""#]).await;
    receiver.send("DELETE /v1/components/db", &Value::Null).await;
    read_until(&[r#""removed":true"#]).await;
    receiver.report(json!({"check_name": "stores", "result": "pass"})).await;
    read_until(&[r#""type":"health_check""#]).await;
}

#[tokio::test]
async fn checks_resources_traces_and_analyses_reach_queries_and_rest_across_a_restart() {
    let cluster = Cluster::start(programs!()).await;
    let receiver = Receiver::enrol(&cluster, "enabled = true").await;
    let _agent = receiver.start(&cluster);
    receiver.until_listening(true).await;
    let trace = json!({"function_calls": 1500, "memory_allocations": 250});
    let results =
        json!({"bottlenecks": ["disk_io"], "recommendations": ["add a disk"], "performance_score": 85.5});
    receiver
        .report(json!([
            {"component": "db", "check_name": "stores", "result": "timeout", "duration_ms": 2000, "error": "slow"},
            {"component": "db", "resource_type": "memory", "usage_percent": 75},
            {"component": "db", "trace_type": "execution", "data": trace},
            {"component": "db", "analysis_type": "bottleneck_detection", "duration_ms": 5, "results": results},
        ]))
        .await;
    let numbers = [0.0, 2.0, 75.0, 85.5, 250.0, 1500.0];
    until_equal(numbers, async || values(&cluster, "{component='db',node='n1'}").await).await;

    let cluster = cluster.restart_aggregator().await;
    let (address, token) = (&cluster.ports.http, viewer(&cluster).await);
    let data =
        async |path: &str| get(address, &format!("/api/v1/{path}"), &token).await.json()["data"].take();
    until_equal(Some(4), async || data("nodes/n1").await["reports"].as_array().map(Vec::len)).await;
    let check = data("nodes/n1").await["reports"][1].take();
    assert_eq!([&check["type"], &check["check_name"], &check["error"]], ["health_check", "stores", "slow"]);
    assert_eq!(data("diagnostics/debug-trace?hostname=n1&component=db").await[0]["data"], trace);
    for (component, field) in [("agent", "memory_bytes"), ("collector/cpu", "duration_seconds")] {
        let path = format!("diagnostics/debug-trace?hostname=n1&component={component}");
        until_equal(true, async || data(&path).await[0]["data"][field].is_number()).await;
    }
    assert_eq!(data("diagnostics/performance-analysis?hostname=n1&component=db").await["results"], results);
    let other =
        get(address, "/api/v1/diagnostics/performance-analysis?hostname=n1&component=x", &token).await;
    assert_eq!(other.status, 404, "{other:?}");
}

#[tokio::test]
async fn a_partial_push_neither_ends_nor_repeats_other_series() {
    let cluster = Cluster::start(programs!()).await;
    let receiver = Receiver::enrol(&cluster, "enabled = true\nseries_max = 2").await;
    let agent = receiver.start(&cluster);
    receiver.until_listening(true).await;
    let answer = receiver.export(&[("a", 1), ("b", 10), ("c", 100)]).await;
    assert_eq!(answer["partialSuccess"]["rejectedDataPoints"], "1", "{answer}");
    let all = "{job='unknown_service',node='n1'}";
    until_equal([1.0, 10.0], async || values(&cluster, all).await).await;
    for value in [2, 3] {
        assert_eq!(receiver.export(&[("a", value)]).await, json!({}));
        until_equal([value as f64, 10.0], async || values(&cluster, all).await).await;
    }
    assert_eq!(values(&cluster, "count_over_time(a[5m])").await, [3.0]);
    assert_eq!(values(&cluster, "count_over_time(b[5m])").await, [1.0]);

    receiver.configure("enabled = true\nstale_after = '1s'");
    agent.signal(Signal::HUP);
    until_equal([0.0; 0], async || values(&cluster, all).await).await;
}

#[tokio::test]
async fn colliding_series_keep_their_labels_across_an_agent_restart() {
    let cluster = Cluster::start(programs!()).await;
    let receiver = Receiver::enrol(&cluster, "enabled = true").await;
    for (sent, expect) in [(&[("a.b", 1), ("a_b", 2)][..], [1.0, 2.0]), (&[("a.b", 3)], [2.0, 3.0])] {
        let mut agent = receiver.start(&cluster);
        receiver.until_listening(true).await;
        assert_eq!(receiver.export(sent).await, json!({}));
        until_equal(expect, async || values(&cluster, "a_b").await).await;
        agent.signal(Signal::TERM);
        agent.ended().await;
    }
}

#[tokio::test]
async fn the_listener_follows_reloads_and_outlasts_a_taken_port_and_leaked_connections() {
    let cluster = Cluster::start(programs!()).await;
    let receiver = Receiver::enrol(&cluster, "").await;
    let agent = receiver.start(&cluster);
    until_equal([1.0], async || values(&cluster, "count(node_load1)").await).await;
    let other = TcpListener::bind(&receiver.address).await.expect("the agent does not listen unless enabled");

    receiver.configure("enabled = true");
    agent.signal(Signal::HUP);
    until_equal([0.0], async || values(&cluster, "quorate_agent_receiver_up").await).await;
    assert!(agent.log().contains("receiver failed to listen"), "{}", agent.log());
    drop(other);
    until_equal([1.0], async || values(&cluster, "quorate_agent_receiver_up").await).await;

    let mut leaked = Vec::new();
    for _ in 0..300 {
        leaked.push(TcpStream::connect(&receiver.address).await.unwrap());
    }
    receiver.report(json!({"component": "db", "status": "healthy"})).await;
    assert_eq!(leaked[0].read(&mut [0]).await.unwrap(), 0, "the oldest connection was closed");
    // A collector that fails on a busy host is a component too.
    let has_db = async || cluster.node("n1").await.components.iter().any(|it| it.component == "db");
    until_equal(true, has_db).await;

    receiver.configure("enabled = false");
    agent.signal(Signal::HUP);
    receiver.until_listening(false).await;
    until_equal(false, has_db).await;

    std::fs::write(&receiver.config, "[receiver]\nlisten = ['0.0.0.0:4318']").unwrap();
    let args = [OsStr::new("check-config"), "--config".as_ref(), receiver.config.as_ref()];
    let ended = cluster.run_agent("check", &args).await;
    assert!(ended.code == Some(78) && ended.stderr.contains("not a loopback address"), "{ended:?}");
}

#[tokio::test]
#[ignore = "needs Python"]
async fn the_opentelemetry_sdk_exports_over_http_and_grpc() {
    let cluster = Cluster::start(programs!()).await;
    let receiver = Receiver::enrol(&cluster, "enabled = true\npromote_resource_attributes = ['team']").await;
    let _agent = receiver.start(&cluster);
    receiver.until_listening(true).await;
    let (script, endpoint) = (
        Path::new(env!("CARGO_MANIFEST_DIR")).join("harness/python/otlp.py"),
        format!("http://{}", receiver.address),
    );
    for (protocol, temporality) in [("http", "delta"), ("grpc", "cumulative")] {
        let variables = [
            ("OTEL_SERVICE_NAME", protocol),
            ("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint),
            ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
            ("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE", temporality),
            ("OTEL_RESOURCE_ATTRIBUTES", "team=shop"),
            ("no_proxy", "127.0.0.1"),
        ];
        let args = [script.as_os_str(), protocol.as_ref()];
        let mut sender = Process::start_with(cluster.dir(), protocol, "python3".as_ref(), &args, &variables);
        assert!(sender.ended().await.success() && !sender.log().contains("Failed"), "{}", sender.log());
    }
    for (query, value) in [
        ("shop_orders_total{payment_method='card',express='true',job=~'http|grpc',node='n1'}", 4.0),
        ("http_server_request_duration_seconds_bucket{le='0.1',http_response_status_code='200'}", 1.0),
        ("http_server_request_duration_seconds_bucket{le='+Inf'}", 2.0),
        ("http_server_request_duration_seconds_sum", 0.5625),
        ("queue_size_bytes{team='shop'}", -7.0),
        ("calls_total{otel_scope_name='db'}", 300.0),
        ("calls_total{otel_scope_name='web'}", 4.0),
        ("sizes_bytes_sum / sizes_bytes_count", 500.5),
        ("sizes_bytes_bucket{le='512.0'}", 512.0),
        ("round(histogram_quantile(0.5, sizes_bytes_bucket))", 500.0),
        ("cache_fill_ratio * on (job, instance) target_info{telemetry_sdk_language='python'}", 0.25),
    ] {
        until_equal([value; 2], async || values(&cluster, query).await).await;
    }
    let both = "round(histogram_quantile(0.25, sum by (le) (sizes_bytes_bucket)))";
    assert_eq!(values(&cluster, both).await, [250.0]);
    let single_event = "increase(errors_total{job='http'}[5m]) >= bool 1";
    until_equal([1.0], async || values(&cluster, single_event).await).await;
}
