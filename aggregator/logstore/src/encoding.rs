//! The primitives of the stored formats. Readers take from the front of a slice and return `None` if it is malformed.

use quorate_common::cell::varint;
use quorate_common::model::label::Labels;
use std::io;
use zstd::bulk::{Compressor, Decompressor};

pub(crate) use varint::put;

/// Far above any column of a chunk.
const COMPRESSED_BYTES_MAX: usize = 64 << 20;

pub(crate) fn put_signed(out: &mut Vec<u8>, value: i64) {
    put(out, varint::zigzag(value));
}

/// Appends bytes after their length.
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Appends the length of some bytes, and a zstd frame of them.
pub(crate) fn put_compressed(
    out: &mut Vec<u8>,
    bytes: &[u8],
    compressor: &mut Compressor<'_>,
) -> io::Result<()> {
    put(out, bytes.len() as u64);
    put_bytes(out, &compressor.compress(bytes)?);
    Ok(())
}

pub(crate) fn take_compressed(rest: &mut &[u8], decompressor: &mut Decompressor<'_>) -> Option<Vec<u8>> {
    let bytes = take(rest).filter(|bytes| *bytes <= COMPRESSED_BYTES_MAX)?;
    decompressor.decompress(take_bytes(rest)?, bytes).ok()
}

#[inline]
pub(crate) fn take<T: TryFrom<u64>>(rest: &mut &[u8]) -> Option<T> {
    T::try_from(varint::take(rest).ok()?).ok()
}

#[inline(always)]
pub(crate) fn take_signed(rest: &mut &[u8]) -> Option<i64> {
    take_wide(rest).map(varint::unzigzag)
}

/// Like `take`, without a branch on the length. Times and orders have lengths that no CPU can predict.
#[inline(always)]
pub(crate) fn take_wide(rest: &mut &[u8]) -> Option<u64> {
    let word = rest.first_chunk().map_or(u64::MAX, |bytes| u64::from_le_bytes(*bytes));
    let last_bytes = !word & 0x8080_8080_8080_8080;
    if last_bytes == 0 {
        // The copy lets the caller keep its slice in registers.
        let mut copy = *rest;
        let value = take(&mut copy);
        *rest = copy;
        return value;
    }

    *rest = &rest[last_bytes.trailing_zeros() as usize / 8 + 1..];
    let bits = word & (last_bytes ^ (last_bytes - 1));
    let bits = bits & 0x007f_007f_007f_007f | (bits & 0x7f00_7f00_7f00_7f00) >> 1;
    let bits = bits & 0x0000_3fff_0000_3fff | (bits & 0x3fff_0000_3fff_0000) >> 2;
    Some(bits & 0x0fff_ffff | (bits & 0x0fff_ffff_0000_0000) >> 4)
}

#[inline]
pub(crate) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take(rest)?;
    rest.split_off(..length)
}

#[inline]
pub(crate) fn take_text<'a>(rest: &mut &'a [u8]) -> Option<&'a str> {
    match take_bytes(rest)? {
        [] => Some(""),
        bytes => str::from_utf8(bytes).ok(),
    }
}

/// Reads a count and that many items.
pub(crate) fn take_list<'a, T>(
    rest: &mut &'a [u8],
    mut item: impl FnMut(&mut &'a [u8]) -> Option<T>,
) -> Option<Vec<T>> {
    let count: usize = take(rest)?;
    let mut items = Vec::with_capacity(count.min(rest.len()));
    for _ in 0..count {
        items.push(item(rest)?);
    }
    Some(items)
}

pub(crate) fn encode_labels(labels: &Labels) -> Vec<u8> {
    let mut out = Vec::new();
    put(&mut out, labels.iter().len() as u64);
    for (name, value) in labels.iter() {
        put_bytes(&mut out, name.as_bytes());
        put_bytes(&mut out, value.as_bytes());
    }
    out
}

pub(crate) fn decode_labels(mut encoded: &[u8]) -> Option<Labels> {
    Labels::new(take_list(&mut encoded, |rest| Some((take_text(rest)?, take_text(rest)?)))?).ok()
}

/// The size of the checksum that [`append_checksum`] adds.
pub(crate) const CHECKSUM_BYTES: usize = 4;

/// Appends the CRC-32C of the bytes from offset `start` on.
pub(crate) fn append_checksum(out: &mut Vec<u8>, start: usize) {
    let checksum = crc32c::crc32c(&out[start..]);
    out.extend_from_slice(&checksum.to_le_bytes());
}

/// The bytes before a trailing checksum, if it matches. Empty content is refused, because zeros would pass for it.
pub(crate) fn verified(bytes: &[u8]) -> Option<&[u8]> {
    let (content, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
    (!content.is_empty() && crc32c::crc32c(content) == u32::from_le_bytes(*checksum)).then_some(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wide_numbers_round_trip() {
        let values: Vec<i64> = (0..64)
            .flat_map(|bits| [i64::MAX >> bits, i64::MIN >> bits, 0x5a5a_5a5a_5a5a_5a5a >> bits])
            .collect();
        let mut encoded = Vec::new();
        values.iter().for_each(|value| put_signed(&mut encoded, *value));
        let rest = &mut encoded.as_slice();
        assert_eq!(std::iter::from_fn(|| take_signed(rest)).collect::<Vec<_>>(), values);
    }
}
