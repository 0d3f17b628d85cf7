//! Block format 3: long columns of samples that share their timestamps. Each column is compressed on its own, so
//! reading one series costs the same however many others the block holds.
//!
//! ```text
//!   block    version u8 │ columns u8 │ rows varint │ length of each part, varints │ times │ column │ column …
//!
//!   floats ─► decimals ─► integers ─► minus a prediction ─┬─ nearly all equal ─► the exceptions
//!                                                         └─► bins, entropy-coded │ raw offsets within the bins
//! ```
//!
//! Every column has a value in every row. Short or gappy columns are smaller in format 2, [`quorate_common::block`].
//! Decoding checks structure, not integrity: the containing file has the checksum.

mod ans;
mod bins;
mod bits;
mod floats;
mod integers;
mod predictor;
#[cfg(test)]
mod tests;

use quorate_common::block::{BlockError, COLUMNS_MAX, ROWS_MAX};
use quorate_common::cell::varint;
use quorate_common::model::series::CellForm;
use std::cell::RefCell;

/// The first byte of a block.
pub const VERSION: u8 = 3;

thread_local! {
    static ENCODER: RefCell<integers::Encoder> = RefCell::default();
    static DECODER: RefCell<(ans::Decoder, Vec<i64>)> = RefCell::default();
}

/// Encodes a block column by column.
#[derive(Debug)]
pub struct Writer {
    rows: usize,
    /// The times, then the columns.
    parts: Vec<u8>,
    lengths: Vec<usize>,
}

impl Writer {
    /// Starts a block with the time of each row.
    ///
    /// # Errors
    /// There are no rows, or too many.
    pub fn new(times: &[i64]) -> Result<Writer, BlockError> {
        if times.is_empty() || times.len() > ROWS_MAX {
            return Err(BlockError::Shape { columns: 0, rows: times.len() });
        }
        let mut parts = Vec::new();
        ENCODER.with_borrow_mut(|encoder| encoder.write(times, &mut parts));
        Ok(Writer { rows: times.len(), lengths: vec![parts.len()], parts })
    }

    /// Adds a column.
    ///
    /// # Errors
    /// The block has too many columns, or the column does not have one cell per row.
    pub fn push(&mut self, form: CellForm, cells: &[i64]) -> Result<(), BlockError> {
        if cells.len() != self.rows || self.lengths.len() > COLUMNS_MAX {
            return Err(BlockError::Shape { columns: self.lengths.len(), rows: cells.len() });
        }
        let before = self.parts.len();
        ENCODER.with_borrow_mut(|encoder| match form {
            CellForm::Float => floats::write(cells, encoder, &mut self.parts),
            CellForm::Integer { .. } => encoder.write(cells, &mut self.parts),
        });
        self.lengths.push(self.parts.len() - before);
        Ok(())
    }

    /// The encoded sizes of the times and of the columns so far.
    pub fn bytes(&self) -> (usize, usize) {
        (self.lengths[0], self.parts.len() - self.lengths[0])
    }

    /// Returns the block, and starts another with the same times.
    pub fn finish(&mut self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.parts.len() + 3 * self.lengths.len() + 5);
        out.extend([VERSION, (self.lengths.len() - 1) as u8]);
        varint::put(&mut out, self.rows as u64);
        self.lengths.iter().for_each(|length| varint::put(&mut out, *length as u64));
        out.extend_from_slice(&self.parts);
        self.parts.truncate(self.lengths[0]);
        self.lengths.truncate(1);
        out
    }
}

/// Decodes the columns of a block. After an error, the output may have grown by arbitrary values.
#[derive(Debug)]
pub struct Reader<B> {
    bytes: B,
    rows: usize,
    /// Where each part begins, and where the last one ends.
    bounds: Vec<usize>,
}

impl<B: AsRef<[u8]>> Reader<B> {
    /// Parses a block's header.
    ///
    /// # Errors
    /// It is not a block of this format, or its header is corrupt.
    pub fn open(bytes: B) -> Result<Reader<B>, BlockError> {
        let all = bytes.as_ref();
        let (&[version, columns], mut rest) =
            all.split_first_chunk::<2>().ok_or(BlockError::Damaged("missing header"))?;
        if version != VERSION {
            return Err(BlockError::Version(version));
        }
        let (columns, rows) = (usize::from(columns), take_count(&mut rest, usize::MAX)?);
        if columns > COLUMNS_MAX || rows == 0 || rows > ROWS_MAX {
            return Err(BlockError::Shape { columns, rows });
        }
        let mut bounds = vec![0; columns + 2];
        for part in 0..=columns {
            bounds[part + 1] = bounds[part] + take_count(&mut rest, all.len())?;
        }
        if bounds.last() != Some(&rest.len()) {
            return Err(BlockError::Damaged("part lengths do not add up"));
        }
        let header = all.len() - rest.len();
        bounds.iter_mut().for_each(|bound| *bound += header);
        Ok(Reader { bytes, rows, bounds })
    }

    /// The number of rows.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// Whether another block has the same times, which is cheaper than decoding them.
    pub fn has_times_of(&self, other: &Reader<B>) -> bool {
        self.rows == other.rows && self.part(0).ok() == other.part(0).ok()
    }

    /// Appends the time of each row.
    ///
    /// # Errors
    /// The times are corrupt.
    pub fn times(&self, out: &mut Vec<i64>) -> Result<(), BlockError> {
        self.integers(0, out)
    }

    /// Appends the cells of a column that was written with `form`.
    ///
    /// # Errors
    /// The column is corrupt or missing.
    pub fn cells(&self, column: usize, form: CellForm, out: &mut Vec<i64>) -> Result<(), BlockError> {
        if form == CellForm::Float {
            let mut values = Vec::new();
            self.values(column, form, &mut values)?;
            out.extend(values.iter().map(|value| value.to_bits().cast_signed()));
            return Ok(());
        }
        self.integers(column + 1, out)
    }

    /// Appends the values of a column that was written with `form`.
    ///
    /// # Errors
    /// The column is corrupt or missing.
    pub fn values(&self, column: usize, form: CellForm, out: &mut Vec<f64>) -> Result<(), BlockError> {
        let bytes = self.part(column + 1)?;
        DECODER.with_borrow_mut(|(decoder, cells)| {
            if cells.len() < self.rows {
                cells.resize(self.rows, 0);
            }
            match form {
                CellForm::Float => floats::read(bytes, decoder, &mut cells[..self.rows], out),
                _ => floats::read_cells(bytes, form, decoder, &mut cells[..self.rows], out),
            }
        })
    }

    fn integers(&self, part: usize, out: &mut Vec<i64>) -> Result<(), BlockError> {
        let (bytes, begin) = (self.part(part)?, out.len());
        out.resize(begin + self.rows, 0);
        let numbers = &mut out[begin..];
        if DECODER.with_borrow_mut(|(decoder, _)| integers::read(bytes, decoder, numbers))? {
            numbers.fill(numbers[0]);
        }
        Ok(())
    }

    fn part(&self, at: usize) -> Result<&[u8], BlockError> {
        let span = self.bounds.get(at).zip(self.bounds.get(at + 1));
        let part = span.and_then(|(begin, end)| self.bytes.as_ref().get(*begin..*end));
        part.ok_or(BlockError::Damaged("no such column"))
    }
}

/// Reads a varint of at most `max`.
fn take_count(bytes: &mut &[u8], max: usize) -> Result<usize, BlockError> {
    let count = usize::try_from(varint::take(bytes)?).ok().filter(|count| *count <= max);
    count.ok_or(BlockError::Damaged("number out of range"))
}

fn take_signed(bytes: &mut &[u8]) -> Result<i64, BlockError> {
    Ok(varint::unzigzag(varint::take(bytes)?))
}

fn put_signed(out: &mut Vec<u8>, number: i64) {
    varint::put(out, varint::zigzag(number));
}
