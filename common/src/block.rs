//! A block stores rows of several series of one node as compressed columns. It is the unit of history on disk.
//!
//! ```text
//!   block    version u8 │ columns u8 │ rows varint │ body length, raw and compressed, varints │ body, zstd │ bits
//!   body     length of each part varint … │ packed-bit bytes of each column varint … │ times │ column … │ column
//!   times    first, then deltas of deltas
//!   column   tag u8 │ presence │ values                         see [`column`]
//! ```
//!
//! The savings come from sharing one time column and from keeping similar values adjacent. A block is self-contained
//! except for its column names. Reading one column decompresses the body once and decodes no other column. Times are
//! integers in the caller's unit. Decoding checks structure, not integrity: the containing file has the checksum.

mod bits;
mod body;
mod column;
#[cfg(test)]
mod tests;

use crate::cell::Form;
use crate::cell::varint::{self, VarintError};
use column::{read, write};
use std::io;

/// Maximum series per block.
pub const COLUMNS_MAX: usize = 64;
/// Maximum rows per block.
pub const ROWS_MAX: usize = 65_536;
const VERSION: u8 = 2;
/// A varint, and some for each column and run.
const BODY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// One series over all rows of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The type of its cells.
    pub form: Form,
    /// One cell per row; arbitrary where there is no sample.
    pub cells: Vec<i64>,
    /// Which rows have a sample; empty if all do.
    pub present: Vec<bool>,
}

/// Why a block could not be encoded or decoded.
#[derive(Debug, thiserror::Error)]
pub enum BlockError {
    /// Too many or too few columns or rows, or a column whose length differs from the time column's.
    #[error("invalid block size: {columns} columns of {rows} rows")]
    Shape {
        /// The number of columns.
        columns: usize,
        /// The number of rows.
        rows: usize,
    },
    /// The version is unknown.
    #[error("unknown block version {0}")]
    Version(u8),
    /// The block is truncated, has trailing bytes or is inconsistent.
    #[error("block is damaged: {0}")]
    Damaged(&'static str),
    /// A number in it is damaged.
    #[error("block is damaged")]
    Varint(#[from] VarintError),
    /// The compressor failed.
    #[error("failed to {0} a block")]
    Zstd(&'static str, #[source] io::Error),
}

/// Encodes a block.
pub fn encode(times: &[i64], columns: &[Column]) -> Result<Vec<u8>, BlockError> {
    let rows = times.len();
    let fits = |column: &Column| {
        column.cells.len() == rows && (column.present.is_empty() || column.present.len() == rows)
    };
    if columns.len() > COLUMNS_MAX || rows == 0 || rows > ROWS_MAX || !columns.iter().all(fits) {
        return Err(BlockError::Shape { columns: columns.len(), rows });
    }

    let mut first = Vec::new();
    column::put_twice(&mut first, times.iter().copied());

    let (bodies, bits): (Vec<Vec<u8>>, Vec<Vec<u8>>) = columns.iter().map(write).unzip();
    let parts: Vec<Vec<u8>> = std::iter::once(first).chain(bodies).collect();
    let mut body = Vec::new();
    for part in parts.iter().chain(&bits) {
        varint::put(&mut body, part.len() as u64);
    }

    for part in &parts {
        body.extend_from_slice(part);
    }

    let packed = body::pack(&body).map_err(|error| BlockError::Zstd("compress", error))?;
    let mut out = vec![VERSION, columns.len() as u8];
    varint::put(&mut out, rows as u64);
    varint::put(&mut out, body.len() as u64);
    varint::put(&mut out, packed.len() as u64);
    out.extend_from_slice(&packed);

    for bits in &bits {
        out.extend_from_slice(bits);
    }
    Ok(out)
}

/// A block with a decompressed body.
#[derive(Debug)]
pub struct Block {
    rows: usize,
    body: Vec<u8>,
    /// Where each part of the body ends; the times are the first.
    ends: Vec<usize>,
    /// The packed bits of all columns.
    bits: Vec<u8>,
    /// Where each column's packed bits end.
    bit_ends: Vec<usize>,
}

impl Block {
    /// Decompresses a block. Memory use is bounded for any input.
    pub fn open(bytes: &[u8]) -> Result<Block, BlockError> {
        let (&[version, columns], mut rest) =
            bytes.split_first_chunk::<2>().ok_or(BlockError::Damaged("missing header"))?;
        if version != VERSION {
            return Err(BlockError::Version(version));
        }

        let rows = varint::take(&mut rest)? as usize;
        let length = varint::take(&mut rest)? as usize;

        if usize::from(columns) > COLUMNS_MAX || rows == 0 || rows > ROWS_MAX {
            return Err(BlockError::Shape { columns: columns.into(), rows });
        }
        if length > BODY_BYTES_MAX {
            return Err(BlockError::Damaged("body exceeds the size limit"));
        }

        let packed = usize::try_from(varint::take(&mut rest)?).unwrap_or(usize::MAX);
        let (rest, bits) = rest.split_at_checked(packed).ok_or(BlockError::Damaged("truncated body"))?;
        let body = body::unpack(rest, length).map_err(|error| BlockError::Zstd("read", error))?;
        if body.len() != length {
            return Err(BlockError::Damaged("body is shorter than declared"));
        }

        let mut lengths = body.as_slice();
        let columns = usize::from(columns);
        let parts = take_lengths(&mut lengths, columns + 1)?;
        let bit_parts = take_lengths(&mut lengths, columns)?;
        let ends = self::ends(body.len() - lengths.len(), parts, body.len())?;
        let bit_ends = self::ends(0, bit_parts, bits.len())?;
        Ok(Block { rows, body, ends, bits: bits.to_vec(), bit_ends })
    }

    /// The number of rows.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// The number of columns.
    pub fn columns(&self) -> usize {
        self.ends.len() - 2
    }

    /// The time of each row.
    pub fn times(&self) -> Result<Vec<i64>, BlockError> {
        let mut bytes = self.part(0)?;
        let times = column::take_twice(&mut bytes, self.rows)?;
        if bytes.is_empty() { Ok(times) } else { Err(BlockError::Damaged("more timestamps than rows")) }
    }

    /// One series.
    pub fn column(&self, at: usize) -> Result<Column, BlockError> {
        read(self.part(at + 1)?, cut(&self.bits, &self.bit_ends, at)?, self.rows)
    }

    fn part(&self, at: usize) -> Result<&[u8], BlockError> {
        cut(&self.body, &self.ends, at)
    }
}

fn cut<'a>(bytes: &'a [u8], ends: &[usize], at: usize) -> Result<&'a [u8], BlockError> {
    let span = ends.get(at).zip(ends.get(at + 1));
    let (begin, end) = span.ok_or(BlockError::Damaged("no such column"))?;
    bytes.get(*begin..*end).ok_or(BlockError::Damaged("truncated part"))
}

fn take_lengths(bytes: &mut &[u8], count: usize) -> Result<Vec<u64>, BlockError> {
    let mut lengths = vec![0; count];
    for length in &mut lengths {
        *length = varint::take(bytes)?;
    }
    Ok(lengths)
}

/// Boundaries of consecutive parts that start at `begin` and must end exactly at `end`.
fn ends(begin: usize, lengths: Vec<u64>, end: usize) -> Result<Vec<usize>, BlockError> {
    let mut ends = Vec::with_capacity(lengths.len() + 1);
    ends.push(begin);
    for length in lengths {
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        ends.push(ends[ends.len() - 1].saturating_add(length));
    }
    if ends.last() == Some(&end) { Ok(ends) } else { Err(BlockError::Damaged("part lengths do not add up")) }
}
