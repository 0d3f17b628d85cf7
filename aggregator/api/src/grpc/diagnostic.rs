//! `DiagnosticService`: the aggregator's configuration, limit hits and rejections, node snapshots and debug traces.

use super::cluster::known_node;
use crate::dto::evidence::convert;
use crate::dto::evidence::trace::Tracer;
use crate::grpc::server::listener::{Connections, Counters};
use quorate_analysis::evidence::collector::Inquiry;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::HostFacts;
use quorate_common::model::time::WallTime;
use quorate_common::tls::Validity;
use quorate_limits::{Bound, Current, Refusals};
use quorate_proto::convert::timestamp;
use quorate_proto::v1::diagnostic_service_server::DiagnosticService;
use quorate_proto::{status, v1};
use quorate_tsdb::db::{Db, DiskStatus};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// The aggregator's version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The status of the active configuration.
#[derive(Clone, Debug, Default)]
pub struct Configuration {
    /// 1 at startup, incremented by each applied reload.
    pub revision: u64,
    /// When it was applied.
    pub since: WallTime,
    /// The files that were read, in order.
    pub files: Vec<PathBuf>,
    /// The last reload.
    pub last_reload: Option<ReloadOutcome>,
    /// Changed keys that need a restart.
    pub needs_restart: Vec<&'static str>,
}

/// The outcome of a reload.
#[derive(Clone, Debug)]
pub struct ReloadOutcome {
    /// When it happened.
    pub at: WallTime,
    /// Whether it was applied.
    pub ok: bool,
    /// The error, or a summary of what was applied.
    pub text: String,
}

/// A listener, as shown in the status.
#[derive(Clone)]
pub struct ListenerInfo {
    /// Its name in logs.
    pub name: &'static str,
    /// Its address.
    pub address: SocketAddr,
    /// Its counters.
    pub counters: Arc<Counters>,
    /// Its open connections.
    pub connections: Arc<Connections>,
}

/// A leader's lease, as shown in the status.
#[derive(Clone, Debug)]
pub struct LeaseStatus {
    /// The leader's name and address.
    pub leader: String,
    /// The lease's term.
    pub term: u64,
    /// Whether renewals succeed.
    pub is_held: bool,
    /// Each standby's name, and whether it is ready.
    pub standbys: Vec<(String, bool)>,
}

/// A request extension, on an aggregator that has a lease.
pub type LeaseSource = Arc<dyn Fn() -> LeaseStatus + Send + Sync>;

/// Implements `DiagnosticService`.
#[derive(Clone)]
pub struct Diagnostics {
    /// The name of this aggregator.
    pub name: Arc<str>,
    /// When it started.
    pub started: WallTime,
    /// The configuration.
    pub configuration: watch::Receiver<Configuration>,
    /// Validity of the server certificate and its issuers.
    pub certificates: watch::Receiver<Vec<Validity>>,
    /// All listeners.
    pub doors: Vec<ListenerInfo>,
    /// The active limits.
    pub limits: Current,
    /// Rejection counters.
    pub refusals: Refusals,
    /// The latest health snapshot.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The sample store.
    pub store: Arc<Db>,
    /// Collects node snapshots.
    pub inquiry: Inquiry,
    /// Produces debug traces.
    pub tracer: Tracer,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

#[tonic::async_trait]
impl DiagnosticService for Diagnostics {
    async fn get_status(
        &self,
        request: Request<v1::GetStatusRequest>,
    ) -> Result<Response<v1::GetStatusResponse>, Status> {
        // This waits for the disk's locks, which must not delay heartbeats.
        let store = self.store.clone();
        let condition = tokio::task::spawn_blocking(move || store.condition()).await.ok().flatten();
        let limits = self.limits.borrow().bounds();
        let refused = self.refusals.counts().filter(|(_, count)| *count > 0);
        Ok(Response::new(v1::GetStatusResponse {
            name: self.name.to_string(),
            version: VERSION.to_owned(),
            started: Some(timestamp(self.started)),
            timestamp: Some(timestamp(self.clock.now().wall)),
            resident_bytes: resident_bytes(),
            configuration: Some(configuration(&self.configuration.borrow())),
            certificates: self.certificates.borrow().iter().map(certificate).collect(),
            doors: self.doors.iter().map(listener_message).collect(),
            limits: limits.into_iter().map(|bound| self.limit(&bound)).collect(),
            refused: refused.map(|(reason, count)| (reason.to_string(), count)).collect(),
            newer_agents: self.newer_agents(),
            clock_ahead_ms: self.clock.difference_ms(),
            history: condition.map(history),
            lease: request.extensions().get::<LeaseSource>().map(|source| lease(source())),
            shards: Vec::new(),
        }))
    }

    async fn get_snapshot(
        &self,
        request: Request<v1::GetSnapshotRequest>,
    ) -> Result<Response<v1::GetSnapshotResponse>, Status> {
        let snapshot = self.snapshots.borrow().clone();
        let looked = self.inquiry.snapshot(known_node(&snapshot, &request.into_inner().node, "node")?).await;
        let snapshot = looked.map_err(|error| status::of(error.kind(), &error))?;
        Ok(Response::new(v1::GetSnapshotResponse { snapshot: Some(convert::snapshot(snapshot, None)) }))
    }

    async fn get_debug_trace(
        &self,
        _: Request<v1::GetDebugTraceRequest>,
    ) -> Result<Response<v1::GetDebugTraceResponse>, Status> {
        let traces = self.tracer.look(self.clock.now().wall).into_iter().map(convert::trace).collect();
        Ok(Response::new(v1::GetDebugTraceResponse { traces }))
    }
}

impl Diagnostics {
    /// Counts agents newer than the aggregator, by the version that they last reported.
    fn newer_agents(&self) -> u32 {
        let snapshot = self.snapshots.borrow();
        let agents = snapshot.nodes.iter().filter_map(|node| node.facts.as_deref());
        u32::try_from(newer(agents, VERSION)).unwrap_or(u32::MAX)
    }

    fn limit(&self, bound: &Bound) -> v1::Limit {
        v1::Limit {
            key: bound.key.to_owned(),
            value: bound.value,
            bitten: bound.bites.map(|reason| self.refusals.counted(reason)),
            reason: bound.bites.map(|reason| reason.to_string()).unwrap_or_default(),
        }
    }
}

fn configuration(now: &Configuration) -> v1::Configuration {
    v1::Configuration {
        revision: now.revision,
        since: Some(timestamp(now.since)),
        files: now.files.iter().map(|file| file.display().to_string()).collect(),
        last_reload: now.last_reload.as_ref().map(|last| v1::Reload {
            at: Some(timestamp(last.at)),
            ok: last.ok,
            text: last.text.clone(),
        }),
        needs_restart: now.needs_restart.iter().map(|key| (*key).to_owned()).collect(),
    }
}

fn lease(LeaseStatus { leader, term, is_held, standbys }: LeaseStatus) -> v1::Lease {
    let standbys = standbys.into_iter().map(|(name, is_ready)| v1::Standby { name, is_ready }).collect();
    v1::Lease { leader, term, is_held, standbys }
}

fn certificate(validity: &Validity) -> v1::Certificate {
    v1::Certificate {
        subject: validity.subject.clone(),
        not_before: Some(timestamp(validity.not_before)),
        not_after: Some(timestamp(validity.not_after)),
    }
}

fn history(condition: DiskStatus) -> v1::StoredHistory {
    let DiskStatus { files, bytes, verified, damaged, quarantined, is_failing } = condition;
    let corrupt = |(name, bytes)| v1::SpoiltFile { name, bytes };
    v1::StoredHistory {
        files,
        bytes,
        verified,
        damaged: damaged.into_iter().map(corrupt).collect(),
        quarantined: quarantined.into_iter().map(corrupt).collect(),
        is_failing,
    }
}

fn listener_message(listener: &ListenerInfo) -> v1::Door {
    v1::Door {
        name: listener.name.to_owned(),
        address: listener.address.to_string(),
        open: listener.connections.count() as u64,
        accepted: listener.counters.accepted(),
        handshakes: listener.counters.opened(),
        accept_errors: listener.counters.accept_errors(),
    }
}

/// How many of these agents are of a later version than `own`.
fn newer<'a>(agents: impl Iterator<Item = &'a HostFacts>, own: &str) -> usize {
    let own = numbers(own);
    agents.filter(|facts| numbers(&facts.agent_version) > own).count()
}

/// Parses a version into comparable numbers. An invalid version is `None`, which sorts first.
fn numbers(version: &str) -> Option<Vec<u64>> {
    // Ignore pre-release and build suffixes.
    let plain = version.split(['-', '+']).next()?;
    plain.split('.').map(|number| number.parse().ok()).collect()
}

/// Resident memory of this process. The second field of `statm` is the resident size in pages.
pub fn resident_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = text.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_by_their_numbers() {
        let later = |one: &str, other: &str| numbers(one) > numbers(other);
        assert!(later("0.10.0", "0.9.9") && later("1.0.0", "0.99.0") && later("0.1.1+b7", "0.1.0"));
        assert!(!later("0.1.0", "0.1.0") && !later("0.1.0-rc1", "0.1.0") && !later("0.1.0", "0.2"));
        for none in ["", "x", "99999999999999999999", "1..2", "v2.0"] {
            assert!(!later(none, "0.0.1"), "{none}");
        }
        assert!(numbers(VERSION).is_some(), "the crate's version must parse");
        let agents = ["0.1.0", "0.2.0", "", "1.0.0-rc1"]
            .map(|version| HostFacts { agent_version: version.into(), ..HostFacts::default() });
        assert_eq!(newer(agents.iter(), "0.1.0"), 2);
    }
}
