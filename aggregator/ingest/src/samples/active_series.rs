//! The series that count towards one writer's quota.
//!
//! ```text
//!   a value ─► active ─ a staleness marker, or an hour without samples ─► removed
//! ```

use super::batch::{KeyHasher, SeriesKey};
use quorate_common::model::time::WallTime;
use quorate_tsdb::SeriesId;
use std::collections::HashMap;
use std::hash::BuildHasherDefault;

const SECOND: i64 = 1_000_000_000;
/// A series that is idle for this long no longer counts.
const IDLE_NS_MAX: i64 = 3_600 * SECOND;
const EVICT_EVERY_NS: i64 = 60 * SECOND;
pub(super) const NEVER: WallTime = WallTime(i64::MIN);

/// One writer's active series.
#[derive(Default)]
pub(super) struct ActiveSeries {
    entries: HashMap<SeriesKey, Entry, BuildHasherDefault<KeyHasher>>,
    evicted_at: WallTime,
}

struct Entry {
    id: SeriesId,
    /// The time of its newest stored sample.
    newest: WallTime,
    /// When it last received a value.
    received: WallTime,
}

impl Entry {
    fn is_idle(&self, now: WallTime) -> bool {
        now.0.saturating_sub(self.received.0) >= IDLE_NS_MAX
    }
}

impl ActiveSeries {
    pub(crate) fn count(&self) -> usize {
        self.entries.len()
    }

    /// The time of an active series' newest sample, or [`NEVER`].
    pub(crate) fn newest(&self, key: SeriesKey) -> Option<WallTime> {
        self.entries.get(&key).map(|entry| entry.newest)
    }

    /// Like [`ActiveSeries::admit`], for a series that is active and not idle, if `accepts` holds for its newest time.
    pub(crate) fn renew(
        &mut self,
        key: SeriesKey,
        now: WallTime,
        accepts: impl FnOnce(WallTime) -> bool,
    ) -> Option<SeriesId> {
        let entry =
            self.entries.get_mut(&key).filter(|entry| !entry.is_idle(now) && accepts(entry.newest))?;
        entry.received = now;
        Some(entry.id)
    }

    /// Finds or adds a series; `None` if the quota is used up.
    pub(crate) fn admit(
        &mut self,
        key: SeriesKey,
        series_max: usize,
        now: WallTime,
        intern: impl FnOnce() -> Option<SeriesId>,
    ) -> Option<SeriesId> {
        if let Some(entry) = self.entries.get_mut(&key) {
            // The store may have dropped an idle series and its ID.
            if entry.is_idle(now) {
                entry.id = intern()?;
            }
            entry.received = now;
            return Some(entry.id);
        }
        let id = (self.entries.len() < series_max).then(intern)??;
        self.entries.insert(key, Entry { id, newest: NEVER, received: now });
        Some(id)
    }

    /// Records that a sample was stored.
    pub(crate) fn advance(&mut self, key: SeriesKey, at: WallTime) {
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.newest = entry.newest.max(at);
        }
    }

    pub(crate) fn remove(&mut self, key: SeriesKey) {
        self.entries.remove(&key);
        self.shrink();
    }

    /// Forgets the time of every series' newest sample.
    pub(crate) fn forget_times(&mut self) {
        for entry in self.entries.values_mut() {
            entry.newest = NEVER;
        }
    }

    /// Removes idle series, at most once a minute.
    pub(crate) fn evict_idle(&mut self, now: WallTime) {
        if now.0.saturating_sub(self.evicted_at.0) >= EVICT_EVERY_NS {
            self.evicted_at = now;
            self.entries.retain(|_, entry| !entry.is_idle(now));
            self.shrink();
        }
    }

    fn shrink(&mut self) {
        if self.entries.len() < self.entries.capacity() / 8 {
            self.entries.shrink_to(self.entries.len() * 2);
        }
    }
}
