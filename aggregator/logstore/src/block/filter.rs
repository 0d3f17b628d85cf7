//! A chunk's Bloom filter. All bits of a key are in one page with its own checksum, so a query reads one page per key.

use super::keys::mix;
use crate::encoding::{CHECKSUM_BYTES, append_checksum, put, take};
use std::ops::Range;

const PAGE_BYTES_MAX: usize = 1_024;
/// A filter gets this share of its chunk's compressed text, within the limits per key. A few bits are enough, because
/// a needle has several keys and a chunk must pass for all.
const SIZE_PERCENT: usize = 8;
const TEXT_BITS_PER_KEY: (usize, usize) = (2, 12);
/// A field is found by one key.
const FIELD_BITS_PER_KEY: (usize, usize) = (4, 8);
/// Enough to rule out nearly all absent keys if there are few.
const FIELD_KEYS_MIN: usize = 64;
const HASHES_MAX: usize = 4;

/// The dimensions of a filter, none of them 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shape {
    pub pages: usize,
    /// Without the checksum.
    pub page_bytes: usize,
    pub hashes: usize,
}

impl Shape {
    pub(crate) fn of_text(keys: usize, compressed_bytes: usize) -> Shape {
        Shape::new(keys.max(1), compressed_bytes, TEXT_BITS_PER_KEY)
    }

    pub(crate) fn of_fields(keys: usize, compressed_bytes: usize) -> Shape {
        Shape::new(keys + FIELD_KEYS_MIN, compressed_bytes, FIELD_BITS_PER_KEY)
    }

    fn new(keys: usize, compressed_bytes: usize, (key_bits_min, key_bits_max): (usize, usize)) -> Shape {
        let bits =
            (compressed_bytes * 8 * SIZE_PERCENT / 100).clamp(keys * key_bits_min, keys * key_bits_max);
        let pages = bits.div_ceil(8 * PAGE_BYTES_MAX);
        // The best number of hashes is ln 2 times the bits per key.
        let hashes = ((bits * 7 / keys + 5) / 10).clamp(1, HASHES_MAX);
        Shape { pages, page_bytes: bits.div_ceil(8 * pages), hashes }
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        for value in [self.pages, self.page_bytes, self.hashes] {
            put(out, value as u64);
        }
    }

    pub(crate) fn decode(rest: &mut &[u8]) -> Option<Shape> {
        Some(Shape { pages: take(rest)?, page_bytes: take(rest)?, hashes: take(rest)? })
            .filter(|it| it.is_valid())
    }

    fn is_valid(self) -> bool {
        (1..=PAGE_BYTES_MAX).contains(&self.page_bytes)
            && (1..=HASHES_MAX).contains(&self.hashes)
            && (1..=1 << 24).contains(&self.pages)
    }

    fn page(self, key: u32) -> usize {
        ((u64::from(key) * self.pages as u64) >> 32) as usize
    }

    /// Where a key's page and its checksum are in the filter.
    pub(crate) fn page_range(self, key: u32) -> Range<usize> {
        let page = self.page(key);
        let stride = self.page_bytes + CHECKSUM_BYTES;
        page * stride..(page + 1) * stride
    }

    /// The byte and the mask of each of a key's bits in its page.
    fn bits(self, key: u32) -> impl Iterator<Item = (usize, u8)> {
        let hash = mix(key.into());
        (0..self.hashes).map(move |number| {
            let bit = (usize::from((hash >> (48 - 16 * number)) as u16) * self.page_bytes * 8) >> 16;
            (bit / 8, 1 << (bit % 8))
        })
    }

    /// Appends the filter of these keys.
    pub(crate) fn write(self, keys: &[u32], out: &mut Vec<u8>) {
        let mut pages = vec![0_u8; self.pages * self.page_bytes];
        for key in keys {
            let start = self.page(*key) * self.page_bytes;
            for (byte, mask) in self.bits(*key) {
                pages[start + byte] |= mask;
            }
        }
        for page in pages.chunks(self.page_bytes) {
            let start = out.len();
            out.extend_from_slice(page);
            append_checksum(out, start);
        }
    }

    /// Whether a key may be in the filter, given its page.
    pub(crate) fn may_contain(self, page: &[u8], key: u32) -> bool {
        self.bits(key).all(|(byte, mask)| page.get(byte).is_none_or(|bits| bits & mask != 0))
    }
}
