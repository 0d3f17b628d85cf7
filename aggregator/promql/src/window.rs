//! Range vectors: for each series, one window per step, advanced over its samples in one pass.

use crate::cell::{clean, is_histogram, is_stale};
use crate::grid::Grid;
use crate::labels::LabelSet;
use crate::select::View;
use crate::source::{Run, Sample};

/// One series of a range vector, as it was read.
#[derive(Debug)]
pub(crate) struct Range {
    /// Its labels.
    pub labels: LabelSet,
    /// Whether its metric name is dropped at the end of the query.
    pub drops_name: bool,
    /// Its samples, including staleness markers.
    pub run: Run,
}

/// One series' samples in columns, without staleness markers. Reused across series.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    /// Times in order, milliseconds.
    pub times: Vec<i64>,
    /// Values, native histograms among them.
    pub values: Vec<f64>,
    /// Whether native histograms are among the values.
    pub has_histograms: bool,
}

impl Samples {
    /// Replaces the contents with `run`.
    pub(crate) fn load(&mut self, run: &[Sample]) -> &Samples {
        self.clear();
        for sample in run.iter().filter(|sample| !is_stale(sample.value)) {
            self.push(sample.at_ms, clean(sample.value));
        }
        self
    }

    /// Removes all samples.
    pub(crate) fn clear(&mut self) {
        self.times.clear();
        self.values.clear();
        self.has_histograms = false;
    }

    /// Adds a sample.
    #[inline]
    pub(crate) fn push(&mut self, at_ms: i64, value: f64) {
        self.has_histograms |= is_histogram(value);
        self.times.push(at_ms);
        self.values.push(value);
    }
}

/// Borrowed [`Samples`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Columns<'a> {
    pub times: &'a [i64],
    pub values: &'a [f64],
    pub has_histograms: bool,
}

impl<'a> From<&'a Samples> for Columns<'a> {
    fn from(Samples { times, values, has_histograms }: &'a Samples) -> Columns<'a> {
        Columns { times, values, has_histograms: *has_histograms }
    }
}

/// A position among sorted samples that only advances, usually by as much as the last time.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    position: usize,
    stride: usize,
}

impl Cursor {
    /// Advances to the first of `count` positions that is not before some time, and returns it.
    #[inline]
    pub(crate) fn pass(&mut self, count: usize, is_before: impl Fn(usize) -> bool) -> usize {
        let mut position = (self.position + self.stride).min(count);
        while position > self.position && !is_before(position - 1) {
            position -= 1;
        }
        while position < count && is_before(position) {
            position += 1;
        }
        *self = Cursor { position, stride: position - self.position };
        position
    }
}

/// A range vector.
#[derive(Debug)]
pub(crate) struct Ranges {
    /// Its series.
    pub series: Vec<Range>,
    /// Where the ranges end.
    pub view: View,
    /// The range length.
    pub range_ms: i64,
}

/// The samples of one series in one range.
#[derive(Debug, Clone, Copy)]
pub struct Window<'a> {
    /// Times in order, milliseconds.
    pub times: &'a [i64],
    /// The value at each time.
    pub values: &'a [f64],
    /// The values of the series before the window.
    pub before: &'a [f64],
    /// How many samples of the series are before the window.
    pub from: usize,
    /// The start of the range, exclusive.
    pub start_ms: i64,
    /// The end of the range, inclusive.
    pub end_ms: i64,
    /// The step index.
    pub step: usize,
    /// The time of the step.
    pub step_at_ms: i64,
    /// How many native histograms were in the range.
    pub histograms: usize,
}

impl<'a> Window<'a> {
    /// A window over all the given samples, with a range from `start_ms` to `end_ms`.
    pub fn whole(times: &'a [i64], values: &'a [f64], (start_ms, end_ms): (i64, i64)) -> Window<'a> {
        let before = &[][..];
        let from = 0;
        Window { times, values, before, from, start_ms, end_ms, step: 0, step_at_ms: end_ms, histograms: 0 }
    }
}

impl Ranges {
    /// Calls `each` with the window of every step that has samples. Stops at the first error.
    pub(crate) fn sweep<'a, E>(
        &self,
        series: impl Into<Columns<'a>>,
        grid: Grid,
        mut each: impl FnMut(Window<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let series = series.into();
        let mut first = Cursor::default();
        let mut last = Cursor::default();
        for (step, step_at_ms) in grid.times().enumerate() {
            let end_ms = self.view.from(step_at_ms);
            let start_ms = end_ms.saturating_sub(self.range_ms);
            let to = last.pass(series.times.len(), |at| series.times[at] <= end_ms);
            let from = first.pass(series.times.len(), |at| series.times[at] <= start_ms);
            let (before, rest) = series.values.split_at(from.min(series.values.len()));
            let (Some(times), Some(values)) =
                (series.times.get(from..to), rest.get(..to.saturating_sub(from)))
            else {
                continue;
            };

            if !times.is_empty() {
                let histograms = match series.has_histograms {
                    true => values.iter().filter(|value| is_histogram(**value)).count(),
                    false => 0,
                };
                each(Window { times, values, before, from, start_ms, end_ms, step, step_at_ms, histograms })?;
            }
        }
        Ok(())
    }
}

/// Scratch space for the floats of a window that also has histograms.
#[derive(Debug, Default)]
pub(crate) struct Floats {
    times: Vec<i64>,
    values: Vec<f64>,
}

impl Floats {
    /// The window without its histograms.
    pub(crate) fn of<'a>(&'a mut self, window: Window<'a>) -> Window<'a> {
        if window.histograms == 0 {
            return window;
        }
        self.times.clear();
        self.values.clear();
        for (at, value) in window.times.iter().zip(window.values).filter(|(_, value)| !is_histogram(**value))
        {
            self.times.push(*at);
            self.values.push(*value);
        }
        Window { times: &self.times, values: &self.values, ..window }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_left_open() {
        let mut samples = Samples::default();
        (0..4).for_each(|at| samples.push(at * 10, at as f64));
        let ranges = Ranges { series: Vec::new(), view: View { at_ms: None, offset_ms: 0 }, range_ms: 10 };
        let mut seen = Vec::new();
        let grid = Grid { start_ms: 0, step_ms: 5, count: 4 };
        let swept = ranges.sweep(&samples, grid, |window| {
            seen.push((window.step, window.values.to_vec()));
            if window.step < 4 { Ok(()) } else { Err(()) }
        });
        assert_eq!(swept, Ok(()));
        assert_eq!(ranges.sweep(&samples, grid, |_| Err("stopped")), Err("stopped"));
        assert_eq!(seen, [(0, vec![0.0]), (1, vec![0.0]), (2, vec![1.0]), (3, vec![1.0])]);
    }
}
