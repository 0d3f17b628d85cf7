//! Rollup planning: which periods are due, their sources, and which ranges must still be read from finer data.
//!
//! ```text
//!   samples ──6 h ended, idle──→ minutes ──30 d ended, idle──→ hours
//!       └─ a late block with a higher order: its nodes are rolled up again, into a block that takes precedence
//! ```
//!
//! Block orders increase, and a rollup gets its order while no seal is in progress. So a rollup includes every
//! lower-order block of its period, and no other state is needed. This module does no I/O.

pub(crate) mod builder;
pub(crate) mod chunk;
mod dense;
pub(crate) mod period;

use crate::Resolution;
use crate::block::meta::{BlockMeta, Contents};
use crate::config::Config;
use crate::maintenance::retention::is_old;
use crate::rollup::period::Period;
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// Delay after a period ends, so that its last windows are sealed before the rollup.
const CLOSE: Duration = Duration::from_secs(120);

/// All blocks, with the order of each period's newest rollup.
pub(crate) struct BlockSet {
    pub volumes: Vec<Arc<BlockMeta>>,
    newest: HashMap<Period, u64>,
}

/// A block that is not rolled up, so that buckets must be computed from it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Fresh {
    /// Its period has no rollup, so its whole time range is affected.
    Whole(Arc<BlockMeta>),
    /// It was written after the rollup. Only the ranges in its index are affected.
    Late(Arc<BlockMeta>),
}

impl BlockSet {
    /// Indexes a list of blocks.
    pub(crate) fn new(volumes: Vec<Arc<BlockMeta>>) -> BlockSet {
        let mut newest = HashMap::new();
        for volume in &volumes {
            if let Contents::Rolled(period) = volume.contents {
                let order = newest.entry(period).or_insert(volume.order);
                *order = volume.order.max(*order);
            }
        }
        BlockSet { volumes, newest }
    }

    /// The order of the newest roll-up of a period.
    pub(crate) fn newest(&self, period: Period) -> Option<u64> {
        self.newest.get(&period).copied()
    }

    /// Whether a block has data that the period's rollup lacks.
    pub(crate) fn is_fresh(&self, volume: &BlockMeta, period: Period) -> bool {
        self.newest(period).is_none_or(|order| volume.order > order)
    }

    /// Periods that need a rollup, minutes first, with the number of blocks not yet included.
    pub(crate) fn pending(&self, config: &Config, now: WallTime) -> BTreeMap<Period, usize> {
        let mut pending = BTreeMap::new();
        for volume in &self.volumes {
            let Some(period) = rolled_into(volume.contents) else { continue };
            let is_kept = |period: Period| !is_old(config, Contents::Rolled(period), now);
            // Expired minutes are still built for the first hour rollup. In a later one, they would replace complete
            // buckets with partial ones.
            let hours = Period::of(Resolution::Hour, period.start());
            let is_needed = is_kept(period) || (is_kept(hours) && self.newest(hours).is_none());
            if is_needed && self.is_fresh(volume, period) {
                *pending.entry(period).or_default() += 1;
            }
        }
        pending
    }

    /// The source blocks of a period's rollup, oldest first.
    pub(crate) fn sources(&self, period: Period) -> impl Iterator<Item = &Arc<BlockMeta>> {
        self.volumes.iter().filter(move |volume| rolled_into(volume.contents) == Some(period))
    }

    /// The rollup blocks of a resolution that overlap a time range. Within a period, the newest comes last.
    pub(crate) fn rolled(
        &self,
        resolution: Resolution,
        from: WallTime,
        to: WallTime,
    ) -> impl Iterator<Item = &BlockMeta> {
        let is_asked = move |volume: &&BlockMeta| match volume.contents {
            Contents::Rolled(period) => period.resolution == resolution && volume.contents.touches(from, to),
            Contents::Raw(..) => false,
        };
        self.volumes.iter().map(|volume| &**volume).filter(is_asked)
    }

    /// The finer blocks in a time range that this resolution's rollups do not include.
    pub(crate) fn fresh(&self, resolution: Resolution, from: WallTime, to: WallTime) -> Vec<Fresh> {
        let finer = self.volumes.iter().filter(|volume| match volume.contents {
            Contents::Raw(..) => true,
            Contents::Rolled(period) => period.resolution < resolution,
        });
        let mut fresh = Vec::new();
        for volume in finer.filter(|volume| volume.contents.touches(from, to)) {
            let period = Period::of(resolution, volume.contents.start());
            match self.newest(period) {
                None => fresh.push(Fresh::Whole(volume.clone())),
                Some(order) if volume.order > order => fresh.push(Fresh::Late(volume.clone())),
                Some(_) => {}
            }
        }
        fresh
    }
}

/// Whether a period ended long enough ago to be rolled up.
pub(crate) fn is_closed(period: Period, now: WallTime) -> bool {
    period.end().0.saturating_add(CLOSE.as_nanos() as i64) <= now.0
}

/// The period that a block is rolled up into.
pub(crate) fn rolled_into(contents: Contents) -> Option<Period> {
    match contents {
        Contents::Raw(span, _) => Some(Period::of(Resolution::Minute, span.start())),
        Contents::Rolled(period) if period.resolution == Resolution::Minute => {
            Some(Period::of(Resolution::Hour, period.start()))
        }
        Contents::Rolled(_) => None,
    }
}

/// Widens ranges to whole buckets, clips them to `first` and `last`, and merges those that touch. Oldest first.
pub(crate) fn merged(
    resolution: Resolution,
    stretches: Vec<(WallTime, WallTime)>,
    (first, last): (WallTime, WallTime),
) -> Vec<(WallTime, WallTime)> {
    let whole =
        |(from, to)| (resolution.floor(from).max(first), resolution.last(resolution.floor(to)).min(last));
    let mut stretches: Vec<_> = stretches.into_iter().map(whole).filter(|(from, to)| from <= to).collect();
    stretches.sort();
    let mut merged: Vec<(WallTime, WallTime)> = Vec::new();
    for (from, to) in stretches {
        match merged.last_mut().filter(|(_, end)| from.0 <= end.0.saturating_add(1)) {
            Some((_, end)) => *end = to.max(*end),
            None => merged.push((from, to)),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::window::Span;
    use quorate_common::model::series::{SeriesClass, Window};

    const HOUR: i64 = 3_600 * 1_000_000_000;
    const MINUTES: Resolution = Resolution::Minute;

    fn at(hour: i64) -> WallTime {
        WallTime(hour * HOUR)
    }

    fn raw(hour: i64, order: u64) -> Arc<BlockMeta> {
        volume(Contents::Raw(Span::of(Window::Medium, at(hour)), SeriesClass::Other), order)
    }

    fn rolled(resolution: Resolution, hour: i64, order: u64) -> Arc<BlockMeta> {
        volume(Contents::Rolled(Period::of(resolution, at(hour))), order)
    }

    fn volume(contents: Contents, order: u64) -> Arc<BlockMeta> {
        let (bytes, index_bytes, salt, index, path) = Default::default();
        Arc::new(BlockMeta { contents, order, bytes, index_bytes, salt, index, path })
    }

    #[test]
    fn blocks_written_after_a_rollup_are_pending() {
        let (first, second) = (Period::of(MINUTES, at(0)), Period::of(MINUTES, at(6)));
        let hours = Period::of(Resolution::Hour, at(0));
        let mut volumes = vec![raw(0, 1), raw(5, 2), raw(6, 4), rolled(MINUTES, 0, 3)];
        let config = Config::default();
        let sealed = BlockSet::new(volumes.clone());
        assert_eq!(sealed.pending(&config, at(24)), BTreeMap::from([(second, 1), (hours, 1)]));
        assert_eq!(sealed.fresh(MINUTES, at(0), at(24)), [Fresh::Whole(raw(6, 4))]);
        assert_eq!(sealed.fresh(MINUTES, at(0), at(5)), []);
        volumes.extend([raw(0, 5), rolled(Resolution::Hour, 0, 6), rolled(MINUTES, 6, 7)]);
        let sealed = BlockSet::new(volumes);
        assert_eq!(sealed.pending(&config, at(24)), BTreeMap::from([(first, 1), (hours, 1)]));
        assert_eq!(sealed.fresh(MINUTES, at(0), at(24)), [Fresh::Late(raw(0, 5))]);
        let late = Fresh::Late(rolled(MINUTES, 6, 7));
        assert_eq!(sealed.fresh(Resolution::Hour, at(0), at(24)), [late]);
        assert_eq!(sealed.sources(first).map(|volume| volume.order).collect::<Vec<_>>(), [1, 2, 5]);
        assert_eq!(sealed.rolled(MINUTES, at(6), at(9)).map(|volume| volume.order).collect::<Vec<_>>(), [7]);
        assert!(sealed.pending(&config, at(91 * 24)).keys().all(|period| *period == hours), "too old");
    }

    #[test]
    fn periods_close_and_ranges_align_to_buckets() {
        let period = Period::of(MINUTES, at(0));
        assert!(!is_closed(period, at(6)));
        assert!(is_closed(period, WallTime(at(6).0 + 120_000_000_000)));
        let minute = |minute: i64| WallTime(minute * HOUR / 60);
        let inside = |at: i64| WallTime(minute(at).0 + 7);
        let end = |at: i64| WallTime(minute(at).0 - 1);
        let stretches = vec![(inside(5), inside(6)), (inside(0), inside(1)), (minute(2), end(3))];
        let all = (WallTime(0), WallTime(i64::MAX));
        assert_eq!(merged(MINUTES, stretches.clone(), all), [(minute(0), end(3)), (minute(5), end(7))]);
        assert_eq!(merged(MINUTES, stretches, (minute(1), end(5))), [(minute(1), end(3))]);
    }
}
