//! Finds where a series left its usual level, by a step or a ramp. Pure. Times are in seconds.
//!
//! ```text
//!                                 peak, within the focus
//!   baseline          half ─►   ╱▔▔
//!   ▁▂▁▁▂▁▁▁▂▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁╱
//!                          start
//! ```

use quorate_tsdb::Sample;
use quorate_tsdb::bucket::growth;
use std::ops::Range;

/// Points are at least this far apart, which evens out the rates of counters that tick slowly.
const STEP_MIN_S: f64 = 1.5;
/// Further back they are apart by this fraction of their age, so an hour has about 170.
const STEP_PER_AGE: f64 = 1.0 / 30.0;
const BASELINE_POINTS: Range<usize> = 3..80;
const RATIO_MAX: f64 = 100.0;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Point {
    pub at: f64,
    pub value: f64,
}

/// A rise or a fall.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Shift {
    /// The last point at the usual level.
    pub from: f64,
    /// The first point away from it.
    pub at: f64,
    /// The median of the baseline.
    pub before: f64,
    /// The mean since the start.
    pub mean: f64,
    /// The furthest value, and its time.
    pub peak: f64,
    pub peak_at: f64,
    /// How far the baseline ever went in that direction.
    pub noise: f64,
    pub points_before: usize,
    pub points_after: usize,
    /// How many of those went a quarter of the way to the peak.
    pub points_held: usize,
}

impl Shift {
    /// The change as a multiple of the noise, or of a fifth of the usual level if that is more.
    pub(crate) fn size(&self) -> f64 {
        ratio((self.mean - self.before).abs(), self.noise.max(0.2 * self.before.abs()))
    }

    /// The furthest change as a multiple of the noise, however small it is beside the level.
    pub(crate) fn contrast(&self) -> f64 {
        ratio((self.peak - self.before).abs(), self.noise.max(0.002 * self.before.abs()))
    }
}

fn ratio(change: f64, scale: f64) -> f64 {
    if change > 0.0 { (change / scale).min(RATIO_MAX) } else { 0.0 }
}

/// Thins samples out towards the past of `end`. The points of a counter are its rates.
pub(crate) fn points(samples: &[Sample], is_counter: bool, end: f64) -> Vec<Point> {
    let mut points = Vec::new();
    let mut picked = f64::NEG_INFINITY;
    let mut previous = None;
    let mut grown = 0.0;
    for sample in samples.iter().filter(|sample| sample.value.is_finite()) {
        let at = sample.at.as_secs_f64();
        grown += previous.replace(sample.value).map_or(0.0, |previous| growth(previous, sample.value));
        if at - picked < STEP_MIN_S.max((end - at) * STEP_PER_AGE) {
            continue;
        }
        if !is_counter {
            points.push(Point { at, value: sample.value });
        } else if picked.is_finite() {
            points.push(Point { at, value: grown / (at - picked) });
        }
        picked = at;
        grown = 0.0;
    }
    points
}

/// The points in the focus, or the last one before it if samples are further apart.
pub(crate) fn focused<'a>(points: &'a [Point], focus: &Range<f64>) -> &'a [Point] {
    let end = points.partition_point(|point| point.at <= focus.end);
    &points[points.partition_point(|point| point.at < focus.start).min(end.saturating_sub(1))..end]
}

/// The rise that leads to the highest point in the focus.
pub(crate) fn rise(points: &[Point], focus: &Range<f64>) -> Option<Shift> {
    find(points, focus, 1.0)
}

/// The fall that leads to the lowest point in the focus.
pub(crate) fn fall(points: &[Point], focus: &Range<f64>) -> Option<Shift> {
    find(points, focus, -1.0)
}

/// The larger of the two.
pub(crate) fn either(points: &[Point], focus: &Range<f64>) -> Option<Shift> {
    [rise(points, focus), fall(points, focus)]
        .into_iter()
        .flatten()
        .max_by(|a, b| a.size().total_cmp(&b.size()))
}

fn find(points: &[Point], focus: &Range<f64>, sign: f64) -> Option<Shift> {
    let value = |at: usize| sign * points[at].value;
    let end = points.partition_point(|point| point.at <= focus.end);
    let peak = (end - focused(points, focus).len()..end).max_by(|a, b| value(*a).total_cmp(&value(*b)))?;
    let low = (0..peak).map(value).reduce(f64::min).filter(|low| *low < value(peak))?;
    let half = (0..peak).rfind(|at| value(*at) <= f64::midpoint(low, value(peak)))?;

    // A ramp began about as long before its half as its peak came after.
    let ramp_start = 2.0 * points[half].at - points[peak].at;
    let count =
        points.partition_point(|point| point.at <= ramp_start).max(half / 2 + 1).max(BASELINE_POINTS.start);
    if count > half + 1 {
        return None;
    }

    let mut baseline: Vec<f64> = (count.saturating_sub(BASELINE_POINTS.end)..count).map(value).collect();
    baseline.sort_unstable_by(f64::total_cmp);

    let before = baseline[baseline.len() / 2];
    let noise = baseline.last()? - before;
    let change = value(peak) - before;
    let usual = before + noise.min(0.25 * change).max(0.05 * change);
    let start = (0..=half).rfind(|at| value(*at) <= usual)?;
    let mean = (start + 1..end).map(value).sum::<f64>() / (end - start - 1) as f64;
    (change > 0.0).then(|| Shift {
        from: points[start].at,
        at: points[start + 1].at,
        before: sign * before,
        // A spike before the focus is not part of this shift.
        mean: sign * mean.min(value(peak)).max(before),
        peak: points[peak].value,
        peak_at: points[peak].at,
        noise,
        points_before: baseline.len(),
        points_after: end - start - 1,
        points_held: (start + 1..end).filter(|at| value(*at) >= before + 0.25 * change).count(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::WallTime;

    fn shift(interval: usize, is_counter: bool, value: impl Fn(f64) -> f64) -> Option<Shift> {
        let sample = |at: i64| Sample { at: WallTime(at * 1_000_000_000), value: value(at as f64) };
        let samples: Vec<Sample> = (0..=600).step_by(interval).map(sample).collect();
        either(&points(&samples, is_counter, 600.0), &(590.0..600.0))
    }

    #[test]
    fn dates_steps_and_ramps_at_every_interval() {
        for (interval, tolerance) in [(1, 6.0), (15, 15.0), (60, 60.0)] {
            let step = shift(interval, false, |at| if at >= 500.0 { 50.0 } else { 5.0 + at % 2.0 }).unwrap();
            assert!(step.from < 500.0 && step.at - 500.0 <= tolerance && step.size() > 10.0, "{step:?}");
            let rate = shift(interval, true, |at| at + 9.0 * (at - 480.0).max(0.0)).unwrap();
            assert!(
                rate.before == 1.0 && rate.mean > 9.0 && (rate.from - 480.0).abs() <= tolerance,
                "{rate:?}"
            );
            let ramp = shift(interval, false, |at| 1000.0 - 3.0 * (at - 300.0).max(0.0)).unwrap();
            assert!(ramp.peak < 110.0 && (ramp.from - 310.0).abs() <= 15.0 + tolerance, "{ramp:?}");
        }
    }

    #[test]
    fn usual_movements_are_no_shift() {
        assert_eq!(shift(1, false, |_| 7.0), None);
        assert_eq!(shift(1, false, |_| f64::NAN), None);
        let size = |found: Option<Shift>| found.map_or(0.0, |it| it.size());
        assert!(size(shift(1, false, |at| 100.0 + 10.0 * ((at - 1.0) % 100.0))) < 1.5, "a sawtooth");
        assert!(
            size(shift(1, true, |at| if at < 595.0 { at } else { at - 594.0 })) < 1.0,
            "a counter's reset"
        );
    }
}
