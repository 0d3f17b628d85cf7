//! Linear regression and exponential smoothing.

use crate::cell::ABSENT;
use crate::statistic::Sum;
use crate::window::Window;

/// The slope of the regression line, per second.
pub(crate) fn deriv(window: &Window<'_>, _: &[f64]) -> f64 {
    match window.times.first() {
        Some(first_ms) if window.values.len() >= 2 => line(window, *first_ms).0,
        _ => ABSENT,
    }
}

/// The value of the regression line a given number of seconds after the step.
pub(crate) fn predict_linear(window: &Window<'_>, parameters: &[f64]) -> f64 {
    let [seconds, ..] = parameters else { return ABSENT };
    if window.values.len() < 2 {
        return ABSENT;
    }
    let (slope, intercept) = line(window, window.step_at_ms);
    slope * seconds + intercept
}

/// The slope, and the intercept at `at_ms`.
fn line(window: &Window<'_>, at_ms: i64) -> (f64, f64) {
    let mut x = Sum::default();
    let mut y = Sum::default();
    let mut xy = Sum::default();
    let mut xx = Sum::default();
    let first = window.values.first().copied().unwrap_or(f64::NAN);

    for (time_ms, value) in window.times.iter().zip(window.values) {
        let seconds = (time_ms - at_ms) as f64 / 1000.0;
        x = x.plus(seconds);
        y = y.plus(*value);
        xy = xy.plus(seconds * value);
        xx = xx.plus(seconds * seconds);
    }

    if window.values.iter().all(|value| *value == first) {
        return if first.is_infinite() { (f64::NAN, f64::NAN) } else { (0.0, first) };
    }

    let count = window.values.len() as f64;
    let x = x.total();
    let y = y.total();
    let xy = xy.total();
    let xx = xx.total();
    let slope = (xy - x * y / count) / (xx - x * x / count);
    (slope, y / count - slope * x / count)
}

/// Exponential smoothing with a trend.
pub(crate) fn smooth(window: &Window<'_>, parameters: &[f64]) -> f64 {
    let ([smoothing, trend, ..], [first, second, ..]) = (parameters, window.values) else { return ABSENT };
    let mut before = 0.0;
    let mut level = *first;
    let mut slope = second - first;
    for (at, value) in window.values.iter().skip(1).enumerate() {
        if at > 0 {
            slope = trend * (level - before) + (1.0 - trend) * slope;
        }
        let next = smoothing * value + (1.0 - smoothing) * (level + slope);
        before = level;
        level = next;
    }
    level
}
