//! How long each node has kept its state. Pure, except for [`Stability::track`].
//!
//! A snapshot can call a node `up` and `voting` on evidence from before its reboot. Timers therefore start again when
//! a node reboots or its maintenance starts or ends, and all of them when the snapshots were interrupted.

use crate::{HealthSnapshot, NodeHealth};
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Transition;
use quorate_common::model::findings::VoteState;
use quorate_common::model::node::{Liveness, NodeId};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::shutdown::Shutdown;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A snapshot older than this is stale. They arrive every 250 ms.
const AGE_MAX: Duration = Duration::from_secs(2);

/// The latest snapshot, with a timer for each node.
#[derive(Clone, Debug, Default)]
pub struct Stability {
    latest: Option<(Arc<HealthSnapshot>, BootTime)>,
    /// Since when snapshots have arrived without interruption.
    began: BootTime,
    nodes: HashMap<NodeId, Timer>,
}

/// One node's recent history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timer {
    /// Since when it has been up and, if it has a checked vote, voting.
    pub(crate) good_since: Option<BootTime>,
    /// Check results up to this time may predate its latest outage or maintenance.
    pub(crate) disturbed: WallTime,
    /// Its last heartbeat when its maintenance started or ended, until a newer one arrives.
    pub(crate) stale_heartbeat: Option<WallTime>,
    is_in_maintenance: bool,
    is_out: bool,
}

impl Stability {
    /// Follows the snapshots until shutdown.
    pub async fn track(
        snapshots: watch::Receiver<Arc<HealthSnapshot>>,
        clock: Arc<dyn Clock>,
        publish: watch::Sender<Stability>,
        shutdown: Shutdown,
    ) {
        follow_snapshots(snapshots, Stability::record, clock, publish, shutdown).await;
    }

    /// Updates the timers from a snapshot that has just been published.
    pub(crate) fn record(&mut self, snapshot: Arc<HealthSnapshot>, now: Now) {
        let is_interrupted = self.snapshot(now.boot).is_none();
        if is_interrupted {
            self.began = now.boot;
        }

        let before = std::mem::replace(&mut self.nodes, HashMap::with_capacity(snapshot.nodes.len()));
        for node in &snapshot.nodes {
            let mut timer = before.get(&node.member.id).copied().unwrap_or_else(|| Timer::new(node));
            if is_interrupted {
                timer.good_since = None;
            }
            timer.follow(node, now);
            self.nodes.insert(node.member.id, timer);
        }

        for transition in &snapshot.transitions {
            if let Transition::Rebooted { node } = transition
                && let Some(node) = snapshot.node(node.as_str())
                && let Some(timer) = self.nodes.get_mut(&node.member.id)
            {
                timer.good_since = None;
                timer.disturbed = now.wall;
            }
        }

        self.latest = Some((snapshot, now.boot));
    }

    /// Whether these quorums have the views that [`QuorumControl::refresh`](crate::QuorumControl::refresh) asked for.
    pub fn has_refreshed(&self, quorums: &[String], number: u64) -> bool {
        let all = self.latest.iter().flat_map(|(snapshot, _)| snapshot.service_quorums());
        all.filter(|quorum| quorums.contains(&quorum.name)).all(|quorum| quorum.rules.refresh >= number)
    }

    /// The latest snapshot, unless it is stale.
    pub(crate) fn snapshot(&self, now: BootTime) -> Option<&HealthSnapshot> {
        self.latest.as_ref().filter(|(_, at)| now.since(*at) <= AGE_MAX).map(|(snapshot, _)| &**snapshot)
    }

    /// The same, to keep.
    pub fn current(&self, now: BootTime) -> Option<Arc<HealthSnapshot>> {
        self.snapshot(now)?;
        self.latest.as_ref().map(|(snapshot, _)| snapshot.clone())
    }

    /// How long a state that began at `since` was observed to last. Time after the latest snapshot does not count.
    pub(crate) fn lasted(&self, since: BootTime) -> Duration {
        self.latest.as_ref().map_or(Duration::ZERO, |(_, at)| at.since(since))
    }

    /// How long snapshots have arrived without interruption.
    pub(crate) fn uptime(&self) -> Duration {
        self.lasted(self.began)
    }

    pub(crate) fn timer(&self, node: NodeId) -> Option<Timer> {
        self.nodes.get(&node).copied()
    }
}

impl Timer {
    fn new(node: &NodeHealth) -> Timer {
        Timer {
            good_since: None,
            disturbed: WallTime(0),
            stale_heartbeat: None,
            is_in_maintenance: node.member.maintenance.is_some(),
            is_out: false,
        }
    }

    fn follow(&mut self, node: &NodeHealth, now: Now) {
        let is_in_maintenance = node.member.maintenance.is_some();
        if is_in_maintenance != self.is_in_maintenance {
            self.good_since = None;
            self.disturbed = now.wall;
            self.stale_heartbeat = node.last_heard;
        }
        self.is_in_maintenance = is_in_maintenance;

        let is_out = matches!(node.liveness, Liveness::Down | Liveness::Left);
        if is_out && !self.is_out {
            self.disturbed = now.wall;
        }
        self.is_out = is_out;

        if node.last_heard != self.stale_heartbeat {
            self.stale_heartbeat = None;
        }

        let is_voting = node.vote.as_ref().is_none_or(|vote| vote.state == VoteState::Voting);
        let is_good = node.liveness == Liveness::Up && is_voting;
        self.good_since = is_good.then(|| self.good_since.unwrap_or(now.boot));
    }
}

/// Passes each new snapshot to `record`, until shutdown.
pub(crate) async fn follow_snapshots<S>(
    mut snapshots: watch::Receiver<Arc<S>>,
    record: fn(&mut Stability, Arc<S>, Now),
    clock: Arc<dyn Clock>,
    publish: watch::Sender<Stability>,
    shutdown: Shutdown,
) {
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            changed = snapshots.changed() => if changed.is_err() { return },
        }

        let snapshot = snapshots.borrow_and_update().clone();
        publish.send_modify(|stability| record(stability, snapshot, clock.now()));
    }
}
