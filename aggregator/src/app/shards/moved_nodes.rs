//! Keeps the outage of a node that moves between shards, from the times of last frames that each shard stores.
//!
//! ```text
//!   old shard   its alerts end ── `resolved` waits until the new shard has received a frame
//!   new shard   takes over the time of the last frame ── the node is down, instead of never connected
//! ```

use quorate_alerting::database::DatabaseError;
use quorate_api::grpc::cluster::Clusters;
use quorate_common::error::chain;
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::shutdown::Shutdown;
use quorate_db::{self as db, Pool};
use quorate_identity::auth_cache::AuthCache;
use quorate_identity::registry::Registry;
use quorate_notify::incidents::MovedNodes;
use std::collections::HashMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

const POLL_EVERY: Duration = Duration::from_secs(1);
/// How long a node that has just moved has to connect.
const RECONNECT_MS: i64 = 5_000;
/// A node has stopped sending if its stored last frame is this much older than three of its intervals. The time is
/// stored every few seconds, and the node's agent may be on its way here.
const STORED_LAG_MS: i64 = 15_000;
/// Nodes per statement.
const IDS_MAX: usize = 1_000;

/// A node's last frame on another shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LastFrame {
    at_ms: i64,
    interval_ms: i64,
}

/// The nodes that have left this shard while they had alerts.
pub(crate) struct DepartedNodes {
    roster: AssertUnwindSafe<watch::Receiver<Arc<AuthCache>>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The nodes that the dispatcher has asked about since the last poll.
    wanted: Vec<NodeId>,
    frames: HashMap<NodeId, LastFrame>,
}

impl DepartedNodes {
    /// Starts following them; `None` without `[[shard]]`.
    pub(crate) fn start(registry: &Registry, pool: Pool, shutdown: &Shutdown) -> Option<Arc<DepartedNodes>> {
        let roster = registry.roster();
        roster.borrow().placement()?;
        let departed = Arc::new(DepartedNodes { roster: AssertUnwindSafe(roster), state: Mutex::default() });
        let (own, stop) = (departed.clone(), shutdown.clone());
        shutdown.spawn("departed nodes", async move {
            while tokio::time::timeout(POLL_EVERY, stop.asked()).await.is_err() {
                let wanted = std::mem::take(&mut own.state().wanted);
                let frames = last_frames(&pool, wanted, &stop).await;
                own.state().frames.extend(frames);
            }
        });
        Some(departed)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl MovedNodes for DepartedNodes {
    fn is_missing(&self, node: &str, since: WallTime) -> bool {
        let Some(id) = self.roster.borrow().foreign_member(node).map(|member| member.id) else {
            return false;
        };
        let mut state = self.state();
        if !state.wanted.contains(&id) {
            state.wanted.push(id);
        }
        state.frames.get(&id).is_none_or(|frame| frame.at_ms <= since.as_millis())
    }
}

impl std::fmt::Debug for DepartedNodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DepartedNodes")
    }
}

/// Gives the nodes that have only ever connected to another shard, and have stopped sending, their last frame there.
pub(super) async fn adopt_outages(clusters: Clusters, pool: Pool, shutdown: Shutdown) {
    while tokio::time::timeout(POLL_EVERY, shutdown.asked()).await.is_err() {
        let snapshot = clusters.snapshots.borrow().clone();
        let unseen = snapshot.nodes.iter().filter(|node| {
            node.never_connected() && snapshot.at.as_millis() - node.since.as_millis() >= RECONNECT_MS
        });
        let unseen: Vec<&Member> = unseen.map(|node| &node.member).collect();
        let frames = last_frames(&pool, unseen.iter().map(|member| member.id).collect(), &shutdown).await;
        for (member, frame) in unseen.iter().filter_map(|member| Some((member, frames.get(&member.id)?))) {
            let Some(at) = frame.if_overdue(clusters.clock.now()) else { continue };
            let row = clusters.live.row(member.id, &member.name);
            if row.facts().last_frame.is_none() {
                row.heard(at, u32::try_from(frame.interval_ms).unwrap_or(u32::MAX), 0);
            }
        }
    }
}

impl LastFrame {
    /// Its time on this host's clocks, if the next frame is overdue.
    fn if_overdue(self, now: Now) -> Option<Now> {
        let wall = WallTime(self.at_ms.saturating_mul(1_000_000));
        let boot = BootTime(now.boot.0.saturating_sub(now.wall.0.abs_diff(wall.0)));
        let due_ms = self.at_ms.saturating_add(self.interval_ms.saturating_mul(3) + STORED_LAG_MS);
        (now.wall.as_millis() > due_ms).then_some(Now { boot, wall })
    }
}

/// The newest frame of each node on any other shard. After a failure there are none, and the caller's next poll retries.
async fn last_frames(pool: &Pool, nodes: Vec<NodeId>, shutdown: &Shutdown) -> HashMap<NodeId, LastFrame> {
    let mut frames = HashMap::new();
    let read = async {
        for some in nodes.chunks(IDS_MAX) {
            let ids: Vec<i64> = some.iter().map(|id| id.0).collect();
            for (id, at_ms, interval_ms) in db::last_frames_on_other_shards(pool, &ids).await? {
                let frame = LastFrame { at_ms, interval_ms };
                frames.entry(NodeId(id)).and_modify(|known| *known = frame.max(*known)).or_insert(frame);
            }
        }
        Ok::<(), DatabaseError>(())
    };
    if let Err(error) = tokio::select! { result = read => result, () = shutdown.asked() => Ok(()) } {
        tracing::debug!(error = chain(&error), "failed to read the last frames of moved nodes");
    }
    frames
}
