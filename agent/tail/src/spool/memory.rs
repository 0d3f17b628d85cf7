//! Keeps batches in memory while the disk fails, so that log rules still see new lines.

use super::{Record, Spool};
use std::io;

/// Reading pauses when this much waits for an acknowledgement.
const BYTES_MAX: u64 = 8 << 20;

/// The unacknowledged batches after those on disk.
pub(super) struct Memory {
    pub records: Vec<Record>,
    /// Why the disk is not used.
    pub error: io::Error,
}

impl Memory {
    pub(super) fn bytes(&self) -> usize {
        self.records.iter().flat_map(|record| &record.batch).map(Vec::len).sum()
    }

    pub(super) fn is_full(&self, spool_bytes_max: u64) -> bool {
        self.bytes() as u64 >= spool_bytes_max.min(BYTES_MAX)
    }
}

impl Spool {
    /// Takes records that the disk did not take.
    pub(super) fn keep_in_memory(&mut self, records: &mut Vec<Record>) {
        let Spool { memory: Some(memory), state, .. } = self else { return };
        for record in records.drain(..) {
            match memory.records.last_mut() {
                _ if record.batch.is_some() => memory.records.push(record),
                Some(last) => last.positions.extend(record.positions),
                None => state.apply(&record.positions),
            }
        }
        if let Some(range) = state.earlier_ids.last_mut() {
            range.last = state.sequence + memory.records.len() as u64;
        }
    }

    /// Drops the acknowledged batches from memory, and takes over their positions.
    pub(super) fn release_memory(&mut self) {
        let Spool { memory: Some(memory), state, .. } = self else { return };
        let count = usize::try_from(state.acknowledged.saturating_sub(state.sequence)).unwrap_or(usize::MAX);
        for record in memory.records.drain(..count.min(memory.records.len())) {
            state.apply(&record.positions);
            state.sequence += 1;
        }
    }

    /// Moves the batches in memory to the disk, if it works again.
    pub(super) fn leave_memory(&mut self) {
        let Some(mut memory) = self.memory.take() else { return };
        // The checkpoint comes first, because it has their spool ID.
        if let Err(error) = self.checkpoint().and_then(|()| self.write(&mut memory.records)) {
            self.memory = Some(Memory { error, ..memory });
        }
    }
}
