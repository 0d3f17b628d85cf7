//! Batched `rate` and `increase`. A node's series share timestamps, so window bounds and extrapolation are computed
//! once for all of them. Without counter resets, only a window's first and last samples matter.

use super::rate::{SampleExtent, has_reset, per_second};
use crate::cell::{ABSENT, number};
use crate::grid::Grid;
use crate::window::{Columns, Ranges};
use std::convert::Infallible;

const COMPARED_PER_STEP_MAX: usize = 64;

/// Window bounds, cached for the timestamps of the previous series.
pub(crate) struct Growth {
    scale: f64,
    times: Vec<i64>,
    /// For each step; `None` with fewer than two samples.
    windows: Vec<Option<Bounds>>,
}

/// The positions of a window's first and last samples, and their extent.
#[derive(Clone, Copy)]
struct Bounds {
    first: usize,
    last: usize,
    extent: SampleExtent,
    /// Saves two divisions for most values.
    usual_stretch: Option<f64>,
}

impl Growth {
    /// Returns `None` unless the function is `rate` or `increase`.
    pub(crate) fn of(name: &str, range_ms: i64) -> Option<Growth> {
        let scale = match name {
            "rate" => per_second(range_ms),
            "increase" => 1.0,
            _ => return None,
        };
        Some(Growth { scale, times: Vec::new(), windows: Vec::new() })
    }

    /// The values at all steps; `None` if the series has resets or histograms and needs the general path.
    pub(crate) fn values(&mut self, ranges: &Ranges, samples: Columns<'_>, grid: Grid) -> Option<Vec<f64>> {
        if samples.has_histograms || has_reset(samples.values) {
            return None;
        }
        if self.times.is_empty() || self.times != samples.times || self.windows.len() != grid.count {
            self.measure(ranges, samples, grid);
        }

        let value = |bounds: &Bounds| {
            let first = *samples.values.get(bounds.first)?;
            let last = *samples.values.get(bounds.last)?;
            // Adding the empty reset correction turns -0 into 0.
            let growth = last - first + 0.0;
            Some(number(match bounds.usual_stretch {
                Some(stretch) if first >= growth => growth * stretch * self.scale,
                _ => bounds.extent.extrapolate(true, self.scale, (first, last, 0.0)),
            }))
        };
        Some(self.windows.iter().map(|window| window.as_ref().and_then(value).unwrap_or(ABSENT)).collect())
    }

    fn measure(&mut self, ranges: &Ranges, samples: Columns<'_>, grid: Grid) {
        self.times.clear();

        // Comparing many timestamps per step would cost more than measuring again.
        if samples.times.len() <= COMPARED_PER_STEP_MAX * grid.count {
            self.times.extend_from_slice(samples.times);
        }

        self.windows.clear();
        self.windows.resize(grid.count, None);

        let Ok(()) = ranges.sweep(samples, grid, |window| {
            let last = window.from + window.values.len().saturating_sub(1);
            if let Some(own) = self.windows.get_mut(window.step) {
                *own = SampleExtent::of(&window).map(|extent| Bounds {
                    first: window.from,
                    last,
                    extent,
                    usual_stretch: extent.usual_stretch(),
                });
            }
            Ok::<_, Infallible>(())
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::rate::{increase, rate};
    use super::*;
    use crate::cell::is_absent;
    use crate::select::View;
    use crate::window::{Samples, Window};

    #[test]
    fn matches_per_window_evaluation() {
        let series = |from: i64, step: i64, values: &[f64]| {
            let mut samples = Samples::default();
            (0..).zip(values).for_each(|(at, value)| samples.push(from + at * step, *value));
            samples
        };
        let rising: Vec<f64> = (0..40).map(|at| f64::from(at * at / 7)).collect();
        let all = [
            series(0, 10, &rising),
            series(0, 10, &[5.0; 40]),
            series(3, 11, &rising),
            series(0, 10, &rising[..20]),
            series(0, 10, &[1.0, f64::NAN, 3.0]),
        ];
        type Whole = fn(&Window<'_>, &[f64]) -> f64;
        let functions: [(&str, Whole); 2] = [("rate", rate), ("increase", increase)];
        for (name, whole) in functions {
            for (range_ms, step_ms) in [(35, 10), (100, 7), (5, 10)] {
                let view = View { at_ms: None, offset_ms: 0 };
                let (ranges, grid) =
                    (Ranges { series: Vec::new(), view, range_ms }, Grid::range(-20, 500, step_ms).unwrap());
                let mut growth = Growth::of(name, range_ms).unwrap();
                for samples in &all {
                    let mut expect = vec![ABSENT; grid.count];
                    let Ok(()) = ranges.sweep(samples, grid, |window| {
                        expect[window.step] = whole(&window, &[]);
                        Ok::<_, Infallible>(())
                    });
                    let found = growth.values(&ranges, samples.into(), grid).unwrap();
                    let same = |(one, other): (&f64, &f64)| {
                        one.to_bits() == other.to_bits() || one.is_nan() && !is_absent(*one) && other.is_nan()
                    };
                    assert!(expect.iter().zip(&found).all(same), "{name} {range_ms}: {expect:?} {found:?}");
                }
                assert_eq!(growth.values(&ranges, (&series(0, 10, &[2.0, 1.0])).into(), grid), None);
            }
        }
        assert!(Growth::of("delta", 1).is_none());
    }
}
