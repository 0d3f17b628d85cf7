//! Reduces one series' samples to a value per step. A source that can stream its series applies this while it reads,
//! on any thread, so that the samples of a selector are never all in memory.

use crate::budget::Budget;
use crate::cell::{ABSENT, is_stale, number};
use crate::error::Error;
use crate::grid::Grid;
use crate::labels::LabelSet;
use crate::narrowing::Narrowing;
use crate::range::FloatFunction;
use crate::select::{Steps, View, fill};
use crate::select_hints::Need;
use crate::source::Sample;
use crate::window::{Columns, Ranges, Samples};
use std::ops::Range;

/// A series with its value at each step.
pub type ReducedSeries = (LabelSet, Vec<f64>);

/// What a selector or a range function makes of a series.
#[derive(Clone, Copy)]
pub struct Reduction<'a> {
    pub(crate) kind: Kind<'a>,
    pub(crate) view: View,
    pub(crate) grid: Grid,
    /// The range, or the lookback of a selector.
    pub(crate) back_ms: i64,
    pub(crate) narrowing: &'a Narrowing,
}

#[derive(Clone, Copy)]
pub(crate) enum Kind<'a> {
    /// The value or the time of the latest sample.
    Latest(fn(Sample) -> f64),
    /// A range function, and its parameters at each step.
    Function(&'a str, &'a [Vec<f64>]),
}

/// Applies a reduction at some of its steps, to one series after another.
pub struct Reducer<'a> {
    pub(crate) reduction: Reduction<'a>,
    function: Option<FloatFunction>,
    /// For a series with NaN, which may be a staleness marker.
    cleaned: Samples,
}

impl<'a> Reduction<'a> {
    /// The series that the query needs.
    pub fn narrowing(&self) -> &'a Narrowing {
        self.narrowing
    }

    /// The windows that it reads.
    pub(crate) fn need(&self) -> Need<'a> {
        let function = if let Kind::Function(name, _) = self.kind { Some(name) } else { None };
        Need { ends: self.view.ends(self.grid), back_ms: self.back_ms, function }
    }

    /// Prepares to evaluate a range of the steps.
    pub fn reducer(&self, steps: Range<usize>) -> Reducer<'a> {
        let grid = self.grid.slice(steps.clone());
        let function = match self.kind {
            Kind::Latest(_) => None,
            Kind::Function(name, parameters) => {
                let own = |values: &Vec<f64>| values.get(steps.clone()).unwrap_or_default().to_vec();
                FloatFunction::of(name, self.back_ms, parameters.iter().map(own).collect())
            }
        };
        Reducer { reduction: Reduction { grid, ..*self }, function, cleaned: Samples::default() }
    }
}

impl Reducer<'_> {
    /// The value at each step. Times ascend strictly, and there are no native histograms.
    pub fn reduce(&mut self, times: &[i64], values: &[f64], budget: &Budget<'_>) -> Result<Vec<f64>, Error> {
        let (first, live) = self.reduce_live(times, values, budget)?;
        if live.len() == self.reduction.grid.count {
            return Ok(live);
        }
        let mut all = vec![ABSENT; self.reduction.grid.count];
        all[first..][..live.len()].copy_from_slice(&live);
        Ok(all)
    }

    /// Like `reduce`, for the steps whose windows touch the series' lifetime. Also returns the first of those.
    pub(crate) fn reduce_live(
        &mut self,
        times: &[i64],
        values: &[f64],
        budget: &Budget<'_>,
    ) -> Result<(usize, Vec<f64>), Error> {
        let Reduction { kind, view, grid, back_ms, .. } = self.reduction;
        let lifetime = |times: &[i64]| {
            let (Some(first), Some(last)) = (times.first(), times.last()) else { return 0..0 };
            let ends = view.ends(grid);
            let end = last.checked_add(back_ms).map_or(ends.count, |at_ms| ends.steps_before(at_ms));
            ends.steps_before(*first)..end
        };

        let Some(function) = &mut self.function else {
            let live = lifetime(times);
            let first = live.start;
            let grid = grid.slice(live);
            let mut latest = vec![ABSENT; grid.count];
            if let Kind::Latest(take) = kind {
                let plain = |value: f64| if is_stale(value) { value } else { number(value) };
                let sample = |at: usize| Sample { at_ms: times[at], value: plain(values[at]) };
                let steps = Steps { view, grid, lookback_ms: back_ms };
                fill(&mut latest, times.len().min(values.len()), sample, steps, take);
            }
            return Ok((first, latest));
        };

        // The marker of an ended series needs no copy to remove.
        let (times, values) = match (times, values) {
            ([times @ .., _], [values @ .., last]) if is_stale(*last) => (times, values),
            all => all,
        };
        let mut columns = Columns { times, values, has_histograms: false };
        if may_have_nan(values) {
            self.cleaned.clear();
            let kept = times.iter().zip(values).filter(|(_, value)| !is_stale(**value));
            for (at_ms, value) in kept {
                self.cleaned.push(*at_ms, number(*value));
            }
            columns = (&self.cleaned).into();
        }

        let ranges = Ranges { series: Vec::new(), view, range_ms: back_ms };
        let live = lifetime(columns.times);
        Ok((live.start, function.apply(&ranges, columns, grid, live, budget)?))
    }
}

/// Whether the sum is NaN, which is cheaper to find than whether a value is. Opposite infinities also give it.
fn may_have_nan(values: &[f64]) -> bool {
    let (rounds, rest) = values.as_chunks::<8>();
    let sums =
        rounds.iter().fold([0.0; 8], |sums, round| std::array::from_fn(|lane| sums[lane] + round[lane]));
    sums.iter().chain(rest).sum::<f64>().is_nan()
}
