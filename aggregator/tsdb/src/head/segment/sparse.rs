//! Reads a few columns from a frame's cells without decoding the others.
//!
//! The cells are pairs of varints: an index gap and a change. A *checkpoint* gives the offset of a pair and the index
//! that its gap counts from, so a reader can start there.

use quorate_common::cell::{Index, varint};
use quorate_common::model::series::CellForm;

/// Bytes of cells between checkpoints.
const STRIDE: usize = 128;

/// A wanted column during a read.
#[derive(Debug)]
pub(crate) struct Cursor {
    /// Its index in the session.
    pub index: usize,
    /// Its group.
    pub group: usize,
    /// Its value encoding.
    pub form: CellForm,
    /// Its output list.
    pub list: usize,
    /// Its cell after the frames read so far.
    pub cell: i64,
    /// It is registered and not retired.
    pub is_live: bool,
}

/// Appends the checkpoints of `cells`, for which the decoder reported `changed`. Counting varints is then enough, which
/// is much faster than parsing them. Appends nothing if `changed` also lists indices that the frame does not mention.
pub(crate) fn put_checkpoints(out: &mut Vec<u8>, cells: &[u8], changed: &[(Index, i64)]) {
    let ends = |bytes: &[u8]| usize::from(bytes.iter().map(|byte| !byte >> 7).sum::<u8>());
    let start = out.len();
    let mut offset = 0;
    let mut varints = 0;
    while let Some(stride) = cells.get(offset..offset + STRIDE) {
        varints += ends(stride);
        offset += STRIDE;
        while let Some(&byte) = cells.get(offset) {
            offset += 1;
            varints += usize::from(byte < 0x80);
            if byte < 0x80 && varints % 2 == 0 {
                break;
            }
        }
        let Some((index, _)) = changed.get((varints / 2).wrapping_sub(1)) else { break };
        out.extend_from_slice(&((u64::from(*index) + 1) << 32 | offset as u64).to_le_bytes());
    }

    varints += cells.get(offset..).unwrap_or_default().chunks(STRIDE).map(ends).sum::<usize>();
    if varints != 2 * changed.len() {
        out.truncate(start);
    }
}

/// Applies a frame's changes to `cursors`, which ascend by index. Stops at an invalid varint.
pub(crate) fn apply(cells: &[u8], checkpoints: &[u8], cursors: &mut [Cursor]) {
    let checkpoints = checkpoints.as_chunks().0.iter().map(|bytes| u64::from_le_bytes(*bytes));
    let mut checkpoints = checkpoints.map(|both| (both >> 32, both as u32 as usize)).peekable();
    let mut rest = cells;
    let mut next = 0;
    for cursor in cursors {
        let wanted = cursor.index as u64;
        while let Some((from, offset)) = checkpoints.next_if(|(from, _)| *from <= wanted) {
            if from > next {
                rest = cells.get(offset..).unwrap_or_default();
                next = from;
            }
        }

        while next <= wanted {
            let mut ahead = rest;
            let Ok(gap) = varint::take(&mut ahead) else { return };
            let index = next.saturating_add(gap);
            if index > wanted {
                break;
            } else if index < wanted {
                ahead = after_varint(ahead);
            } else {
                let Ok(change) = varint::take(&mut ahead) else { return };
                cursor.cell = match cursor.form {
                    CellForm::Integer { .. } => cursor.cell.wrapping_add(varint::unzigzag(change)),
                    CellForm::Float => cursor.cell ^ change.reverse_bits().cast_signed(),
                };
            }

            rest = ahead;
            next = index + 1;
        }
    }
}

/// Skips a varint, without a branch on its length if that is at most 8.
#[inline]
fn after_varint(bytes: &[u8]) -> &[u8] {
    let ends = bytes.first_chunk().map_or(0, |word| !u64::from_le_bytes(*word) & 0x8080_8080_8080_8080);
    let last = match ends {
        0 => bytes.iter().position(|byte| *byte < 0x80).unwrap_or(bytes.len()),
        _ => ends.trailing_zeros() as usize / 8,
    };
    bytes.get(last + 1..).unwrap_or_default()
}
