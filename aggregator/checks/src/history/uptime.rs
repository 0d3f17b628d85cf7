//! Uptime: the share of the observed time in which a service was not down.
//!
//! ```text
//!   ── hours before a takeover, see `earlier` ──┬── hourly rollups ──┬── samples of the last hour or two ──► now
//! ```

use super::earlier::Hours;
use super::slice::{DAY_MS, HOUR_MS, LocalHistory, Slice, Span, hour, time};
use quorate_common::model::time::WallTime;
use quorate_tsdb::Select;
use quorate_tsdb::bucket::Resolution;
use std::collections::BTreeMap;

/// The periods of [`Uptimes`].
pub(super) const DAYS: [i64; 3] = [1, 7, 30];
/// Services that are read at once, which bounds the memory.
const BATCH: usize = 256;
/// A period is partial if less of it was observed.
const COVERED_SHARE: f64 = 0.99;

/// A service's uptime in one period.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Uptime {
    /// The share of the observed time in which the service was not down.
    pub percent: f64,
    /// When the service was first observed in the period.
    pub since: WallTime,
    /// The time in which its status was known.
    pub observed_seconds: f64,
    /// The time in which it was down outside maintenance windows.
    pub down_seconds: f64,
    /// The time in which it was down in one, which does not lower `percent`.
    pub maintenance_seconds: f64,
    /// Whether the history covers only a part of the period.
    pub is_partial: bool,
}

/// The uptime in the last 24 hours, 7 days and 30 days; `None` for a period in which the service was not observed.
pub type Uptimes = [Option<Uptime>; 3];

impl Uptime {
    /// From the sum of a period's slices.
    pub(super) fn of(total: Slice, (from_ms, to_ms): Span) -> Uptime {
        let observed = total.observed_ms as f64;
        let down = total.down_ms as f64;
        Uptime {
            percent: 100.0 * (observed - down) / observed,
            since: time(total.from_ms),
            observed_seconds: observed / 1e3,
            down_seconds: down / 1e3,
            maintenance_seconds: total.planned_ms as f64 / 1e3,
            is_partial: observed < COVERED_SHARE * (to_ms - from_ms) as f64,
        }
    }
}

/// The sum of slices in time order. The observed part of a first bucket is taken to be its end, as for a new check.
pub(super) fn sum(slices: impl IntoIterator<Item = Slice>) -> Option<Slice> {
    let mut slices = slices.into_iter();
    let first = slices.next()?;
    let is_bucket = first.from_ms % 60_000 == 0;
    let from_ms = if is_bucket { first.from_ms.max(first.to_ms - first.observed_ms) } else { first.from_ms };
    let first = Slice { from_ms, ..first };
    Some(slices.fold(first, join))
}

/// Adds a later slice to a sum.
pub(super) fn join(total: Slice, next: Slice) -> Slice {
    let observed_ms = total.observed_ms + next.observed_ms;
    let down_ms = total.down_ms + next.down_ms;
    let planned_ms = total.planned_ms + next.planned_ms;
    Slice { from_ms: total.from_ms, to_ms: next.to_ms, observed_ms, down_ms, planned_ms }
}

/// The uptimes of these services, in the same order. The periods start at a full hour.
pub fn uptimes(store: &dyn Select, names: &[&str], earlier: &Hours, now: WallTime) -> Vec<Uptimes> {
    let now_ms = now.as_millis();
    let starts = DAYS.map(|days| hour(now_ms - days * DAY_MS + HOUR_MS - 1));
    let samples_from_ms = match earlier.until_ms {
        until_ms if until_ms == hour(until_ms) => until_ms.max(hour(now_ms) - HOUR_MS),
        until_ms => until_ms,
    };
    let only_name = if names.len() == 1 { names.first().copied() } else { None };
    let local = LocalHistory::new(store, only_name);

    let of_service = |((name, rollups), recent): ((&&str, Vec<Slice>), Vec<Slice>)| {
        // Either store can lack a part of an hour.
        let mut hours: BTreeMap<i64, Slice> = rollups.into_iter().map(|it| (it.from_ms, it)).collect();
        for (at_ms, merged) in earlier.services.get(*name).into_iter().flatten() {
            if *at_ms < samples_from_ms
                && hours.get(at_ms).is_none_or(|it| it.observed_ms <= merged.observed_ms)
            {
                hours.insert(*at_ms, *merged);
            }
        }

        starts.map(|from_ms| {
            let recent = recent.iter().filter(|slice| slice.from_ms >= from_ms);
            let total = sum(hours.range(from_ms..).map(|(_, slice)| slice).chain(recent).copied())?;
            Some(Uptime::of(total, (from_ms, now_ms)))
        })
    };

    let of_batch = |names: &[&str]| {
        let rollups = local.rollups(names, Resolution::Hour, (starts[2], hour(samples_from_ms)));
        let recent = local.samples(names, (samples_from_ms, now_ms));
        names.iter().zip(rollups).zip(recent).map(&of_service).collect::<Vec<_>>()
    };
    names.chunks(BATCH).flat_map(of_batch).collect()
}
