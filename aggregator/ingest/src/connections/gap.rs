//! Gap tracking: a timeline per node, updated by its sessions and swept by one task.
//!
//! ```text
//!   session, backfill ──→ timeline ←── sweep, once a second ── the gap task ──→ registry
//!       one comparison per frame            gap updates
//! ```
//!
//! There is no queue between sessions and disk that could overflow: a timeline has a bounded number of parts, and a
//! sweep returns the current state of those that changed.

mod collector_failure;
mod loss;
mod outage;
mod timeline;

pub use timeline::{GapUpdate, Run, SweepInput, Timeline};

use super::delivery::Delivery;
use quorate_common::model::gap::{GapCause, LastFrame};
use quorate_common::model::node::NodeId;
use quorate_common::model::session::{ByeReason, Epoch};
use quorate_common::model::time::WallTime;
use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// A node's timeline, shared by its connections.
#[derive(Debug, Default)]
pub struct SharedTimeline(Mutex<Timeline>);

impl SharedTimeline {
    /// The updates since the last sweep, and the node's last live frame.
    pub fn sweep(&self, input: SweepInput<'_>) -> (Vec<GapUpdate>, Option<LastFrame>) {
        self.with(|line| (line.sweep(input), line.last()))
    }

    fn with<T>(&self, call: impl FnOnce(&mut Timeline) -> T) -> T {
        call(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Reports received frames to the node's gap timeline. Does nothing until one is attached.
#[derive(Debug, Default)]
pub struct GapReporter(OnceLock<Arc<SharedTimeline>>);

impl GapReporter {
    /// Records the start of a session.
    pub fn opened(&self, epoch: Epoch, boot_id: [u8; 16], interval_ms: u32) {
        self.update(|line| line.opened(epoch, boot_id, interval_ms));
    }

    /// Records a live frame: when it was sampled, in aggregator time, and how soon the next is due.
    pub fn frame(&self, at: WallTime, due_ms: u32) {
        self.update(|line| line.frame(at, due_ms));
    }

    /// Records a backfilled frame.
    pub fn filled(&self, at: WallTime) {
        self.update(|line| line.filled(at));
    }

    /// Records the agent's reason for a clean shutdown.
    pub fn farewell(&self, reason: ByeReason) {
        self.update(|line| line.farewell(reason));
    }

    fn update(&self, call: impl FnOnce(&mut Timeline)) {
        if let Some(line) = self.0.get() {
            line.with(call);
        }
    }
}

/// The timelines of all nodes. Clones share state.
#[derive(Clone, Default)]
pub struct Gaps(Arc<Shared>);

#[derive(Default)]
struct Shared {
    run: Run,
    lines: Mutex<HashMap<NodeId, Node>>,
}

/// A node whose gaps are tracked.
#[derive(Clone)]
pub struct Node {
    /// Its timeline.
    pub line: Arc<SharedTimeline>,
    /// Its sample accounting; `None` if it has had no session yet.
    pub delivery: Option<Arc<Delivery>>,
}

impl fmt::Debug for Gaps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gaps").field("run", &self.0.run).finish_non_exhaustive()
    }
}

impl Gaps {
    /// Resumes with the timelines restored from the previous run.
    pub fn new(run: Run, nodes: impl IntoIterator<Item = (NodeId, Timeline)>) -> Gaps {
        let node = |line| Node { line: Arc::new(SharedTimeline(Mutex::new(line))), delivery: None };
        let lines = nodes.into_iter().map(|(id, line)| (id, node(line))).collect();
        Gaps(Arc::new(Shared { run, lines: Mutex::new(lines) }))
    }

    /// Attaches a node's connections to its timeline.
    pub fn adopt(&self, id: NodeId, delivery: &Arc<Delivery>) {
        let mut lines = self.lines();
        let new = || Arc::new(SharedTimeline(Mutex::new(Timeline::new(self.0.run))));
        let node = lines.entry(id).or_insert_with(|| Node { line: new(), delivery: None });
        if node.delivery.as_ref().is_none_or(|known| !Arc::ptr_eq(known, delivery)) {
            let dropped = dropped(delivery);
            node.line.with(|line| line.counted(&dropped));
            delivery.gaps.0.set(node.line.clone()).ok();
            node.delivery = Some(delivery.clone());
        }
    }

    /// Records that the aggregator is running. Call it every second: a lapse counts as its downtime.
    pub fn note_alive(&self, now: WallTime) {
        for (_, node) in self.nodes() {
            node.line.with(|line| line.note_alive(now));
        }
    }

    /// All tracked nodes.
    pub fn nodes(&self) -> Vec<(NodeId, Node)> {
        self.lines().iter().map(|(id, node)| (*id, node.clone())).collect()
    }

    /// The delay that a node's newest frame announced for the next.
    pub fn interval_ms(&self, id: NodeId) -> Option<u32> {
        let node = self.lines().get(&id)?.clone();
        Some(node.line.with(|line| line.last())?.due_ms)
    }

    /// The time of each node's newest frame, also from before the aggregator started.
    pub fn last_frames(&self) -> Vec<(NodeId, WallTime)> {
        let nodes = self.nodes().into_iter();
        nodes.filter_map(|(id, node)| Some((id, node.line.with(|line| line.last())?.at))).collect()
    }

    /// Drops the nodes that are no longer declared.
    pub fn retain(&self, is_declared: impl Fn(NodeId) -> bool) {
        self.lines().retain(|id, _| is_declared(*id));
    }

    fn lines(&self) -> std::sync::MutexGuard<'_, HashMap<NodeId, Node>> {
        self.0.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A node's dropped samples so far, by cause.
pub fn dropped(delivery: &Delivery) -> Vec<(GapCause, u64)> {
    let counts = delivery.durable_counts();
    let word = |cause: &str| cause.parse().unwrap_or(GapCause::Unknown);
    counts.dropped.iter().map(|(cause, count)| (word(cause.as_str()), *count)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connections::delivery::Cause;
    use quorate_tsdb::db::Db;

    #[test]
    fn every_drop_cause_is_a_gap_cause() {
        for cause in Cause::ALL {
            assert_eq!(cause.as_str().parse::<GapCause>().unwrap().as_str(), cause.as_str());
        }
    }

    #[test]
    fn node_reports_to_its_restored_timeline() {
        let last = LastFrame { at: WallTime(0), due_ms: 1000, epoch: Epoch::default(), boot_id: [0; 16] };
        let known = Timeline::restore(Run::default(), Some(last), Vec::new());
        let gaps = Gaps::new(Run::default(), [(NodeId(1), known)]);
        let delivery = |node| Arc::new(Delivery::new(node, Arc::new(Db::default())));
        let (delivery, other) = (delivery(NodeId(1)), delivery(NodeId(2)));
        delivery.gaps.frame(WallTime(5), 1);
        gaps.adopt(NodeId(1), &delivery);
        gaps.adopt(NodeId(2), &other);
        delivery.gaps.opened(Epoch::default(), [0; 16], 1000);
        delivery.gaps.frame(WallTime(1_000_000_000), 1000);
        let input = SweepInput { now: WallTime(2_000_000_000), failing: &[], dropped: None };
        let nodes: HashMap<_, _> = gaps.nodes().into_iter().collect();
        let (reported, last) = nodes[&NodeId(1)].line.sweep(input);
        assert_eq!((reported, last.unwrap().at), (Vec::new(), WallTime(1_000_000_000)));
        gaps.retain(|id| id == NodeId(2));
        assert_eq!(gaps.nodes().len(), 1);
    }
}
