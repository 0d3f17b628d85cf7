//! Decides which of a head's series have ended, and archives them. A wrong guess costs only time: an archived series
//! stays readable and writable.

use super::Head;
use crate::SeriesId;
use crate::series::dictionary::{EndedBatch, files};
use quorate_common::model::time::WallTime;
use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};

/// Archiving copies the table, so it waits for this many series, and for an eighth of the table.
const WRITER_BATCH_MIN: usize = 4_096;
const NODE_BATCH_MIN: usize = 256;
/// This many retired series of a node do not wait for the periodic pass.
const BURST_MIN: usize = 4_096;
/// A writer's series without a staleness marker has ended after this long without samples.
const IDLE_NS: i64 = 2 * 3_600_000_000_000;

impl Head {
    /// Archives ended series as soon as markers have ended a batch of them, so that a burst never builds up in memory.
    pub(crate) fn archive_marked(&mut self, now: WallTime) {
        if self.piles.ended >= self.batch_min() {
            self.archive_ended(now);
        }
    }

    /// Archives a burst of retired series. The periodic pass also takes smaller batches, and frees what earlier passes
    /// left behind. It compresses without the lock, for which the node's heartbeats would wait.
    pub(crate) fn tidy_series(head: &Mutex<Head>, now: WallTime, is_periodic: bool) {
        let lock = || head.lock().unwrap_or_else(PoisonError::into_inner);
        let (batch, pool) = {
            let mut head = lock();
            if !is_periodic && head.live.layout.retired.len() < BURST_MIN {
                return;
            }
            (head.ended_batch(now, if is_periodic { 0 } else { BURST_MIN }), head.pool.clone())
        };

        if let Some(batch) = batch {
            let archive = batch.compress();
            let is_installed = lock().dictionary.install(&batch, archive);
            if is_installed {
                batch.release(&pool);
            } else {
                // Series that keep returning could outdate every further attempt too.
                drop(batch);
                lock().archive_ended(now);
            }
        }

        if is_periodic {
            files::load_outdated(head);
            lock().dictionary.compact();
        }
    }

    fn archive_ended(&mut self, now: WallTime) {
        let batch = self.ended_batch(now, 0);
        self.dictionary.archive(batch, &self.pool);
    }

    fn ended_batch(&mut self, now: WallTime, least: usize) -> Option<EndedBatch> {
        let least = self.batch_min().max(least);
        let layout = &self.live.layout;
        self.piles.ended = 0;

        if self.dictionary.live() < least + layout.columns.len().saturating_sub(layout.retired.len()) {
            return None;
        }

        if self.node.0 < 0 {
            let has_ended = |id, seen: WallTime| {
                self.piles.has_ended(id).unwrap_or(now.0.saturating_sub(seen.0) >= IDLE_NS)
            };
            self.dictionary.ended(least, has_ended)
        } else if self.live.open.iter().any(Option::is_some) {
            // The agent is sending frames, so it has registered its series.
            let retired: HashSet<&u32> = layout.retired.iter().collect();
            let columns = (0..).zip(&layout.columns).filter(|(index, _)| !retired.contains(index));
            let live: HashSet<SeriesId> = columns.filter_map(|(_, column)| column.id).collect();
            self.dictionary.ended(least, |id, _| !live.contains(&id))
        } else {
            None
        }
    }

    fn batch_min(&self) -> usize {
        (self.dictionary.live() / 8).max(if self.node.0 < 0 { WRITER_BATCH_MIN } else { NODE_BATCH_MIN })
    }
}
