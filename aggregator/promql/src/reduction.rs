//! Reduces one series' samples to a value per step. A source that can stream its series applies this while it reads,
//! on any thread, so that the samples of a selector are never all in memory.

use crate::budget::Budget;
use crate::cell::{ABSENT, is_stale, number};
use crate::error::Error;
use crate::grid::Grid;
use crate::labels::LabelSet;
use crate::range::FloatFunction;
use crate::select::{Steps, View, fill};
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
    reduction: Reduction<'a>,
    function: Option<FloatFunction>,
    /// For a series with NaN, which may be a staleness marker.
    cleaned: Samples,
}

impl<'a> Reduction<'a> {
    /// Prepares to evaluate a range of the steps.
    pub fn reducer(&self, steps: Range<usize>) -> Reducer<'a> {
        let start_ms = self.grid.start_ms + steps.start as i64 * self.grid.step_ms;
        let grid = Grid { start_ms, count: steps.len(), ..self.grid };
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
        let Reduction { kind, view, grid, back_ms } = self.reduction;
        let Some(function) = &mut self.function else {
            let mut latest = vec![ABSENT; grid.count];
            if let Kind::Latest(take) = kind {
                let plain = |value: f64| if is_stale(value) { value } else { number(value) };
                let sample = |at: usize| Sample { at_ms: times[at], value: plain(values[at]) };
                let steps = Steps { view, grid, lookback_ms: back_ms };
                fill(&mut latest, times.len().min(values.len()), sample, steps, take);
            }
            return Ok(latest);
        };
        let mut columns = Columns { times, values, has_histograms: false };
        if may_have_nan(values) {
            self.cleaned.clear();
            let kept = times.iter().zip(values).filter(|(_, value)| !is_stale(**value));
            kept.for_each(|(at_ms, value)| self.cleaned.push(*at_ms, number(*value)));
            columns = (&self.cleaned).into();
        }
        function.apply(&Ranges { series: Vec::new(), view, range_ms: back_ms }, columns, grid, budget)
    }
}

/// Whether the sum is NaN, which is cheaper to find than whether a value is. Opposite infinities also give it.
fn may_have_nan(values: &[f64]) -> bool {
    let (rounds, rest) = values.as_chunks::<8>();
    let sums =
        rounds.iter().fold([0.0; 8], |sums, round| std::array::from_fn(|lane| sums[lane] + round[lane]));
    sums.iter().chain(rest).sum::<f64>().is_nan()
}
