//! Rates, deltas, changes and resets of float series.

use crate::cell::ABSENT;
use crate::window::Window;

/// The per-second rate of a counter.
pub(crate) fn rate(window: &Window<'_>, _: &[f64]) -> f64 {
    let scale = per_second(window.end_ms - window.start_ms);
    extrapolate(window, true, scale, lost_to_resets(window.values))
}

/// The factor that converts an increase over a range to a per-second rate.
pub(crate) fn per_second(range_ms: i64) -> f64 {
    1.0 / (range_ms as f64 / 1000.0)
}

/// The increase of a counter.
pub(crate) fn increase(window: &Window<'_>, _: &[f64]) -> f64 {
    extrapolate(window, true, 1.0, lost_to_resets(window.values))
}

/// The change of a gauge.
pub(crate) fn delta(window: &Window<'_>, _: &[f64]) -> f64 {
    extrapolate(window, false, 1.0, 0.0)
}

/// The extrapolated change over a window. `lost` is the counter reset correction.
pub(crate) fn extrapolate(window: &Window<'_>, is_counter: bool, scale: f64, lost: f64) -> f64 {
    let (Some(first), Some(last)) = (window.values.first(), window.values.last()) else { return ABSENT };
    match SampleExtent::of(window) {
        Some(reach) => reach.extrapolate(is_counter, scale, (*first, *last, lost)),
        None => ABSENT,
    }
}

/// The factor that extrapolates the change between the first and last samples to the whole range.
pub(crate) fn stretch(window: &Window<'_>, is_counter: bool, first: f64, growth: f64) -> f64 {
    SampleExtent::of(window).map_or(1.0, |reach| reach.stretch(is_counter, first, growth))
}

/// The extent of the samples within a range. Equal for all series with the same timestamps.
#[derive(Debug, Clone, Copy)]
pub struct SampleExtent {
    sampled: f64,
    before: f64,
    after: f64,
}

impl SampleExtent {
    /// The extent of a window's samples; `None` with fewer than two.
    pub fn of(window: &Window<'_>) -> Option<SampleExtent> {
        let ends = (*window.times.first()?, *window.times.last()?);
        SampleExtent::new(ends, window.times.len(), (window.start_ms, window.end_ms))
    }

    /// The extent of `count` samples within a range; `None` with fewer than two.
    pub fn new(
        (first_ms, last_ms): (i64, i64),
        count: usize,
        (start_ms, end_ms): (i64, i64),
    ) -> Option<SampleExtent> {
        if count < 2 {
            return None;
        }
        let sampled = (last_ms - first_ms) as f64 / 1000.0;
        let average = sampled / (count - 1) as f64;
        let threshold = average * 1.1;
        let bounded = |gap: f64| if gap >= threshold { average / 2.0 } else { gap };
        let before = bounded(first_ms.saturating_sub(start_ms) as f64 / 1000.0);
        let after = bounded(end_ms.saturating_sub(last_ms) as f64 / 1000.0);
        Some(SampleExtent { sampled, before, after })
    }

    /// Extrapolates the change between the first and last samples to the range boundaries. Extends only half a sample
    /// interval towards a distant boundary, and never takes a counter below zero. `lost` is the counter reset
    /// correction.
    #[inline]
    pub fn extrapolate(self, is_counter: bool, scale: f64, (first, last, lost): (f64, f64, f64)) -> f64 {
        let growth = last - first + lost;
        growth * self.stretch(is_counter, first, growth) * scale
    }

    /// The factor for every counter that starts at or above its growth, if the zero point cannot limit it.
    pub(crate) fn usual_stretch(self) -> Option<f64> {
        (self.before <= self.sampled).then(|| self.stretch(false, 0.0, 0.0))
    }

    #[inline]
    fn stretch(self, is_counter: bool, first: f64, growth: f64) -> f64 {
        let mut before = self.before;
        if is_counter && growth > 0.0 && first >= 0.0 {
            before = before.min(self.sampled * (first / growth));
        }
        (self.sampled + before + self.after) / self.sampled
    }
}

/// The sum of a counter's values before each reset.
fn lost_to_resets(values: &[f64]) -> f64 {
    values
        .windows(2)
        .filter_map(|pair| pair.first().zip(pair.last()))
        .fold(0.0, |lost, (before, after)| if after < before { lost + before } else { lost })
}

/// The last two samples with their distance in seconds.
fn last_two(window: &Window<'_>) -> Option<(f64, f64, f64)> {
    let at = window.values.len().checked_sub(2)?;
    let before = window.values.get(at)?;
    let after = window.values.last()?;
    let seconds = (window.times.last()? - window.times.get(at)?) as f64 / 1000.0;
    (seconds > 0.0).then_some((*before, *after, seconds))
}

/// The per-second rate between the last two samples of a counter.
pub(crate) fn irate(window: &Window<'_>, _: &[f64]) -> f64 {
    let Some((before, after, seconds)) = last_two(window) else { return ABSENT };
    if after < before { after / seconds } else { (after - before) / seconds }
}

/// The difference between the last two samples.
pub(crate) fn idelta(window: &Window<'_>, _: &[f64]) -> f64 {
    last_two(window).map_or(ABSENT, |(before, after, _)| after - before)
}

/// Counts the consecutive pairs that satisfy a predicate.
pub(crate) fn count_pairs(values: &[f64], is_counted: impl Fn(f64, f64) -> bool) -> f64 {
    let pairs = values.iter().zip(values.get(1..).unwrap_or_default());
    pairs.map(|(before, after)| u64::from(is_counted(*before, *after))).sum::<u64>() as f64
}

/// Whether a counter ever falls.
pub(crate) fn has_reset(values: &[f64]) -> bool {
    count_pairs(values, is_reset) > 0.0
}

/// Whether a counter was reset between two values.
#[inline]
pub(crate) fn is_reset(before: f64, after: f64) -> bool {
    after < before
}

/// The number of value changes.
pub(crate) fn changes(window: &Window<'_>, _: &[f64]) -> f64 {
    count_pairs(window.values, is_change)
}

/// Whether two values differ. NaN equals NaN here.
#[inline]
pub(crate) fn is_change(before: f64, after: f64) -> bool {
    before != after && !(before.is_nan() && after.is_nan())
}

/// The number of counter resets.
pub(crate) fn resets(window: &Window<'_>, _: &[f64]) -> f64 {
    count_pairs(window.values, is_reset)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window<'a>(times: &'a [i64], values: &'a [f64]) -> Window<'a> {
        let (start_ms, end_ms) = (0, 60_000);
        let (before, from) = (&[][..], 0);
        Window { times, values, before, from, start_ms, end_ms, step: 0, step_at_ms: end_ms, histograms: 0 }
    }

    #[test]
    fn extrapolates_to_nearby_boundaries() {
        let times = [10_000, 20_000, 30_000, 40_000, 50_000];
        let values = [100.0, 110.0, 120.0, 130.0, 140.0];
        assert_eq!(increase(&window(&times, &values), &[]), 60.0);
        assert_eq!(delta(&window(&times, &values), &[]), 60.0);
        // The end is three intervals away, so extrapolate by half an interval.
        assert_eq!(increase(&window(&times[..3], &values[..3]), &[]), 35.0);
        // The counter would have been zero five seconds before its first sample.
        assert_eq!(increase(&window(&times, &[5.0, 15.0, 25.0, 35.0, 45.0]), &[]), 55.0);
    }

    #[test]
    fn one_sample_has_no_rate() {
        assert!(crate::cell::is_absent(rate(&window(&[1], &[1.0]), &[])));
        assert!(crate::cell::is_absent(irate(&window(&[1], &[1.0]), &[])));
    }

    #[test]
    fn corrects_for_counter_resets() {
        let times = [15_000, 30_000, 45_000, 60_000];
        assert_eq!(lost_to_resets(&[1.0, 5.0, 2.0, 3.0]), 5.0);
        assert_eq!(irate(&window(&times, &[1.0, 5.0, 9.0, 3.0]), &[]), 0.2);
        assert_eq!(resets(&window(&times, &[1.0, 0.0, 2.0, 1.0]), &[]), 2.0);
    }

    #[test]
    fn unbounded_range_extends_by_half_an_interval() {
        for ends in [(1_000, 3_000), (-3_000, -1_000)] {
            let extent = SampleExtent::new(ends, 3, (i64::MIN, i64::MAX)).unwrap();
            assert_eq!(extent.extrapolate(false, 1.0, (10.0, 12.0, 0.0)), 3.0);
        }
    }
}
