//! Takes a new spool ID once the aggregator has a batch that this state never sent.
//!
//! The state then comes from a snapshot or is shared with a clone, and its batches would be ignored as duplicates.
//! The aggregator compares only its last batch by content, so earlier duplicates are kept until that one matches.
//! A new ID at each start would not cover a snapshot of a running agent.

use super::{Shipment, Spool};

/// A batch that awaits its reply.
#[derive(Clone, Copy, Debug)]
pub struct SentBatch {
    spool_id: u64,
    sequence: u64,
    /// The highest number that may have been sent before it.
    earlier_max: u64,
}

impl SentBatch {
    /// The batch's number.
    pub fn sequence(self) -> u64 {
        self.sequence
    }
}

impl Spool {
    /// Records that a batch is about to be sent.
    pub fn note_sent(&mut self, shipment: &Shipment) -> SentBatch {
        let earlier_max = self.state.sent_max;
        self.state.sent_max = earlier_max.max(shipment.sequence);
        SentBatch { spool_id: shipment.spool_id, sequence: shipment.sequence, earlier_max }
    }

    /// Whether only the reply to a later batch can show that the aggregator has this one.
    pub fn is_unconfirmed(&self, sent: SentBatch, known_sequence: u64) -> bool {
        (sent.sequence + 1..u64::MAX).contains(&known_sequence) && self.last_under(sent.spool_id).is_some()
    }

    /// The last number of a spool ID; `None` if the aggregator may rightly be ahead.
    fn last_under(&self, spool_id: u64) -> Option<u64> {
        let ranges = &self.state.earlier_ids;
        let is_in_memory = self.memory.is_some() && ranges.last().is_some_and(|range| range.id == spool_id);
        if spool_id == self.state.id || is_in_memory {
            return Some(self.last_sequence());
        }
        ranges.iter().find(|range| range.id == spool_id && range.is_complete).map(|range| range.last)
    }

    /// Checks the highest number that the aggregator had before a batch. If this returns `true`, that reply and all
    /// outstanding ones must be ignored, and the unacknowledged batches are due again under a new ID.
    pub fn renew_id_if_reused(&mut self, sent: SentBatch, known_sequence: u64) -> bool {
        let is_reused = if known_sequence == u64::MAX {
            // The gap that replaces a corrupt batch also differs from what was sent before.
            sent.sequence > sent.earlier_max || !matches!(self.read(sent.sequence), Ok(None))
        } else {
            self.last_under(sent.spool_id).is_some_and(|last| known_sequence > last.min(sent.earlier_max))
        };
        if !is_reused {
            return false;
        }

        tracing::warn!(
            class = "action",
            known_sequence,
            sent = sent.earlier_max,
            advice = "if this host is a copy, enrol it under its own name",
            "the log spool was reverted or copied, continuing under a new spool ID"
        );

        let stored = self.stored();
        self.state.replace_id(sent.spool_id, stored);

        // A segment's name has the ID.
        self.writer = None;
        if self.memory.is_none()
            && let Err(error) = self.checkpoint()
        {
            self.enter_memory(error);
        }
        true
    }
}
