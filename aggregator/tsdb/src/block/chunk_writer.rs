//! Packs one node's series into chunks. Series with identical timestamps share a chunk and its time column.

use crate::SeriesId;
use crate::block::chunk::Chunk;
use quorate_columns::Writer;
use quorate_common::block::{self, BlockError, COLUMNS_MAX, Column};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::CellForm;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Rows per chunk, chosen so that 64 columns always fit a record.
pub(crate) const ROWS_MAX: usize = 16_384;
/// Shorter columns may be smaller when they are compressed together, in format 2.
pub(crate) const LONG_ROWS_MIN: usize = 200;
/// Shorter ones do not repay a column's table.
pub(crate) const CODED_ROWS_MIN: usize = 24;
/// A chunk is read whole for its checksum, so it ends at this size, unless its times would take too large a share.
const BYTES_TARGET: usize = 16 << 10;
const BYTES_PER_TIME_BYTE: usize = 24;
/// Above this many buffered timestamps and cells, all unfinished chunks are finished.
const BUFFERED_MAX: usize = 2 << 20;

/// Collects series and yields chunks.
pub(crate) struct ChunkWriter {
    node: NodeId,
    /// By a digest of their times.
    open: BTreeMap<[i64; 3], Open>,
    buffered: usize,
    done: Vec<Chunk>,
}

/// An unfinished chunk.
struct Open {
    times: Vec<i64>,
    series: Vec<(SeriesId, CellForm)>,
    columns: Columns,
}

enum Columns {
    Long(Writer),
    Short(Vec<Column>),
}

impl ChunkWriter {
    /// Starts without series.
    pub(crate) fn new(node: NodeId) -> ChunkWriter {
        ChunkWriter { node, open: BTreeMap::new(), buffered: 0, done: Vec::new() }
    }

    /// Adds a series with one cell per time, in milliseconds.
    pub(crate) fn push(
        &mut self,
        series: (SeriesId, CellForm),
        times: &[i64],
        cells: &[i64],
    ) -> Result<(), BlockError> {
        for (times, cells) in times.chunks(ROWS_MAX).zip(cells.chunks(ROWS_MAX)) {
            let digest =
                [times[0], times.len() as i64, times.iter().fold(0, |sum, time| time.wrapping_add(sum))];
            let open = match self.open.entry(digest) {
                Entry::Vacant(place) => {
                    self.buffered += times.len();
                    place.insert(Open::new(times)?)
                }
                Entry::Occupied(place) => place.into_mut(),
            };
            if open.times != times {
                self.done.extend(std::mem::replace(open, Open::new(times)?).finish(self.node)?);
            }

            self.buffered += if times.len() < LONG_ROWS_MIN { times.len() } else { 0 };
            if open.push(series, cells)? {
                self.buffered -=
                    if times.len() < LONG_ROWS_MIN { times.len() * open.series.len() } else { 0 };
                self.done.extend(open.finish(self.node)?);
            }
        }
        if self.buffered > BUFFERED_MAX { self.flush() } else { Ok(()) }
    }

    /// Returns all chunks.
    pub(crate) fn finish(mut self) -> Result<Vec<Chunk>, BlockError> {
        self.flush()?;
        Ok(self.done)
    }

    /// Finishes all unfinished chunks.
    pub(crate) fn flush(&mut self) -> Result<(), BlockError> {
        self.buffered = 0;
        for mut open in std::mem::take(&mut self.open).into_values() {
            self.done.extend(open.finish(self.node)?);
        }
        Ok(())
    }
}

impl Open {
    fn new(times: &[i64]) -> Result<Open, BlockError> {
        let is_short = times.len() < LONG_ROWS_MIN;
        let columns = if is_short { Columns::Short(Vec::new()) } else { Columns::Long(Writer::new(times)?) };
        Ok(Open { times: times.to_vec(), series: Vec::new(), columns })
    }

    /// Returns whether the chunk is full.
    fn push(&mut self, (id, form): (SeriesId, CellForm), cells: &[i64]) -> Result<bool, BlockError> {
        self.series.push((id, form));
        let is_large = match &mut self.columns {
            Columns::Long(writer) => {
                writer.push(form, cells)?;
                let (times, columns) = writer.bytes();
                columns >= BYTES_TARGET.max(times * BYTES_PER_TIME_BYTE)
            }
            Columns::Short(columns) => {
                columns.push(Column { form: form.into(), cells: cells.to_vec(), present: Vec::new() });
                false
            }
        };
        Ok(is_large || self.series.len() == COLUMNS_MAX)
    }

    /// Returns the series so far as a chunk, and continues with the same times.
    fn finish(&mut self, node: NodeId) -> Result<Option<Chunk>, BlockError> {
        if self.series.is_empty() {
            return Ok(None);
        }
        let block = match &mut self.columns {
            Columns::Long(writer) => writer.finish(),
            Columns::Short(columns) => encode_short(&self.times, &self.series, &std::mem::take(columns))?,
        };
        Ok(Some(Chunk { node, series: std::mem::take(&mut self.series), block }))
    }
}

/// Takes the smaller format. Separate columns win a near tie, because they are faster to read.
fn encode_short(
    times: &[i64],
    series: &[(SeriesId, CellForm)],
    columns: &[Column],
) -> Result<Vec<u8>, BlockError> {
    let shared = block::encode(times, columns)?;
    if times.len() < CODED_ROWS_MIN {
        return Ok(shared);
    }
    let mut writer = Writer::new(times)?;
    series.iter().zip(columns).try_for_each(|((_, form), column)| writer.push(*form, &column.cells))?;
    let separate = writer.finish();
    Ok(if separate.len() <= shared.len() + shared.len() / 16 { separate } else { shared })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block::chunk_reader::ChunkReader;
    use quorate_common::rng::{Rng, SeededRng};

    #[test]
    fn series_keep_their_own_times_and_share_chunks() {
        let steady: Vec<i64> = (0..3_600).map(|row| row * 1_000).collect();
        // The same first time, length and sum.
        let mut skewed = steady.clone();
        (skewed[5], skewed[6]) = (skewed[5] + 1, skewed[6] - 1);
        let long: Vec<i64> = (0..ROWS_MAX as i64 + 9).collect();
        let mut kinds = vec![&steady[..]; 20];
        kinds.extend([&skewed[..], &steady[..7], &long, &steady, &steady[..7], &[]]);
        let (mut rng, mut writer, mut expect) =
            (SeededRng::new(1), ChunkWriter::new(NodeId(1)), BTreeMap::new());
        for (id, times) in (0..).map(SeriesId).zip(kinds) {
            let cells: Vec<i64> = times.iter().map(|_| rng.below(256).cast_signed()).collect();
            writer.push((id, CellForm::COUNT), times, &cells).unwrap();
            expect.extend((!times.is_empty()).then(|| (id, (times.to_vec(), cells))));
        }
        let (mut found, mut widths) = (BTreeMap::<_, (Vec<i64>, Vec<i64>)>::new(), Vec::new());
        for chunk in writer.finish().unwrap() {
            let reader = ChunkReader::open(chunk).unwrap();
            widths.push(reader.series.len());
            for (column, (id, _)) in reader.series.iter().enumerate() {
                let (times, cells) = found.entry(*id).or_default();
                reader.times(times).unwrap();
                reader.cells(column, cells).unwrap();
            }
        }
        assert!(found == expect);
        assert_eq!(widths, [5, 5, 5, 5, 1, 1, 2, 1, 1]);
    }
}
