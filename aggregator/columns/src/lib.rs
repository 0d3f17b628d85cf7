//! Block formats 3 and 4: columns of samples that share their timestamps. A column is compressed on its own, or in
//! format 4 as its difference from the previous one.
//!
//! ```text
//!   block    version u8 │ columns u8 │ rows varint │ differences │ length of each part, varints │ times │ column …
//!   differences   in format 4: a varint with one bit for each column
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
mod chain;
mod floats;
mod integers;
mod predictor;
#[cfg(test)]
mod tests;

use quorate_common::block::{BlockError, COLUMNS_MAX, ROWS_MAX};
use quorate_common::cell::varint;
use quorate_common::model::series::CellForm;
use std::cell::RefCell;
use std::sync::{Mutex, PoisonError};

/// The first byte of a block without differences.
pub const VERSION: u8 = 3;
const CHAINED_VERSION: u8 = 4;

/// Whether a block has one of this crate's formats.
pub fn is_columnar(block: &[u8]) -> bool {
    matches!(block.first(), Some(&(VERSION | CHAINED_VERSION)))
}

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
    differences: u64,
    chain: chain::Builder,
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
        Ok(Writer {
            rows: times.len(),
            lengths: vec![parts.len()],
            parts,
            differences: 0,
            chain: Default::default(),
        })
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
        let decimals = (form == CellForm::Float).then(|| floats::write_header(cells, &mut self.parts));
        let numbers = decimals.as_deref().unwrap_or(cells);
        let difference = self.chain.push(numbers, decimals.is_some());
        self.differences |= u64::from(difference.is_some()) << (self.lengths.len() - 1);
        ENCODER.with_borrow_mut(|encoder| encoder.write(difference.unwrap_or(numbers), &mut self.parts));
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
        let version = if self.differences == 0 { VERSION } else { CHAINED_VERSION };
        out.extend([version, (self.lengths.len() - 1) as u8]);
        varint::put(&mut out, self.rows as u64);

        if version == CHAINED_VERSION {
            varint::put(&mut out, self.differences);
        }

        for length in &self.lengths {
            varint::put(&mut out, *length as u64);
        }

        out.extend_from_slice(&self.parts);
        self.parts.truncate(self.lengths[0]);
        self.lengths.truncate(1);
        (self.differences, self.chain) = Default::default();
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
    differences: u64,
    cursor: Box<Mutex<chain::Cursor>>,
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
        if !is_columnar(all) {
            return Err(BlockError::Version(version));
        }

        let columns = usize::from(columns);
        let rows = take_count(&mut rest, usize::MAX)?;
        if columns > COLUMNS_MAX || rows == 0 || rows > ROWS_MAX {
            return Err(BlockError::Shape { columns, rows });
        }

        let differences = if version == CHAINED_VERSION { varint::take(&mut rest)? } else { 0 };
        let mut bounds = vec![0; columns + 2];
        for part in 0..=columns {
            bounds[part + 1] = bounds[part] + take_count(&mut rest, all.len())?;
        }

        if bounds.last() != Some(&rest.len()) {
            return Err(BlockError::Damaged("part lengths do not add up"));
        }

        let header = all.len() - rest.len();
        for bound in &mut bounds {
            *bound += header;
        }

        Ok(Reader { bytes, rows, bounds, differences, cursor: Box::default() })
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
        let is_float = form == CellForm::Float;
        let (form, exceptions) = match is_float {
            true => floats::take_header(&mut self.part(column + 1)?, self.rows)?,
            false => (form, Vec::new()),
        };
        DECODER.with_borrow_mut(|(decoder, cells)| {
            if cells.len() < self.rows {
                cells.resize(self.rows, 0);
            }

            let cells = &mut cells[..self.rows];
            let begin = out.len();
            match self.numbers(column + 1, is_float, decoder, cells)? {
                true => out.resize(begin + self.rows, form.value(cells[0])),
                false => floats::append_values(cells, form, out),
            }

            for (row, value) in exceptions {
                out[begin + row] = value;
            }
            Ok(())
        })
    }

    fn integers(&self, part: usize, out: &mut Vec<i64>) -> Result<(), BlockError> {
        let begin = out.len();
        out.resize(begin + self.rows, 0);
        let numbers = &mut out[begin..];
        if DECODER.with_borrow_mut(|(decoder, _)| self.numbers(part, false, decoder, numbers))? {
            numbers.fill(numbers[0]);
        }
        Ok(())
    }

    /// Decodes the integers of a part. Returns whether they are constant, in which case only the first is set.
    fn numbers(
        &self,
        part: usize,
        is_float: bool,
        decoder: &mut ans::Decoder,
        numbers: &mut [i64],
    ) -> Result<bool, BlockError> {
        let mut read = |part: usize, numbers: &mut [i64]| {
            let mut bytes = self.part(part)?;
            if is_float {
                floats::take_header(&mut bytes, self.rows)?;
            }
            integers::read(bytes, decoder, numbers)
        };

        let is_difference =
            |part| (2..=COLUMNS_MAX).contains(&part) && self.differences >> (part - 1) & 1 == 1;
        if !is_difference(part) && !is_difference(part + 1) {
            return read(part, numbers);
        }

        let root = (1..=part).rfind(|part| !is_difference(*part)).unwrap_or(1);
        self.cursor.lock().unwrap_or_else(PoisonError::into_inner).restore((root, part), numbers, read)?;
        Ok(false)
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
