//! Checks the exposition with promtool and with a real Prometheus that scrapes a loopback port.

use super::*;
use crate::dto::evidence::trace::Tracer;
use crate::grpc::diagnostic::Configuration;
use axum::body::Body;
use axum::http::{Request, StatusCode};
use http_body_util::BodyExt;
use quorate_analysis::evidence::collector::Inquiry;
use quorate_analysis::evidence::error_lines::ErrorLines;
use quorate_common::catalog;
use quorate_common::clock::SystemClock;
use quorate_common::model::cluster::{ClusterVerdict, NodeVerdict, Quorum, QuorumStatus};
use quorate_common::model::identity::Role;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Health, Liveness, Member, MemberRole, NodeId};
use quorate_common::model::series::{SeriesClass, SeriesSpec, Window};
use quorate_common::model::time::WallTime;
use quorate_common::tls::Validity;
use quorate_identity::api_token::Grant;
use quorate_ingest::connections::gap::Gaps;
use quorate_limits::{Limits, Refusals};
use quorate_notify::handle::ReceiverStatus;
use quorate_notify::receiver::Code;
use quorate_tsdb::db::Db;
use quorate_tsdb::{Column, NewColumns};
use std::io::{BufRead, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use tower::ServiceExt;

fn member() -> Member {
    Member {
        id: NodeId(1),
        name: "n1".parse().unwrap(),
        cluster: "default".into(),
        role: MemberRole::Voter,
        zone: None,
        weight: 1,
        maintenance: None,
        barred: None,
    }
}

fn snapshot(at: WallTime) -> Snapshot {
    let quorum = Quorum {
        status: QuorumStatus::Available,
        total: 1,
        need: 1,
        alive: 1,
        unknown: 0,
        margin: Some(0),
        zones: Vec::new(),
    };
    let cluster = ClusterVerdict {
        name: "default".into(),
        health: Health::Healthy,
        reasons: Vec::new(),
        quorum,
        total_nodes: 1,
        healthy_nodes: 1,
        degraded_nodes: Vec::new(),
        unhealthy_nodes: Vec::new(),
        unknown_nodes: Vec::new(),
        mass_loss: None,
        since: at,
    };
    let node = NodeVerdict {
        member: member(),
        liveness: Liveness::Up,
        health: Health::Healthy,
        reasons: Vec::new(),
        since: at,
        last_heard: Some(at),
        flapping: false,
        facts: None,
        is_folded: false,
    };
    Snapshot { revision: 1, at, clusters: vec![cluster], nodes: vec![node], transitions: Vec::new() }
}

/// 4 MiB of memory, of which 1 MiB is available.
fn sampled(live: &Live, store: &Db, at: WallTime) {
    let row = live.row(NodeId(1), &member().name);
    let columns = [&catalog::MEMORY_MEM_TOTAL, &catalog::MEMORY_MEM_AVAILABLE].map(|def| {
        let spec = SeriesSpec { metric: def.metric(), labels: Labels::default() };
        Column { id: Some(store.intern(NodeId(1), &spec)), form: def.form, group: 0 }
    });
    let (window, class) = (Window::Short, SeriesClass::System);
    row.begin();
    row.register(&NewColumns { group: 0, window, class, first: 0, columns: columns.to_vec() }, &|_| None);
    row.apply(at, &[0], &[(0, 4096), (1, 1024)]);
}

/// Root and intermediate have the same subject.
fn authority(now: WallTime, days: i64) -> Validity {
    let not_after = WallTime(now.0 + days * 86_400 * 1_000_000_000);
    Validity { subject: "spiffe://q".into(), not_before: now, not_after }
}

/// Two successive tokens with the same name, and a one-day token.
fn tokens() -> AuthCache {
    let token = |name: &str, (created, expires): (i64, i64)| Grant {
        id: name.into(),
        name: name.into(),
        role: Role::Viewer,
        owner: "ann".into(),
        created: WallTime(created * 86_400 * 1_000_000_000),
        expires: WallTime(expires * 86_400 * 1_000_000_000),
        used: None,
        revoked: None,
    };
    let all = [token("grafana", (0, 90)), token("grafana", (80, 170)), token("script", (0, 1))];
    AuthCache::default().with_grants((0_u8..).map(|at| [at; 32]).zip(all).collect())
}

/// A fleet of one node. The agents task runs until the test ends.
fn metrics() -> Metrics {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let now = clock.now().wall;
    let (live, store) = (Arc::new(Live::default()), Arc::new(Db::default()));
    sampled(&live, &store, now);
    let (agents, task) = Agents::new(store.clone(), Gaps::default());
    tokio::spawn(task);
    let snapshots = watch::channel(Arc::new(snapshot(now))).1;
    let evaluated: Queue = Arc::new(|| (3, 10));
    let own = Diagnostics {
        name: "aggregator".into(),
        started: now,
        configuration: watch::channel(Configuration::default()).1,
        certificates: watch::channel([90, 30].map(|days| authority(now, days)).to_vec()).1,
        doors: Vec::new(),
        limits: Limits::default().fixed(),
        refusals: Refusals::new(clock.clone()),
        snapshots: snapshots.clone(),
        store: store.clone(),
        inquiry: Inquiry {
            agents: agents.clone(),
            store: store.clone(),
            error_lines: ErrorLines::new(Default::default()),
            clock: clock.clone(),
        },
        tracer: Tracer { name: "aggregator".into(), queues: vec![("judge", evaluated)] },
        clock: clock.clone(),
    };
    let (append, scrapes) = (store.clone(), Slots::default());
    let refused = [(Code::TooMany, 7)].into();
    let b = ReceiverStatus { name: "b".into(), waiting: 2, taken: 5, refused, ..ReceiverStatus::default() };
    let pages = watch::channel(Arc::new(Status { receivers: vec![b], ..Status::default() })).1;
    let intake = Arc::new(Intake::new(store.clone()));
    let auth_cache = watch::channel(Arc::new(tokens())).1;
    Metrics { snapshots, live, store, append, agents, intake, own, roster: auth_cache, pages, clock, scrapes }
}

async fn get(metrics: &Metrics, path: &str, accept: &str) -> (StatusCode, String, String) {
    let request = Request::get(path).header("accept", accept).body(Body::empty()).unwrap();
    let answer = metrics.clone().router().oneshot(request).await.unwrap();
    let media = answer.headers().get("content-type").map(|value| value.to_str().unwrap().to_owned());
    let status = answer.status();
    let bytes = answer.into_body().collect().await.unwrap().to_bytes();
    (status, media.unwrap_or_default(), String::from_utf8(bytes.to_vec()).unwrap())
}

#[tokio::test]
async fn self_scrape_includes_metrics_and_up() {
    let metrics = metrics();
    let round = metrics.round(&metrics.agents.roll().await);
    let value = |name: &str, text: &str| {
        let found = round.values.iter().find(|it| *it.metric == *name && it.labels.to_string() == text);
        found.map(|found| found.value)
    };
    let up = r#"{cluster="default",instance="n1",job="quorate",node="n1"}"#;
    assert_eq!(value("up", up), Some(1.0), "{round:?}");
    assert_eq!(value(catalog::NODE_UP.name, r#"{cluster="default",node="n1"}"#), Some(1.0));
    let performance = r#"{cluster="default",component="memory",node="n1"}"#;
    assert_eq!(value(catalog::PERFORMANCE.name, performance), Some(25.0));
    assert_eq!(value(catalog::TOKEN_END.name, r#"{token="grafana"}"#), Some(170.0 * 86_400.0));
    assert_eq!(value(catalog::TOKEN_END.name, r#"{token="script"}"#), None);
}

/// A Prometheus that scrapes a duplicate series forwards both values, and only one can be stored.
#[tokio::test]
async fn exposes_no_duplicate_series() {
    let (_, _, text) = get(&metrics(), "/metrics", "*/*").await;
    let series = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
    let mut seen = std::collections::BTreeSet::new();
    let twice: Vec<&str> = series.map(|(series, _)| series).filter(|series| !seen.insert(*series)).collect();
    assert!(seen.contains("quorate_certificate_not_after_seconds{subject=\"spiffe://q\"}"), "{text}");
    assert!(twice.is_empty(), "{twice:?}");
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn passes_promtool_check() {
    let (status, media, text) = get(&metrics(), "/metrics", "*/*").await;
    assert_eq!((status, media.as_str()), (StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8"));
    let mut promtool = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("promtool is installed");
    promtool.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = promtool.wait_with_output().unwrap();
    let message = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() && message.is_empty(), "{message}\n{text}");
    for line in [
        "quorate_healthy_nodes{cluster=\"default\"} 1",
        "quorate_pages_total{receiver=\"b\",result=\"sent\"} 5",
        "quorate_pages_total{code=\"429\",receiver=\"b\",result=\"refused\"} 7",
        "quorate_pages_waiting{receiver=\"b\"} 2",
        "quorate_quorum_status{cluster=\"default\",status=\"available\"} 1",
        "quorate_performance{cluster=\"default\",component=\"memory\",node=\"n1\"} 25",
        "quorate_performance{cluster=\"default\",component=\"node\",node=\"n1\"} 25",
        "quorate_queue_length{queue=\"judge\"} 3",
        "quorate_history_commits_total{result=\"failed\"} 0",
        "quorate_node_series{cluster=\"default\",node=\"n1\"} 2",
    ] {
        assert!(text.lines().any(|message| message == line), "{line} is missing in\n{text}");
    }
    assert!(!text.contains("component=\"cpu\""), "unknown scores are omitted");
}

#[tokio::test]
async fn rejects_bad_selectors_and_excess_scrapes() {
    let metrics = metrics();
    let (status, _, text) = get(&metrics, "/federate", "").await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{text}");
    let (status, _, text) = get(&metrics, "/federate?match[]=rate(x[5m])", "").await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{text}");
    let taken: Vec<_> = (0..SCRAPES_MAX).map(|_| metrics.scrapes.take(SCRAPES_MAX).unwrap()).collect();
    assert_eq!(get(&metrics, "/metrics", "").await.0, StatusCode::SERVICE_UNAVAILABLE);
    drop(taken);
    assert_eq!(get(&metrics, "/metrics", "").await.0, StatusCode::OK, "permits are released");
}

#[tokio::test]
async fn federation_deduplicates_series() {
    let path = "/federate?match[]=%7Bnode=%22n1%22%7D&match[]=node_memory_MemTotal_bytes";
    let (status, _, text) = get(&metrics(), path, "").await;
    assert_eq!(status, StatusCode::OK, "{text}");
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(lines.len(), 2, "{text}");
    let total = "node_memory_MemTotal_bytes{cluster=\"default\",instance=\"n1\",job=\"quorate\",node=\"n1\"} 4194304 ";
    assert!(lines[1].starts_with(total), "{text}");
}

/// Killed on drop.
struct Prometheus(Child, SocketAddr);

impl Drop for Prometheus {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

impl Prometheus {
    /// Starts a Prometheus that scrapes `target` every second. Blocks until it logs its listen address.
    fn start(dir: &std::path::Path, target: SocketAddr) -> Prometheus {
        let job = |name: &str, path: &str| {
            format!(
                "- job_name: {name}\n  honor_labels: true\n  metrics_path: {path}\n  params: {{'match[]': ['{{node=\"n1\"}}']}}\n  \
                 static_configs: [{{targets: ['{target}']}}]\n"
            )
        };
        let jobs = [job("own", "/metrics"), job("nodes", "/federate")].concat();
        let text = format!("global: {{scrape_interval: 1s, scrape_timeout: 1s}}\nscrape_configs:\n{jobs}");
        std::fs::write(dir.join("prometheus.yml"), text).unwrap();
        let mut child = Command::new("prometheus")
            .arg(format!("--config.file={}", dir.join("prometheus.yml").display()))
            .arg(format!("--storage.tsdb.path={}", dir.display()))
            .arg("--web.listen-address=127.0.0.1:0")
            .stderr(Stdio::piped())
            .spawn()
            .expect("prometheus is installed");
        let mut lines = std::io::BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
        let address = |line: &String| {
            let text = line.split("address=").nth(1).filter(|_| line.contains("Listening on"))?;
            text.split([' ', '"']).find_map(|word| word.parse().ok())
        };
        let at = lines.by_ref().find_map(|line| address(&line)).expect("Prometheus logs its address");
        // Drain stderr, or Prometheus would block on a full pipe.
        std::thread::spawn(move || lines.for_each(drop));
        Prometheus(child, at)
    }

    fn ask(&self, query: &str) -> serde_json::Value {
        let mut socket = TcpStream::connect(self.1).unwrap();
        write!(socket, "GET /api/v1/query?query={query} HTTP/1.0\r\n\r\n").unwrap();
        let mut answer = String::new();
        socket.read_to_string(&mut answer).unwrap();
        let (_, body) = answer.split_once("\r\n\r\n").unwrap();
        serde_json::from_str::<serde_json::Value>(body).unwrap()["data"]["result"].clone()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Prometheus"]
async fn a_real_prometheus_scrapes_both() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = listener.local_addr().unwrap();
    let (asked, mut paths) = mpsc::channel(64);
    let count =
        axum::middleware::from_fn(move |request: axum::extract::Request, next: axum::middleware::Next| {
            // Ignore send errors once the test has stopped receiving.
            asked.try_send(request.uri().path().to_owned()).ok();
            next.run(request)
        });
    let router = metrics().router().layer(count);
    tokio::spawn(async move { axum::serve(listener, router).await });
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_owned();
    let start = tokio::task::spawn_blocking(move || Prometheus::start(&path, target));
    let prometheus = start.await.unwrap();
    // A target is only scraped again after its previous response was ingested.
    let (mut own, mut nodes) = (0, 0);
    while own < 3 || nodes < 3 {
        match paths.recv().await.unwrap().as_str() {
            "/metrics" => own += 1,
            _ => nodes += 1,
        }
    }
    tokio::task::spawn_blocking(move || {
        let up = prometheus.ask("min(up)");
        assert_eq!(up[0]["value"][1], "1", "{up}");
        let healthy = prometheus.ask("quorate_healthy_nodes");
        assert_eq!(healthy[0]["value"][1], "1", "{healthy}");
        let total = prometheus.ask("node_memory_MemTotal_bytes");
        assert_eq!(total[0]["value"][1], "4194304", "{total}");
        assert_eq!(total[0]["metric"]["node"], "n1", "{total}");
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn federates_newest_sample_among_writers() {
    use quorate_tsdb::{Sample, UnframedSample};
    let metrics = metrics();
    let (now, spec) = (metrics.clock.now().wall, quorate_tsdb::owner::series("x".into(), Labels::default()));
    for (writer, age_s) in [(NodeId(-3), 5), (NodeId(-2), 1), (NodeId(-1), 9)] {
        let sample = Sample { at: WallTime(now.0 - age_s * 1_000_000_000), value: age_s as f64 };
        metrics.append.put(
            writer,
            SeriesClass::Other,
            &[UnframedSample { id: metrics.append.intern(writer, &spec), sample }],
        );
    }
    let (_, _, text) = get(&metrics, "/federate?match[]=x", "").await;
    assert!(text.contains("\nx 1 "), "{text}");
}
