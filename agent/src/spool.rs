//! The spool buffers unacknowledged ticks: the newest in memory for the session, and all of them on disk.
//!
//! ```text
//!   tick ──→ memory: bounded, oldest evicted first ──→ session
//!     └────→ disk: worker → log → segments ──────────→ backfill
//! ```
//!
//! The in-memory part tracks the series registered before its oldest tick, so that a new session can start there.

mod age;
mod hold_back;
mod log;
mod loss;
mod manifest;
pub(crate) mod revert;
mod segment;
mod unwritten;
mod worker;

#[doc(hidden)]
pub use crate::compat::spool_aliases::*;

pub use hold_back::Checkpoint;
pub use log::Log;
pub use worker::{SpoolSummary, SpoolWorker};

use crate::encode::{Catalogue, PACKED_SERIES_MIN, PackedCatalogue, Tick};
use age::LIVE_FOR;
use quorate_common::model::session::{Ack, SeqRange};
use quorate_common::model::time::BootTime;
use quorate_common::quantity::Size;
use revert::RevertDetector;
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// Limits on buffering samples until the aggregator acknowledges them.
#[derive(Clone, Copy, Debug, serde::Deserialize, serde::Serialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Maximum unacknowledged ticks held in memory.
    pub ticks_max: usize,
    /// Maximum size of the disk spool, such as `256MiB`. `0B` disables it; samples that cannot be sent in time are then
    /// lost.
    pub size_max: Size,
}

impl Default for Config {
    fn default() -> Self {
        Config { ticks_max: 120, size_max: Size::from_bytes(256 << 20) }
    }
}

/// The bounded queue between sampling and sending.
#[derive(Clone, Debug)]
pub struct Spool {
    config: Config,
    base: PackedCatalogue,
    /// Set by the first call of [`Spool::base`].
    unpacked_base: OnceLock<Catalogue>,
    ticks: VecDeque<Tick>,
    /// The new series that [`Spool::pack`] took out of ticks, by sequence number.
    packed: BTreeMap<u64, PackedCatalogue>,
    /// The newest tick that [`Spool::pack`] has looked at.
    packed_until: u64,
    /// Sequence number of the newest tick, acknowledged or not.
    newest: u64,
    /// Samples collected up to the newest tick.
    collected: u64,
    /// Ticks evicted before they were acknowledged.
    overflowed: u64,
    /// Ticks sampled before this time evict nothing.
    pinned_until: BootTime,
    pub(crate) revert: RevertDetector,
}

impl Spool {
    /// An empty spool.
    pub fn new(config: Config) -> Spool {
        let (base, unpacked_base, ticks, packed, packed_until, newest, collected, overflowed, pinned_until) =
            Default::default();
        Spool {
            config,
            base,
            unpacked_base,
            ticks,
            packed,
            packed_until,
            newest,
            collected,
            overflowed,
            pinned_until,
            revert: RevertDetector::default(),
        }
    }

    /// Raises `StateDamaged` in this directory for samples that a revert of the host loses.
    pub(crate) fn with_state_dir(mut self, state_dir: &Path) -> Spool {
        self.revert.subject = Some(state_dir.join("spool"));
        self
    }

    /// Appends a tick, evicting the oldest if the queue is full.
    pub fn push(&mut self, tick: Tick) {
        self.newest = tick.seq;
        self.collected = tick.collected_total;
        let is_pinned = tick.at.boot < self.pinned_until;
        self.ticks.push_back(tick);
        if !is_pinned {
            self.evict();
        }
    }

    /// Suspends eviction until a time. The excess of an earlier pin goes first, which bounds the queue.
    pub(crate) fn pin(&mut self, until: BootTime) {
        self.evict();
        self.pinned_until = until;
    }

    /// Lets the next tick evict again.
    pub(crate) fn unpin(&mut self) {
        self.pinned_until = BootTime::default();
    }

    fn evict(&mut self) {
        while self.ticks.len() > self.config.ticks_max.max(1) {
            self.pop();
            self.overflowed += 1;
        }
    }

    /// Removes durable ticks, oldest first.
    ///
    /// A tick in one of the ranges above the watermark is removed once all older ticks are gone.
    pub fn acknowledge(&mut self, durable: u64, above: &[SeqRange]) {
        let known =
            |seq: u64| seq <= durable || above.iter().any(|range| (range.first..=range.last).contains(&seq));
        while self.ticks.front().is_some_and(|tick| known(tick.seq)) {
            self.pop();
        }
    }

    /// Removes the ticks that an acknowledgement covers.
    pub fn acknowledged(&mut self, ack: &Ack) {
        self.acknowledge(ack.durable, &ack.above);
    }

    fn pop(&mut self) {
        if let Some(tick) = self.ticks.pop_front() {
            self.base.apply(&tick.changes);
            if let Some(series) = self.packed.remove(&tick.seq) {
                self.base.append(series);
            }
            self.unpacked_base.take();
        }
    }

    /// Packs large registrations, which would otherwise hold their labels until they are acknowledged. From then on,
    /// ticks must be read through [`Spool::unpack`].
    pub(crate) fn pack(&mut self) {
        let seen = std::mem::replace(&mut self.packed_until, self.newest);
        let new = self.ticks.iter_mut().rev().take_while(|tick| tick.seq > seen);
        for tick in new.filter(|tick| tick.changes.registered.len() >= PACKED_SERIES_MIN) {
            self.packed.insert(tick.seq, PackedCatalogue::of_series(&tick.changes.registered));
            tick.changes = Arc::new(tick.changes.without_registered());
        }
    }

    /// One of its ticks, as it was pushed.
    pub(crate) fn unpack<'a>(&self, tick: &'a Tick) -> Cow<'a, Tick> {
        let Some(packed) = self.packed.get(&tick.seq) else { return Cow::Borrowed(tick) };
        let mut changes = tick.changes.without_registered();
        changes.registered = packed.unpack().series;
        Cow::Owned(Tick { changes: Arc::new(changes), ..tick.clone() })
    }

    /// Ticks after number `seq`, oldest first.
    pub fn after(&self, seq: u64) -> impl Iterator<Item = &Tick> {
        let skip = self.ticks.partition_point(|tick| tick.seq <= seq);
        self.ticks.range(skip..)
    }

    /// Sequence number of the newest tick that is too old for a live session; 0 if there is none.
    pub fn old(&self, now: BootTime) -> u64 {
        let count = self.ticks.partition_point(|tick| now.since(tick.at.boot) >= LIVE_FOR);
        count.checked_sub(1).and_then(|at| self.ticks.get(at)).map_or(0, |tick| tick.seq)
    }

    /// The series registered after tick `seq`, or before the oldest tick if that is later.
    pub fn registered(&self, seq: u64) -> Catalogue {
        self.registered_packed(seq).unpack()
    }

    pub(crate) fn registered_packed(&self, seq: u64) -> PackedCatalogue {
        let mut registered = self.base.clone();
        for tick in self.ticks.iter().take_while(|tick| tick.seq <= seq) {
            registered.apply(&tick.changes);
            if let Some(series) = self.packed.get(&tick.seq) {
                registered.append(series.clone());
            }
        }
        registered
    }

    /// The series registered before the oldest tick.
    pub fn base(&self) -> &Catalogue {
        self.unpacked_base.get_or_init(|| self.base.unpack())
    }

    /// Number of the oldest and of the newest tick; `None` when there are none.
    pub fn bounds(&self) -> Option<(u64, u64)> {
        Some((self.ticks.front()?.seq, self.ticks.back()?.seq))
    }

    /// Sequence number of the newest tick ever pushed; 0 if there was none.
    pub fn newest(&self) -> u64 {
        self.newest
    }

    /// Number of unacknowledged ticks.
    pub fn waiting(&self) -> usize {
        self.ticks.len()
    }

    /// Samples collected so far, and ticks evicted.
    pub fn counts(&self) -> (u64, u64) {
        (self.collected, self.overflowed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::tick;

    fn spool(ticks_max: usize, count: u64) -> Spool {
        let mut spool = Spool::new(Config { ticks_max, ..Config::default() });
        for seq in 1..=count {
            spool.push(tick(seq));
        }
        spool
    }

    #[test]
    fn evicts_and_counts_oldest() {
        let spool = spool(3, 5);
        assert_eq!(spool.bounds(), Some((3, 5)));
        assert_eq!(spool.counts().1, 2);
        assert_eq!(spool.base().series.len(), 1, "what began with a lost tick is still registered");
    }

    #[test]
    fn releases_durable_ticks() {
        let mut spool = spool(10, 6);
        spool.acknowledge(2, &[]);
        assert_eq!(spool.bounds(), Some((3, 6)));
        spool.acknowledge(2, &[SeqRange { first: 4, last: 5 }]);
        assert_eq!(spool.bounds(), Some((3, 6)), "3 is not known");
        spool.acknowledge(3, &[SeqRange { first: 5, last: 5 }]);
        assert_eq!(spool.bounds(), Some((4, 6)));
        spool.acknowledge(9, &[]);
        assert_eq!(spool.bounds(), None);
    }

    #[test]
    fn iterates_after_sequence_number() {
        let spool = spool(10, 4);
        assert_eq!(spool.after(2).map(|tick| tick.seq).collect::<Vec<_>>(), [3, 4]);
        assert_eq!(spool.after(0).count(), 4);
        assert_eq!(spool.after(9).count(), 0);
    }
}
