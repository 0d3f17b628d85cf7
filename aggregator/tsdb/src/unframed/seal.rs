//! Encodes a buffer of unframed samples as chunks.

use super::UnframedBuffer;
use crate::SeriesId;
use crate::chunk::{Chunk, TICK_NS};
use crate::sample_buffer::{Point, SampleBuffer};
use quorate_common::block::{self, BlockError, COLUMNS_MAX, Column};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, SeriesClass};
use std::hash::{DefaultHasher, Hash, Hasher};

/// Rows of one chunk.
const ROWS_MAX: usize = 16_384;
/// Decimal places to try before falling back to float encoding.
const SCALE_MAX: u8 = 4;

impl UnframedBuffer {
    /// Encodes the samples as chunks, grouping series with identical timestamps.
    ///
    /// # Errors
    /// Encoding failed.
    pub fn chunks(&self, node: NodeId) -> Result<Vec<(SeriesClass, Chunk)>, BlockError> {
        // Group by a hash of the timestamps; `pack` handles collisions.
        let mut tracks: Vec<(u64, SeriesId, _)> =
            self.series.iter().map(|(id, track)| (times_hash(&track), id, track)).collect();
        tracks.sort_by_key(|(hash, id, _)| (*hash, *id));
        let mut chunks = Vec::new();
        for some in tracks.chunk_by(|(a, ..), (b, ..)| a == b).flat_map(|alike| alike.chunks(COLUMNS_MAX)) {
            let tracks: Vec<_> = some.iter().map(|(_, id, track)| (*id, track.points().collect())).collect();
            self.pack(node, &tracks, &mut chunks)?;
        }
        Ok(chunks)
    }

    /// Encodes chunks, splitting wherever timestamps differ.
    fn pack(
        &self,
        node: NodeId,
        tracks: &[(SeriesId, Vec<Point>)],
        chunks: &mut Vec<(SeriesClass, Chunk)>,
    ) -> Result<(), BlockError> {
        let is_alike = |(_, a): &(SeriesId, Vec<Point>), (_, b): &(SeriesId, Vec<Point>)| {
            a.iter().map(|(time, _)| time).eq(b.iter().map(|(time, _)| time))
        };
        for alike in tracks.chunk_by(is_alike) {
            let rows = alike.first().map_or(0, |(_, points)| points.len());
            for first in (0..rows).step_by(ROWS_MAX) {
                let part = |(id, points): &(SeriesId, Vec<Point>)| {
                    (*id, points.iter().skip(first).take(ROWS_MAX).copied().collect())
                };
                let tracks: Vec<(SeriesId, Vec<Point>)> = alike.iter().map(part).collect();
                chunks.push((self.class, self.chunk(node, &tracks)?));
            }
        }
        Ok(())
    }

    fn chunk(&self, node: NodeId, tracks: &[(SeriesId, Vec<Point>)]) -> Result<Chunk, BlockError> {
        let (mut series, mut columns) = (Vec::new(), Vec::new());
        for (id, points) in tracks {
            let form = form_of(points);
            series.push((*id, form));
            let cells = points.iter().map(|(_, value)| form.cell(*value)).collect();
            columns.push(Column { form: form.into(), cells, present: Vec::new() });
        }
        let times = tracks.first().into_iter().flat_map(|(_, points)| points);
        let times: Vec<i64> = times.map(|(time, _)| self.at(*time).0.div_euclid(TICK_NS)).collect();
        Ok(Chunk { node, series, block: block::encode(&times, &columns)? })
    }
}

fn times_hash(track: &SampleBuffer) -> u64 {
    let mut hasher = DefaultHasher::new();
    track.points().for_each(|(time, _)| time.hash(&mut hasher));
    hasher.finish()
}

/// Picks an integer or decimal encoding if it is lossless, since those are smaller than floats.
fn form_of(points: &[Point]) -> CellForm {
    let says = |form: &CellForm| {
        points.iter().all(|(_, value)| form.value(form.cell(*value)).to_bits() == value.to_bits())
    };
    let forms = (0..=SCALE_MAX).map(|scale| CellForm::Integer { scale, unit: 1 });
    forms.into_iter().find(says).unwrap_or(CellForm::Float)
}
