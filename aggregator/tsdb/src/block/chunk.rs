//! Chunks: up to 64 series of one node in one window.
//!
//! ```text
//!   chunk    node │ series count │ (series ID delta, form) … │ encoded samples
//! ```
//!
//! Chunks are self-describing.

use crate::block::chunk_reader::{ChunkReader, present};
use crate::read::projection::Projection;
use crate::wal::record::write::{put_form, put_numbers};
use crate::wal::record::{Reader, RecordError};
use crate::{Sample, SeriesId};
use quorate_common::block::{BlockError, COLUMNS_MAX};
use quorate_common::cell::varint::{put, unzigzag, zigzag};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::CellForm;
use quorate_common::model::time::WallTime;

/// Chunk timestamps are in milliseconds.
pub(crate) const TICK_NS: i64 = 1_000_000;

/// The encoded samples of up to 64 series of one node.
#[derive(Clone, Debug, PartialEq)]
pub struct Chunk {
    /// The node.
    pub node: NodeId,
    /// Its series, in the order of their columns.
    pub series: Vec<(SeriesId, CellForm)>,
    /// The encoded samples.
    pub block: Vec<u8>,
}

/// Why a chunk cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ChunkError {
    /// The header is corrupt.
    #[error("failed to read the header of a chunk")]
    Head(#[from] RecordError),
    /// The samples are corrupt.
    #[error("failed to read the samples of a chunk")]
    Block(#[from] BlockError),
}

impl Chunk {
    /// Serializes the chunk.
    pub fn write(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.block.len() + 3 * self.series.len() + 16);
        put_numbers(&mut out, [zigzag(self.node.0), self.series.len() as u64]);
        let mut before = 0;
        for (id, form) in &self.series {
            put_id(&mut out, &mut before, *id);
            put_form(&mut out, *form);
        }
        out.extend_from_slice(&self.block);
        out
    }

    /// Parses a chunk.
    ///
    /// # Errors
    /// [`ChunkError`].
    pub fn read(payload: &[u8]) -> Result<Chunk, ChunkError> {
        let (chunk, block) = Chunk::read_header(payload)?;
        Ok(Chunk { block: block.to_vec(), ..chunk })
    }

    /// Parses a chunk without its samples, and returns those as the rest of `payload`.
    ///
    /// # Errors
    /// [`ChunkError`].
    pub fn read_header(payload: &[u8]) -> Result<(Chunk, &[u8]), ChunkError> {
        let mut reader = Reader(payload);
        let node = reader.node()?;
        let count = reader.count()?;
        let mut series = Vec::with_capacity(count.min(COLUMNS_MAX));
        let mut before = 0;
        for _ in 0..count {
            series.push((take_id(&mut reader, &mut before)?, reader.form()?));
        }
        Ok((Chunk { node, series, block: Vec::new() }, reader.0))
    }

    /// The times of its oldest and newest rows, and the number of rows.
    ///
    /// # Errors
    /// The samples are corrupt.
    pub fn bounds(&self) -> Result<(WallTime, WallTime, u64), ChunkError> {
        let mut times = Vec::new();
        ChunkReader::open(self.clone())?.times(&mut times)?;
        let time = |time: Option<&i64>| WallTime(time.copied().unwrap_or_default().saturating_mul(TICK_NS));
        Ok((time(times.iter().min()), time(times.iter().max()), times.len() as u64))
    }

    /// Appends the wanted series' samples from `from` to `to` to their lists.
    ///
    /// # Errors
    /// The samples are corrupt. The lists may be partly filled.
    pub fn samples(
        self,
        wanted: &Projection,
        (from, to): (WallTime, WallTime),
        samples: &mut [Vec<Sample>],
    ) -> Result<(), ChunkError> {
        let reader = ChunkReader::open(self)?;
        let mut times = Vec::new();
        let mut values = Vec::new();
        reader.times(&mut times)?;

        for time in &mut times {
            *time = time.saturating_mul(TICK_NS);
        }

        let rows = times.iter().filter(|time| (from.0..=to.0).contains(time)).count();
        for (column, (id, _)) in reader.series.iter().enumerate() {
            let Some(list) = wanted.list(*id).and_then(|list| samples.get_mut(list)) else { continue };
            let is_present = reader.values(column, &mut values)?;
            let all = present(&times, &is_present).zip(values.drain(..));
            let all = all.map(|(time, value)| Sample { at: WallTime(time), value });
            list.reserve(rows);
            list.extend(all.filter(|sample| from <= sample.at && sample.at <= to));
        }
        Ok(())
    }
}

/// Appends a series ID as a delta from the previous one.
pub(crate) fn put_id(out: &mut Vec<u8>, before: &mut i64, id: SeriesId) {
    put(out, zigzag(i64::from(id.0) - *before));
    *before = id.0.into();
}

/// Reads what [`put_id`] wrote.
///
/// # Errors
/// The ID is truncated or out of range.
pub(crate) fn take_id(reader: &mut Reader<'_>, before: &mut i64) -> Result<SeriesId, RecordError> {
    let id = before.checked_add(unzigzag(reader.number()?));
    let id = id.and_then(|id| u32::try_from(id).ok()).ok_or(RecordError::Range("a series"))?;
    *before = id.into();
    Ok(SeriesId(id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::block::{self, Column};
    use quorate_common::cell::Form;
    use quorate_common::rng::{Rng, SeededRng};

    fn chunk() -> Chunk {
        let column = |cells: [i64; 3], present| Column { form: Form::Integer, cells: cells.into(), present };
        let columns = [column([1, 2, 3], Vec::new()), column([7, 0, 9], vec![true, false, true])];
        let block = block::encode(&[1_000, 2_000, 3_000], &columns).unwrap();
        let form = CellForm::Integer { scale: 1, unit: 1 };
        let series = vec![(SeriesId(u32::MAX), form), (SeriesId(2), form)];
        Chunk { node: NodeId(-5), series, block }
    }

    #[test]
    fn chunk_round_trips() {
        let bytes = chunk().write();
        let read = Chunk::read(&bytes).unwrap();
        assert_eq!(read, chunk());
        assert_eq!(read.bounds().unwrap(), (WallTime(1_000_000_000), WallTime(3_000_000_000), 3));
        let mut lists = vec![Vec::new(), Vec::new()];
        let wanted = Projection::from_iter([3, 2].map(SeriesId));
        let second = 1_000_000_000;
        read.samples(&wanted, (WallTime(0), WallTime(3 * second)), &mut lists).unwrap();
        let sample = |at, value| Sample { at: WallTime(at * second), value };
        assert_eq!(lists, [vec![], vec![sample(1, 0.7), sample(3, 0.9)]]);
    }

    #[test]
    fn corruption_never_panics() {
        let (mut rng, chunk) = (SeededRng::new(1), chunk().write());
        let mut refused = 0;
        for _ in 0..5_000 {
            let mut damaged = chunk.clone();
            damaged[rng.below(chunk.len() as u64) as usize] ^= 1 << rng.below(8);
            refused += usize::from(Chunk::read(&damaged).and_then(|chunk| chunk.bounds()).is_err());
        }
        assert!(refused > 2_000, "{refused}");
    }
}
