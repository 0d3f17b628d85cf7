//! Evaluates instant and range vector selectors.

use crate::cell::{ABSENT, clean, is_absent, is_stale};
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::grid::Grid;
use crate::matrix::{Matrix, Series};
use crate::reduction::{Kind, Reduction};
use crate::select_hints::Need;
use crate::source::{Sample, SharedSeries};
use crate::window::{Cursor, Range, Ranges};
use promql_parser::parser::{AtModifier, MatrixSelector, Offset, VectorSelector};
use std::time::{Duration, SystemTime};

/// Milliseconds of a duration.
pub(crate) fn ms_of(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Milliseconds by which an offset looks back.
pub(crate) fn offset_ms(offset: Option<&Offset>) -> i64 {
    match offset {
        Some(Offset::Pos(duration)) => ms_of(*duration),
        Some(Offset::Neg(duration)) => -ms_of(*duration),
        None => 0,
    }
}

/// A selector's `@` and `offset` modifiers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct View {
    /// The time of `@`.
    pub at_ms: Option<i64>,
    /// The offset into the past.
    pub offset_ms: i64,
}

impl View {
    /// Resolves the modifiers. `whole` is the grid of the outermost query.
    pub(crate) fn new(at: Option<&AtModifier>, offset: Option<&Offset>, whole: Grid) -> View {
        let at_ms = at.map(|at| match at {
            AtModifier::Start => whole.start_ms,
            AtModifier::End => whole.end_ms(),
            AtModifier::At(time) => match time.duration_since(SystemTime::UNIX_EPOCH) {
                Ok(after) => ms_of(after),
                Err(before) => -ms_of(before.duration()),
            },
        });
        View { at_ms, offset_ms: offset_ms(offset) }
    }

    /// The effective time for a step.
    pub(crate) fn from(&self, step_ms: i64) -> i64 {
        self.at_ms.unwrap_or(step_ms).saturating_sub(self.offset_ms)
    }

    /// The effective times for a grid. With `@`, all steps share one.
    pub(crate) fn ends(&self, grid: Grid) -> Grid {
        let start_ms = self.from(grid.start_ms);
        match self.at_ms {
            Some(_) => Grid { count: grid.count.min(1), ..Grid::instant(start_ms) },
            None => Grid { start_ms, ..grid },
        }
    }
}

impl Evaluator<'_, '_> {
    /// The last sample within the lookback of each step. `take` extracts its value or timestamp.
    pub(crate) fn vector(
        &mut self,
        selector: &VectorSelector,
        grid: Grid,
        take: fn(Sample) -> f64,
    ) -> Result<Matrix, Error> {
        let view = View::new(selector.at.as_ref(), selector.offset.as_ref(), self.whole());
        let narrowing = &self.narrowing(selector);
        let reduction =
            Reduction { kind: Kind::Latest(take), view, grid, back_ms: self.lookback_ms(), narrowing };
        if let Some(matrix) = self.reduced(selector, &reduction)? {
            return Ok(matrix);
        }

        let need = Need { ends: view.ends(grid), back_ms: self.lookback_ms(), function: None };
        let found = self.read(selector, need)?;
        self.budget.make(found.len(), grid.count)?;

        let mut matrix = Vec::with_capacity(found.len());
        for (labels, samples) in found {
            self.budget.check()?;
            let mut series = Series::empty(labels, false, grid.count);
            let samples: &[Sample] = &samples;
            let steps = Steps { view, grid, lookback_ms: self.lookback_ms() };
            fill(&mut series.values, samples.len(), |at| samples[at], steps, take);
            if series.has_values() {
                matrix.push(series);
            }
        }
        Ok(matrix)
    }

    /// All samples of the ranges that end at the steps, for a function.
    pub(crate) fn ranges(
        &mut self,
        selector: &MatrixSelector,
        grid: Grid,
        function: &str,
    ) -> Result<Ranges, Error> {
        let view = View::new(selector.vs.at.as_ref(), selector.vs.offset.as_ref(), self.whole());
        let range_ms = ms_of(selector.range);
        let need = Need { ends: view.ends(grid), back_ms: range_ms, function: Some(function) };
        let found = self.read(&selector.vs, need)?;
        let series =
            found.into_iter().map(|(labels, run)| Range { labels, drops_name: false, run }).collect();
        Ok(Ranges { series, view, range_ms })
    }

    /// The series that have values, if the source applies the reduction itself.
    pub(super) fn reduced(
        &mut self,
        selector: &VectorSelector,
        reduction: &Reduction<'_>,
    ) -> Result<Option<Matrix>, Error> {
        let need = reduction.need();
        if need.ends.count != reduction.grid.count || need.ends.count == 0 {
            return Ok(None);
        }
        let found = self.source.reduced(&self.query.selection(selector), &need, reduction, self.budget)?;
        let series = |(labels, values)| Series { labels, drops_name: false, values };
        Ok(found.map(|found| found.into_iter().map(series).filter(Series::has_values).collect()))
    }

    /// Reads from the source, which charges the budget.
    fn read(&mut self, selector: &VectorSelector, need: Need<'_>) -> Result<Vec<SharedSeries>, Error> {
        self.budget.check()?;
        if need.ends.count == 0 {
            return Ok(Vec::new());
        }
        let selection = self.query.selection(selector);
        match need.function {
            // A single step needs only the latest sample.
            None if need.ends.count == 1 => {
                self.source.last(&selection, need.from_ms(), need.to_ms(), self.budget)
            }
            _ => self.source.seen(&selection, &need, self.budget),
        }
    }
}

/// The times at which a selector is evaluated, and how far it looks back from each.
pub(crate) struct Steps {
    pub view: View,
    pub grid: Grid,
    pub lookback_ms: i64,
}

/// Sets the value of each step from the latest of `count` samples.
pub(crate) fn fill(
    values: &mut [f64],
    count: usize,
    sample: impl Fn(usize) -> Sample,
    Steps { view, grid, lookback_ms }: Steps,
    take: fn(Sample) -> f64,
) {
    let mut next = Cursor::default();
    for (value, step_ms) in values.iter_mut().zip(grid.times()) {
        let at_ms = view.from(step_ms);
        let last = next.pass(count, |at| sample(at).at_ms <= at_ms).checked_sub(1).map(&sample);
        let is_fresh =
            |sample: &Sample| sample.at_ms > at_ms.saturating_sub(lookback_ms) && !is_stale(sample.value);
        *value = last.filter(is_fresh).map_or(ABSENT, take);
    }
}

/// The value of a sample.
pub(crate) fn value_of(sample: Sample) -> f64 {
    clean(sample.value)
}

/// The time of a sample in seconds.
pub(crate) fn time_of(sample: Sample) -> f64 {
    debug_assert!(!is_absent(sample.value));
    sample.at_ms as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cell::STALE;

    fn filled(samples: &[(i64, f64)], view: View, grid: Grid) -> Vec<Option<f64>> {
        let samples: Vec<_> =
            samples.iter().map(|(at_ms, value)| Sample { at_ms: *at_ms, value: *value }).collect();
        let mut values = vec![ABSENT; grid.count];
        fill(&mut values, samples.len(), |at| samples[at], Steps { view, grid, lookback_ms: 10 }, value_of);
        values.into_iter().map(|value| (!is_absent(value)).then_some(value)).collect()
    }

    #[test]
    fn lookback_is_left_open() {
        let here = View { at_ms: None, offset_ms: 0 };
        let grid = Grid { start_ms: 0, step_ms: 1, count: 12 };
        let values = filled(&[(1, 5.0)], here, grid);
        assert_eq!(values[0], None);
        assert_eq!(values[1..11], [Some(5.0); 10]);
        assert_eq!(values[11], None);
    }

    #[test]
    fn stale_marker_ends_series_until_next_sample() {
        let grid = Grid { start_ms: 0, step_ms: 1, count: 4 };
        let here = View { at_ms: None, offset_ms: 0 };
        let values = filled(&[(0, 1.0), (1, STALE), (3, 2.0)], here, grid);
        assert_eq!(values, [Some(1.0), None, None, Some(2.0)]);
    }

    #[test]
    fn offset_and_at_move_the_view() {
        let grid = Grid { start_ms: 5, step_ms: 1, count: 2 };
        let samples = [(0, 0.0), (1, 1.0), (6, 6.0), (7, 7.0)];
        assert_eq!(filled(&samples, View { at_ms: None, offset_ms: -1 }, grid), [Some(6.0), Some(7.0)]);
        assert_eq!(filled(&samples, View { at_ms: Some(2), offset_ms: 2 }, grid), [Some(0.0); 2]);
    }
}
