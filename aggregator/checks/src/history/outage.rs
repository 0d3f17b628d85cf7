//! The outages and the uptime of one service in any period, from the finest history that each part of it has.

use super::slice::{DAY_MS, LocalHistory, Slice, Span, hour, merged, time};
use super::uptime::{Uptime, join, sum};
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_promql::Budget;
use quorate_query::remote::{Coverage, takeover_warning};
use quorate_tsdb::Select;
use quorate_tsdb::bucket::Resolution;
use std::collections::{BTreeMap, VecDeque};

/// The time that is read at once.
const CHUNK_MS: i64 = 30 * DAY_MS;
const OUTAGES_MAX: usize = 10_000;

/// The time from when a service went down until it was next seen in another known status.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Outage {
    /// When it went down.
    pub start: WallTime,
    /// `None` if it has not recovered.
    pub end: Option<WallTime>,
    /// Without the time in which the status was unknown.
    pub down_seconds: f64,
}

/// A service's outages in a period.
#[derive(Debug)]
#[non_exhaustive]
pub struct OutageReport {
    /// The start of the period.
    pub start: WallTime,
    /// The end of the period.
    pub end: WallTime,
    /// `None` if the service was not observed.
    pub uptime: Option<Uptime>,
    /// Oldest first.
    pub outages: Vec<Outage>,
    /// The downtime in maintenance windows, oldest first.
    pub maintenance: Vec<Outage>,
    /// The number of older outages beyond the limit.
    pub left_out: u64,
    /// Why a part of the history is missing.
    pub warning: Option<String>,
}

/// Joins slices into outages.
#[derive(Default)]
pub(super) struct Outages {
    pub all: VecDeque<Slice>,
    /// The service has not been seen up since the last outage.
    is_open: bool,
    left_out: u64,
}

/// Reads a period that ends by `now`. While the service has a check, only a recovery ends its last outage.
pub fn outages(
    store: &dyn Select,
    (name, has_check): (&str, bool),
    (start, end): (WallTime, WallTime),
    now: WallTime,
    budget: &Budget<'_>,
) -> OutageReport {
    let period = (start.as_millis(), end.as_millis());
    let mut outages = Outages::default();
    let mut total = None;
    let mut planned = Outages::default();
    let failure = read_slices(store, name, period, budget, &mut |slices| {
        for slice in &slices {
            outages.add(*slice);
        }
        for slice in &slices {
            planned.add(Slice { down_ms: slice.planned_ms, ..*slice });
        }
        total = total.into_iter().chain(sum(slices)).reduce(join);
    });

    let outage = |slice: &Slice| Outage {
        start: time(slice.from_ms),
        end: (slice.to_ms < now.as_millis()).then(|| time(slice.to_ms)),
        down_seconds: slice.down_ms as f64 / 1e3,
    };

    let list = |outages: &Outages| {
        let mut listed: Vec<Outage> = outages.all.iter().map(outage).collect();
        if let Some(last) = listed.last_mut()
            && outages.is_open
            && has_check
            && end >= now
        {
            last.end = None;
        }
        listed
    };

    let has_remote = Coverage::of(store).is_some_and(|coverage| coverage.remote.is_some());
    OutageReport {
        start,
        end,
        uptime: total.map(|total| Uptime::of(total, period)),
        outages: list(&outages),
        maintenance: list(&planned),
        left_out: outages.left_out,
        warning: if has_remote { failure } else { failure.or_else(|| takeover_warning(store, period.0)) },
    }
}

/// The uptime of each UTC day on which the service was observed, by the day's start, and why a part of the history is
/// missing.
pub fn daily_uptime(
    store: &dyn Select,
    name: &str,
    (start, end): (WallTime, WallTime),
    budget: &Budget<'_>,
) -> (BTreeMap<WallTime, Uptime>, Option<String>) {
    let mut days = BTreeMap::<i64, Slice>::new();
    let failure = read_slices(store, name, (start.as_millis(), end.as_millis()), budget, &mut |slices| {
        for slice in slices.into_iter().flat_map(split_at_midnight) {
            let day = days.entry(slice.from_ms - slice.from_ms.rem_euclid(DAY_MS));
            day.and_modify(|total| *total = join(*total, slice)).or_insert(slice);
        }
    });
    let uptime = |(day_ms, total)| (time(day_ms), Uptime::of(total, (day_ms, day_ms + DAY_MS)));
    (days.into_iter().map(uptime).collect(), failure)
}

/// Only the slice of a sample can cross midnight, and all of it has one status.
fn split_at_midnight(slice: Slice) -> impl Iterator<Item = Slice> {
    let midnight = slice.from_ms - slice.from_ms.rem_euclid(DAY_MS) + DAY_MS;
    let part = |from_ms, to_ms| {
        let observed_ms = to_ms - from_ms;
        let down_ms = slice.down_ms.min(observed_ms);
        let planned_ms = slice.planned_ms.min(observed_ms);
        Slice { from_ms, to_ms, observed_ms, down_ms, planned_ms }
    };
    let parts = match slice.to_ms > midnight {
        true => [Some(part(slice.from_ms, midnight)), Some(part(midnight, slice.to_ms))],
        false => [Some(slice), None],
    };
    parts.into_iter().flatten()
}

/// Passes a period's slices to `take` in time order, a chunk at a time. Returns why the remote store was not read.
fn read_slices(
    store: &dyn Select,
    name: &str,
    period: Span,
    budget: &Budget<'_>,
    take: &mut dyn FnMut(Vec<Slice>),
) -> Option<String> {
    let local = LocalHistory::new(store, Some(name));
    let mut failure = None;
    let mut from_ms = period.0;
    while from_ms < period.1 && budget.check().is_ok() {
        let span = (from_ms, (hour(from_ms) + CHUNK_MS).min(period.1));
        let samples = failure.is_none().then(|| merged(store, Some(name), span, budget)).and_then(|read| {
            let only_local = |error| format!("the result has only local data: {}", chain(&error));
            read.map_err(|error| failure = Some(only_local(error))).ok()
        });
        let samples = match samples {
            Some(services) => services.into_values().flatten().collect(),
            None => local.samples(&[name], span).concat(),
        };
        take(with_rollups(&local, name, samples, span));
        from_ms = span.1;
    }
    failure
}

/// Puts minutes before the first sample, and hours before the first minute.
pub(super) fn with_rollups(
    local: &LocalHistory<'_>,
    name: &str,
    mut slices: Vec<Slice>,
    span: Span,
) -> Vec<Slice> {
    for resolution in [Resolution::Minute, Resolution::Hour] {
        let until_ms = slices.first().map_or(span.1, |slice| slice.from_ms);
        slices = [local.rollups(&[name], resolution, (span.0, until_ms)).concat(), slices].concat();
    }
    slices
}

impl Outages {
    /// In a bucket that was partly down, that part is taken to end an open outage, or else to begin one.
    pub(super) fn add(&mut self, slice: Slice) {
        let is_all_down = slice.down_ms == slice.observed_ms;
        let open = if self.is_open { self.all.back_mut() } else { None };
        match open {
            _ if slice.down_ms == 0 => self.is_open = false,
            Some(open) => {
                let to_ms = if is_all_down { slice.to_ms } else { slice.from_ms + slice.down_ms };
                *open = join(*open, Slice { to_ms, ..slice });
                self.is_open = is_all_down;
            }
            None => {
                if self.all.len() == OUTAGES_MAX {
                    self.all.pop_front();
                    self.left_out += 1;
                }
                self.all
                    .push_back(Slice { from_ms: slice.from_ms.max(slice.to_ms - slice.down_ms), ..slice });
                self.is_open = true;
            }
        }
    }
}
