//! Leader election. With PostgreSQL, an aggregator opens its state only while it holds the shard's lease.
//!
//! ```text
//!   start ─► standby ── takes the lease ──► leader ── SIGTERM, or a failure ──► finishes its writes, releases, exits
//!     ▲                                       │
//!     └────────────── exec ◄── another term ──┘
//! ```
//!
//! The database, the new leader or departing agents report another term. [`quorate_db::election`] makes the decisions; these modules run its statements.

mod campaign;
mod connection;
mod gate;
mod holder;
mod outage;
mod peers;
mod renewal;
pub(crate) mod standby;
mod successor;

pub(crate) use gate::NotifyGate;

use crate::app::listeners::Services;
use crate::app::self_metrics::periodic_series;
use quorate_api::grpc::diagnostic::{LeaseSource, LeaseStatus};
use quorate_common::atomic_file;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_common::shutdown::Shutdown;
use quorate_db::Postgres;
use quorate_db::election::{Succession, Timing};
use quorate_ingest::samples::Value;
use quorate_notify::standby::LeaderStatus;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tonic::service::Routes;

/// The longest that an agent needs to find a new leader. One of release 0.1.0 tries the addresses in turn, with up to
/// 5 s between attempts.
const RECONNECT_MAX: Duration = Duration::from_secs(11);
/// The same, counted from the failure of a leader that went silent: 10 s to notice it, and then its address stalls.
const RECONNECT_AFTER_SILENCE: Duration = Duration::from_secs(16);
/// In a handover, agents are already waiting on the standby's port.
const RECONNECT_MIN: Duration = Duration::from_secs(3);
/// The two limits for [`Fleet::Prompt`]. Its agents retry within 1.5 s, give a stalled address 2 s, and search as soon
/// as an acknowledgement is overdue.
const PROMPT_MAX: Duration = Duration::from_millis(4_500);
const PROMPT_AFTER_SILENCE: Duration = Duration::from_millis(9_500);

/// How quickly the slowest agent finds a new leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fleet {
    /// All are of version 0.1.1 or later, and send a frame at least every 1.5 s.
    Prompt,
    /// Any other.
    Slow,
}

/// This aggregator's lease.
#[derive(Clone)]
pub(crate) struct Leader {
    /// The database, with writes fenced by the term.
    pub(crate) postgres: Postgres,
    /// The lease's term.
    pub(crate) term: u64,
    /// Whether another aggregator may have led since this one last did, so that the local history has a hole.
    pub(crate) is_takeover: bool,
    /// Whether renewals succeed.
    pub(crate) held: watch::Receiver<bool>,
    /// The state directory.
    pub(crate) dir: PathBuf,
    timing: Timing,
    succession: Succession,
    state: watch::Receiver<renewal::LeaseState>,
    release: mpsc::Sender<()>,
    is_restarting: watch::Sender<bool>,
    peers: peers::Peers,
    leader_status: watch::Sender<LeaderStatus>,
    restart: renewal::Restart,
}

impl Leader {
    /// How long agents need to find this leader. `None` if that is unknown, as after any start.
    pub(crate) fn reconnect_time(&self, fleet: Fleet) -> Option<Duration> {
        // An agent that starts without a leader and knows one address backs off as it does for a single aggregator.
        let fleet = if self.peers.addresses.len() < 2 { Fleet::Slow } else { fleet };
        reconnect_time(self.succession, self.timing, fleet, now())
    }

    /// Records that the state directory holds this term, watches for a successor, and exports the lease's series. Call
    /// it only after a successful start, which has dealt with any hole in the local history.
    pub(crate) fn begin(&self, dir: &Path, services: &Services, shutdown: &Shutdown) {
        let text = term_line(&self.postgres, self.term);
        if let Err(error) = atomic_file::replace(&term_file(dir), text.as_bytes(), atomic_file::PRIVATE) {
            tracing::warn!(class = "failure", %error, "failed to record the term: the next start counts as a takeover");
        }

        self.leader_status.send_replace(LeaderStatus::Present);
        self.watch_for_successor(services, shutdown);

        let leader = self.clone();
        periodic_series::spawn("ha", services, shutdown, move || {
            let value = |def: &MetricDef, value: u64| Value {
                metric: def.name.into(),
                labels: Default::default(),
                value: value as f64,
            };
            let held = value(&catalog::HA_LEASE_HELD, u64::from(*leader.held.borrow()));
            let standbys =
                leader.state.borrow().ready_standbys().map(|count| value(&catalog::HA_STANDBYS, count));
            [value(&catalog::HA_TERM, leader.term), held].into_iter().chain(standbys).collect()
        });
    }

    fn watch_for_successor(&self, services: &Services, shutdown: &Shutdown) {
        let term = self.term;
        let restart = self.restart.clone();

        let watch = successor::SuccessorWatch {
            term,
            held: self.held.clone(),
            state: self.state.clone(),
            peers: self.peers.clone(),
            departures: services.ingest.agents.departures().clone(),
            members: services.registry.auth_cache(),
        };

        shutdown.watch("successor", async move {
            if let Some(source) = watch.found().await {
                restart.step_down(term, source);
            }
        });
    }

    /// Describes the lease for the status.
    pub(crate) fn status(&self) -> LeaseSource {
        let term = self.term;
        let held = self.held.clone();
        let state = self.state.clone();
        Arc::new(move || {
            let state = state.borrow().clone();
            let standbys = state.standbys().cloned().collect();
            // After a pause, the last renewal says nothing, and a peer must not yield to it.
            let is_held = *held.borrow() && state.tenure.is_some_and(|tenure| tenure.may_notify(now()));
            LeaseStatus { leader: state.name, term, is_held, standbys }
        })
    }

    /// Waits until the lease lasts long enough for this aggregator's next process to resume it.
    pub(crate) async fn keep_for_restart(&self) {
        self.is_restarting.send_replace(true);
        let mut state = self.state.clone();
        state.wait_for(|state| state.outlasts_restart).await.ok();
    }

    /// Gives up the lease, and waits for the outcome. Later calls do nothing.
    pub(crate) async fn release(&self) {
        self.release.try_send(()).ok();
        self.release.closed().await;
    }
}

/// Lets `GetStatus` among `routes` report the lease.
pub(crate) fn include_in_status(routes: Routes, lease: Option<&LeaseSource>) -> Routes {
    match lease {
        Some(lease) => routes.into_axum_router().layer(axum::Extension(lease.clone())).into(),
        None => routes,
    }
}

/// How long agents need to find a leader that starts to serve at `now`.
pub(crate) fn reconnect_time(
    succession: Succession,
    timing: Timing,
    fleet: Fleet,
    now: BootTime,
) -> Option<Duration> {
    let (longest, after_silence) = match fleet {
        Fleet::Prompt => (PROMPT_MAX, PROMPT_AFTER_SILENCE),
        Fleet::Slow => (RECONNECT_MAX, RECONNECT_AFTER_SILENCE),
    };
    match succession {
        Succession::Unobserved => None,
        Succession::Failover => Some(longest.max(after_silence.saturating_sub(timing.lease))),
        // The longer agents had no leader, the further they have backed off.
        Succession::Handover { since } => Some(longest.min(RECONNECT_MIN + now.since(since))),
    }
}

/// Whether the state directory held `term`. Term 0 means that there was no leader before.
fn has_held(dir: &Path, postgres: &Postgres, term: u64) -> bool {
    term == 0 || std::fs::read_to_string(term_file(dir)).is_ok_and(|text| text == term_line(postgres, term))
}

fn term_file(dir: &Path) -> PathBuf {
    dir.join("term")
}

fn term_line(postgres: &Postgres, term: u64) -> String {
    format!("{} {term}\n", postgres.shard())
}

/// Includes the time in which the host was suspended.
fn now() -> BootTime {
    SystemClock.now().boot
}
