//! Sums, variances and regression lines of long windows, in amortised constant time per sample.
//!
//! ```text
//!   (──── suffix, summed backwards ◄──┤├──► prefix, summed forwards ────]
//!                        pivot: a multiple of the range
//! ```
//!
//! Nothing is ever subtracted, so a huge value or NaN leaves no trace after its window. The pivot depends only on the
//! window, so a step has the same value in every query.

use super::{Function, over_time, trend};
use crate::statistic::Sum;
use crate::window::Window;

/// Shorter windows are computed directly.
const SAMPLES_MIN: usize = 32;
/// The distance between stored suffixes. Those in between are computed again when the window's start is near.
const CHECKPOINT: usize = 32;
/// A covariance below this share of its terms is computed directly. Rounding would give a level line a slope.
const CANCELLED: f64 = 1e-6;

/// The sliding state of one function.
pub(crate) struct Summary {
    statistic: Statistic,
    direct: Function,
    /// The pivot's time, and the number of the series' samples up to it.
    pivot: Option<(i64, usize)>,
    /// Shortest first.
    suffixes: Vec<Moments>,
    prefix: Moments,
}

#[derive(Clone, Copy)]
enum Statistic {
    Sum,
    Mean,
    Variance,
    Deviation,
    Slope,
    Prediction,
}

/// Sums over points. They are relative to the first point, which avoids cancellation.
#[derive(Clone, Copy, Default)]
struct Moments {
    count: usize,
    origin: (f64, f64),
    x: Sum,
    y: Sum,
    xy: Sum,
    xx: f64,
}

/// The mean of some points relative to an origin, and the sums of products of their deviations.
#[derive(Default)]
struct Spread {
    x: f64,
    y: f64,
    xy: f64,
    xx: f64,
    /// The sum of the magnitudes of the terms of `xy`.
    terms: f64,
}

impl Summary {
    /// The state for a function, if it is one of these.
    pub(crate) fn of(name: &str) -> Option<Summary> {
        let (statistic, direct): (Statistic, Function) = match name {
            "sum_over_time" => (Statistic::Sum, over_time::sum),
            "avg_over_time" => (Statistic::Mean, over_time::mean),
            "stdvar_over_time" => (Statistic::Variance, over_time::variance),
            "stddev_over_time" => (Statistic::Deviation, over_time::deviation),
            "deriv" => (Statistic::Slope, trend::deriv),
            "predict_linear" => (Statistic::Prediction, trend::predict_linear),
            _ => return None,
        };
        Some(Summary { statistic, direct, pivot: None, suffixes: Vec::new(), prefix: Moments::default() })
    }

    /// Resets the state for the next series.
    pub(crate) fn clear(&mut self) {
        self.pivot = None;
    }

    /// The value of a window, which must not start or end before the one of the last call.
    pub(crate) fn value(&mut self, window: &Window<'_>, parameters: &[f64]) -> f64 {
        if window.values.len() < SAMPLES_MIN {
            return (self.direct)(window, parameters);
        }
        match self.slide(window, parameters) {
            value if value.is_finite() => value,
            _ if window.values.iter().any(|value| value.is_nan()) => f64::NAN,
            // Infinities and overflows depend on the order of operations.
            _ => (self.direct)(window, parameters),
        }
    }

    fn slide(&mut self, window: &Window<'_>, parameters: &[f64]) -> f64 {
        let Window { times, values, .. } = *window;
        let statistic = self.statistic;
        let count = values.len() as f64;
        match statistic {
            Statistic::Sum | Statistic::Mean => {
                let [left, right] = self.halves(window, |own, at| own.y = own.y.plus_finite(values[at]));
                let sum = left.y.merge(right.y);
                if let Statistic::Sum = statistic {
                    sum.total()
                } else {
                    sum.value / count + sum.rest / count
                }
            }
            Statistic::Variance | Statistic::Deviation => {
                let halves = self.halves(window, |own, at| own.add(values[at], values[at]));
                let variance = Spread::of(halves).1.xy / count;
                if let Statistic::Variance = statistic { variance } else { variance.sqrt() }
            }
            Statistic::Slope | Statistic::Prediction => {
                let halves = self.halves(window, |own, at| own.add(times[at] as f64, values[at]));
                let (origin, spread) = Spread::of(halves);
                if spread.xy.abs() < CANCELLED * spread.terms {
                    return (self.direct)(window, parameters);
                }
                let slope = spread.xy * 1000.0 / spread.xx;
                let (Statistic::Prediction, [seconds, ..]) = (statistic, parameters) else { return slope };
                let past_mean = (window.step_at_ms as f64 - origin.0 - spread.x) / 1000.0;
                origin.1 + (spread.y + slope * (past_mean + seconds))
            }
        }
    }

    /// The sums before and after the pivot. `add` adds the sample at a position in the window.
    fn halves(&mut self, window: &Window<'_>, add: impl Fn(&mut Moments, usize)) -> [Moments; 2] {
        let range_ms = window.end_ms.saturating_sub(window.start_ms).max(1);
        let split = match self.pivot {
            Some((pivot_ms, split)) if pivot_ms > window.start_ms => split - window.from,
            _ => {
                let pivot_ms = window.end_ms.saturating_sub(window.end_ms.rem_euclid(range_ms));
                let split = window.times.partition_point(|at_ms| *at_ms <= pivot_ms);
                self.pivot = Some((pivot_ms, window.from + split));
                self.prefix = Moments::default();
                self.suffixes.clear();
                split
            }
        };

        let is_sliding = !self.suffixes.is_empty();
        while self.suffixes.pop_if(|suffix| suffix.count > split).is_some() {}
        let mut suffix = self.suffixes.last().copied().unwrap_or_default();
        let mut prefix = self.prefix;

        for at in (0..split - suffix.count).rev() {
            add(&mut suffix, at);
            suffix.count += 1;
            if suffix.count % CHECKPOINT == 1 || is_sliding && at < CHECKPOINT {
                self.suffixes.push(suffix);
            }
        }

        for at in split + prefix.count..window.values.len() {
            add(&mut prefix, at);
            prefix.count += 1;
        }

        self.prefix = prefix;
        [suffix, prefix]
    }
}

impl Moments {
    #[inline]
    fn add(&mut self, x: f64, y: f64) {
        if self.count == 0 {
            self.origin = (x, y);
        }
        let x = x - self.origin.0;
        let y = y - self.origin.1;
        self.x = self.x.plus_finite(x);
        self.y = self.y.plus_finite(y);
        self.xy = self.xy.plus_finite(x * y);
        self.xx += x * x;
    }

    fn spread(&self, origin: (f64, f64)) -> Spread {
        if self.count == 0 {
            return Spread::default();
        }
        let count = self.count as f64;
        let sum = self.x.total();
        let x = sum / count;
        let y = self.y.total() / count;
        let xy = self.xy.total() - sum * y;
        let xx = self.xx - sum * x;
        let terms = self.xy.total().abs() + (sum * y).abs();
        Spread { x: self.origin.0 - origin.0 + x, y: self.origin.1 - origin.1 + y, xy, xx, terms }
    }
}

impl Spread {
    /// The origin and the spread of a whole window.
    fn of([left, right]: [Moments; 2]) -> ((f64, f64), Spread) {
        let origin = if left.count > 0 { left.origin } else { right.origin };
        let share = right.count as f64 / (left.count + right.count) as f64;
        let weight = left.count as f64 * share;
        let left = left.spread(origin);
        let right = right.spread(origin);
        let dx = right.x - left.x;
        let dy = right.y - left.y;
        let xy = left.xy + right.xy + dx * dy * weight;
        let xx = left.xx + right.xx + dx * dx * weight;
        let terms = left.terms + right.terms + (dx * dy * weight).abs();
        (origin, Spread { x: left.x + dx * share, y: left.y + dy * share, xy, xx, terms })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grid::Grid;
    use crate::select::View;
    use crate::window::{Ranges, Samples};
    use std::convert::Infallible;

    #[test]
    fn matches_direct_evaluation_and_forgets_extreme_values() {
        let mut samples = Samples::default();
        for at in (0..1_500_i64).filter(|at| !(1_250..1_320).contains(at)) {
            let value = match at {
                100 => f64::NAN,
                250 => f64::INFINITY,
                400 | 401 => f64::MAX,
                550 => 1e100,
                551..800 => 0.1,
                _ => 1e4 + (at * 3 + at * at % 17) as f64 / 7.0,
            };
            samples.push(at * 1_000 + at * at % 13 - 300_000, value);
        }
        let names = "sum_over_time avg_over_time stdvar_over_time stddev_over_time deriv predict_linear";
        for name in names.split(' ') {
            for (range_ms, step_ms) in [(120_000, 2_000), (40_000, 700), (90_000, 41_000), (50_000, 70_000)] {
                let ranges =
                    Ranges { series: Vec::new(), view: View { at_ms: None, offset_ms: 5_000 }, range_ms };
                let (mut summary, grid) =
                    (Summary::of(name).unwrap(), Grid::range(-300_000, 1_300_000, step_ms));
                let Ok(()) = ranges.sweep(&samples, grid.unwrap(), |window| {
                    let (found, expect) =
                        (summary.value(&window, &[60.0]), (summary.direct)(&window, &[60.0]));
                    let is_near = found == expect || (found / expect - 1.0).abs() < 1e-9;
                    assert!(
                        is_near || found.is_nan() && expect.is_nan(),
                        "{name} {window:?}: {found} {expect}"
                    );
                    assert_eq!(found.to_bits(), Summary::of(name).unwrap().value(&window, &[60.0]).to_bits());
                    Ok::<_, Infallible>(())
                });
            }
        }
    }
}
