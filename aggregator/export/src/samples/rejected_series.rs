//! Remembers the series that the store rejects, so that the others are not split and repeated in every round. Pure: it
//! measures time by the samples' timestamps.
//!
//! ```text
//!   accepted ─ rejected on its own ─► due ─ rejected on its own again ─► held ─ as long as it has failed ─► due
//!       ▲─────────────────────────────┴──── part of an accepted request ──┘
//! ```

use super::batch::{Batch, Series};
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

/// The longest time for which a series is held.
const HOLD_MS_MAX: i64 = 300_000;
/// Further series are split out of each request, as the first time.
const SERIES_MAX: usize = 200_000;

#[derive(Default)]
pub(super) struct RejectedSeries {
    hasher: RandomState,
    /// By the hash of the labels.
    holds: HashMap<u64, Hold>,
    /// When the series that have ended are next forgotten.
    sweep_ms: i64,
}

/// A batch, divided by what is known of its series.
#[derive(Default)]
pub(super) struct Groups {
    pub accepted: Batch,
    /// Rejected before, and to be tried on their own if their request fails.
    pub due: Batch,
    /// Rejected so recently that they share the outcome of one request.
    pub held: Batch,
}

#[derive(Clone, Copy)]
struct Hold {
    since_ms: i64,
    until_ms: i64,
}

impl RejectedSeries {
    /// `None` if the batch has no series that was rejected.
    pub(super) fn divide(&mut self, batch: &Batch) -> Option<Groups> {
        if self.holds.is_empty() {
            return None;
        }

        let all = || batch.series(&(0..batch.len()));
        let now_ms = all().next()?.span_ms().1;
        if now_ms.abs_diff(self.sweep_ms) > HOLD_MS_MAX.unsigned_abs() {
            self.holds.retain(|_, hold| hold.until_ms.saturating_add(HOLD_MS_MAX) > now_ms);
            self.sweep_ms = now_ms;
        }

        let hold = |series: &Series<'_>| self.holds.get(&self.hasher.hash_one(series.labels));
        all().find_map(|series| hold(&series))?;

        let mut groups = Groups::default();
        for series in all() {
            let (first_ms, last_ms) = series.span_ms();
            let group = match hold(&series) {
                None => &mut groups.accepted,
                Some(hold) if hold.since_ms < first_ms && last_ms < hold.until_ms => &mut groups.held,
                Some(_) => &mut groups.due,
            };
            group.push_encoded(&series);
        }
        Some(groups)
    }

    /// Records that the store rejected every sample of a part, if that is exactly one series of the batch.
    pub(super) fn reject(&mut self, batch: &Batch, part: &Range<usize>) {
        let is_whole = |series: &Series<'_>| series.samples.len() == part.len();
        let is_one = batch.series_boundary(part).is_none();
        let Some(series) = batch.series(part).next().filter(is_whole) else { return };
        if !is_one {
            return;
        }

        let key = self.hasher.hash_one(series.labels);
        let at_ms = series.span_ms().1;
        let known = self.holds.get(&key).map(|hold| hold.since_ms.min(at_ms));
        if known.is_some() || self.holds.len() < SERIES_MAX {
            let since_ms = known.unwrap_or(at_ms);
            let until_ms = at_ms.saturating_add(at_ms.saturating_sub(since_ms).min(HOLD_MS_MAX));
            self.holds.insert(key, Hold { since_ms, until_ms });
        }
    }

    /// Records that the store accepted a part.
    pub(super) fn accept(&mut self, batch: &Batch, part: &Range<usize>) {
        if !self.holds.is_empty() {
            for series in batch.series(part) {
                self.holds.remove(&self.hasher.hash_one(series.labels));
            }
        }
    }
}
