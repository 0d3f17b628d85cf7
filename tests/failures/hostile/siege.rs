//! An aggregator under attack, with checks on its memory and on the freshness of well-behaved agents' data.
//!
//! ```text
//!   attackers (127.0.66.x) ─→ aggregator ←─ well-behaved agents (127.0.0.1), one frame per second
//!                                  ↑
//!                       watch: freshness of every well-behaved node, resident memory
//! ```

use crate::hostile::forge::client;
use crate::hostile::good_agents::Session;
use crate::hostile::raw::Raw;
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::create_token_request::Subject;
use quorate_proto::v1::{self, Liveness};
use quorate_tests::cluster::Cluster;
use quorate_tests::credentials::{Files, enrol_person};
use quorate_tests::figure::figure;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use rustls::ClientConfig;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;

/// A node that is silent for longer is stale.
const FRESH_MS_MAX: u64 = 5_000;
/// Maximum growth of resident memory over an attack.
const GROWTH_BYTES_MAX: u64 = 64 << 20;
/// Polling interval.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// File descriptor limit of this process, inherited by the aggregator.
const DESCRIPTORS: u64 = 8192;

/// A cluster under attack, with monitored well-behaved agents.
pub struct Siege {
    pub cluster: Cluster,
    honest: Vec<JoinHandle<tonic::Status>>,
    watch: JoinHandle<()>,
    seen: Arc<Seen>,
}

/// What the monitor observed.
#[derive(Default)]
struct Seen {
    over: AtomicBool,
    rounds: AtomicU64,
    /// The longest silence of a well-behaved node.
    stale_ms_max: AtomicU64,
    before_bytes: AtomicU64,
    bytes_max: AtomicU64,
}

impl Siege {
    /// Starts an aggregator with `honest` well-behaved agents, all up.
    pub async fn begin(honest: usize, variables: &[(&str, &str)]) -> Siege {
        raise_descriptors();
        let cluster = Cluster::start_with(quorate_tests::programs!(), variables).await;
        let mut siege =
            Siege { cluster, honest: Vec::new(), watch: tokio::spawn(async {}), seen: Arc::default() };
        let names: Vec<String> = (0..honest).map(|at| format!("honest-{at}")).collect();
        for (nonce, name) in names.iter().enumerate() {
            let files = siege.node(name).await;
            let session = Session::open(siege.grpc(), client(&files), nonce as u64).await.unwrap();
            siege.honest.push(tokio::spawn(session.run()));
        }
        let all: Vec<&str> = names.iter().map(String::as_str).collect();
        siege.cluster.until_all("up", &all, Liveness::Up, WAIT_MAX).await;
        siege.seen.before_bytes.store(resident(siege.cluster.aggregator.pid), Ordering::Relaxed);
        siege.watch = siege.watch();
        siege
    }

    /// Declares a node and gives its credential.
    pub async fn node(&self, name: &str) -> Files {
        let declared = v1::NodeDeclaration { name: name.into(), ..v1::NodeDeclaration::default() };
        let token = self.cluster.token(Subject::Node(declared)).await.token;
        enrol_person(&token, &self.cluster.dir().join("nodes").join(name)).await
    }

    /// The address of the gRPC port.
    pub fn grpc(&self) -> &str {
        &self.cluster.ports.grpc
    }

    /// The address of the enrolment port.
    pub fn enrol(&self) -> &str {
        &self.cluster.ports.enrol
    }

    /// The admin, as an attacker who has its credential.
    pub fn admin(&self) -> Arc<ClientConfig> {
        client(&self.cluster.admin())
    }

    /// An HTTP/2 connection with the admin's credential, from a local source address.
    pub async fn raw(&self, last: u8) -> Raw {
        Raw::open(crate::hostile::raw::from(last), self.grpc(), &self.admin()).await.unwrap()
    }

    /// How often a reason was counted.
    pub async fn refused(&self, reason: &str) -> u64 {
        self.cluster.status().await.refused.get(reason).copied().unwrap_or_default()
    }

    /// Waits until a reason was counted more often than `before`, and a line of the log names it.
    pub async fn until_refused(&self, reason: &str, before: u64) {
        self.until_counted(reason, before + 1).await;
        self.until_logged(&format!("\"reason\":\"{reason}\"")).await;
    }

    /// Waits until the aggregator's log has a text.
    pub async fn until_logged(&self, part: &str) {
        self.cluster.aggregator.until_logged(part).await;
    }

    /// Waits until a reason was counted at least `count` times.
    pub async fn until_counted(&self, reason: &str, count: u64) {
        eventually(&format!("{count} of `{reason}`"), async || {
            require(self.refused(reason).await, |found| *found >= count)
        })
        .await;
    }

    /// Waits until watchers see this maintenance state for `honest-0`.
    pub async fn until_watched(&self, maintenance: bool) {
        let describe = |record: &quorate_tests::watch::Record| {
            record.nodes.get("honest-0").is_some_and(|node| node.maintenance == maintenance)
        };
        self.cluster.until("watchers see the maintenance", WAIT_MAX, describe).await;
    }

    /// Stops monitoring and returns the cluster.
    pub async fn release(self) -> Cluster {
        self.seen.over.store(true, Ordering::Relaxed);
        self.watch.await.unwrap();
        self.cluster
    }

    fn watch(&self) -> JoinHandle<()> {
        let (seen, channel, pid) =
            (self.seen.clone(), self.cluster.channel.clone(), self.cluster.aggregator.pid);
        let mut service = v1::cluster_service_client::ClusterServiceClient::new(channel);
        tokio::spawn(async move {
            let mut look = tokio::time::interval(LOOK_EVERY);
            while !seen.over.load(Ordering::Relaxed) {
                look.tick().await;
                seen.bytes_max.fetch_max(resident(pid), Ordering::Relaxed);
                let listed = service.list_nodes(v1::ListNodesRequest::default()).await.unwrap().into_inner();
                let now = SystemClock.now().wall.as_millis();
                for node in listed.nodes.iter().filter(|node| node.name.starts_with("honest-")) {
                    let last_frame =
                        node.last_heard.map_or(0, |at| at.seconds * 1000 + i64::from(at.nanos) / 1_000_000);
                    let age = u64::try_from(now - last_frame).unwrap_or_default();
                    seen.stale_ms_max.fetch_max(age, Ordering::Relaxed);
                    assert_eq!(node.liveness(), Liveness::Up, "{} is not up", node.name);
                }
                seen.rounds.fetch_add(1, Ordering::Relaxed);
            }
        })
    }

    /// Prints the measurements. Fails if a well-behaved agent was affected or memory grew too much.
    pub async fn end(self, name: &str) {
        self.seen.over.store(true, Ordering::Relaxed);
        self.watch.await.unwrap();
        for (at, agent) in self.honest.into_iter().enumerate() {
            if agent.is_finished() {
                panic!("honest-{at} was sent away: {}", agent.await.unwrap());
            }
            agent.abort();
        }
        let stale = self.seen.stale_ms_max.load(Ordering::Relaxed);
        let before = self.seen.before_bytes.load(Ordering::Relaxed);
        let growth = self.seen.bytes_max.load(Ordering::Relaxed).saturating_sub(before);
        figure(&format!("hostile.{name}.fresh_ms_max"), stale);
        figure(&format!("hostile.{name}.growth_mib"), growth >> 20);
        assert!(self.seen.rounds.load(Ordering::Relaxed) > 0, "nobody looked");
        assert!(stale <= FRESH_MS_MAX, "an honest node was not heard for {stale} ms");
        assert!(growth <= GROWTH_BYTES_MAX, "grew from {before} bytes by {growth}");
        self.cluster.aggregator.stop().await;
    }
}

/// Resident bytes of a process.
pub fn resident(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap_or_default();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap_or_default() * 1024
}

/// The aggregator inherits it.
fn raise_descriptors() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(DESCRIPTORS).min(DESCRIPTORS.max(limit.current.unwrap_or(0)));
    limit.current = Some(wanted);
    setrlimit(Resource::Nofile, limit).unwrap();
}
