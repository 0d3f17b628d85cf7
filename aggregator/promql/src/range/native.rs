//! Range functions over native histograms.

use super::rate;
use crate::annotations::Notes;
use crate::cell::{ABSENT, is_histogram};
use crate::native::{Hint, Joined, NativeHistogram, Pool};
use crate::window::Window;
use std::sync::Arc;

/// The histogram pool and annotation context for one series.
pub(crate) struct HistogramContext<'a, 'p> {
    /// The histograms.
    pub pool: &'a mut Pool<'p>,
    /// The query's annotations.
    pub notes: &'a mut Notes,
    /// The metric name for annotations.
    pub metric: &'a str,
    /// The position of the range in the query.
    pub place: &'a str,
}

/// A histogram with its handle. Equal handles mean the same sample.
type Marked = (u64, Arc<NativeHistogram>);

impl HistogramContext<'_, '_> {
    fn all(&self, values: &[f64]) -> Option<Vec<Marked>> {
        values.iter().map(|value| Some((value.to_bits(), self.pool.get(*value)?))).collect()
    }

    /// Annotates the result of combining two histograms. Returns false if they were incompatible.
    fn joined<E>(&mut self, joined: Result<Joined, E>, operation: &str) -> bool {
        match joined {
            // Resets are handled here, so conflicting reset hints are expected.
            Ok(joined) => {
                self.notes.joined(Joined { is_collided: false, ..joined }, operation, self.place);
                true
            }
            Err(_) => {
                self.notes.incompatible(self.metric, self.place);
                false
            }
        }
    }

    /// Warns if gauges are used as counters, or counters as gauges.
    fn doubt_kind(&mut self, histograms: &[Marked], is_counter: bool) {
        let is_gauge = |own: &Marked| own.1.hint == Hint::Gauge;
        let ends = histograms.first().into_iter().chain(histograms.last());
        let (is_odd, kind) = match is_counter {
            true => (histograms.iter().any(is_gauge), "counter"),
            false => (!ends.into_iter().all(is_gauge), "gauge"),
        };
        if is_odd {
            let text = format!("this native histogram metric is not a {kind}: {:?}", self.metric);
            self.notes.warn(text, self.place);
        }
    }
}

/// Whether a counter was reset. The same sample seen twice is not a reset.
fn is_reset(before: &Marked, after: &Marked) -> bool {
    before.0 != after.0 && after.1.is_reset_after(&before.1)
}

/// The per-second rate of a counter.
pub(crate) fn rate(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> f64 {
    let seconds = (window.end_ms - window.start_ms) as f64 / 1000.0;
    extrapolate(window, context, true, 1.0 / seconds)
}

/// The increase of a counter.
pub(crate) fn increase(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> f64 {
    extrapolate(window, context, true, 1.0)
}

/// The change of a gauge.
pub(crate) fn delta(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> f64 {
    extrapolate(window, context, false, 1.0)
}

fn extrapolate(
    window: &Window<'_>,
    context: &mut HistogramContext<'_, '_>,
    is_counter: bool,
    scale: f64,
) -> f64 {
    let Some(all) = context.all(window.values).filter(|all| all.len() > 1) else { return ABSENT };
    context.doubt_kind(&all, is_counter);
    let first_count = all.first().map_or(0.0, |(_, first)| first.count);
    let Some(mut grown) = growth(&all, context, is_counter) else { return ABSENT };
    grown.scale(rate::stretch(window, is_counter, first_count, grown.count) * scale);
    grown.hint = Hint::Gauge;
    context.pool.put(grown)
}

/// The last histogram minus the first, corrected for counter resets.
fn growth(
    all: &[Marked],
    context: &mut HistogramContext<'_, '_>,
    is_counter: bool,
) -> Option<NativeHistogram> {
    let ([first, second, ..], Some((_, last))) = (all, all.last()) else { return None };
    let mut before = first.clone();
    if is_counter && is_reset(first, second) {
        before = (first.0, Arc::new(second.1.emptied()));
    }

    let mut grown = NativeHistogram::clone(last);
    let subtracted = grown.subtract(&before.1);
    if !context.joined(subtracted, "subtraction") {
        return None;
    }

    if is_counter {
        for after in all.iter().skip(1) {
            if is_reset(&before, after) {
                let added = grown.add(&before.1);
                if !context.joined(added, "addition") {
                    return None;
                }
            }
            before = after.clone();
        }
    }
    Some(grown)
}

/// The per-second rate between the last two samples of a counter.
pub(crate) fn irate(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> f64 {
    between_last(window, context, true)
}

/// The difference between the last two samples.
pub(crate) fn idelta(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> f64 {
    between_last(window, context, false)
}

fn between_last(window: &Window<'_>, context: &mut HistogramContext<'_, '_>, is_rate: bool) -> f64 {
    let last_two = |len: usize| len.saturating_sub(2)..len;
    let values = window.values.get(last_two(window.values.len())).unwrap_or_default();
    let all = context.all(values).unwrap_or_default();
    let ([before, after], Some([from_ms, to_ms])) =
        (all.as_slice(), window.times.get(last_two(window.times.len())))
    else {
        return ABSENT;
    };

    context.doubt_kind(&all, is_rate);
    let mut grown = NativeHistogram::clone(&after.1);
    if !(is_rate && is_reset(before, after)) {
        let subtracted = grown.subtract(&before.1);
        if !context.joined(subtracted, "subtraction") {
            return ABSENT;
        }
    }

    if is_rate {
        grown.divide((to_ms - from_ms) as f64 / 1000.0);
    }

    grown.hint = Hint::Gauge;
    context.pool.put(grown)
}

/// The sum.
pub(crate) fn sum(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> f64 {
    total(window, context).map_or(ABSENT, |total| context.pool.put(total))
}

/// The mean.
pub(crate) fn mean(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> f64 {
    let Some(mut total) = total(window, context) else { return ABSENT };
    total.divide(window.values.len() as f64);
    context.pool.put(total)
}

fn total(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> Option<NativeHistogram> {
    let all = context.all(window.values)?;
    let (first, rest) = all.split_first()?;
    let mut total = NativeHistogram::clone(&first.1);
    for (_, own) in rest {
        let added = total.add(own);
        if let Ok(Joined { is_collided: true, .. }) = added {
            context.notes.joined(
                Joined { is_collided: true, is_reconciled: false },
                "aggregation",
                context.place,
            );
        }
        if !context.joined(added, "aggregation") {
            return None;
        }
    }
    Some(total)
}

/// The number of value changes. A switch between float and histogram counts.
pub(crate) fn changes(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> f64 {
    rate::count_pairs(window.values, |before, after| match (is_histogram(before), is_histogram(after)) {
        (false, false) => rate::is_change(before, after),
        (true, true) => !context.pool.is_same(before, after),
        _ => true,
    })
}

/// The number of counter resets. A switch between float and histogram counts.
pub(crate) fn resets(window: &Window<'_>, context: &mut HistogramContext<'_, '_>) -> f64 {
    rate::count_pairs(window.values, |before, after| match (is_histogram(before), is_histogram(after)) {
        (false, false) => after < before,
        (true, true) => match context.all(&[before, after]).as_deref() {
            Some([before, after]) => is_reset(before, after),
            _ => false,
        },
        _ => true,
    })
}
