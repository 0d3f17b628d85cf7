//! Encodes and decodes the numbers and strings of a recording.

use anyhow::{Context, ensure};
use std::sync::Arc;

/// Appends a LEB128 varint.
pub(crate) fn put(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Appends the difference of two numbers, zigzag-encoded.
pub(crate) fn put_change(out: &mut Vec<u8>, from: i64, to: i64) {
    let change = to.wrapping_sub(from);
    put(out, (change.cast_unsigned() << 1) ^ (change >> 63).cast_unsigned());
}

/// Appends a length-prefixed string.
pub(crate) fn put_text(out: &mut Vec<u8>, text: &str) {
    put(out, text.len() as u64);
    out.extend_from_slice(text.as_bytes());
}

/// Reads numbers and strings from the front of a byte slice.
#[derive(Debug)]
pub(crate) struct Cursor<'a>(pub &'a [u8]);

impl Cursor<'_> {
    /// Reads a varint.
    pub(crate) fn number(&mut self) -> anyhow::Result<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first().context("a number is cut off")?;
            self.0 = rest;
            let bits = u64::from(byte & 0x7f);
            ensure!(bits << shift >> shift == bits, "a number exceeds 64 bits");
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        anyhow::bail!("a number exceeds 64 bits")
    }

    /// Reads a varint that must fit in `N`.
    pub(crate) fn small<N: TryFrom<u64>>(&mut self) -> anyhow::Result<N> {
        let number = self.number()?;
        N::try_from(number).ok().with_context(|| format!("{number} is too large for its place"))
    }

    /// Reads an item count. Each item takes at least one byte, so it cannot exceed the remaining length.
    pub(crate) fn count(&mut self) -> anyhow::Result<usize> {
        let count: usize = self.small()?;
        ensure!(count <= self.0.len(), "{count} things do not fit into {} bytes", self.0.len());
        Ok(count)
    }

    /// Reads a difference and applies it to `from`.
    pub(crate) fn changed(&mut self, from: i64) -> anyhow::Result<i64> {
        let zigzag = self.number()?;
        Ok(from.wrapping_add((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed()))
    }

    /// Reads a string.
    pub(crate) fn text(&mut self) -> anyhow::Result<Arc<str>> {
        let length = self.count()?;
        let (text, rest) = self.0.split_at(length);
        self.0 = rest;
        Ok(std::str::from_utf8(text).context("a text is not UTF-8")?.into())
    }
}
