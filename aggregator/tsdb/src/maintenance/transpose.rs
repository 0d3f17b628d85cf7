//! Joins a node's segments into one column per series. Grouping into chunks and compression happen elsewhere.

use crate::block::chunk::TICK_NS;
use crate::head::segment::{ROWS_MAX, Segment, first_rows, rows_of};
use crate::{Column, SeriesId};
use hashlink::DefaultHashBuilder;
use quorate_common::model::series::{CellForm, SeriesClass};
use std::collections::HashMap;
use std::sync::Arc;

/// All rows of some segments, as columns.
#[derive(Debug, Default)]
pub(crate) struct Columns {
    /// When each row was sampled, in milliseconds.
    pub times: Vec<i64>,
    /// In the order in which they were first seen.
    pub series: Vec<Series>,
    slots: HashMap<SeriesId, usize, DefaultHashBuilder>,
}

/// One series' column. It spans the rows from its first sample to its last.
#[derive(Debug)]
pub(crate) struct Series {
    /// The series ID.
    pub id: SeriesId,
    /// The value encoding.
    pub form: CellForm,
    /// The retention class as first seen, since a series belongs to one block per window.
    pub class: SeriesClass,
    /// The row at which `cells` and `present` start.
    pub start: usize,
    /// One cell per row; arbitrary where there is no sample.
    pub cells: Vec<i64>,
    /// Which rows have a sample.
    pub present: Vec<bool>,
    /// Number of samples.
    pub samples: usize,
}

impl Columns {
    /// Joins one node's segments, in order. They must be in memory: see [`Segment::load`].
    pub(crate) fn of(segments: &[Arc<Segment>]) -> Columns {
        let mut columns = Columns::default();
        let rows = segments.iter().map(|segment| segment.frames).sum();
        for segment in segments {
            columns.add(segment, rows);
        }
        columns
    }

    /// Adds a segment. All segments together have at most `rows` rows.
    fn add(&mut self, segment: &Segment, rows: usize) {
        let packed = segment.pack();
        let classes = segment.classes();
        let first = self.times.len();
        let mut buffer = [0; ROWS_MAX];
        for (column, encoded) in segment.columns().zip(packed.columns()) {
            let class = classes.get(column.group as usize).copied();
            let slot = class.and_then(|class| self.slot(&column, class));
            let Some(series) = slot.and_then(|slot| self.series.get_mut(slot)) else { continue };
            let cells = encoded.cells(&mut buffer);

            if series.cells.is_empty() {
                series.start = first;
            }

            if series.start + series.cells.len() == first && encoded.present == first_rows(cells.len()) {
                series.extend(cells, rows);
            } else {
                for (row, cell) in rows_of(encoded.present).zip(cells) {
                    series.put(first + row, *cell);
                }
            }
        }

        self.times.extend(packed.times.iter().map(|at| at.0.div_euclid(TICK_NS)));
    }

    fn slot(&mut self, column: &Column, class: SeriesClass) -> Option<usize> {
        let id = column.id?;
        let form = column.form;
        let slot = *self.slots.entry(id).or_insert(self.series.len());
        if slot == self.series.len() {
            let (cells, present) = Default::default();
            self.series.push(Series { id, form, class, start: 0, cells, present, samples: 0 });
        }
        Some(slot)
    }
}

impl Series {
    /// The sample in a row, if there is one.
    pub(crate) fn cell(&self, row: usize) -> Option<i64> {
        let at = row.checked_sub(self.start)?;
        if self.present.get(at) == Some(&true) { self.cells.get(at).copied() } else { None }
    }

    /// Appends samples in consecutive rows. A series that has samples from the first row on usually has all `rows`.
    fn extend(&mut self, cells: &[i64], rows: usize) {
        if self.start == 0 && self.cells.is_empty() && cells.len() > 1 {
            self.cells.reserve_exact(rows);
            self.present.reserve_exact(rows);
        }
        self.cells.extend_from_slice(cells);
        self.present.resize(self.cells.len(), true);
        self.samples += cells.len();
    }

    /// A series that briefly occupies two indices yields one sample per row.
    #[inline]
    fn put(&mut self, row: usize, cell: i64) {
        if self.cells.is_empty() {
            self.start = row;
        } else if row < self.start {
            self.cells.splice(..0, std::iter::repeat_n(cell, self.start - row));
            self.present.splice(..0, std::iter::repeat_n(false, self.start - row));
            self.start = row;
        }

        let row = row - self.start;
        if row < self.cells.len() {
            return self.fill(row, cell);
        }

        if row > self.cells.len() {
            self.cells.resize(row, self.cells.last().copied().unwrap_or(cell));
            self.present.resize(row, false);
        }

        self.cells.push(cell);
        self.present.push(true);
        self.samples += 1;
    }

    /// Fills an earlier row, for a series that was registered at a new index before its old one was retired.
    fn fill(&mut self, row: usize, cell: i64) {
        if let (Some(old), Some(present @ false)) = (self.cells.get_mut(row), self.present.get_mut(row)) {
            *old = cell;
            *present = true;
            self.samples += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holds_only_the_rows_between_its_samples() {
        let mut columns = Columns::default();
        columns.slot(&Column { id: Some(SeriesId(1)), form: CellForm::COUNT, group: 0 }, SeriesClass::Other);
        let series = &mut columns.series[0];
        for (row, cell) in [(700, 1), (702, 2), (698, 3), (700, 4)] {
            series.put(row, cell);
        }
        let samples: Vec<_> = (0..720).filter_map(|row| Some((row, series.cell(row)?))).collect();
        assert_eq!(samples, [(698, 3), (700, 1), (702, 2)]);
        assert_eq!((series.cells.len(), series.samples), (5, 3));
    }
}
