//! Delivery state for one epoch, which is one run of an agent.

use super::{Arrival, Cause};
use quorate_common::ledger::{Ledger, LedgerError};
use quorate_common::model::session::SeqRange;
use quorate_common::sample_counts::Tally;
use quorate_tsdb::{Lost, Origin};

/// The received and lost frames of one epoch.
#[derive(Debug)]
pub(crate) struct EpochFrames {
    /// The frames that are accounted for.
    pub ledger: Ledger,
    /// The cause assigned to losses that the agent did not declare.
    pub cause: Cause,
    /// The lowest sequence number that the agent may still send. Missing frames below it are lost.
    held_from: u64,
    /// The highest sequence number that the agent reported holding.
    held_to: u64,
    /// Losses implied by the last Hello, and whether it ended the epoch. A Hello is not repeated, so these must be
    /// remembered until they are durable.
    pub unheld: Vec<SeqRange>,
    pub is_over: bool,
    /// Ranges that were stored but are now unreadable, ascending.
    pub unreadable: Vec<SeqRange>,
    /// The final sample counts, once the epoch is closed and durable.
    pub settled: Option<Tally>,
    /// The epoch was with another leader until the next Hello.
    pub is_inherited: bool,
    /// The frames that a former leader received.
    pub unreplicated: Option<Lost>,
}

impl Default for EpochFrames {
    fn default() -> Self {
        let (ledger, held_to, unheld, is_over, unreadable, settled) = Default::default();
        let cause = Cause::Earlier;
        let held_from = u64::MAX;
        let (is_inherited, unreplicated) = Default::default();
        EpochFrames {
            ledger,
            cause,
            held_from,
            held_to,
            unheld,
            is_over,
            unreadable,
            settled,
            is_inherited,
            unreplicated,
        }
    }
}

impl EpochFrames {
    /// Records the ranges that the agent holds. Returns the lost ranges: other missing frames, up to the newest known
    /// one.
    pub(crate) fn hold(&mut self, mut ranges: Vec<(u64, u64)>) -> Vec<SeqRange> {
        self.is_over = false;
        ranges.sort_unstable();
        self.held_from = ranges.first().map_or(u64::MAX, |range| range.0);
        self.held_to = ranges.iter().map(|range| range.1).max().unwrap_or_default();
        let is_inherited = std::mem::take(&mut self.is_inherited);
        self.cause = if self.ledger.last() > 0 && !is_inherited { Cause::Node } else { Cause::Earlier };

        let mut lost = Vec::new();
        let mut next = 1;
        for (first, last) in ranges {
            lost.extend(self.unknown(next, first.saturating_sub(1)));
            next = next.max(last.saturating_add(1));
        }

        let last = self.ledger.last().max(self.unreplicated.map_or(0, |lost| lost.range.last));
        lost.extend(self.unknown(next, last));
        self.unheld.clone_from(&lost);
        lost
    }

    /// Whether the agent holds frames that have not arrived.
    pub(crate) fn is_behind(&self) -> bool {
        self.ledger.last() < self.held_to || self.ledger.holes().next().is_some()
    }

    /// Splits a lost range by cause. Frames that were corrupted in storage are not the agent's loss.
    pub(crate) fn blamed(&self, range: SeqRange) -> Vec<(SeqRange, Cause)> {
        let mut parts = Vec::new();
        let mut next = range.first;
        for unreadable in self
            .unreadable
            .iter()
            .filter(|unreadable| unreadable.last >= range.first && unreadable.first <= range.last)
        {
            let first = unreadable.first.max(next);
            let last = unreadable.last.min(range.last);
            parts.push((SeqRange { first: next, last: first - 1 }, self.cause));
            parts.push((SeqRange { first, last }, Cause::Damaged));
            next = last.saturating_add(1);
        }

        parts.push((SeqRange { first: next, last: range.last }, self.cause));
        parts.retain(|(part, _)| part.first <= part.last);
        parts
    }

    /// The part of a range above the watermark, if any.
    fn unknown(&self, first: u64, last: u64) -> Option<SeqRange> {
        let first = first.max(self.ledger.watermark().saturating_add(1));
        (first <= last).then_some(SeqRange { first, last })
    }

    /// Records a frame. Returns whether it is new, and the range below it that is lost.
    pub(crate) fn arrive(
        &mut self,
        seq: u64,
        origin: &Origin,
    ) -> Result<(Arrival, Option<SeqRange>), LedgerError> {
        if self.ledger.contains(seq) {
            return Ok((Arrival::Known, None));
        }
        match self.ledger.insert(seq, seq, origin.totals, origin.tally()) {
            Err(LedgerError::Full { .. }) => return Ok((Arrival::NOT_STORED, None)),
            inserted => inserted?,
        }
        // An agent that holds nothing older sends its oldest frame first.
        self.held_from = self.held_from.min(seq);
        Ok((Arrival::New, self.unknown(1, self.held_from - 1)))
    }
}
