//! The entries of a chunk as columns, without their lines.

use crate::entry::Metadata;
use crate::level::Level;
use quorate_common::model::label::Labels;
use std::ops::Range;

const POWERS_OF_TEN: [f64; 15] =
    [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14];

/// The parts of some entries that a [`Projection`](crate::Projection) names. A row is the index of an entry.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Rows<'a> {
    /// The selected streams and their rows, in ascending order. The visitor must ignore other rows.
    pub runs: Vec<(&'a Labels, Range<usize>)>,
    /// The visitor must ignore rows outside this range of nanoseconds.
    pub range: Range<i64>,
    /// The time and order of each row.
    pub positions: Vec<(i64, u64)>,
    /// The level of each row.
    pub levels: Vec<Level>,
    /// The metadata of each row; empty if no row has any.
    pub metadata: Vec<Metadata<'a>>,
    /// The projection's fields; `None` for one that no row has.
    pub fields: Vec<Option<FieldColumn>>,
}

/// The first value of a field in each row: an optional decimal number, followed by a text from a dictionary.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FieldColumn {
    /// For each row, the number of its text, from 1; 0 if it has no value.
    pub codes: Vec<u16>,
    /// For each row, its number without the decimal point, of at most 15 digits. Empty if the column has only texts.
    pub digits: Vec<u64>,
    buffer: String,
    texts: Vec<(Range<usize>, Option<u8>)>,
}

impl FieldColumn {
    /// Adds a text to the dictionary. `decimals` is set if a number with that many decimal places precedes it.
    pub fn push_text(&mut self, text: &str, decimals: Option<u8>) {
        self.texts.push((self.buffer.len()..self.buffer.len() + text.len(), decimals));
        self.buffer.push_str(text);
    }

    /// The dictionary, in the order of the codes.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.texts.iter().map(|(range, _)| &self.buffer[range.clone()])
    }

    /// A row's value, if it is a number without a text.
    #[inline]
    pub fn number(&self, row: usize) -> Option<f64> {
        let (text, decimals) = self.text_of(row)?;
        // Both operands are exact, so the quotient is rounded as in parsing.
        let number =
            self.digits.get(row)?.cast_signed() as f64 / POWERS_OF_TEN.get(usize::from((*decimals)?))?;
        text.is_empty().then_some(number)
    }

    /// A row's value, as the parser extracted it. A number is formatted in `buffer`.
    pub fn value<'a>(&'a self, row: usize, buffer: &'a mut Vec<u8>) -> Option<&'a str> {
        let (range, decimals) = self.text_of(row)?;
        let text = &self.buffer[range.clone()];
        let Some(decimals) = decimals.map(usize::from) else { return Some(text) };
        let mut rest = *self.digits.get(row)?;
        let mut place = 0;
        buffer.clear();

        while rest > 0 || place <= decimals {
            buffer.push(b'0' + (rest % 10) as u8);
            rest /= 10;
            place += 1;
            if place == decimals {
                buffer.push(b'.');
            }
        }

        buffer.reverse();
        buffer.extend_from_slice(text.as_bytes());
        str::from_utf8(buffer).ok()
    }

    #[inline]
    fn text_of(&self, row: usize) -> Option<&(Range<usize>, Option<u8>)> {
        self.texts.get(usize::from(*self.codes.get(row)?).checked_sub(1)?)
    }
}
