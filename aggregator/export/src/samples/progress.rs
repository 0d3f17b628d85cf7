//! Tracks which time ranges are unsent, and which are accepted but may not be durable in the remote store. Pure.

use quorate_common::model::node::NodeId;
use quorate_common::model::time::{BootTime, WallTime};
use quorate_tsdb::feed::{OwnerRanges, TimeRanges};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The newest rounds whose samples, and all earlier ones, have reached each stage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Watermarks {
    pub accepted: u64,
    pub replicated: u64,
}

/// One take from the feed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Round {
    pub number: u64,
    /// Its samples were stored after this time.
    pub since: WallTime,
}

/// What the remote store accepted in one round.
#[derive(Debug)]
struct Accepted {
    at: BootTime,
    ranges: OwnerRanges,
    /// The oldest round that the ranges came from.
    oldest: Round,
    /// The accepted watermark afterwards.
    watermark: u64,
}

#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Each owner's unsent ranges, never empty, and the oldest round that they came from.
    unsent: BTreeMap<NodeId, (TimeRanges, Round)>,
    unconfirmed: VecDeque<Accepted>,
    current: Round,
    replicated: u64,
}

impl Progress {
    pub(crate) fn begin(&mut self, round: Round) {
        self.current = round;
    }

    /// Adds ranges of the current round. Returns whether the owner has nothing else to send.
    pub(crate) fn add(&mut self, owner: NodeId, ranges: &TimeRanges) -> bool {
        let is_only = !self.unsent.contains_key(&owner);
        self.queue(owner, ranges, self.current);
        is_only
    }

    pub(crate) fn unsent(&self) -> impl Iterator<Item = (NodeId, &TimeRanges)> {
        self.unsent.iter().map(|(owner, (ranges, _))| (*owner, ranges))
    }

    /// Records that the remote store accepted each owner's unsent ranges up to a time.
    pub(crate) fn accept(&mut self, sent: &[(NodeId, WallTime)], at: BootTime) {
        let mut ranges = OwnerRanges::default();
        let mut oldest = self.current;
        for (owner, last) in sent {
            let Some((unsent, round)) = self.unsent.get_mut(owner) else { continue };
            ranges.add(*owner, &unsent.split_through(*last));
            oldest = oldest.min(*round);
            if unsent.start().is_none() {
                self.unsent.remove(owner);
            }
        }
        self.unconfirmed.push_back(Accepted { at, ranges, oldest, watermark: self.watermarks().accepted });
    }

    /// Records that the remote store was up without interruption until `at`.
    pub(crate) fn confirm(&mut self, at: BootTime, flush_delay: Duration) {
        while let Some(accepted) = self.unconfirmed.front().filter(|it| at.since(it.at) >= flush_delay) {
            self.replicated = self.replicated.max(accepted.watermark);
            self.unconfirmed.pop_front();
        }
    }

    /// Queues again what the remote store may have lost.
    pub(crate) fn rewind(&mut self) {
        for Accepted { ranges, oldest, .. } in std::mem::take(&mut self.unconfirmed) {
            for (owner, ranges) in ranges.iter() {
                self.queue(owner, ranges, oldest);
            }
        }
    }

    /// Everything that a restart must send.
    pub(crate) fn pending(&self) -> OwnerRanges {
        let mut pending = OwnerRanges::default();
        let accepted = self.unconfirmed.iter().flat_map(|accepted| accepted.ranges.iter());
        for (owner, ranges) in accepted.chain(self.unsent()) {
            pending.add(owner, ranges);
        }
        pending
    }

    pub(crate) fn watermarks(&self) -> Watermarks {
        let oldest = self.unsent.values().map(|(_, round)| round.number).min();
        let accepted = oldest.map_or(self.current.number, |number| number.saturating_sub(1));
        Watermarks { accepted, replicated: self.replicated }
    }

    /// When the oldest unsent sample was stored: not before its round, which matters for back-fill, nor before its
    /// timestamp, which matters while catching up.
    pub(crate) fn waiting_since(&self) -> Option<WallTime> {
        self.unsent.values().filter_map(|(ranges, round)| Some(ranges.start()?.max(round.since))).min()
    }

    fn queue(&mut self, owner: NodeId, ranges: &TimeRanges, round: Round) {
        if ranges.start().is_some() {
            let (unsent, oldest) = self.unsent.entry(owner).or_insert_with(|| (TimeRanges::default(), round));
            unsent.merge(ranges);
            *oldest = round.min(*oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;
    const NODE: NodeId = NodeId(1);
    const FLUSH: Duration = Duration::from_secs(10);

    fn wall(second: i64) -> WallTime {
        WallTime(second * SECOND)
    }

    fn boot(second: i64) -> BootTime {
        BootTime((second * SECOND) as u64)
    }

    /// Round `number` runs at second `1000 + number`.
    fn take(progress: &mut Progress, number: u64, from: i64, to: i64) -> bool {
        progress.begin(Round { number, since: wall(999 + number as i64) });
        progress.add(NODE, &TimeRanges::of((wall(from), wall(to))))
    }

    fn marks(progress: &Progress) -> (u64, u64) {
        (progress.watermarks().accepted, progress.watermarks().replicated)
    }

    #[test]
    fn accepted_data_is_replicated_after_the_flush_delay_or_sent_again() {
        let mut progress = Progress::default();
        for number in 1..=3 {
            let second = 1000 + number as i64;
            assert!(take(&mut progress, number, second, second));
            progress.accept(&[(NODE, wall(second))], boot(second));
        }
        progress.confirm(boot(1010), FLUSH);
        assert_eq!(marks(&progress), (3, 0));
        progress.confirm(boot(1011), FLUSH);
        assert_eq!(marks(&progress), (3, 1));
        let pending = progress.pending();
        progress.rewind();
        progress.confirm(boot(2000), FLUSH);
        assert_eq!((marks(&progress), progress.pending()), ((1, 1), pending));
        assert_eq!(progress.unsent().next(), Some((NODE, &TimeRanges::of((wall(1002), wall(1003))))));
        progress.accept(&[(NODE, wall(1003))], boot(2000));
        progress.confirm(boot(2010), FLUSH);
        assert_eq!((marks(&progress), progress.pending()), ((3, 3), OwnerRanges::default()));
    }

    #[test]
    fn backlog_holds_back_the_watermarks_and_lag_counts_from_arrival() {
        let mut progress = Progress::default();
        take(&mut progress, 1, 0, 500);
        assert_eq!(progress.waiting_since(), Some(wall(1000)), "back-fill has only just arrived");
        assert!(!take(&mut progress, 900, 1001, 1900));
        progress.accept(&[(NODE, wall(1500))], boot(1900));
        progress.confirm(boot(2000), FLUSH);
        assert_eq!((marks(&progress), progress.waiting_since()), ((0, 0), Some(WallTime(wall(1500).0 + 1))));
        progress.accept(&[(NODE, wall(1900))], boot(2000));
        assert_eq!((marks(&progress), progress.waiting_since()), ((900, 0), None));
    }
}
