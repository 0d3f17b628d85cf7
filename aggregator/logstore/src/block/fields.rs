//! A chunk's field index: what the `json` and `logfmt` parsers find in its lines. It repeats parts of the text, so a
//! query gets the same result without it, from an older or damaged block.
//!
//! | Part | Holds |
//! |---|---|
//! | names | For each parser, a hash of the name of each field, unless there are too many |
//! | columns | For the fields with repeated or numeric values: each entry's value, and the range of the numbers |
//! | filter | A key for each name with a value that the text's filter would not find |
//!
//! The hashes and keys are part of the block format.

mod build;
mod column;
mod dictionary;
mod field;
mod numbers;

pub(crate) use build::FieldBuilder;

use super::filter::Shape;
use super::keys::{self, mix};
use crate::encoding::{take, take_list};
use column::Column;
use quorate_logs::{FieldColumn, NumberRange, Parser};
use zstd::bulk::Decompressor;

/// Longer values are found by the keys of their text.
const KEYED_BYTES_MAX: usize = 15;

/// Where a chunk's field index is.
#[derive(Clone, Copy)]
pub(crate) struct FieldIndex {
    /// The offset in the skippable frame and the length of the names and columns, with their checksum. The filter follows.
    pub columns: (u64, usize),
    pub filter: Shape,
}

/// The filter keys for a label that wanted entries have.
pub(crate) struct LabelKeys {
    pub name: String,
    /// In the field filter, if a field or metadata has the value.
    pub field: u32,
    /// Set if a field with this value has its key only if it is escaped: the keys of the value in the text's filter.
    pub text: Option<Vec<u32>>,
}

impl LabelKeys {
    pub(crate) fn new(name: &str, value: &str) -> LabelKeys {
        let text = (!is_keyed(value)).then(|| keys::of_needle(value));
        LabelKeys { name: name.to_owned(), field: value_key(hash(0, name), value), text }
    }
}

/// The stored names and columns of a chunk.
pub(crate) struct StoredFields<'a> {
    /// For each parser, whether the keys of its names are complete, and those keys.
    names: Vec<(bool, Vec<u16>)>,
    columns: &'a [u8],
}

impl<'a> StoredFields<'a> {
    pub(crate) fn decode(mut stored: &'a [u8]) -> Option<StoredFields<'a>> {
        let names =
            take_list(&mut stored, |rest| Some((take::<u8>(rest)? == 1, take_list(rest, take::<u16>)?)))?;
        Some(StoredFields { names, columns: stored })
    }

    /// The columns of some fields. A field that no entry has is `None`. The result is `None` if any other has no column.
    pub(crate) fn read(
        &self,
        fields: &[(Parser, String)],
        entries: usize,
        decompressor: &mut Decompressor<'_>,
    ) -> Option<Vec<Option<FieldColumn>>> {
        let columns = fields.iter().map(|(parser, name)| Column { parser: *parser, name });
        let read = |column: Column<'_>| match self.lacks(column) {
            true => Some(None),
            false => column.read(self.columns, entries, decompressor).map(Some),
        };
        columns.map(read).collect()
    }

    /// Whether the field is missing or a number outside the range, in every entry.
    pub(crate) fn rules_out(&self, range: &NumberRange) -> bool {
        range.parsers.iter().map(|parser| Column { parser: *parser, name: &range.name }).all(|column| {
            self.lacks(column)
                || column.bounds(self.columns).is_some_and(|[min, max]| max < range.min || min > range.max)
        })
    }

    fn lacks(&self, Column { parser, name }: Column<'_>) -> bool {
        self.names
            .get(parser as usize)
            .is_some_and(|(is_complete, keys)| *is_complete && !keys.contains(&name_key(name)))
    }
}

fn name_key(name: &str) -> u16 {
    (hash(0, name) >> 48) as u16
}

fn value_key(name_hash: u64, value: &str) -> u32 {
    (hash(name_hash, value) >> 32) as u32
}

fn hash(seed: u64, text: &str) -> u64 {
    let (words, rest) = text.as_bytes().as_chunks::<8>();
    let last = rest.iter().fold(text.len() as u64 + 1, |word, byte| word << 8 | u64::from(*byte));
    mix(words.iter().fold(seed, |hash, word| mix(hash ^ u64::from_le_bytes(*word))) ^ last)
}

/// Whether a field's value gets a key. Measurements such as `0.25` and `13ms` are numerous, and are rarely searched for.
fn is_keyed(value: &str) -> bool {
    if value.len() > KEYED_BYTES_MAX {
        return false;
    }
    fn after_digits(text: &[u8]) -> Option<&[u8]> {
        let digits = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
        if digits > 0 { text.get(digits..) } else { None }
    }
    let Some(rest) = after_digits(value.as_bytes()).filter(|rest| !rest.is_empty()) else { return true };
    let unit = rest.strip_prefix(b".").and_then(after_digits).unwrap_or(rest);
    unit.len() > 3 || unit.iter().any(|byte| byte.is_ascii() && !byte.is_ascii_alphabetic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_stable() {
        for value in ["4711", "10.1.2.3", "alice", "/", "1.2.3", "12-3", "4711user", "123456789012345"] {
            assert!(is_keyed(value), "{value}");
        }
        for value in ["0.25", "13ms", "1.5µs", "900KiB", "1234567890123456"] {
            assert!(!is_keyed(value), "{value}");
        }
        assert_eq!((name_key("user"), LabelKeys::new("user", "alice.lee").field), (20_097, 686_844_064));
    }
}
