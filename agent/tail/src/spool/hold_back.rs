//! Keeps the batches that the leader has stored for the next leader, and remembers the time ranges of deleted ones.
//!
//! ```text
//!   1 ─────── acknowledged ─────────── stored ─────────── newest
//!     deleted               held back          to be sent
//! ```
//!
//! Another leader resets `stored`, so that it gets the held batches. A leader that has some of them ignores those.

use super::{FREE_BYTES_MIN, Record, Spool};
use quorate_logs::{Batch, DeletedBatches, HoldBack, LeaderRun};
use std::collections::VecDeque;

/// Each held batch costs about 64 bytes of memory. A node that logs without a pause writes five batches a second.
const BATCHES_MAX: usize = 65_536;
/// Beyond this, the oldest ranges are merged.
const RANGES_MAX: usize = 16;

/// Deleted batches of one spool ID.
#[derive(serde::Deserialize, serde::Serialize)]
pub(super) struct DeletedRange {
    id: u64,
    batches: DeletedBatches,
}

/// What this process knows of the held batches.
pub(super) struct Held {
    /// Each batch's number, and the times of its oldest and newest line.
    times: VecDeque<(u64, (i64, i64))>,
    /// A batch's number, and a time on the leader's clock before which it was stored.
    marks: VecDeque<(u64, i64)>,
    /// The first batch that the leader is known to have.
    first: u64,
    /// The leader has exported its batches up to this one.
    exported: u64,
}

impl Held {
    pub(super) fn after(acknowledged: u64) -> Held {
        Held { times: VecDeque::new(), marks: VecDeque::new(), first: acknowledged + 1, exported: 0 }
    }

    /// Notes the times of the batches after `last`, which saves decoding them when they are deleted.
    pub(super) fn record_times(&mut self, last: u64, records: &[Record]) {
        let batches = (last + 1..).zip(records.iter().filter(|record| record.batch.is_some()));
        let room = BATCHES_MAX.saturating_sub(self.times.len());
        self.times
            .extend(batches.filter_map(|(sequence, record)| Some((sequence, record.times?))).take(room));
    }
}

impl Spool {
    /// Names the aggregator that gets the next batches. Unless it has acknowledged the held ones, they are due again.
    pub fn follow(&mut self, leader: LeaderRun) {
        if self.state.leader == leader {
            return;
        }
        let end = self.stored();
        if !self.state.leader_ends.contains(&end) && self.state.leader_ends.len() < RANGES_MAX {
            self.state.leader_ends.push(end);
        }
        self.state.leader = leader;
        self.state.stored = 0;
        self.held =
            Held { times: std::mem::take(&mut self.held.times), ..Held::after(self.state.acknowledged) };
    }

    /// Records that the leader has stored all batches up to `sequence`, and deletes those that it has released.
    pub fn hold_back(&mut self, sequence: u64, report: HoldBack, now_ns: i64) {
        self.state.stored = sequence.min(self.last_sequence()).max(self.stored());
        let marks = &mut self.held.marks;
        if marks.back().is_none_or(|(last, _)| *last < self.state.stored) {
            marks.push_back((self.state.stored, report.now_ns));
        }

        let count_before = |at_ns: i64| marks.partition_point(|(_, stored_ns)| *stored_ns < at_ns);
        let last_of =
            |count: usize| count.checked_sub(1).and_then(|at| marks.get(at)).map_or(0, |mark| mark.0);
        let exported = last_of(count_before(report.exported_ns));
        let count = count_before(report.released_ns);
        let released = last_of(count);
        marks.drain(..count.max(marks.len().saturating_sub(BATCHES_MAX)));
        self.mark_exported(exported);

        // Memory has no room for held batches.
        self.release(if self.memory.is_some() { self.state.stored } else { released });
        if self.state.acknowledged == self.last_sequence() {
            self.state.drained_ns = now_ns;
        }
    }

    /// The deleted batches of a spool ID, oldest first.
    pub fn deleted(&self, spool_id: u64) -> Vec<DeletedBatches> {
        let own = self.state.deleted.iter().filter(|range| range.id == spool_id);
        own.map(|range| range.batches.clone()).collect()
    }

    /// The batches of earlier IDs that precede [`Spool::deleted`]. Numbers continue across IDs.
    pub fn deleted_before(&self, spool_id: u64) -> Vec<DeletedBatches> {
        let end = self.state.deleted.iter().position(|range| range.id == spool_id).unwrap_or(0);
        self.state.deleted[..end].iter().map(|range| range.batches.clone()).collect()
    }

    /// Whether there are batches after this one.
    pub fn has_more(&self, sequence: u64) -> bool {
        sequence < self.last_sequence()
    }

    /// Whether the aggregator has stored every batch.
    pub fn is_drained(&self) -> bool {
        self.stored() == self.last_sequence()
    }

    /// Gives up the oldest held batches while the spool or its disk is full, so that they never pause reading.
    pub(crate) fn make_room(&mut self, bytes_max: u64) {
        let stored = self.stored();
        if stored == self.state.acknowledged {
            return;
        }
        if self.disk.free(&self.directory).is_ok_and(|free| free < 2 * FREE_BYTES_MIN) {
            return self.release(stored);
        }
        self.release(stored.min(self.last_sequence().saturating_sub(BATCHES_MAX as u64)));
        while self.state.acknowledged < stored && self.bytes_after(self.state.acknowledged) > bytes_max {
            self.release(self.state.acknowledged + 1);
        }
    }

    /// The last batch that is not due to be sent.
    pub(super) fn stored(&self) -> u64 {
        self.state.stored.min(self.last_sequence()).max(self.state.acknowledged)
    }

    /// Gives up the batches up to `last`. The next checkpoint deletes them.
    pub(super) fn release(&mut self, last: u64) {
        for sequence in self.state.acknowledged + 1..=last {
            let times = self.take_times(sequence);
            self.add_deleted(sequence, times);
            self.state.acknowledged = sequence;
        }
        let acknowledged = self.state.acknowledged;
        self.state.leader_ends.retain(|end| *end >= acknowledged);
        self.release_memory();
    }

    fn take_times(&mut self, sequence: u64) -> Option<(i64, i64)> {
        match self.held.times.pop_front_if(|(first, _)| *first == sequence) {
            Some((_, times)) => Some(times),
            None => Batch::decode(&self.read(sequence).ok()??).ok()?.times(),
        }
    }

    /// Extends the last range, unless a leader may have only the batches before this one.
    fn add_deleted(&mut self, sequence: u64, times: Option<(i64, i64)>) {
        let id = self.state.id_of(sequence);
        let is_exported = sequence <= self.held.exported;
        let (from_ns, to_ns) = times.unwrap_or((i64::MAX, i64::MIN));
        let mut batches = DeletedBatches::default();
        batches.first = sequence;
        batches.last = sequence;
        batches.from_ns = from_ns;
        batches.to_ns = to_ns;
        batches.is_exported = is_exported;
        batches.shard = self.state.leader.shard.clone();

        let is_continued = !self.state.leader_ends.contains(&(sequence - 1));
        let ranges = &mut self.state.deleted;
        match ranges.last_mut() {
            Some(last) if is_continued && last.id == id && last.batches.is_exported == is_exported => {
                extend(&mut last.batches, batches);
            }
            _ => ranges.push(DeletedRange { id, batches }),
        }

        if ranges.len() > RANGES_MAX {
            let mut oldest = ranges.remove(0);
            if oldest.id == ranges[0].id {
                extend(&mut oldest.batches, ranges[0].batches.clone());
                ranges[0] = oldest;
            }
        }
    }

    /// A batch that made room for others may be exported after its deletion.
    fn mark_exported(&mut self, last: u64) {
        self.held.exported = self.held.exported.max(last);
        for DeletedRange { batches, .. } in &mut self.state.deleted {
            batches.is_exported |= self.held.first <= batches.first && batches.last <= self.held.exported;
        }
    }
}

fn extend(range: &mut DeletedBatches, later: DeletedBatches) {
    range.from_ns = range.from_ns.min(later.from_ns);
    range.to_ns = range.to_ns.max(later.to_ns);
    range.last = later.last;
    range.shard = later.shard;
    range.is_exported &= later.is_exported;
}
