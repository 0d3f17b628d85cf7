//! A column of integers.
//!
//! ```text
//!   column   first │ stride │ predictor and coding u8 │ residuals      a constant column ends after its first number
//!   sparse   the usual residual │ (rows skipped, difference from it) …
//!   coded    see [`crate::ans`]
//! ```
//!
//! The stride is the greatest common divisor of the deltas, such as the size of a page.

use crate::bins::Binner;
use crate::{ans, predictor, put_signed, take_count, take_signed};
use quorate_common::block::BlockError;
use quorate_common::cell::varint;

const SPARSE: usize = 0x10;
/// A column is sparse if at most one residual in this many is unusual.
const SPARSE_SHARE: usize = 64;

/// Encodes columns, reusing its buffers.
#[derive(Default)]
pub(crate) struct Encoder {
    deltas: Vec<i64>,
    residuals: Vec<i64>,
    binner: Binner,
    coder: ans::Encoder,
}

impl Encoder {
    /// Appends a column of at least one number.
    pub(crate) fn write(&mut self, numbers: &[i64], out: &mut Vec<u8>) {
        let Encoder { deltas, residuals, binner, coder } = self;
        let Some((first, rest)) = numbers.split_first() else { return };
        put_signed(out, *first);

        if rest.iter().fold(0, |changed, number| changed | (number ^ first)) == 0 {
            return;
        }

        deltas.clear();
        deltas.extend(rest.iter().zip(numbers).map(|(next, number)| next.wrapping_sub(*number)));
        varint::put(out, divide(deltas));
        let (code, centre) = predictor::choose(deltas, residuals);
        residuals.clear();
        predictor::ALL[code].residuals(deltas, residuals);

        let unusual = residuals.iter().filter(|residual| **residual != centre).count();
        if unusual > 2 + residuals.len() / SPARSE_SHARE {
            out.push(code as u8);
            binner.divide(residuals, centre);
            return coder.write(&binner.bins, &binner.symbols, residuals, out);
        }

        out.push((code | SPARSE) as u8);
        put_signed(out, centre);

        let mut next = 0;
        for (row, residual) in residuals.iter().enumerate().filter(|(_, residual)| **residual != centre) {
            varint::put(out, (row - next) as u64);
            put_signed(out, residual.wrapping_sub(centre));
            next = row + 1;
        }
    }
}

/// Divides deltas, which are not all zero, by their greatest common divisor and returns it.
fn divide(deltas: &mut [i64]) -> u64 {
    let mut stride = 0;
    let mut before = 0;
    for delta in &*deltas {
        let mut rest =
            if *delta == std::mem::replace(&mut before, *delta) { 0 } else { delta.unsigned_abs() };
        while rest != 0 && stride != 1 {
            (stride, rest) = if stride == 0 { (rest, 0) } else { gcd_step(stride, rest) };
        }
        if stride == 1 {
            return 1;
        }
    }

    // The division is exact, so it is a shift and a multiplication by the odd part's inverse modulo 2^64.
    let shift = stride.trailing_zeros();
    let odd = (stride >> shift).cast_signed();
    let inverse = (0..5).fold(odd, |it, _| it.wrapping_mul(2_i64.wrapping_sub(odd.wrapping_mul(it))));
    for delta in deltas.iter_mut() {
        *delta = (*delta >> shift).wrapping_mul(inverse);
    }
    stride
}

/// One step of Euclid's algorithm, which keeps `stride` if it divides `rest`.
fn gcd_step(stride: u64, rest: u64) -> (u64, u64) {
    match rest % stride {
        0 => (stride, 0),
        remainder => (remainder, stride),
    }
}

/// Decodes a column of at least one row. Returns whether it is constant, in which case only the first is set.
pub(crate) fn read(
    mut bytes: &[u8],
    decoder: &mut ans::Decoder,
    numbers: &mut [i64],
) -> Result<bool, BlockError> {
    let Some((first, residuals)) = numbers.split_first_mut() else { return Ok(false) };
    *first = take_signed(&mut bytes)?;

    if bytes.is_empty() {
        return Ok(true);
    }

    let stride = varint::take(&mut bytes)?.cast_signed();
    let code = take_count(&mut bytes, 0x7f)?;
    let predictor = predictor::ALL.get(code & !SPARSE).ok_or(BlockError::Damaged("unknown predictor"))?;

    if code & SPARSE == 0 {
        decoder.read(bytes, residuals)?;
    } else {
        let centre = take_signed(&mut bytes)?;
        let mut next = 0;
        residuals.fill(centre);
        while !bytes.is_empty() {
            let row = next + take_count(&mut bytes, residuals.len())?;
            let residual = residuals.get_mut(row).ok_or(BlockError::Damaged("row out of range"))?;
            *residual = centre.wrapping_add(take_signed(&mut bytes)?);
            next = row + 1;
        }
    }

    predictor.restore(residuals, *first, stride);
    Ok(false)
}
