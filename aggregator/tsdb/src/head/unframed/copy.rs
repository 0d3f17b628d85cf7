//! A copy of some series' encoded samples, which a query decodes without holding the head's lock.

use super::UnframedBuffer;
use crate::SeriesId;
use crate::block::chunk::TICK_NS;
use crate::head::sample_buffer::decode;
use std::ops::Range;

/// Some series of one buffer.
pub(crate) struct BufferCopy {
    start_ms: i64,
    bytes: Vec<u8>,
    /// The number of samples of each series, and their place in `bytes`.
    series: Vec<(usize, Range<usize>)>,
}

impl BufferCopy {
    pub(super) fn of(buffer: &UnframedBuffer, ids: &[SeriesId]) -> BufferCopy {
        let mut bytes = Vec::new();
        let copy = |id: &SeriesId| {
            let (count, own) = buffer.series.encoded(*id).unwrap_or_default();
            bytes.extend_from_slice(own);
            (count, bytes.len() - own.len()..bytes.len())
        };
        let series = ids.iter().map(copy).collect();
        BufferCopy { start_ms: buffer.span.start().0.div_euclid(TICK_NS), bytes, series }
    }

    /// Appends the samples of the series at a position, with times in milliseconds.
    pub(crate) fn append_to(&self, position: usize, times: &mut Vec<i64>, values: &mut Vec<f64>) {
        let (count, place) = self.series[position].clone();
        let is_valid = decode(&self.bytes[place], count, self.start_ms, times, values).is_some();
        debug_assert!(is_valid, "a buffer holds only what it encoded");
    }
}
