//! A sample window: series that are sampled together, one row per timestamp, covering the rules' range.
//!
//! ```text
//!              m   n   o
//!    10:00:15  4   7   1   ← the first of the range
//!    10:00:30  5   7   2
//!    10:00:45  6   8   ·   ← the newest; `o` is irregular
//! ```
//!
//! Rates come from the first and the newest row, with the extrapolation computed once for all columns. An irregular
//! column, with a missing sample or a counter reset, is evaluated sample by sample as in the PromQL evaluator.

use super::plan::{Keep, Retention};
use crate::eval::age;
use quorate_promql::cell::{ABSENT, is_absent, is_stale};
use quorate_promql::{Sample, SampleExtent, SeriesReduction};
use quorate_query::tsdb_source::plain;
use std::collections::VecDeque;

/// A window of samples for series that are sampled together.
#[derive(Debug)]
pub(crate) struct SampleWindow {
    retention: Retention,
    times: VecDeque<i64>,
    /// Row by row.
    values: VecDeque<f64>,
    /// The number of irregularities in each column.
    odd: Box<[u32]>,
    /// Their total.
    odd_total: usize,
}

/// The rows of a window in a time range.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    window: &'a SampleWindow,
    from: usize,
    to: usize,
    end_ms: i64,
    extent: Option<SampleExtent>,
}

impl SampleWindow {
    /// Builds a window for evaluations from `at_ms` on, from the stored samples of each column.
    pub(crate) fn read(
        retention: Retention,
        lists: &[Vec<quorate_tsdb::Sample>],
        at_ms: i64,
    ) -> SampleWindow {
        let times = VecDeque::new();
        let values = VecDeque::new();
        let odd = vec![0; lists.len()].into();
        let mut window = SampleWindow { retention, times, values, odd, odd_total: 0 };
        if retention.keep != Keep::Newest {
            window.reserve(lists.iter().map(Vec::len).max().unwrap_or_default());
        }

        let mut rests: Vec<&[quorate_tsdb::Sample]> = lists.iter().map(Vec::as_slice).collect();
        let mut row = Vec::with_capacity(lists.len());

        // Usually all series have the same timestamps.
        while let Some(at) = rests.iter().filter_map(|rest| Some(rest.first()?.at)).min() {
            let row_ms = at.as_millis();
            row.clear();

            row.extend(rests.iter_mut().map(|rest| {
                let mut value = ABSENT;
                while let Some((next, later)) =
                    rest.split_first().filter(|(it, _)| it.at.as_millis() == row_ms)
                {
                    value = plain(next.value);
                    *rest = later;
                }
                value
            }));

            window.push((row_ms, &row), at_ms);
        }
        window
    }

    /// Appends a row for evaluations from `at_ms` on. Returns false, and ignores it, if it is no newer than the last.
    pub(crate) fn push(&mut self, (row_ms, row): (i64, &[f64]), at_ms: i64) -> bool {
        if self.times.back().is_some_and(|last| *last >= row_ms) {
            return false;
        }

        if self.values.len() + row.len() > self.values.capacity() {
            // Doubling would waste up to half of the memory limit.
            self.reserve(self.times.len() / 8 + 1);
        }

        let mut before = self.values.range(self.values.len().saturating_sub(row.len())..);
        for (odd, value) in self.odd.iter_mut().zip(row) {
            let is_reset = before.next().is_some_and(|before| is_reset(self.retention.keep, *before, *value));
            if is_reset || is_hole(*value) {
                *odd += 1;
                self.odd_total += 1;
            }
        }

        self.times.push_back(row_ms);
        self.values.extend(row);
        self.expire(at_ms);
        true
    }

    fn reserve(&mut self, rows: usize) {
        self.times.reserve_exact(rows);
        self.values.reserve_exact(rows * self.odd.len());
    }

    /// Drops the rows that evaluations from `at_ms` on do not need.
    pub(crate) fn expire(&mut self, at_ms: i64) {
        let start_ms = at_ms.saturating_sub(self.retention.back_ms);

        // An instant selector needs two rows: the newest for the value, and both for the interval.
        let is_behind = |window: &SampleWindow| {
            let has_third = || window.times.get(2).is_some_and(|third| *third <= at_ms);
            window.retention.keep == Keep::Newest && window.odd_total == 0 && has_third()
        };
        while self.times.front().is_some_and(|first| *first <= start_ms) || is_behind(self) {
            self.pop();
        }

        if self.times.capacity() > 4 * self.times.len() + 4 {
            self.times.shrink_to_fit();
            self.values.shrink_to_fit();
        }
    }

    fn pop(&mut self) {
        let width = self.odd.len();
        if self.odd_total > 0 {
            let mut after = self.values.iter().skip(width);
            for (odd, gone) in self.odd.iter_mut().zip(&self.values) {
                let is_reset = after.next().is_some_and(|after| is_reset(self.retention.keep, *gone, *after));
                if is_reset || is_hole(*gone) {
                    *odd -= 1;
                    self.odd_total -= 1;
                }
            }
        }

        self.times.pop_front();
        self.values.drain(..width);
    }

    /// Whether it has no rows.
    pub(crate) fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// The memory that it points to.
    pub(crate) fn bytes(&self) -> usize {
        let cells = self.times.capacity() + self.values.capacity();
        cells * size_of::<f64>() + size_of_val(&*self.odd)
    }

    /// The rows after `start_ms`, up to and including `end_ms`.
    pub(crate) fn view(&self, (start_ms, end_ms): (i64, i64)) -> View<'_> {
        let from = self.times.partition_point(|at_ms| *at_ms <= start_ms);
        let to = self.times.partition_point(|at_ms| *at_ms <= end_ms).max(from);
        let ends = self.times.get(from).zip(self.times.get(to.wrapping_sub(1)));
        let extent =
            ends.and_then(|(first, last)| SampleExtent::new((*first, *last), to - from, (start_ms, end_ms)));
        View { window: self, from, to, end_ms, extent }
    }
}

impl View<'_> {
    /// The number of rows.
    pub(crate) fn rows(&self) -> usize {
        self.to - self.from
    }

    /// Whether a column has a sample or a staleness marker.
    pub(crate) fn has_samples(&self, column: usize) -> bool {
        self.rows() > 0 && (self.is_regular(column) || self.samples(column).next_back().is_some())
    }

    /// A column's value under a reduction whose range is this view's.
    #[inline]
    pub(crate) fn reduce(&self, column: usize, reduction: SeriesReduction) -> f64 {
        match reduction {
            _ if self.rows() == 0 => ABSENT,
            SeriesReduction::Newest if self.is_regular(column) => self.value(self.to - 1, column),
            SeriesReduction::Growth { .. } if self.is_regular(column) => {
                let ends = (self.value(self.from, column), self.value(self.to - 1, column));
                self.extent.map_or(ABSENT, |extent| reduction.growth(ends, extent))
            }
            _ => reduction.apply(&self.to_vec(column), self.end_ms),
        }
    }

    /// The age of a column's newest sample; see [`age`].
    pub(crate) fn age(&self, column: usize) -> Option<f64> {
        let mut newest = self.samples(column).rev();
        match (newest.next()?, newest.next()) {
            (last, Some(before)) => age(&[before, last], self.end_ms),
            (last, None) => age(&[last], self.end_ms),
        }
    }

    /// A column's samples.
    pub(crate) fn to_vec(self, column: usize) -> Vec<Sample> {
        let mut samples = Vec::with_capacity(self.rows());
        samples.extend(self.samples(column));
        samples
    }

    fn samples(&self, column: usize) -> impl DoubleEndedIterator<Item = Sample> {
        let rows = (self.from..self.to).zip(self.window.times.range(self.from..self.to));
        let samples = rows.map(move |(row, at_ms)| Sample { at_ms: *at_ms, value: self.value(row, column) });
        samples.filter(|sample| !is_absent(sample.value))
    }

    #[inline]
    fn is_regular(&self, column: usize) -> bool {
        self.window.odd_total == 0 || self.window.odd.get(column) == Some(&0)
    }

    #[inline]
    fn value(&self, row: usize, column: usize) -> f64 {
        self.window.values.get(row * self.window.odd.len() + column).copied().unwrap_or(ABSENT)
    }
}

fn is_hole(value: f64) -> bool {
    value.is_nan() && (is_absent(value) || is_stale(value))
}

fn is_reset(keep: Keep, before: f64, after: f64) -> bool {
    keep == Keep::Counter && after < before
}
