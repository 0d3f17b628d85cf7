//! A fake aggregator for tests: serves fixed responses over plain HTTP/2 on loopback and records requests.

mod admin;
mod alert;
mod diagnostic;
mod notify;
mod promql;
mod silence;
mod user;

use crate::conn::Connection;
use prost_types::Timestamp;
use quorate_common::atomic_file;
use quorate_common::tls::{self, Credential, certificates_from_pem};
use quorate_proto::v1::admin_service_server::AdminServiceServer;
use quorate_proto::v1::alert_service_server::AlertServiceServer;
use quorate_proto::v1::cluster_service_server::{ClusterService, ClusterServiceServer};
use quorate_proto::v1::diagnostic_service_server::DiagnosticServiceServer;
use quorate_proto::v1::notify_service_server::NotifyServiceServer;
use quorate_proto::v1::query_service_server::{QueryService, QueryServiceServer};
use quorate_proto::v1::rule_service_server::RuleServiceServer;
use quorate_proto::v1::silence_service_server::SilenceServiceServer;
use quorate_proto::v1::{watch_response::Event, *};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Endpoint, Server};
use tonic::{Code, Request, Response, Status};
use tonic_types::{ErrorDetails, StatusExt};

const NOW: i64 = 1_795_201_565;

/// The fake aggregator.
#[derive(Clone)]
pub struct Fake {
    /// Page size; 0 yields empty pages forever.
    pub page: usize,
    /// Whether watching is forbidden.
    pub refuse_watch: bool,
    /// A node has samples only once this directory has a file with its name.
    pub samples_of: Option<PathBuf>,
    /// Number of backup parts to send before the stream ends.
    pub backup_parts: usize,
    /// Files that a backup reports as unreadable.
    pub backup_unread: Vec<String>,
    /// The recorded requests, in order.
    pub calls: Arc<Mutex<Vec<String>>>,
}

impl Default for Fake {
    fn default() -> Fake {
        let (backup_parts, backup_unread, calls) = (usize::MAX, Vec::new(), Arc::default());
        Fake { page: 1000, refuse_watch: false, samples_of: None, backup_parts, backup_unread, calls }
    }
}

impl Fake {
    /// Serves for as long as the test runs.
    pub async fn serve(&self) -> Connection {
        let url = format!("http://{}", self.listen().await);
        let channel = Endpoint::from_shared(url).unwrap().connect().await.unwrap();
        Connection::over(channel, Duration::from_secs(10))
    }

    /// Serves with mutual TLS: roots, a client's certificate and its key are written as `ca.crt`,
    /// `admin.crt` and `admin.key`.
    pub async fn serve_tls(&self, dir: &Path) -> SocketAddr {
        in_front(self.listen().await, server_config(dir)).await
    }

    async fn listen(&self) -> SocketAddr {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = Server::builder()
            .add_service(ClusterServiceServer::new(self.clone()))
            .add_service(QueryServiceServer::new(self.clone()))
            .add_service(AdminServiceServer::new(self.clone()))
            .add_service(DiagnosticServiceServer::new(self.clone()))
            .add_service(AlertServiceServer::new(self.clone()))
            .add_service(RuleServiceServer::new(self.clone()))
            .add_service(SilenceServiceServer::new(self.clone()))
            .add_service(NotifyServiceServer::new(self.clone()))
            .serve_with_incoming(TcpListenerStream::new(listener));
        drop(tokio::spawn(server));
        address
    }

    /// The recorded requests, in order.
    pub fn calls(&self) -> Vec<String> {
        self.calls.lock().unwrap().clone()
    }

    fn note(&self, call: String) {
        self.calls.lock().unwrap().push(call);
    }
}

/// Runs a TLS-terminating proxy in front of a plain server.
pub async fn in_front(plain: SocketAddr, config: rustls::ServerConfig) -> SocketAddr {
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            drop(tokio::spawn(async move {
                let mut inner = tokio::net::TcpStream::connect(plain).await?;
                let mut outer = acceptor.accept(stream).await?;
                tokio::io::copy_bidirectional(&mut outer, &mut inner).await
            }));
        }
    }));
    address
}

/// Creates a CA and returns its issuer and PEM certificate.
pub fn authority() -> (Issuer<'static, KeyPair>, String) {
    let key = KeyPair::generate().unwrap();
    let mut ca = CertificateParams::new(Vec::new()).unwrap();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let pem = ca.self_signed(&key).unwrap().pem();
    (Issuer::new(ca, key), pem)
}

/// A certificate for host names, with its key, as PEM.
fn leaf(ca: &Issuer<'_, KeyPair>, names: &[&str]) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    (CertificateParams::new(names).unwrap().signed_by(&key, ca).unwrap().pem(), key.serialize_pem())
}

/// The credential of a server on loopback.
pub fn server_credential(ca: &Issuer<'_, KeyPair>) -> Credential {
    let (chain, key) = leaf(ca, &["127.0.0.1"]);
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
    Credential { chain: certificates_from_pem(chain.as_bytes(), "fake").unwrap(), key }
}

fn server_config(dir: &Path) -> rustls::ServerConfig {
    let (ca, ca_pem) = authority();
    let (client, client_key) = leaf(&ca, &[]);
    atomic_file::create_directory(dir).unwrap();
    for (name, text) in [("ca.crt", &ca_pem), ("admin.crt", &client), ("admin.key", &client_key)] {
        atomic_file::create(&dir.join(name), text.as_bytes(), atomic_file::PRIVATE).unwrap();
    }
    let roots = certificates_from_pem(ca_pem.as_bytes(), "fake").unwrap();
    tls::server_config(server_credential(&ca), &roots).unwrap()
}

fn at(seconds_ago: i64) -> Option<Timestamp> {
    Some(Timestamp { seconds: NOW - seconds_ago, nanos: 0 })
}

fn invalid(field: &str, problem: &str) -> Status {
    let details = ErrorDetails::with_bad_request_violation(field, problem);
    Status::with_error_details(Code::InvalidArgument, "bad request", details)
}

/// One healthy cluster and one degraded cluster.
pub fn health() -> GetHealthResponse {
    let demo = ClusterHealth {
        cluster: "demo".into(),
        status: Health::Healthy.into(),
        healthy_nodes: 3,
        total_nodes: 3,
        quorum_status: QuorumStatus::Available.into(),
        quorum: Some(Quorum { total: 3, need: 2, alive: 3, unknown: 0, margin: Some(1), zones: Vec::new() }),
        since: at(10_000),
        timestamp: at(0),
        ..ClusterHealth::default()
    };
    let zone = |zone: &str, weight, alive, decides| ZoneRisk { zone: zone.into(), weight, alive, decides };
    let zones = vec![zone("rack-a", 2, 2, true), zone("rack-b", 1, 0, false)];
    let prod = ClusterHealth {
        cluster: "prod".into(),
        status: Health::Degraded.into(),
        reasons: vec!["node n3 is down: no heartbeat for 4 s".into(), "quorum at risk: evil\u{1b}[2J".into()],
        healthy_nodes: 2,
        degraded_nodes: vec!["n2".into()],
        unhealthy_nodes: vec!["n3".into()],
        quorum_status: QuorumStatus::AtRisk.into(),
        quorum: Some(Quorum { total: 3, need: 2, alive: 2, unknown: 0, margin: Some(0), zones }),
        since: at(100),
        ..demo.clone()
    };
    GetHealthResponse { clusters: vec![demo, prod], timestamp: at(0) }
}

fn node(name: &str, liveness: Liveness, health: Health) -> Node {
    let facts = HostFacts {
        hostname: format!("host-{name}"),
        os: "Debian GNU/Linux 12".into(),
        kernel: "6.1.0".into(),
        arch: "x86_64".into(),
        cpu_model: "A CPU".into(),
        cpu_count: 8,
        memory_bytes: 16 << 30,
        agent_version: "0.1.0".into(),
        missing_rights: vec!["read /proc/1/io".into()],
    };
    Node {
        name: name.into(),
        cluster: "prod".into(),
        role: MemberRole::Voter.into(),
        zone: "rack-a".into(),
        weight: 1,
        liveness: liveness.into(),
        health: health.into(),
        since: at(100),
        last_heard: at(0),
        facts: Some(facts),
        ..Node::default()
    }
}

fn nodes() -> Vec<Node> {
    let n2 = Node {
        weight: 2,
        maintenance: true,
        maintenance_until: at(0),
        maintenance_reason: "new disk".into(),
        reasons: vec!["clock is 3 s off".into()],
        ..node("n2", Liveness::Up, Health::Degraded)
    };
    let n3 = Node {
        zone: "rack-b".into(),
        flapping: true,
        reasons: vec!["no heartbeat".into()],
        last_heard: at(100),
        ..node("n3", Liveness::Down, Health::Unhealthy)
    };
    let n4 = Node {
        role: MemberRole::Observer.into(),
        zone: String::new(),
        since: None,
        last_heard: None,
        facts: None,
        ..node("n4", Liveness::Unknown, Health::Unknown)
    };
    vec![node("n1", Liveness::Up, Health::Healthy), n2, n3, n4]
}

#[tonic::async_trait]
impl ClusterService for Fake {
    type WatchStream = tokio_stream::Iter<std::vec::IntoIter<Result<WatchResponse, Status>>>;

    async fn get_health(
        &self,
        request: Request<GetHealthRequest>,
    ) -> Result<Response<GetHealthResponse>, Status> {
        let wanted = request.into_inner().cluster;
        let mut answer = health();
        answer.clusters.retain(|cluster| wanted.is_empty() || cluster.cluster == wanted);
        if answer.clusters.is_empty() {
            return Err(Status::not_found(format!("no cluster `{wanted}`")));
        }
        Ok(Response::new(answer))
    }

    async fn list_nodes(
        &self,
        request: Request<ListNodesRequest>,
    ) -> Result<Response<ListNodesResponse>, Status> {
        let first: usize = request.into_inner().page_token.parse().unwrap_or(0);
        let next = first + self.page;
        let all = nodes();
        let next_page_token = if next < all.len() { next.to_string() } else { String::new() };
        let nodes = all.into_iter().skip(first).take(self.page).collect();
        Ok(Response::new(ListNodesResponse { nodes, next_page_token }))
    }

    async fn get_node(&self, request: Request<GetNodeRequest>) -> Result<Response<GetNodeResponse>, Status> {
        let name = request.into_inner().name;
        let found = nodes().into_iter().find(|node| node.name == name);
        let Some(node) = found else { return Err(invalid("name", &format!("`{name}` is not a name"))) };
        let details = [("response_time_ms", "1"), ("offset_ms", "3000")];
        let component = ComponentHealth {
            component: "clock".into(),
            node: name.clone(),
            status: Health::Degraded.into(),
            details: details.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            last_check: at(0),
            timestamp: at(0),
        };
        let usage = |kind: ResourceType, usage_percent, total_available| ResourceUsage {
            resource_type: kind.into(),
            node: name.clone(),
            usage_percent: Some(usage_percent),
            total_available,
            current_used: total_available.map(|total: f64| total * usage_percent / 100.0),
            timestamp: at(0),
        };
        let memory = usage(ResourceType::Memory, 50.0, Some(17_179_869_184.0));
        let dropped_by_cause = [("too_old".to_owned(), 60)].into();
        Ok(Response::new(GetNodeResponse {
            node: Some(node),
            components: vec![component],
            resources: vec![usage(ResourceType::Cpu, 12.5, None), memory],
            delivery: Some(Delivery { collected: 1000, stored: 900, dropped_by_cause, series: 120 }),
            identity: Some(NodeIdentity {
                generation: 3,
                enrolled: at(86_400),
                certified: at(3600),
                revoked: None,
                frozen: (name == "n3").then(|| at(60)).flatten(),
            }),
            gaps_of_day: Some(3),
        }))
    }

    async fn watch(&self, _: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        if self.refuse_watch {
            return Err(Status::permission_denied("access revoked"));
        }
        let step = |kind: &str, subject: &str, from: &str, to: &str, reason: &str| Transition {
            at: at(0),
            kind: kind.into(),
            subject: subject.into(),
            from: from.into(),
            to: to.into(),
            reason: reason.into(),
        };
        let full = FullState { revision: 1, clusters: health().clusters, nodes: nodes(), missed: 0 };
        let n1 =
            Node { reasons: vec!["no heartbeat".into()], ..node("n1", Liveness::Down, Health::Unhealthy) };
        let changes = Changes {
            revision: 2,
            clusters: Vec::new(),
            nodes: vec![n1],
            removed_nodes: vec!["n9".into()],
            transitions: vec![
                step("node", "n1", "up", "down", "no heartbeat for 4 s"),
                step("quorum", "prod", "at_risk", "lost", ""),
                step("rebooted", "n2", "", "", "new boot"),
            ],
        };
        let events = vec![Event::Full(full), Event::Changes(changes)];
        let events: Vec<_> =
            events.into_iter().map(|event| Ok(WatchResponse { event: Some(event) })).collect();
        Ok(Response::new(tokio_stream::iter(events)))
    }
}

fn recent_series() -> RecentSeries {
    let sample = |ago, value| Sample { timestamp: at(ago), value };
    RecentSeries { labels: labels("n1"), samples: vec![sample(2, 1.0), sample(1, 2.0)] }
}

fn labels(node: &str) -> Vec<Label> {
    labels_of("node_load1", node)
}

fn labels_of(name: &str, node: &str) -> Vec<Label> {
    let label = |name: &str, value: &str| Label { name: name.into(), value: value.into() };
    vec![label("node", node), label("__name__", name)]
}

fn gaps() -> Vec<Gap> {
    let gap = |from, to, cause: &str| Gap {
        node: "n1".into(),
        from: at(from),
        to,
        cause: cause.into(),
        ..Gap::default()
    };
    vec![
        Gap { collector: "cpu".into(), ..gap(5, None, "collector_timeout") },
        gap(75, at(35), "agent_stopped"),
        Gap { filled: at(90), ..gap(200, at(100), "link_down") },
    ]
}

/// One value every ten seconds, with a gap. The selector `many` yields 12 series; `half` a truncated response.
fn parts(selector: &str) -> Vec<query_range_response::Part> {
    use query_range_response::Part;
    let step = Some(prost_types::Duration { seconds: 10, nanos: 0 });
    let (resolution, aggregate) = (Resolution::Minute.into(), Aggregate::Avg.into());
    let head = RangeHead { start: at(100), end: at(0), step, resolution, aggregate };
    let nodes = if selector == "many" { 0..12 } else { 1..2 };
    let series = nodes.map(|node| RangeSeries {
        labels: labels_of(selector, &format!("n{node}")),
        steps: (0..=10).collect(),
        values: (0..=10).map(f64::from).collect(),
    });
    let warning = "node n1: no samples 2026-11-20T19:04:50.000Z..19:05:30.000Z, agent stopped";
    let infos = vec!["values are the avg of 1m rollups".into()];
    let end = RangeEnd { left_out: 0, warnings: vec![warning.into()], infos, gaps: gaps() };
    let mut parts: Vec<Part> = std::iter::once(Part::Head(head)).chain(series.map(Part::Series)).collect();
    if selector != "half" {
        parts.push(Part::End(end));
    }
    parts
}

#[tonic::async_trait]
impl QueryService for Fake {
    async fn evaluate(
        &self,
        request: Request<EvaluateRequest>,
    ) -> Result<Response<EvaluateResponse>, Status> {
        Ok(Response::new(promql::evaluate(self, request.get_ref())))
    }

    async fn query_latest(
        &self,
        request: Request<QueryLatestRequest>,
    ) -> Result<Response<QueryLatestResponse>, Status> {
        let selector = request.into_inner().selector;
        if let Some(node) = selector.strip_prefix("{node=\"").and_then(|rest| rest.strip_suffix("\"}")) {
            let there = self.samples_of.iter().any(|dir| dir.join(node).try_exists().unwrap());
            let series =
                there.then(|| LatestSeries { labels: labels(node), sample: None }).into_iter().collect();
            return Ok(Response::new(QueryLatestResponse { series, ..QueryLatestResponse::default() }));
        }
        if selector != "node_load1" {
            return Err(invalid("selector", "unexpected end of input"));
        }
        let series = |node, value| LatestSeries {
            labels: labels(node),
            sample: Some(Sample { timestamp: at(0), value }),
        };
        Ok(Response::new(QueryLatestResponse {
            series: vec![series("n1", 0.25), series("n2", f64::NAN)],
            left_out: 7,
            warnings: vec!["n3 is down".into()],
        }))
    }

    async fn query_recent(
        &self,
        _: Request<QueryRecentRequest>,
    ) -> Result<Response<QueryRecentResponse>, Status> {
        let series = vec![recent_series()];
        Ok(Response::new(QueryRecentResponse { series, left_out: 0, warnings: Vec::new() }))
    }

    type QueryRangeStream = tokio_stream::Iter<std::vec::IntoIter<Result<QueryRangeResponse, Status>>>;

    async fn query_range(
        &self,
        request: Request<QueryRangeRequest>,
    ) -> Result<Response<Self::QueryRangeStream>, Status> {
        let QueryRangeRequest { selector, start, end, step, resolution, aggregate, limit } =
            request.into_inner();
        let [start, end] = [start, end].map(|moment| moment.unwrap().seconds);
        let step = step.map(|step| step.seconds);
        self.note(format!(
            "range {selector} {start}..{end} step={step:?} resolution={resolution} aggregate={aggregate} limit={limit}"
        ));
        let parts = parts(&selector).into_iter().map(|part| Ok(QueryRangeResponse { part: Some(part) }));
        Ok(Response::new(tokio_stream::iter(parts.collect::<Vec<_>>())))
    }

    async fn list_gaps(
        &self,
        request: Request<ListGapsRequest>,
    ) -> Result<Response<ListGapsResponse>, Status> {
        let ListGapsRequest { node, start, end, limit } = request.into_inner();
        let [start, end] = [start, end].map(|moment| moment.map(|moment| moment.seconds));
        self.note(format!("gaps {node} {start:?}..{end:?} limit={limit}"));
        Ok(Response::new(ListGapsResponse { gaps: gaps(), left_out: 2 }))
    }

    async fn list_processes(
        &self,
        request: Request<ListProcessesRequest>,
    ) -> Result<Response<ListProcessesResponse>, Status> {
        let node = request.into_inner().node;
        if node != "n1" {
            return Err(Status::unavailable(format!("{node} has no session")));
        }
        let big = Process {
            pid: 4242,
            parent_pid: 1,
            name: "bad\u{9b}name".into(),
            group: "postgres".into(),
            user: "root".into(),
            state: "R".into(),
            cpu_percent: 150.0,
            memory_bytes: 1 << 30,
            memory_percent: 3.1,
            threads: 12,
            read_bytes: Some(1536),
            written_bytes: Some(0),
            ..Process::default()
        };
        let small = Process {
            pid: 7,
            name: "nginx".into(),
            group: "nginx".into(),
            user: "www".into(),
            state: "S".into(),
            cpu_percent: 0.0,
            memory_bytes: 1 << 20,
            memory_percent: 0.1,
            threads: 1,
            read_bytes: None,
            written_bytes: None,
            ..big.clone()
        };
        Ok(Response::new(ListProcessesResponse {
            node,
            timestamp: at(0),
            processes: vec![big, small],
            left_out: 40,
        }))
    }

    async fn read_recorder(
        &self,
        request: Request<ReadRecorderRequest>,
    ) -> Result<Response<ReadRecorderResponse>, Status> {
        let ReadRecorderRequest { node, metric, seconds } = request.into_inner();
        if node != "n1" || seconds != 2 {
            return Err(Status::unavailable(format!("{node} has no session")));
        }
        let series = if metric == "node_load1" { vec![recent_series()] } else { Vec::new() };
        Ok(Response::new(ReadRecorderResponse { node, series }))
    }
}
