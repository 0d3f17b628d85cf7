//! Small sets of time ranges. They may cover more than was added, never less.

use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;

/// Ranges this close are merged.
const GAP_NS: i64 = 60_000_000_000;
/// Above this, the two closest ranges are merged.
const RANGES_MAX: usize = 16;

type Range = (WallTime, WallTime);

/// Sorted, disjoint, inclusive ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeRanges(Vec<Range>);

/// The ranges of each node or writer that has any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnerRanges(BTreeMap<NodeId, TimeRanges>);

impl TimeRanges {
    /// One range.
    pub fn of(range: Range) -> TimeRanges {
        TimeRanges(vec![range])
    }

    /// Adds a range.
    pub fn add(&mut self, range: Range) {
        self.0.insert(self.0.partition_point(|other| *other < range), range);
        let gap = |earlier: &Range, later: &Range| later.0.0.saturating_sub(earlier.1.0);
        let gaps = self.0.iter().zip(self.0.iter().skip(1)).map(|(earlier, later)| gap(earlier, later));
        let smallest = if self.0.len() > RANGES_MAX { gaps.min() } else { None };
        let gap_max = smallest.map_or(GAP_NS, |smallest| smallest.max(GAP_NS));
        self.0.dedup_by(|later, earlier| {
            let is_close = gap(earlier, later) <= gap_max;
            if is_close {
                earlier.1 = earlier.1.max(later.1);
            }
            is_close
        });
    }

    /// Adds all of `other`.
    pub fn merge(&mut self, other: &TimeRanges) {
        for range in other.iter() {
            self.add(range);
        }
    }

    /// Removes and returns everything up to and including `last`.
    pub fn split_through(&mut self, last: WallTime) -> TimeRanges {
        let taken =
            self.iter().filter(|(from, _)| *from <= last).map(|(from, to)| (from, to.min(last))).collect();
        self.0.retain(|(_, to)| *to > last);
        if let Some((from, _)) = self.0.first_mut() {
            *from = WallTime(last.0.saturating_add(1)).max(*from);
        }
        TimeRanges(taken)
    }

    /// The earliest time; `None` if there are no ranges.
    pub fn start(&self) -> Option<WallTime> {
        self.0.first().map(|(from, _)| *from)
    }

    /// The ranges, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = Range> {
        self.0.iter().copied()
    }

    pub(super) fn as_slice(&self) -> &[Range] {
        &self.0
    }
}

impl OwnerRanges {
    /// Adds to an owner's ranges.
    pub fn add(&mut self, owner: NodeId, ranges: &TimeRanges) {
        if ranges.start().is_some() {
            self.0.entry(owner).or_default().merge(ranges);
        }
    }

    /// The owners and their ranges.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &TimeRanges)> {
        self.0.iter().map(|(owner, ranges)| (*owner, ranges))
    }

    pub(super) fn remove(&mut self, owner: NodeId) -> TimeRanges {
        self.0.remove(&owner).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::{Rng, SeededRng};

    #[test]
    fn ranges_stay_few_and_sorted_and_lose_no_time() {
        let covers = |ranges: &TimeRanges, at| ranges.iter().any(|(from, to)| (from..=to).contains(&at));
        for seed in 0..50 {
            let (mut rng, mut ranges, mut added) = (SeededRng::new(seed), TimeRanges::default(), Vec::new());
            let mut time = |limit: i64| rng.below(limit as u64) as i64;
            for _ in 0..60 {
                let from = time(1_000 * GAP_NS);
                let range = (WallTime(from), WallTime(from + time(5 * GAP_NS)));
                ranges.add(range);
                added.extend([range.0, range.1]);
                assert!(ranges.0.len() <= RANGES_MAX && ranges.0.is_sorted_by(|one, next| one.1 < next.0));
            }
            let last = added[time(120) as usize];
            let taken = ranges.split_through(last);
            for at in added {
                assert_eq!((covers(&taken, at), covers(&ranges, at)), (at <= last, at > last), "seed {seed}");
            }
        }
    }
}
