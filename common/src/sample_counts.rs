//! Counts of samples that were stored, or dropped by cause.

use crate::model::backfill::LossCause;
use crate::model::words;

words! {
    /// Why samples were dropped.
    Cause {
        /// The agent's spool was full.
        Overflow = "overflow",
        /// The node exceeded its series limit.
        Quota = "quota",
        /// Collected before this aggregator first saw the epoch: acknowledged by an aggregator whose history is gone,
        /// or evicted on the node in the meantime.
        Earlier = "earlier",
        /// Writing to the node's disk failed.
        Unwritten = "unwritten",
        /// They were corrupt on the node's disk, or the aggregator could not decode them.
        Damaged = "damaged",
        /// The node lost them without reporting a cause: its disk was lost, wiped or rolled back.
        Node = "lost_on_node",
        /// They are older than the retention period.
        Old = "too_old",
        /// Their timestamps are in the future: the node's clock was wrong while it was disconnected.
        New = "too_new",
    }
}

impl From<LossCause> for Cause {
    fn from(cause: LossCause) -> Cause {
        match cause {
            LossCause::Overflow => Cause::Overflow,
            LossCause::Unwritten => Cause::Unwritten,
            LossCause::Damaged => Cause::Damaged,
        }
    }
}

/// Sample counts by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Samples stored.
    pub stored: u64,
    dropped: [u64; Cause::ALL.len()],
}

impl Tally {
    /// Counts with only stored samples.
    pub fn stored(samples: u64) -> Tally {
        Tally { stored: samples, ..Tally::default() }
    }

    /// Counts for one frame: `admitted` samples were stored, and the rest exceeded the node's series limit.
    pub fn of_frame(sampled: u64, admitted: u64) -> Tally {
        let mut tally = Tally::stored(admitted.min(sampled));
        tally.drop(Cause::Quota, sampled.saturating_sub(admitted));
        tally
    }

    /// Counts dropped samples.
    pub fn drop(&mut self, cause: Cause, samples: u64) {
        if let Some(dropped) = self.dropped.get_mut(cause as usize) {
            *dropped += samples;
        }
    }

    /// Adds another set of counts.
    pub fn add(&mut self, other: &Tally) {
        self.stored += other.stored;
        for (mine, theirs) in self.dropped.iter_mut().zip(other.dropped) {
            *mine += theirs;
        }
    }

    /// The non-zero dropped counts, by cause.
    pub fn dropped(&self) -> impl Iterator<Item = (Cause, u64)> {
        Cause::ALL.iter().copied().zip(self.dropped).filter(|(_, samples)| *samples > 0)
    }

    /// The total of stored and dropped samples.
    pub fn all(&self) -> u64 {
        self.stored + self.dropped.iter().sum::<u64>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_add_up() {
        let mut tally = Tally::of_frame(10, 7);
        tally.drop(Cause::Node, 5);
        tally.add(&Tally::of_frame(3, 9));
        assert_eq!((tally.stored, tally.all()), (10, 18));
        assert_eq!(tally.dropped().collect::<Vec<_>>(), [(Cause::Quota, 3), (Cause::Node, 5)]);
    }
}
