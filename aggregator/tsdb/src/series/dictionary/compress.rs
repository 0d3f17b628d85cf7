//! Compresses dictionary records in groups, since series names are repetitive.
//!
//! ```text
//!   records ─→ pieces of up to 256 KiB ─→ zstd ─→ one record each
//! ```
//!
//! Corruption loses one piece, which the dictionary's second copy covers. Small inputs are not compressed.

use crate::wal::buffer::each;
use quorate_common::compress::{UnpackError, pack, unpack};
use quorate_common::model::label::{LABEL_BYTES_MAX, LABELS_MAX};
use std::io;

/// The record kind of a compressed piece.
pub(crate) const PACKED: u8 = 12;
/// Smaller inputs are not compressed.
const LEAST_BYTES: usize = 4 << 10;
/// Target size of a piece before compression.
pub(crate) const PIECE_BYTES: usize = 256 << 10;
/// Decompression limit. A piece exceeds its target size only if it is a single record, at most the largest series.
const PIECE_BYTES_MAX: usize = 2 * (LABELS_MAX + 1) * LABEL_BYTES_MAX + PIECE_BYTES;
/// Kind and length.
const HEAD_BYTES: usize = 5;

/// Compresses records. Returns the kind and payload of each resulting record.
///
/// # Errors
/// Compression failed.
pub(crate) fn packed(records: &[u8]) -> io::Result<Vec<(u8, Vec<u8>)>> {
    if records.len() < LEAST_BYTES {
        return Ok(each(records).map(|(kind, payload)| (kind, payload.to_vec())).collect());
    }
    pieces(records).map(|piece| Ok((PACKED, pack(piece)?))).collect()
}

/// Decompresses a piece into its records.
///
/// # Errors
/// The piece is corrupt.
pub(crate) fn unpacked(payload: &[u8]) -> Result<Vec<u8>, UnpackError> {
    unpack(payload, PIECE_BYTES_MAX)
}

/// Splits records into pieces at record boundaries.
fn pieces(mut records: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let mut ends = each(records).scan(0, |end, (_, payload)| {
            *end += HEAD_BYTES + payload.len();
            Some(*end)
        });
        let first = ends.next().unwrap_or(records.len());
        let end = ends.take_while(|end| *end <= PIECE_BYTES).last().unwrap_or(first);
        let (piece, rest) = records.split_at_checked(end)?;
        records = rest;
        (!piece.is_empty()).then_some(piece)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SeriesId;
    use crate::wal::buffer::frame;
    use crate::wal::record::Record;
    use quorate_common::model::node::NodeId;

    fn records(count: u32) -> Vec<u8> {
        let mut out = Vec::new();
        let one = |id| Record::Forgotten { node: NodeId(i64::from(id) << 40), next: SeriesId(id) };
        (0..count).for_each(|id| frame(&mut out, &one(id)));
        out
    }

    #[test]
    fn round_trips_and_skips_small_inputs() {
        let few = packed(&records(3)).unwrap();
        assert_eq!(few.iter().map(|(kind, _)| *kind).collect::<Vec<_>>(), [10, 10, 10]);
        let many = records(60_000);
        let pieces = packed(&many).unwrap();
        assert!(pieces.len() == many.len().div_ceil(PIECE_BYTES), "{} pieces", pieces.len());
        let back: Vec<u8> = pieces.iter().flat_map(|(_, piece)| unpacked(piece).unwrap()).collect();
        assert!(back == many, "whole records in their order");
        assert!(pieces.iter().map(|(_, piece)| piece.len()).sum::<usize>() < many.len() / 2);
        assert!(unpacked(&pieces[0].1[1..]).is_err());
        assert_eq!(packed(&[]).unwrap(), []);
    }
}
