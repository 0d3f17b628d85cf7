//! A feed of all writes for one consumer, the exporter. It delivers at least once, also across crashes.
//!
//! ```text
//!   write ─► its time range, always ─┬─ take ─► the consumer's ─ release ─► forgotten
//!        └─► its samples, to a limit ┘               └─ save ─► the cursor file ─ restart ─► as if just written
//! ```
//!
//! Ranges without samples are read back from the store, so a stalled consumer costs little memory and pins no file.
//!
//! The cursor file has a *horizon*, shortly before it was saved, and covers every later timestamp. Only a write older
//! than that needs the file to be saved again, which the commit thread does before it makes that write durable.

mod cursor;
mod ranges;

pub(crate) use cursor::NAME as CURSOR_FILE;
pub use ranges::{OwnerRanges, TimeRanges};

use crate::block::meta::{BlockMeta, Contents};
use crate::block::store::BlockStore;
use crate::db::Db;
use crate::head::layout::Layout;
use crate::read::plan::ReadPlan;
use crate::{Sample, Select, SeriesId, UnframedSample};
use cursor::{Cursor, CursorFile};
use quorate_common::cell::Decoder;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

const MS: i64 = 1_000_000;
/// How far the horizon trails the clock. Live samples are younger than this.
const HORIZON_NS: i64 = 30_000 * MS;
/// The limit on buffered samples, of 24 bytes each.
const SAMPLES_MAX: usize = 4_000_000;
/// Samples this recent may be frames in the head, which a read plan leaves out.
const RECENT_NS: i64 = 1_800_000 * MS;
const END: WallTime = WallTime(i64::MAX);

/// One owner's writes since the last [`Feed::take`].
#[derive(Debug)]
pub struct Change {
    /// Covers their timestamps.
    pub ranges: TimeRanges,
    /// The samples of each write; `None` if they must be read from the store.
    pub samples: Option<Vec<Box<[UnframedSample]>>>,
}

/// The feed of a persistent store. See [`Db::follow`].
#[derive(Debug)]
pub struct Feed {
    /// Never held during I/O.
    state: Mutex<State>,
    file: Mutex<CursorFile>,
    filling: Notify,
    /// Held from the count of a node's unsent samples to their deletion, because two tasks may forget it at once.
    forgetting: Mutex<()>,
    samples_max: usize,
}

#[derive(Debug, Default)]
struct State {
    changes: BTreeMap<NodeId, Change>,
    /// The samples in `changes`.
    buffered: usize,
    /// What the consumer has taken and not released.
    taken: OwnerRanges,
    horizon: WallTime,
    /// Earlier horizons for owners that are back-filling, so that not each of their writes needs a save.
    floors: HashMap<NodeId, WallTime>,
    /// Commits must wait while the file has an older version than the state.
    version: u64,
    saved_version: u64,
    /// Samples that retention deleted before they were released.
    expired: u64,
    /// The part of `taken` that the consumer has not sent yet.
    unsent: OwnerRanges,
    /// Samples that were deleted with their node before they were sent.
    forgotten: u64,
}

impl Db {
    /// Starts the feed, before the first write. It resumes from the cursor file or, without one, begins with the
    /// stored samples from `start` onwards. Blocks on the disk. `None` for an in-memory store, or if it has a feed.
    pub fn follow(&self, start: WallTime) -> Option<Arc<Feed>> {
        self.follow_within(start, SAMPLES_MAX)
    }

    pub(crate) fn follow_within(&self, start: WallTime, samples_max: usize) -> Option<Arc<Feed>> {
        let engine = self.engine.as_ref().filter(|engine| engine.log.feed.get().is_none())?;
        let file = CursorFile::new(&engine.blocks.directory);
        let mut cursor = file.load().unwrap_or(Cursor { horizon: start, ranges: OwnerRanges::default() });
        let owners: Vec<NodeId> =
            self.nodes.read().unwrap_or_else(PoisonError::into_inner).keys().copied().collect();

        let mut state = State { horizon: WallTime(i64::MIN), version: 1, ..State::default() };
        for owner in owners {
            let mut ranges = cursor.ranges.remove(owner);
            let oldest = self.oldest(owner);
            if oldest < END {
                ranges.add((cursor.horizon.max(oldest), END));
                state.changes.insert(owner, Change { ranges, samples: None });
            }
        }

        let state = Mutex::new(state);
        let file = Mutex::new(file);
        let feed =
            Arc::new(Feed { state, file, filling: Notify::new(), forgetting: Mutex::default(), samples_max });
        feed.save(engine.clock.now().wall);
        engine.log.feed.set(feed.clone()).ok().map(|()| feed)
    }

    /// The metric and labels of each series; `None` for one that was removed.
    pub fn specs(&self, owner: NodeId, series: &[SeriesId]) -> Vec<Option<SeriesSpec>> {
        let Some(view) = self.view(owner) else { return vec![None; series.len()] };
        series.iter().map(|id| view.get(*id)).collect()
    }

    /// The number of an owner's samples in some ranges. Beyond the last half hour, it is an estimate from the block
    /// index. Blocks on the disk.
    pub fn count_samples(&self, owner: NodeId, ranges: &TimeRanges) -> u64 {
        let ids: Vec<SeriesId> = self.find(owner, &|_| true).into_iter().map(|(id, _)| id).collect();
        let now = self.engine.as_ref().map_or(WallTime(i64::MIN), |engine| engine.clock.now().wall);
        let mut recent = ranges.clone();
        let older = recent.split_through(WallTime(now.0.saturating_sub(RECENT_NS)));
        let mut count = ReadPlan::new(self, &[(owner, ids.clone())], older.as_slice(), u64::MAX).samples();
        for (from, to) in recent.iter() {
            let lists = ids.chunks(256).flat_map(|ids| self.samples(owner, ids, from, to));
            count += lists.map(|samples| samples.len() as u64).sum::<u64>();
        }
        count
    }

    /// A lower bound on an owner's first raw sample at or after `from`; `None` if it has none.
    pub fn next_stored(&self, owner: NodeId, from: WallTime) -> Option<WallTime> {
        let held = self.held(owner, (from, END)).into_iter().map(|(first, _)| first);
        // Read blocks after the head, so that a concurrent seal hides nothing.
        let blocks = self.engine.iter().flat_map(|engine| engine.blocks.of(from, END, Contents::is_raw));
        held.chain(blocks.map(|block| block.contents.start())).min().map(|first| first.max(from))
    }
}

impl Feed {
    /// The writes since the last call. Their ranges stay in the cursor until they are released.
    pub fn take(&self) -> BTreeMap<NodeId, Change> {
        let mut state = self.state();
        let changes = std::mem::take(&mut state.changes);
        state.buffered = 0;
        for (owner, change) in &changes {
            state.taken.add(*owner, &change.ranges);
            state.unsent.add(*owner, &change.ranges);
        }
        changes
    }

    /// Sets which of the ranges that were taken are still to be sent.
    pub fn set_unsent(&self, unsent: OwnerRanges) {
        self.state().unsent = unsent;
    }

    /// How many unsent samples were deleted with their node since the last call.
    pub fn take_forgotten(&self) -> u64 {
        std::mem::take(&mut self.state().forgotten)
    }

    /// Counts the unsent samples of a node that the store is about to forget. Keep the guard until it has.
    pub(crate) fn count_forgotten(&self, store: &Db, node: NodeId) -> MutexGuard<'_, ()> {
        let guard = self.forgetting.lock().unwrap_or_else(PoisonError::into_inner);
        let mut state = self.state();
        let mut unsent = state.unsent.remove(node);
        if let Some(change) = state.changes.get(&node) {
            unsent.merge(&change.ranges);
        }
        drop(state);
        if unsent.start().is_some() {
            let count = store.count_samples(node, &unsent);
            self.state().forgotten += count;
        }
        guard
    }

    /// Releases everything that was taken, except `kept`.
    pub fn release(&self, kept: OwnerRanges) {
        self.state().taken = kept;
    }

    /// Advances the horizon and saves the cursor. Blocks on the disk. After a failure, which is logged, a restart only
    /// repeats more.
    pub fn save(&self, now: WallTime) {
        let mut file = self.file();
        let mut state = self.state();
        state.horizon = state.horizon.max(WallTime(now.0.saturating_sub(HORIZON_NS)));
        state.floors.clear();
        self.write(&mut file, state);
    }

    /// Resolves when the buffer is half full, so that the consumer can take it in time.
    pub async fn filling(&self) {
        self.filling.notified().await;
    }

    /// About how many unreleased samples retention has deleted since the last call.
    pub fn take_expired(&self) -> u64 {
        std::mem::take(&mut self.state().expired)
    }

    /// Records a write. Call it under the head's lock and before the write enters the WAL.
    pub(crate) fn push(
        &self,
        owner: NodeId,
        (first, last): (WallTime, WallTime),
        samples: Vec<UnframedSample>,
    ) {
        // The store truncates timestamps.
        let first = WallTime(first.as_millis().saturating_mul(MS));
        let samples = samples.into_boxed_slice();
        let mut guard = self.state();
        let state = &mut *guard;
        if first < state.floors.get(&owner).copied().unwrap_or(state.horizon) {
            let slack = state.horizon.0.saturating_sub(first.0) / 4 + HORIZON_NS;
            state.floors.insert(owner, WallTime(first.0.saturating_sub(slack)));
            state.version += 1;
        }

        let new = || Change { ranges: TimeRanges::default(), samples: Some(Vec::new()) };
        let change = state.changes.entry(owner).or_insert_with(new);
        change.ranges.add((first, last));

        let Some(writes) = change.samples.as_mut() else { return };
        if samples.is_empty() {
            return;
        }

        let before = state.buffered;
        if before + samples.len() > self.samples_max {
            state.buffered -= writes.iter().map(|write| write.len()).sum::<usize>();
            change.samples = None;
            return;
        }

        state.buffered += samples.len();
        writes.push(samples);

        if (before..state.buffered).contains(&(self.samples_max / 2)) {
            self.filling.notify_one();
        }
    }

    /// Records a frame: the live columns of the groups in the bitmap `sampled`.
    pub(crate) fn push_frame(
        &self,
        owner: NodeId,
        at: WallTime,
        sampled: &[u8],
        layout: &Layout,
        decoder: &Decoder,
    ) {
        let mut samples = Vec::with_capacity(layout.columns.len().saturating_sub(layout.retired.len()));
        for ((index, column), cell) in (0..).zip(&layout.columns).zip(decoder.row()) {
            if crate::head::segment::has_group(sampled, column.group as usize)
                && decoder.group_of(index).is_some()
                && let Some(id) = column.id
            {
                samples.push(UnframedSample { id, sample: Sample { at, value: column.form.value(*cell) } });
            }
        }
        self.push(owner, (at, at), samples);
    }

    /// Saves the cursor if it does not cover every write yet. Called before each commit.
    pub(crate) fn sync(&self) {
        let is_behind = |state: &State| state.saved_version < state.version;
        if is_behind(&self.state()) {
            let mut file = self.file();
            let state = self.state();
            if is_behind(&state) {
                self.write(&mut file, state);
            }
        }
    }

    /// Counts the unreleased samples in a block that retention is about to delete.
    pub(crate) fn count_expired(&self, blocks: &BlockStore, block: &BlockMeta) {
        let pending = self.state().pending();
        let contents = block.contents;
        let is_pending = |ranges: &TimeRanges| ranges.iter().any(|(from, to)| contents.touches(from, to));
        if !contents.is_raw() || !pending.iter().any(|(_, ranges)| is_pending(ranges)) {
            return;
        }

        let Ok(index) = blocks.table(block) else { return };
        let mut count = 0;
        for (owner, ranges) in pending.iter() {
            for chunk in index.of(owner) {
                let entry = &chunk.entry;
                let rows = crate::read::plan::share(entry.rows, (entry.first, entry.last), ranges.as_slice());
                count += rows * chunk.series().count() as u64;
            }
        }

        self.state().expired += count;
    }

    fn write(&self, file: &mut CursorFile, state: MutexGuard<'_, State>) {
        let mut cursor = Cursor { horizon: state.horizon, ranges: state.pending() };
        let version = state.version;
        for (owner, floor) in &state.floors {
            cursor.ranges.add(*owner, &TimeRanges::of((*floor, END)));
        }
        drop(state);
        if file.store(&cursor) {
            self.state().saved_version = version;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn file(&self) -> MutexGuard<'_, CursorFile> {
        self.file.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Everything that is not released.
    fn pending(&self) -> OwnerRanges {
        let mut pending = self.taken.clone();
        for (owner, change) in &self.changes {
            pending.add(*owner, &change.ranges);
        }
        pending
    }
}

/// The oldest and newest timestamp.
pub(crate) fn bounds(samples: &[UnframedSample]) -> Option<(WallTime, WallTime)> {
    let times = || samples.iter().map(|one| one.sample.at);
    times().min().zip(times().max())
}
