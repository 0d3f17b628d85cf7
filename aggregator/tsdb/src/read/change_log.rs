//! Records the time ranges whose samples changed, so that cached results can be validated.
//!
//! A change is recorded once it is visible, or under the lock that hides it. A reader takes the version before it
//! reads. So every change that the reader missed has a later version.

use crate::db::Db;
use hashlink::LinkedHashMap;
use quorate_common::model::time::WallTime;
use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ranges are widened to multiples of this, so that the live writes of all nodes share an entry.
const GRAIN_MS: i64 = 5_000;
/// Hours of live writes.
const RANGES_MAX: usize = 4_096;

/// The version of all samples in a store. It has no meaning for another store, or after a restart.
#[derive(Clone, Copy, Debug)]
pub struct StoreVersion {
    heads: u64,
    blocks: u64,
}

#[derive(Debug, Default)]
pub(crate) struct ChangeLog(Mutex<Changes>);

#[derive(Debug, Default)]
struct Changes {
    /// The version of each range's last change, ascending.
    ranges_ms: LinkedHashMap<RangeInclusive<i64>, u64>,
    version: u64,
    /// The version of the last evicted range.
    evicted: u64,
}

impl Db {
    pub(crate) fn store_version(&self) -> StoreVersion {
        let blocks = self.engine.as_ref().map_or(0, |engine| engine.blocks.changes.lock().version);
        StoreVersion { heads: self.pool.changes.lock().version, blocks }
    }

    pub(crate) fn changes_since(&self, version: StoreVersion) -> Vec<RangeInclusive<i64>> {
        let blocks = self.engine.iter().flat_map(|engine| engine.blocks.changes.since(version.blocks));
        blocks.chain(self.pool.changes.since(version.heads)).collect()
    }
}

impl ChangeLog {
    /// Records a change from `first` to `last`, inclusive.
    pub(crate) fn record(&self, first: WallTime, last: WallTime) {
        // Grains are left-open like query windows, so a write just after a step does not invalidate it.
        let floor = |at: WallTime| (at.as_millis() - 1).div_euclid(GRAIN_MS) * GRAIN_MS;
        let changes = &mut *self.lock();
        changes.version += 1;
        changes.ranges_ms.insert(floor(first) + 1..=floor(last) + GRAIN_MS, changes.version);
        if changes.ranges_ms.len() > RANGES_MAX
            && let Some((_, version)) = changes.ranges_ms.pop_front()
        {
            changes.evicted = version;
        }
    }

    /// Records that any sample may have changed.
    pub(crate) fn record_all(&self) {
        self.record(WallTime(i64::MIN), WallTime(i64::MAX));
    }

    fn since(&self, version: u64) -> Vec<RangeInclusive<i64>> {
        let changes = self.lock();
        if version < changes.evicted {
            return vec![i64::MIN..=i64::MAX];
        }
        let later = changes.ranges_ms.iter().rev().take_while(|(_, own)| **own > version);
        later.map(|(range, _)| range.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Changes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_later_changes_or_all_time() {
        let log = ChangeLog::default();
        let record =
            |second: i64| log.record(WallTime(second * 1_000_000_000), WallTime(second * 1_000_000_000));
        [1, 20, 5].into_iter().for_each(record);
        assert_eq!(log.since(0), [1..=5_000, 15_001..=20_000]);
        assert_eq!((log.since(2), log.since(3)), (vec![1..=5_000], vec![]));
        (0..RANGES_MAX as i64).for_each(|n| record(100 + 5 * n));
        assert_eq!((log.since(2), log.since(3).len()), (vec![i64::MIN..=i64::MAX], RANGES_MAX));
    }
}
