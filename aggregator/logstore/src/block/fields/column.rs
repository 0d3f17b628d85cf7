//! One field of all entries of a chunk.
//!
//! ```text
//!   kind and parser │ name │ first part │ second part
//! ```
//!
//! | Kind | First part | Second part |
//! |---|---|---|
//! | `Narrow` | Up to 255 values | One plane of codes |
//! | `Wide` | More values | Two planes of codes |
//! | `Numbers` | Texts, each with the decimal places of the number before it | A plane of codes, and those of the digits |
//! | `Bounds` | The smallest value, if all are numbers | The largest |
//!
//! A plane holds 1, 2, 4 or 8 bits for each entry, compressed. A part is a number and a byte string, so a reader can
//! skip the kinds that it does not know.

use super::dictionary::Dictionary;
use super::numbers::Numbers;
use crate::encoding::{put, put_bytes, put_compressed, take, take_bytes, take_compressed, take_text};
use quorate_logs::{FieldColumn, Parser};
use std::io;
use std::ops::{BitOrAssign, Shl};
use zstd::bulk::{Compressor, Decompressor};

pub(super) const NARROW_VALUES_MAX: usize = 255;

/// Stored as the sum with the parser's number.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Narrow = 0,
    Wide = 16,
    Numbers = 32,
    Bounds = 48,
}

/// Identifies a field.
#[derive(Clone, Copy)]
pub(super) struct Column<'a> {
    pub parser: Parser,
    pub name: &'a str,
}

impl Column<'_> {
    pub(super) fn encode_texts(
        self,
        values: &Dictionary,
        codes: &[u16],
        compressor: &mut Compressor<'_>,
    ) -> io::Result<Vec<u8>> {
        // Sorted values compress better.
        let mut sorted: Vec<(&str, usize)> = values.texts().zip(1..).collect();
        sorted.sort_unstable();
        let mut texts = Vec::new();
        let mut renumbered = vec![0; sorted.len() + 1];
        put(&mut texts, sorted.len() as u64);

        for ((text, old), new) in sorted.iter().zip(1..) {
            put_bytes(&mut texts, text.as_bytes());
            renumbered[*old] = new;
        }

        let codes: Vec<u64> = codes.iter().map(|code| renumbered[usize::from(*code)]).collect();
        let mut planes = Vec::new();
        put_planes(&mut planes, &codes, sorted.len() as u64, compressor)?;
        let kind = if sorted.len() <= NARROW_VALUES_MAX { Kind::Narrow } else { Kind::Wide };
        self.encode(kind, &texts, &planes, compressor)
    }

    pub(super) fn encode_numbers(
        self,
        numbers: &Numbers,
        compressor: &mut Compressor<'_>,
    ) -> io::Result<Vec<u8>> {
        let mut texts = Vec::new();
        let mut planes = Vec::new();
        put(&mut texts, numbers.texts.len() as u64);
        for (decimals, text) in &numbers.texts {
            put_bytes(&mut texts, text.as_bytes());
            put(&mut texts, decimals.map_or(0, |places| u64::from(places) + 1));
        }
        put_planes(&mut planes, &numbers.codes, numbers.texts.len() as u64, compressor)?;
        let max = numbers.digits.iter().copied().fold(0, u64::max);
        put(&mut planes, max);
        put_planes(&mut planes, &numbers.digits, max, compressor)?;
        self.encode(Kind::Numbers, &texts, &planes, compressor)
    }

    pub(super) fn encode_bounds(self, bounds: [f64; 2]) -> Vec<u8> {
        let mut out = self.header(Kind::Bounds);
        for bound in bounds {
            // The low bytes of a round number are zero.
            put(&mut out, bound.to_bits().swap_bytes());
            put_bytes(&mut out, &[]);
        }
        out
    }

    /// Decodes it from the columns of a chunk with this many entries. `None` if it is missing or malformed.
    pub(super) fn read(
        self,
        stored: &[u8],
        entries: usize,
        decompressor: &mut Decompressor<'_>,
    ) -> Option<FieldColumn> {
        let mut kinds = [Kind::Narrow, Kind::Wide, Kind::Numbers].into_iter();
        let (kind, mut rest) = kinds.find_map(|kind| Some((kind, self.find(kind, stored)?)))?;
        let texts = take_compressed(&mut rest, decompressor)?;
        let mut column = FieldColumn::default();
        let texts = &mut texts.as_slice();
        let count: u16 = take(texts)?;
        for _ in 0..count {
            let text = take_text(texts)?;
            column.push_text(
                text,
                if kind == Kind::Numbers { take::<u8>(texts)?.checked_sub(1) } else { None },
            );
        }

        let planes = &mut if kind == Kind::Narrow { rest } else { take_part(&mut rest)?.1 };
        column.codes = take_planes(planes, entries, count.into(), decompressor)?;

        if kind == Kind::Numbers {
            let max = take(planes)?;
            column.digits = take_planes(planes, entries, max, decompressor)?;
        }

        (column.codes.iter().copied().fold(0, u16::max) <= count).then_some(column)
    }

    /// The smallest and the largest value, if they are stored.
    pub(super) fn bounds(self, stored: &[u8]) -> Option<[f64; 2]> {
        let rest = &mut self.find(Kind::Bounds, stored)?;
        Some([take_part(rest)?, take_part(rest)?].map(|(bits, _)| f64::from_bits(bits.swap_bytes())))
    }

    fn header(self, kind: Kind) -> Vec<u8> {
        let mut out = Vec::new();
        put(&mut out, kind as u64 + self.parser as u64);
        put_bytes(&mut out, self.name.as_bytes());
        out
    }

    fn encode(
        self,
        kind: Kind,
        texts: &[u8],
        planes: &[u8],
        compressor: &mut Compressor<'_>,
    ) -> io::Result<Vec<u8>> {
        let mut out = self.header(kind);
        put_compressed(&mut out, texts, compressor)?;
        // A single plane has the form of a part.
        if kind != Kind::Narrow {
            put(&mut out, 0);
            put(&mut out, planes.len() as u64);
        }
        out.extend_from_slice(planes);
        Ok(out)
    }

    /// The bytes from its first part on.
    fn find(self, kind: Kind, mut rest: &[u8]) -> Option<&[u8]> {
        while take_part(&mut rest)? != (kind as u64 + self.parser as u64, self.name.as_bytes()) {
            take_part(&mut rest).and(take_part(&mut rest))?;
        }
        Some(rest)
    }
}

fn take_part<'a>(rest: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    Some((take(rest)?, take_bytes(rest)?))
}

/// The lowest bit and the width of each plane. Several values in a byte let the entropy coder spend less than a bit on each.
fn planes_for(max: u64) -> impl Iterator<Item = (usize, usize)> {
    let bits = max.max(1).ilog2() as usize + 1;
    (0..bits).step_by(8).map(move |low| (low, (bits - low).min(8).next_power_of_two()))
}

fn put_planes(
    out: &mut Vec<u8>,
    values: &[u64],
    max: u64,
    compressor: &mut Compressor<'_>,
) -> io::Result<()> {
    planes_for(max).try_for_each(|(low, bits)| {
        let pack = |values: &[u64]| values.iter().rfold(0, |byte, value| byte << bits | value >> low) as u8;
        put_compressed(out, &values.chunks(8 / bits).map(pack).collect::<Vec<u8>>(), compressor)
    })
}

fn take_planes<T>(
    rest: &mut &[u8],
    entries: usize,
    max: u64,
    decompressor: &mut Decompressor<'_>,
) -> Option<Vec<T>>
where
    T: Copy + From<u8> + BitOrAssign + Shl<usize, Output = T>,
{
    let mut values = Vec::new();
    for (low, bits) in planes_for(max) {
        let packed =
            take_compressed(rest, decompressor).filter(|it| it.len() == entries.div_ceil(8 / bits))?;
        values.resize(entries.next_multiple_of(8), T::from(0));
        match bits {
            1 => add_plane::<T, 8>(&mut values, &packed, low),
            2 => add_plane::<T, 4>(&mut values, &packed, low),
            4 => add_plane::<T, 2>(&mut values, &packed, low),
            _ => add_plane::<T, 1>(&mut values, &packed, low),
        }
    }

    values.truncate(entries);
    Some(values)
}

/// The constant lets the compiler vectorize the loop.
fn add_plane<T, const PER_BYTE: usize>(values: &mut [T], packed: &[u8], low: usize)
where
    T: From<u8> + BitOrAssign + Shl<usize, Output = T>,
{
    let bits = 8 / PER_BYTE;
    for (values, byte) in values.as_chunks_mut::<PER_BYTE>().0.iter_mut().zip(packed) {
        for (place, value) in values.iter_mut().enumerate() {
            *value |= T::from(byte >> (place * bits) & (u8::MAX >> (8 - bits))) << low;
        }
    }
}
