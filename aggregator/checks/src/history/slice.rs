//! Reads the history of services as slices of time, from samples or from rollups.
//!
//! A sample of `quorate_service_up` stands for the time until the next one. Its rollups have lost those times, so they
//! are read from the sums of `quorate_service_observed_seconds` and `quorate_service_down_seconds`.
//! Downtime is planned if `quorate_service_maintenance` has a sample at the same time, and has a sum of its own.

use super::find;
use crate::{SERVICE_WRITER, STATE_EVERY, STATE_HOLD_MAX};
use quorate_common::catalog::{
    SERVICE_DOWN, SERVICE_MAINTENANCE, SERVICE_MAINTENANCE_TIME, SERVICE_OBSERVED, SERVICE_UP,
};
use quorate_common::model::time::WallTime;
use quorate_promql::{Budget, Error, LabelSet};
use quorate_query::remote::Extent;
use quorate_query::selector::Selector;
use quorate_query::tsdb_source::TsdbSource;
use quorate_tsdb::bucket::{Bucket, Resolution};
use quorate_tsdb::owner::Writer;
use quorate_tsdb::{Select, SeriesId};
use std::collections::{BTreeMap, HashMap};

pub(super) const HOUR_MS: i64 = 3_600_000;
pub(super) const DAY_MS: i64 = 24 * HOUR_MS;
const HOLD_MS: i64 = STATE_HOLD_MAX.as_millis() as i64;

/// A time range in Unix milliseconds, without its end.
pub(super) type Span = (i64, i64);
/// Times in Unix milliseconds, with their values.
type Points = Vec<(i64, f64)>;

/// A time range, and for how much of it a service's status was known and was down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slice {
    pub from_ms: i64,
    pub to_ms: i64,
    /// More than 0.
    pub observed_ms: i64,
    pub down_ms: i64,
    /// Downtime in maintenance windows, which `down_ms` leaves out.
    pub planned_ms: i64,
}

/// The local series of services.
pub(super) struct LocalHistory<'a> {
    store: &'a dyn Select,
    /// By service name: whether it is up, the observed time, the time down, whether that is planned, and for how long.
    ids: [HashMap<String, SeriesId>; 5],
}

impl<'a> LocalHistory<'a> {
    /// Finds the series of one service, or of all.
    pub(super) fn new(store: &'a dyn Select, only: Option<&str>) -> LocalHistory<'a> {
        let ids =
            [&SERVICE_UP, &SERVICE_OBSERVED, &SERVICE_DOWN, &SERVICE_MAINTENANCE, &SERVICE_MAINTENANCE_TIME]
                .map(|def| {
                    let (names, ids) = find(store, def.name, only);
                    names.into_iter().zip(ids).collect()
                });
        LocalHistory { store, ids }
    }

    /// The slices of each service's samples.
    pub(super) fn samples(&self, names: &[&str], span: Span) -> Vec<Vec<Slice>> {
        let writer = Writer::local(SERVICE_WRITER).id();
        let from = time(span.0 - HOLD_MS);
        let read =
            |metric| self.each(metric, names, |ids| self.store.samples(writer, ids, from, time(span.1)));
        let points = |samples: &[quorate_tsdb::Sample]| -> Points {
            samples.iter().map(|it| (it.at.as_millis(), it.value)).collect()
        };
        read(0)
            .into_iter()
            .zip(read(3))
            .map(|(up, planned)| of_samples(points(&up).into_iter(), &points(&planned), span))
            .collect()
    }

    /// A slice for each of a service's buckets that lie within the span.
    pub(super) fn rollups(&self, names: &[&str], resolution: Resolution, span: Span) -> Vec<Vec<Slice>> {
        let writer = Writer::local(SERVICE_WRITER).id();
        let length_ms = resolution.length_ns() / 1_000_000;
        let read = |metric, to_ms: i64| {
            let from = time(span.0);
            let to = time(to_ms - length_ms);
            let rolled = |ids: &[SeriesId]| self.store.rolled(writer, ids, resolution, from, to);
            self.each(metric, names, |ids| if from <= to { rolled(ids) } else { Vec::new() })
        };
        let observed = read(1, span.1);
        let down = read(2, span.1);
        let planned = read(4, span.1);

        // Earlier releases stored no times. Their samples count as evenly spaced.
        let timed_from = |buckets: &Vec<Bucket>| buckets.first().map_or(span.1, |it| it.at.as_millis());
        let untimed = read(0, observed.iter().map(timed_from).max().unwrap_or(span.0));

        let slice = |bucket: &Bucket, observed_s: f64, down_s: f64, planned_s: f64| {
            let from_ms = bucket.at.as_millis();
            let ms = |seconds: f64| (seconds * 1e3).round() as i64;
            let observed_ms = ms(observed_s);
            let down_ms = ms(down_s.min(observed_s));
            let to_ms = from_ms + length_ms;
            let planned_ms = ms(planned_s.min(observed_s));
            (observed_ms > 0).then_some(Slice { from_ms, to_ms, observed_ms, down_ms, planned_ms })
        };

        let of_service = |(index, observed): (usize, Vec<Bucket>)| {
            let untimed =
                untimed[index].iter().filter(|it| it.at.as_millis() < timed_from(&observed)).map(|it| {
                    let seconds = (it.count as f64 * STATE_EVERY.as_secs_f64()).min(length_ms as f64 / 1e3);
                    slice(it, seconds, seconds * (1.0 - it.sum / it.count as f64), 0.0)
                });
            let timed = observed
                .iter()
                .map(|it| slice(it, it.sum, sum_at(&down[index], it.at), sum_at(&planned[index], it.at)));
            untimed.chain(timed).flatten().collect()
        };
        observed.into_iter().enumerate().map(of_service).collect()
    }

    /// Reads a metric's series at once. A service without one gets an empty list.
    fn each<T>(
        &self,
        metric: usize,
        names: &[&str],
        read: impl FnOnce(&[SeriesId]) -> Vec<Vec<T>>,
    ) -> Vec<Vec<T>> {
        let ids = || names.iter().map(|name| self.ids[metric].get(*name).copied());
        let mut lists = read(&ids().flatten().collect::<Vec<_>>()).into_iter();
        ids().map(|id| id.and_then(|_| lists.next()).unwrap_or_default()).collect()
    }
}

/// The slices of one service or of all, from the local samples and those of the remote store.
///
/// # Errors
/// A limit is exceeded, or the remote store fails.
pub(super) fn merged(
    store: &dyn Select,
    only: Option<&str>,
    span: Span,
    budget: &Budget<'_>,
) -> Result<BTreeMap<String, Vec<Slice>>, Error> {
    let matcher = only.map(|name| format!("{{service={}}}", serde_json::Value::from(name)));

    // A series with more labels is a copy, such as a scrape of `/metrics`.
    let is_own = |labels: &LabelSet| labels.iter().count() == 2;
    let source = TsdbSource { members: &[], store };
    let range = (span.0 - HOLD_MS, span.1);
    let read = |metric: &str| -> Result<BTreeMap<String, Points>, Error> {
        let selector = Selector::parse(&format!("{metric}{}", matcher.as_deref().unwrap_or_default()));
        let Ok(selector) = selector else { return Ok(BTreeMap::new()) };
        let series = source.select_with_remote(
            selector.selection(),
            range,
            (Extent::Missing, &is_own),
            &mut budget.clone(),
        )?;

        let own = series.into_iter().filter(|(labels, _)| is_own(labels)).map(|(labels, samples)| {
            (
                labels.get("service").to_owned(),
                samples.iter().map(|it| (it.at_ms, it.value)).collect::<Points>(),
            )
        });
        Ok(own.collect())
    };

    let up = read(SERVICE_UP.name)?;
    let was_down = up.values().flatten().any(|(_, value)| *value == 0.0);
    let mut planned = if was_down { read(SERVICE_MAINTENANCE.name)? } else { BTreeMap::new() };
    let slices = up.into_iter().map(|(name, samples)| {
        let planned = planned.remove(&name).unwrap_or_default();
        (name, of_samples(samples.into_iter(), &planned, span))
    });
    Ok(slices.collect())
}

fn sum_at(buckets: &[Bucket], at: WallTime) -> f64 {
    buckets.binary_search_by_key(&at, |it| it.at).map_or(0.0, |index| buckets[index].sum)
}

/// The slices of samples in time order, cut to the span. Adjacent ones with the same status are joined within an hour.
fn of_samples(samples: impl Iterator<Item = (i64, f64)>, planned: &[(i64, f64)], span: Span) -> Vec<Slice> {
    let mut samples = samples.peekable();
    let mut slices = Vec::<Slice>::new();
    while let Some((at_ms, value)) = samples.next() {
        let next_ms = samples.peek().map_or(i64::MAX, |(at_ms, _)| *at_ms);
        let from_ms = at_ms.max(span.0);
        let to_ms = next_ms.min(at_ms + HOLD_MS).min(span.1);

        // A staleness marker is NaN.
        if value.is_nan() || to_ms <= from_ms {
            continue;
        }

        let is_marked =
            planned.binary_search_by_key(&at_ms, |it| it.0).is_ok_and(|index| planned[index].1 > 0.0);
        let status = [value == 0.0 && !is_marked, value == 0.0 && is_marked];
        let before = slices.pop_if(|last| {
            last.to_ms == from_ms
                && [last.down_ms > 0, last.planned_ms > 0] == status
                && hour(last.from_ms) == hour(from_ms)
        });
        let from_ms = before.map_or(from_ms, |before| before.from_ms);
        let observed_ms = to_ms - from_ms;
        let [down_ms, planned_ms] = status.map(|counts| if counts { observed_ms } else { 0 });
        slices.push(Slice { from_ms, to_ms, observed_ms, down_ms, planned_ms });
    }
    slices
}

/// The start of the hour that contains a time.
pub(super) fn hour(ms: i64) -> i64 {
    ms - ms.rem_euclid(HOUR_MS)
}

pub(super) fn time(ms: i64) -> WallTime {
    WallTime(ms.saturating_mul(1_000_000))
}
