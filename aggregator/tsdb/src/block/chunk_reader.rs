//! Decodes the series of a chunk in any block format.

use crate::SeriesId;
use crate::block::chunk::Chunk;
use quorate_columns::{Reader, is_columnar};
use quorate_common::block::{Block, BlockError};
use quorate_common::model::series::CellForm;

/// A chunk that is ready to decode. After an error, output buffers may have grown by arbitrary values.
pub struct ChunkReader {
    /// Its series, in the order of their columns.
    pub series: Vec<(SeriesId, CellForm)>,
    body: Body,
}

enum Body {
    Columns(Reader<Vec<u8>>),
    /// Format 2, with the time of each row.
    Shared(Block, Vec<i64>),
}

impl ChunkReader {
    /// Parses a chunk's block.
    pub fn open(Chunk { series, block, .. }: Chunk) -> Result<ChunkReader, BlockError> {
        if is_columnar(&block) {
            return Ok(ChunkReader { series, body: Body::Columns(Reader::open(block)?) });
        }
        let block = Block::open(&block)?;
        let times = block.times()?;
        Ok(ChunkReader { series, body: Body::Shared(block, times) })
    }

    /// Whether every series of both chunks is known to have the same times.
    pub fn has_times_of(&self, other: &ChunkReader) -> bool {
        matches!((&self.body, &other.body), (Body::Columns(own), Body::Columns(other)) if own.has_times_of(other))
    }

    /// Appends the time of each row, in milliseconds.
    pub fn times(&self, out: &mut Vec<i64>) -> Result<(), BlockError> {
        match &self.body {
            Body::Columns(reader) => reader.times(out)?,
            Body::Shared(_, times) => out.extend_from_slice(times),
        }
        Ok(())
    }

    /// Appends a series' values. If it lacks some rows, also returns which it has.
    pub fn values(&self, column: usize, out: &mut Vec<f64>) -> Result<Vec<bool>, BlockError> {
        let form = self.form(column)?;
        match &self.body {
            Body::Columns(reader) => reader.values(column, form, out).map(|()| Vec::new()),
            Body::Shared(block, _) => {
                let column = block.column(column)?;
                out.extend(present(&column.cells, &column.present).map(|cell| form.value(cell)));
                Ok(column.present)
            }
        }
    }

    /// Like `values`, for the cells that encode them.
    pub fn cells(&self, column: usize, out: &mut Vec<i64>) -> Result<Vec<bool>, BlockError> {
        match &self.body {
            Body::Columns(reader) => reader.cells(column, self.form(column)?, out).map(|()| Vec::new()),
            Body::Shared(block, _) => {
                let column = block.column(column)?;
                out.extend(present(&column.cells, &column.present));
                Ok(column.present)
            }
        }
    }

    fn form(&self, column: usize) -> Result<CellForm, BlockError> {
        self.series.get(column).map(|(_, form)| *form).ok_or(BlockError::Damaged("no such column"))
    }
}

/// The rows that a series has. An empty `is_present` stands for all.
pub(crate) fn present<'a>(rows: &'a [i64], is_present: &'a [bool]) -> impl Iterator<Item = i64> + 'a {
    rows.iter().enumerate().filter(|(row, _)| is_present.get(*row) != Some(&false)).map(|(_, own)| *own)
}

/// Sorts samples by time. Of those with the same time, the first stays.
pub(crate) fn sort_samples<T: Copy>(times: &mut Vec<i64>, values: &mut Vec<T>) {
    let mut samples: Vec<(i64, T)> = times.drain(..).zip(values.drain(..)).collect();
    samples.sort_by_key(|(time, _)| *time);
    samples.dedup_by_key(|(time, _)| *time);
    times.extend(samples.iter().map(|(time, _)| *time));
    values.extend(samples.iter().map(|(_, value)| *value));
}

/// Whether times rise strictly. Looks at all of them, which lets the compiler vectorise it.
pub(crate) fn is_ascending(times: &[i64]) -> bool {
    let later = times.get(1..).unwrap_or_default();
    times.iter().zip(later).fold(0, |signs, (time, next)| signs | next.wrapping_sub(*time).wrapping_sub(1))
        >= 0
}
