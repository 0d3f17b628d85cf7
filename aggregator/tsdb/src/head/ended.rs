//! Decides which of a head's series have ended, and archives them. A wrong guess costs only time: an archived series
//! stays readable and writable.

use super::Head;
use crate::SeriesId;
use quorate_common::model::time::WallTime;
use std::collections::HashSet;

/// Archiving copies the table, so it waits for this many series, and for an eighth of the table.
const WRITER_BATCH_MIN: usize = 4_096;
const NODE_BATCH_MIN: usize = 256;
/// A writer's series without a staleness marker has ended after this long without samples.
const IDLE_NS: i64 = 2 * 3_600_000_000_000;

impl Head {
    /// Archives ended series as soon as markers have ended a batch of them, so that a burst never builds up in memory.
    pub(crate) fn archive_marked(&mut self, now: WallTime) {
        if self.piles.ended >= self.batch_min() {
            self.archive_ended(now);
        }
    }

    /// The periodic pass, which also frees what earlier passes left behind.
    pub(crate) fn tidy_series(&mut self, now: WallTime) {
        self.archive_ended(now);
        self.dictionary.compact();
    }

    fn archive_ended(&mut self, now: WallTime) {
        let (least, layout) = (self.batch_min(), &self.live.layout);
        self.piles.ended = 0;
        if self.dictionary.live() < least + layout.columns.len().saturating_sub(layout.retired.len()) {
            return;
        }
        if self.node.0 < 0 {
            let has_ended = |id, seen: WallTime| {
                self.piles.has_ended(id).unwrap_or(now.0.saturating_sub(seen.0) >= IDLE_NS)
            };
            self.dictionary.archive(least, has_ended, &self.pool);
        } else if self.live.open.iter().any(Option::is_some) {
            // The agent is sending frames, so it has registered its series.
            let retired: HashSet<&u32> = layout.retired.iter().collect();
            let columns = (0..).zip(&layout.columns).filter(|(index, _)| !retired.contains(index));
            let live: HashSet<SeriesId> = columns.filter_map(|(_, column)| column.id).collect();
            self.dictionary.archive(least, |id, _| !live.contains(&id), &self.pool);
        }
    }

    fn batch_min(&self) -> usize {
        (self.dictionary.live() / 8).max(if self.node.0 < 0 { WRITER_BATCH_MIN } else { NODE_BATCH_MIN })
    }
}
