//! A column of floats, stored as integers. Every bit is kept.
//!
//! ```text
//!   decimals   scale u8 │ count │ (rows skipped, 8 bytes) … │ the values × 10^scale, as integers
//!   others     RAW u8 │ their bits, as integers
//! ```
//!
//! The listed values are not such decimals. They are exceptions, so that a staleness marker does not spoil its column.

use crate::take_count;
use quorate_common::block::BlockError;
use quorate_common::cell::varint;
use quorate_common::model::series::CellForm;

const POWERS: [f64; 10] = [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9];
const RAW: usize = POWERS.len();
/// At most one value in this many is an exception.
const EXCEPTION_SHARE: usize = 4;
/// Adding 1.5 × 2^52 puts an integer of up to 51 bits in the mantissa. Unlike a cast, this can be vectorised.
const MAGIC: f64 = 6_755_399_441_055_744.0;
const MAGIC_BITS: i64 = MAGIC.to_bits().cast_signed();

/// Appends the header of a column of floats, given as their bits. Returns the integers that follow it.
pub(crate) fn write_header(cells: &[i64], out: &mut Vec<u8>) -> Vec<i64> {
    let mut numbers = Vec::with_capacity(cells.len());
    let mut exceptions = Vec::new();
    let mut scale = 0;

    // Most columns show their scale in the first value that needs it, so restarts are short.
    while let Some(cell) = cells.get(numbers.len()) {
        let before = numbers.len();
        numbers.extend(cells[before..].iter().map_while(|cell| decimal(*cell, scale)));

        if numbers.len() > before {
            continue;
        }

        if let Some(finer) = (scale + 1..RAW).find(|scale| decimal(*cell, *scale).is_some()) {
            scale = finer;
            numbers.clear();
            exceptions.clear();
        } else if exceptions.len() > cells.len() / EXCEPTION_SHARE {
            out.push(RAW as u8);
            return cells.to_vec();
        } else {
            exceptions.push(before);
            numbers.push(numbers.last().copied().unwrap_or(0));
        }
    }

    out.push(scale as u8);
    varint::put(out, exceptions.len() as u64);

    let mut next = 0;
    for row in exceptions {
        varint::put(out, (row - next) as u64);
        out.extend(cells[row].to_le_bytes());
        next = row + 1;
    }
    numbers
}

/// A value times 10^`scale`, if that is an integer from which the same bits follow.
#[inline]
fn decimal(cell: i64, scale: usize) -> Option<i64> {
    let shifted = f64::from_bits(cell.cast_unsigned()) * POWERS[scale] + MAGIC;
    let number = shifted.to_bits().cast_signed().wrapping_sub(MAGIC_BITS);
    ((number as f64 / POWERS[scale]).to_bits() == cell.cast_unsigned()).then_some(number)
}

/// The form of a column's integers, and the rows and values of its exceptions.
pub(crate) fn take_header(
    bytes: &mut &[u8],
    rows: usize,
) -> Result<(CellForm, Vec<(usize, f64)>), BlockError> {
    let scale = take_count(bytes, RAW)?;
    let mut exceptions = Vec::new();
    let mut next = 0;
    for _ in 0..if scale == RAW { 0 } else { take_count(bytes, rows)? } {
        let row = next + take_count(bytes, rows)?;
        let value = if row < rows { bytes.split_first_chunk() } else { None };
        let (value, rest) = value.ok_or(BlockError::Damaged("invalid exception"))?;
        exceptions.push((row, f64::from_le_bytes(*value)));
        *bytes = rest;
        next = row + 1;
    }

    let form = if scale == RAW { CellForm::Float } else { CellForm::Integer { scale: scale as u8, unit: 1 } };
    Ok((form, exceptions))
}

/// Appends [`CellForm::value`] of each cell, converting several at a time where possible.
pub(crate) fn append_values(cells: &[i64], form: CellForm, out: &mut Vec<f64>) {
    let large = cells.iter().fold(0, |large, cell| large | cell.wrapping_add(1 << 51).cast_unsigned());
    let float = |cell: &i64| f64::from_bits((cell + MAGIC_BITS).cast_unsigned()) - MAGIC;
    match form {
        CellForm::Integer { scale, unit } if large >> 52 == 0 && usize::from(scale) < RAW => {
            let unit = f64::from(unit);
            let power = POWERS[usize::from(scale)];
            match scale {
                0 => out.extend(cells.iter().map(|cell| float(cell) * unit)),
                _ => out.extend(cells.iter().map(|cell| float(cell) * unit / power)),
            }
        }
        _ => out.extend(cells.iter().map(|cell| form.value(*cell))),
    }
}
