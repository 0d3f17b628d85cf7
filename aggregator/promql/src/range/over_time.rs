//! The `*_over_time` statistics.

use crate::cell::ABSENT;
use crate::statistic::{self, Mean, Sum};
use crate::window::Window;

/// The sum.
pub(crate) fn sum(window: &Window<'_>, _: &[f64]) -> f64 {
    window.values.iter().fold(Sum::default(), |sum, value| sum.plus(*value)).total()
}

/// The mean.
pub(crate) fn mean(window: &Window<'_>, _: &[f64]) -> f64 {
    // Divide the sum, unless it overflowed.
    let sum = window.values.iter().fold(Sum::default(), |sum, value| sum.plus(*value));
    if sum.value.is_finite() {
        let count = window.values.len() as f64;
        return sum.value / count + sum.rest / count;
    }
    let mut mean = Mean::default();
    for value in window.values {
        mean.push(*value);
    }
    mean.value()
}

/// The minimum.
pub(crate) fn min(window: &Window<'_>, _: &[f64]) -> f64 {
    extreme(window, |value, best| value < best).1
}

/// The maximum.
pub(crate) fn max(window: &Window<'_>, _: &[f64]) -> f64 {
    extreme(window, |value, best| value > best).1
}

/// The time of the last minimum.
pub(crate) fn time_of_min(window: &Window<'_>, _: &[f64]) -> f64 {
    extreme(window, |value, best| value <= best).0
}

/// The time of the last maximum.
pub(crate) fn time_of_max(window: &Window<'_>, _: &[f64]) -> f64 {
    extreme(window, |value, best| value >= best).0
}

/// The time in seconds and the value of the extreme sample. Any number beats NaN.
fn extreme(window: &Window<'_>, is_better: impl Fn(f64, f64) -> bool) -> (f64, f64) {
    let mut time = window.times.first();
    let mut best = window.values.first().copied().unwrap_or(ABSENT);
    for (at, value) in window.times.iter().zip(window.values).skip(1) {
        if is_better(*value, best) || best.is_nan() {
            time = Some(at);
            best = *value;
        }
    }
    (seconds(time), best)
}

/// A time in seconds.
pub(crate) fn seconds(at_ms: Option<&i64>) -> f64 {
    at_ms.map_or(ABSENT, |at_ms| *at_ms as f64 / 1000.0)
}

/// The population variance.
pub(crate) fn variance(window: &Window<'_>, _: &[f64]) -> f64 {
    let mut count = 0.0;
    let mut mean = Sum::default();
    let mut squares = Sum::default();
    for value in window.values {
        count += 1.0;
        let distance = value - (mean.value + mean.rest);
        mean = mean.plus(distance / count);
        squares = squares.plus(distance * (value - (mean.value + mean.rest)));
    }
    (squares.value + squares.rest) / count
}

/// The standard deviation.
pub(crate) fn deviation(window: &Window<'_>, parameters: &[f64]) -> f64 {
    variance(window, parameters).sqrt()
}

/// The median absolute deviation.
pub(crate) fn absolute_deviation(window: &Window<'_>, _: &[f64]) -> f64 {
    let mut values = window.values.to_vec();
    // NaN sorts first, so the median alone would not propagate it.
    if values.iter().any(|value| value.is_nan()) {
        return f64::NAN;
    }
    let median = statistic::quantile(0.5, &mut values);
    for value in &mut values {
        *value = (*value - median).abs();
    }
    statistic::quantile(0.5, &mut values)
}

/// A quantile.
pub(crate) fn quantile(window: &Window<'_>, parameters: &[f64]) -> f64 {
    let [quantile, ..] = parameters else { return ABSENT };
    statistic::quantile(*quantile, &mut window.values.to_vec())
}
