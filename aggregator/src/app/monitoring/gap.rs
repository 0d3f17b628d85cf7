//! The gap task: checks every node's timeline once a second and persists the changes.
//!
//! A failed write is retried a second later, with only the latest version of each part.

use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::gap::{Gap, LastFrame};
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::{GapPart, GapRetention, Registry, RegistryError, SavedGaps};
use quorate_ingest::connections::gap::{Gaps, Node, Run, SweepInput, Timeline, dropped};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Select, SeriesId};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// Interval between sweeps of all nodes.
const SWEEP_EVERY: Duration = Duration::from_secs(1);
/// Sweeps between writes of the nodes' last-received times.
const SWEEPS_PER_NOTE: u64 = 5;
/// Sweeps between retention runs.
const SWEEPS_PER_TRIM: u64 = 3600;
/// Maximum number of parts waiting to be written. The excess is dropped and counted.
const WAITING_MAX: usize = 20_000;
/// How long after its start a gap can still be backfilled across a restart.
const FILLABLE: Duration = Duration::from_secs(7 * 86_400);
/// How far a stored last-received time may lag, and how many series are searched for a later sample.
const NOTE_NS: i64 = 60 * 1_000_000_000;
const SERIES_MAX: usize = 64;
/// Retention of gaps, the same as for hourly rollups.
const KEPT: Duration = Duration::from_secs(2 * 365 * 86_400);
/// Maximum number of stored gaps per node.
const PER_NODE: u32 = 2000;

/// Restores the timelines from the previous run.
pub(crate) async fn open(
    registry: &Registry,
    store: Arc<dyn Select>,
    started: WallTime,
) -> Result<Gaps, Failure> {
    let memory = registry.load_gaps(before(started, FILLABLE)).await;
    let memory = memory.map_err(|error| Failure::failed(&error))?;
    let run = Run { started, before: memory.ran, next: memory.next };
    let restore = move || {
        let SavedGaps { heard: mut last_frames, mut open, .. } = memory;
        let nodes: HashSet<NodeId> = last_frames.keys().chain(open.keys()).copied().collect();
        let restored = nodes.into_iter().map(|node| {
            let last = last_frames.remove(&node).map(|last| newest(&*store, node, last, started));
            (node, Timeline::restore(run, last, open.remove(&node).unwrap_or_default()))
        });
        Gaps::new(run, restored)
    };

    // Reads files, so keep it off the async runtime.
    tokio::task::spawn_blocking(restore).await.map_err(|error| Failure::failed(&error))
}

/// When data was last received from a node: the stored time, or that of a later sample.
fn newest(store: &dyn Select, node: NodeId, last: LastFrame, started: WallTime) -> LastFrame {
    let until = WallTime(last.at.0.saturating_add(NOTE_NS)).min(started);
    let all = || store.find(node, &|_| true).into_iter().map(|(id, _)| id).collect();
    let mut series: Vec<SeriesId> =
        store.present(node, last.at, until).unwrap_or_else(all).into_iter().collect();
    series.sort_unstable();
    series.truncate(SERIES_MAX);
    let samples = store.samples(node, &series, last.at, until);
    let at = samples.iter().flatten().map(|sample| sample.at).fold(last.at, WallTime::max);
    LastFrame { at, ..last }
}

/// The task that detects and persists gaps.
pub(crate) struct GapTask {
    /// The nodes' timelines.
    pub gaps: Gaps,
    /// Stores the gaps.
    pub registry: Registry,
    /// Reports failing collectors.
    pub live: Arc<Live>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

#[derive(Default)]
struct PendingGapWrites {
    parts: BTreeMap<(NodeId, u64), Vec<Gap>>,
    last_frames: HashMap<NodeId, LastFrame>,
    /// The values last written.
    noted: HashMap<NodeId, LastFrame>,
    lost: u64,
}

impl GapTask {
    /// Sweeps until shutdown, and then once more.
    pub(crate) async fn run(self, shutdown: Shutdown) {
        // Apart from the sweeps, so that a slow database does not look like a pause.
        let mut sweeps = std::pin::pin!(self.sweep_until(shutdown));
        while tokio::time::timeout(SWEEP_EVERY, &mut sweeps).await.is_err() {
            self.gaps.note_alive(self.clock.now().wall);
        }
    }

    async fn sweep_until(&self, shutdown: Shutdown) {
        let mut every = tokio::time::interval(SWEEP_EVERY);
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);

        let mut waiting = PendingGapWrites::default();
        let mut is_failing = false;
        for number in 0_u64.. {
            let is_last = tokio::select! {
                () = shutdown.asked() => true,
                _ = every.tick() => false,
            };
            self.sweep(&mut waiting);

            let is_due = number % SWEEPS_PER_NOTE == 0 || is_last;
            if is_due || !waiting.parts.is_empty() {
                let written = self.write(&mut waiting, is_due).await;
                // Once for each outage, because the write is repeated every second.
                if !std::mem::replace(&mut is_failing, written.is_err()) {
                    log_failure(written);
                }
            }

            if number % SWEEPS_PER_TRIM == 0 {
                let since = before(self.clock.now().wall, self.clock.retention(KEPT));
                let kept = GapRetention { since, per_node: PER_NODE };
                log_failure(self.registry.trim_gaps(kept).await.map(|trimmed| {
                    if trimmed > 0 {
                        tracing::info!(trimmed, "deleted the oldest gaps");
                    }
                }));
            }

            if is_last {
                return;
            }
        }
    }

    fn sweep(&self, waiting: &mut PendingGapWrites) {
        let auth_cache = self.registry.auth_cache().borrow().clone();
        let declared: HashSet<NodeId> = auth_cache.members().iter().map(|member| member.id).collect();
        self.gaps.retain(|node| declared.contains(&node));

        let now = self.clock.now().wall;
        for (id, Node { line, delivery }) in self.gaps.nodes() {
            let failing = self.live.get(id).map(|row| row.facts().failing).unwrap_or_default();
            let dropped = delivery.map(|delivery| dropped(&delivery));
            let input = SweepInput { now, failing: &failing, dropped: dropped.as_deref() };
            let (reported, last) = line.sweep(input);
            waiting.parts.extend(reported.into_iter().map(|(part, gaps)| ((id, part), gaps)));
            waiting.last_frames.extend(last.map(|last| (id, last)));
        }
        waiting.cut();
    }

    async fn write(&self, waiting: &mut PendingGapWrites, is_due: bool) -> Result<(), RegistryError> {
        let now = self.clock.now().wall;
        let parts: Vec<GapPart> = waiting
            .parts
            .iter()
            .map(|((node, part), gaps)| GapPart { node: *node, part: *part, gaps: gaps.clone() })
            .collect();

        let changed = waiting.last_frames.iter().filter(|(node, last)| waiting.noted.get(node) != Some(last));

        // Also with each gap of a node: after a crash, an older time would reopen that gap.
        let has_gap = |node: NodeId| waiting.parts.range((node, 0)..=(node, u64::MAX)).next().is_some();
        let last_frames: Vec<_> = changed
            .filter(|(node, _)| is_due || has_gap(**node))
            .map(|(node, last)| (*node, *last))
            .collect();
        self.registry.write_gaps(&parts, &last_frames, now).await?;
        waiting.parts.clear();
        waiting.noted.extend(last_frames);
        Ok(())
    }
}

impl PendingGapWrites {
    fn cut(&mut self) {
        while self.parts.len() > WAITING_MAX && self.parts.pop_first().is_some() {
            self.lost += 1;
            tracing::warn!(class = "failure", lost = self.lost, "dropped a gap: write queue is full");
        }
    }
}

fn before(now: WallTime, span: Duration) -> WallTime {
    WallTime(now.0.saturating_sub(i64::try_from(span.as_nanos()).unwrap_or(i64::MAX)))
}

fn log_failure(done: Result<(), RegistryError>) {
    if let Err(error) = done {
        tracing::error!(class = "failure", error = chain(&error), "failed to write gaps");
    }
}
