//! The encoding of one column of a packed segment. It favours speed over size, and never outlives the process.
//!
//! ```text
//!   tag │ rows with a sample │ first cell │ nonzero deltas │ shift │ deltas, `width` bytes each
//!         └ if PARTIAL                      └ if SPARSE      └─────── if width > 0 ───────────┘
//! ```

use quorate_common::cell::varint;

/// Sets of rows are the bits of a `u64`.
pub(crate) const ROWS_MAX: usize = 64;

/// The parts of a tag. A column without samples is a single zero.
const WIDTH: u8 = 0x0f;
const SAMPLED: u8 = 0x10;
const PARTIAL: u8 = 0x20;
const SPARSE: u8 = 0x40;

/// Room to access every delta as 8 bytes.
type Padded = [u8; 8 * ROWS_MAX];

/// The set of the first `count` rows.
pub(crate) fn first_rows(count: usize) -> u64 {
    if count < ROWS_MAX { (1 << count) - 1 } else { u64::MAX }
}

/// The rows of a set, ascending.
pub(crate) fn rows_of(mut set: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let row = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(row)
    })
}

/// Appends a column that has one of `cells` for each row in `present`, out of `all` rows.
pub(crate) fn put(out: &mut Vec<u8>, present: u64, all: u64, cells: &[i64]) {
    let Some((first, later)) = cells.split_first() else { return out.push(0) };
    let deltas = || later.iter().zip(cells).map(|(cell, before)| cell.wrapping_sub(*before));
    let tag_at = out.len();
    let bits = deltas().fold(0, |bits, delta| bits | delta);
    let mut tag = SAMPLED;
    out.push(0);

    if present != all {
        tag |= PARTIAL;
        out.extend_from_slice(&present.to_le_bytes());
    }

    varint::put(out, varint::zigzag(*first));
    if bits != 0 {
        let shift = bits.trailing_zeros();
        let numbers = || deltas().map(|delta| varint::zigzag(delta >> shift));
        let width = (numbers().fold(1, |bits, number| bits | number).ilog2() / 8 + 1) as usize;
        let is_sparse = deltas().filter(|delta| *delta == 0).count() * width > 8;
        if is_sparse {
            tag |= SPARSE;
            let nonzero = deltas().rev().fold(0, |set: u64, delta| set << 1 | u64::from(delta != 0));
            out.extend_from_slice(&nonzero.to_le_bytes());
        }

        let mut padded: Padded = [0; 8 * ROWS_MAX];
        let mut length: usize = 0;
        for number in numbers() {
            let Some(place) = padded.get_mut(length..length + 8) else { break };
            place.copy_from_slice(&number.to_le_bytes());
            length += width * usize::from(number != 0 || !is_sparse);
        }

        tag |= width as u8;
        out.push(shift as u8);
        out.extend_from_slice(padded.get(..length).unwrap_or_default());
    }

    if let Some(place) = out.get_mut(tag_at) {
        *place = tag;
    }
}

/// An encoded column.
#[derive(Debug, Default)]
pub(crate) struct Encoded<'a> {
    /// The rows that have a sample.
    pub present: u64,
    first: i64,
    /// Which deltas are stored. The others are zero.
    stored: u64,
    shift: u32,
    width: usize,
    deltas: &'a [u8],
}

impl<'a> Encoded<'a> {
    /// Takes a column off the front of `bytes`; `None` at their end.
    pub(crate) fn take(bytes: &mut &'a [u8], all: u64) -> Option<Encoded<'a>> {
        let tag = *bytes.split_off_first()?;
        if tag & SAMPLED == 0 {
            return Some(Encoded::default());
        }

        let present = if tag & PARTIAL == 0 { all } else { take_set(bytes)? };
        let first = varint::unzigzag(varint::take(bytes).ok()?);
        let width = usize::from(tag & WIDTH);
        if width == 0 {
            return Some(Encoded { present, first, ..Encoded::default() });
        }

        let every = first_rows(present.count_ones() as usize) >> 1;
        let stored = if tag & SPARSE == 0 { every } else { take_set(bytes)? };
        let shift = u32::from(*bytes.split_off_first()?);
        let deltas = bytes.split_off(..stored.count_ones() as usize * width)?;
        Some(Encoded { present, first, stored, shift, width, deltas })
    }

    /// Decodes one cell for each row that has a sample.
    pub(crate) fn cells<'b>(&self, buffer: &'b mut [i64; ROWS_MAX]) -> &'b [i64] {
        let cells = buffer.get_mut(..self.present.count_ones() as usize).unwrap_or_default();
        let is_dense = self.stored == first_rows(cells.len()) >> 1;
        match self.width {
            0 => cells.fill(self.first),
            1 if is_dense => self.decode_dense::<1>(cells),
            2 if is_dense => self.decode_dense::<2>(cells),
            3 if is_dense => self.decode_dense::<3>(cells),
            _ => self.decode_any(cells),
        }
        cells
    }

    /// Decodes a column that stores every delta, in `BYTES` bytes.
    fn decode_dense<const BYTES: usize>(&self, cells: &mut [i64]) {
        let Some((first, later)) = cells.split_first_mut() else { return };
        let mut cell = self.first;
        *first = cell;
        for (place, bytes) in later.iter_mut().zip(self.deltas.as_chunks::<BYTES>().0) {
            let number = bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
            cell = cell.wrapping_add(varint::unzigzag(number).wrapping_shl(self.shift));
            *place = cell;
        }
    }

    fn decode_any(&self, cells: &mut [i64]) {
        let mut padded: Padded = [0; 8 * ROWS_MAX];
        if let Some(part) = padded.get_mut(..self.deltas.len()) {
            part.copy_from_slice(self.deltas);
        }

        let mut cell = self.first;
        let mut stored = self.stored;
        let mut offset = 0;
        let mask = first_rows(8 * self.width);
        for place in cells.iter_mut() {
            *place = cell;
            let word = padded.get(offset..).and_then(<[u8]>::first_chunk).copied().unwrap_or_default();
            let number = (u64::from_le_bytes(word) & mask) * (stored & 1);
            cell = cell.wrapping_add(varint::unzigzag(number).wrapping_shl(self.shift));
            offset += self.width * (stored & 1) as usize;
            stored >>= 1;
        }
    }
}

fn take_set(bytes: &mut &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?))
}
