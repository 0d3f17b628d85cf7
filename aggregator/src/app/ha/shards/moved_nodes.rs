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
use std::collections::{HashMap, HashSet};
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

const POLL_EVERY: Duration = Duration::from_secs(1);
/// The most polls between two reads for nodes that no shard has received data from.
const IDLE_POLLS_MAX: u32 = 30;
/// How long an overdue node has to connect. A shard that has just restarted looks as if it had missed its nodes'
/// frames, until their agents have come back to it or have been redirected here.
const RECONNECT_MS: i64 = 10_000;
/// How far the stored time of a last frame may lag.
const STORED_LAG_MS: i64 = 5_000;
/// Consecutive failed reads after which a warning is logged.
const FAILURES_MAX: u32 = 3;
/// Nodes per statement.
const IDS_MAX: usize = 1_000;

/// A node's last frame on another shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LastFrame {
    pub at_ms: i64,
    interval_ms: i64,
    /// Until when that shard is known to have run.
    shard_ran_ms: i64,
}

/// The nodes that have left this shard while they had alerts.
pub(crate) struct DepartedNodes {
    auth_cache: AssertUnwindSafe<watch::Receiver<Arc<AuthCache>>>,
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
        let auth_cache = registry.auth_cache();
        auth_cache.borrow().placement()?;

        let departed =
            Arc::new(DepartedNodes { auth_cache: AssertUnwindSafe(auth_cache), state: Mutex::default() });
        let own = departed.clone();
        let stop = shutdown.clone();
        shutdown.spawn("departed nodes", async move {
            let mut reader = Reader::new(pool);
            while tokio::time::timeout(POLL_EVERY, stop.asked()).await.is_err() {
                let wanted = std::mem::take(&mut own.state().wanted);
                let frames = reader.last_frames(&wanted, &stop).await;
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
        let Some(id) = self.auth_cache.borrow().foreign_member(node).map(|member| member.id) else {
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
    let mut reader = Reader::new(pool);
    let mut adoption = Adoption::default();
    while tokio::time::timeout(POLL_EVERY, shutdown.asked()).await.is_err() {
        let snapshot = clusters.snapshots.borrow().clone();
        let unseen = snapshot.nodes.iter().filter(|node| node.never_connected());
        let unseen: Vec<&Member> = unseen.map(|node| &node.member).collect();
        let ids: Vec<NodeId> = unseen.iter().map(|member| member.id).collect();
        if !adoption.should_read(&ids) {
            continue;
        }

        let frames = reader.last_frames(&ids, &shutdown).await;
        let now = clusters.clock.now();
        let down = adoption.down(frames, now.wall.as_millis());
        for (member, frame) in unseen.iter().filter_map(|member| Some((member, down.get(&member.id)?))) {
            let row = clusters.live.row(member.id, &member.name);
            if row.facts().last_frame.is_none() {
                row.record_frame(
                    frame.local_time(now),
                    u32::try_from(frame.interval_ms).unwrap_or(u32::MAX),
                    0,
                );
            }
        }
    }
}

/// Decides when to read the last frames of the nodes that have never connected here, and which of them are down.
#[derive(Default)]
struct Adoption {
    unseen: HashSet<NodeId>,
    /// Polls since a node was added or a read found a frame.
    idle_polls: u32,
    /// When each node was first found overdue.
    overdue_from_ms: HashMap<NodeId, i64>,
}

impl Adoption {
    /// Called at each poll. Backs off while reads find nothing.
    fn should_read(&mut self, unseen: &[NodeId]) -> bool {
        let has_new = unseen.iter().any(|id| !self.unseen.contains(id));
        self.unseen = unseen.iter().copied().collect();
        self.idle_polls = if has_new { 0 } else { self.idle_polls.wrapping_add(1) };
        let is_early = self.idle_polls < IDLE_POLLS_MAX && self.idle_polls.is_power_of_two();
        is_early || self.idle_polls.is_multiple_of(IDLE_POLLS_MAX)
    }

    /// The frames of the nodes that have been overdue for [`RECONNECT_MS`].
    fn down(&mut self, mut frames: HashMap<NodeId, LastFrame>, now_ms: i64) -> HashMap<NodeId, LastFrame> {
        if !frames.is_empty() {
            self.idle_polls = 0;
        }
        frames.retain(|_, frame| frame.is_overdue());
        self.overdue_from_ms.retain(|id, _| frames.contains_key(id));
        frames.retain(|id, _| now_ms - *self.overdue_from_ms.entry(*id).or_insert(now_ms) >= RECONNECT_MS);
        frames
    }
}

impl LastFrame {
    /// Whether its shard ran past the time for the next frame. A shard that is away says nothing about its nodes.
    fn is_overdue(self) -> bool {
        let allowed_ms = self.interval_ms.saturating_mul(3).saturating_add(STORED_LAG_MS);
        self.shard_ran_ms > self.at_ms.saturating_add(allowed_ms)
    }

    /// Its time on this host's clocks.
    fn local_time(self, now: Now) -> Now {
        let wall = WallTime(self.at_ms.saturating_mul(1_000_000)).min(now.wall);
        Now { boot: BootTime(now.boot.0.saturating_sub(now.wall.0.abs_diff(wall.0))), wall }
    }
}

/// Reads from the other shards' schemas.
pub(super) struct Reader {
    pool: Pool,
    /// Consecutive failed reads.
    failures: u32,
}

impl Reader {
    pub(super) fn new(pool: Pool) -> Reader {
        Reader { pool, failures: 0 }
    }

    /// Whether the last read failed.
    pub(super) fn has_failed(&self) -> bool {
        self.failures > 0
    }

    /// The newest frame of each node on any other shard. After a failure there are none, and the caller retries.
    pub(super) async fn last_frames(
        &mut self,
        nodes: &[NodeId],
        shutdown: &Shutdown,
    ) -> HashMap<NodeId, LastFrame> {
        let mut frames = HashMap::new();
        let read = async {
            for some in nodes.chunks(IDS_MAX) {
                let ids: Vec<i64> = some.iter().map(|id| id.0).collect();
                let rows = db::last_frames_on_other_shards(&self.pool, &ids).await?;
                for (id, at_ms, interval_ms, shard_ran_ms) in rows {
                    let frame = LastFrame { at_ms, interval_ms, shard_ran_ms };
                    frames.entry(NodeId(id)).and_modify(|known| *known = frame.max(*known)).or_insert(frame);
                }
            }
            Ok::<(), DatabaseError>(())
        };
        let result = tokio::select! { result = read => result, () = shutdown.asked() => Ok(()) };
        self.failures = if result.is_ok() { 0 } else { self.failures.saturating_add(1) };

        if let Err(error) = result
            && self.failures == FAILURES_MAX
        {
            tracing::warn!(
                error = chain(&error),
                "cannot read the other shards' schemas, so outages of moved nodes are not followed"
            );
        }
        frames
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first second at which a node is down, given its last frame and its old shard's last run at each second.
    fn down_at(stored: impl Fn(i64) -> (i64, i64)) -> Option<i64> {
        let mut adoption = Adoption::default();
        (0..300).find(|second| {
            let (at, ran) = stored(*second);
            let frame = LastFrame { at_ms: at * 1_000, interval_ms: 1_000, shard_ran_ms: ran * 1_000 };
            !adoption.down([(NodeId(1), frame)].into(), second * 1_000).is_empty()
        })
    }

    #[test]
    fn a_node_is_down_only_if_its_old_shard_ran_without_hearing_it() {
        assert_eq!(down_at(|now| (0, now)), Some(19));
        assert_eq!(down_at(|_| (0, 1)), None, "the old shard is away");
        let returns = |now| if now < 100 { 1 } else { now };
        assert_eq!(down_at(|now| (0, returns(now))), Some(110));
        assert_eq!(down_at(|now| (if now < 106 { 0 } else { now }, returns(now))), None, "the agent is back");
    }

    #[test]
    fn reads_back_off_until_a_node_is_added() {
        let mut adoption = Adoption::default();
        let reads: Vec<u32> = (0..70).filter(|_| adoption.should_read(&[NodeId(1)])).collect();
        assert_eq!(reads, [0, 1, 2, 4, 8, 16, 30, 60]);
        assert!(adoption.should_read(&[NodeId(1), NodeId(2)]));
    }
}
