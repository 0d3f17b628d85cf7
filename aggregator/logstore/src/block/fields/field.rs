//! Collects the values of one field of a chunk, in the form that suits them.
//!
//! ```text
//!   texts ─ 256th value ─┬─► numbers ───── too many units ──┬─► no column
//!                        └─► more texts ── few repetitions ─┘
//! ```

use super::column::{Column, NARROW_VALUES_MAX};
use super::dictionary::Dictionary;
use super::numbers::Numbers;
use std::io;
use zstd::bulk::Compressor;

/// A field that reaches this many values with hardly a repetition is taken for an ID or a timestamp.
const SAMPLE_VALUES: usize = 384;
/// Numbers under names with these endings are looked up through the filter, and rarely compared or summed.
const ID_ENDINGS: [&str; 3] = ["id", "user", "port"];

pub(super) struct Field {
    values: Values,
    count: usize,
    /// The smallest and the largest value, while all are numbers.
    bounds: Option<[f64; 2]>,
}

enum Values {
    /// With the number of each entry's value; 0 if it has none.
    Texts(Dictionary, Vec<u16>),
    Numbers(Numbers),
    TooMany,
}

impl Field {
    pub(super) fn new() -> Field {
        let values = Values::Texts(Dictionary::for_values(), Vec::new());
        Field { values, count: 0, bounds: Some([f64::INFINITY, f64::NEG_INFINITY]) }
    }

    /// Records an entry's value unless it has one, and returns whether the value is known to have occurred before.
    #[inline]
    pub(super) fn add(&mut self, entry: usize, name: &str, value: &str, hash: impl FnOnce() -> u32) -> bool {
        self.count += 1;
        match &mut self.values {
            Values::Texts(values, codes) => match values.number(value, hash()) {
                Some((code, is_new)) => {
                    if codes.len() <= entry {
                        codes.resize(entry, 0);
                        codes.push(code);
                    }
                    if !is_new {
                        return true;
                    }
                    self.choose_form(name);
                }
                None => self.values = Values::TooMany,
            },
            Values::Numbers(numbers) => {
                if numbers.add(entry, value).is_none() {
                    self.values = Values::TooMany;
                }
            }
            Values::TooMany => {}
        }

        self.bounds = self.bounds.and_then(|[min, max]| {
            let number = value.parse::<f64>().ok().filter(|number| !number.is_nan())?;
            Some([min.min(number), max.max(number)])
        });
        false
    }

    pub(super) fn encode_bounds(&self, column: Column<'_>) -> Option<Vec<u8>> {
        if self.count > 0 { self.bounds.map(|bounds| column.encode_bounds(bounds)) } else { None }
    }

    /// Its column, if it has one.
    pub(super) fn encode(
        self,
        column: Column<'_>,
        entries: usize,
        compressor: &mut Compressor<'_>,
    ) -> io::Result<Option<Vec<u8>>> {
        match self.values {
            Values::Texts(values, mut codes)
                if values.texts().len() <= NARROW_VALUES_MAX.max(self.count * 2 / 3) =>
            {
                codes.resize(entries, 0);
                column.encode_texts(&values, &codes, compressor).map(Some)
            }
            Values::Numbers(mut numbers) => {
                numbers.pad(entries);
                column.encode_numbers(&numbers, compressor).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Called after each new text.
    fn choose_form(&mut self, name: &str) {
        let Values::Texts(values, codes) = &self.values else { return };
        let is_id = || ID_ENDINGS.iter().any(|ending| name.to_ascii_lowercase().ends_with(ending));
        let distinct = values.texts().len();
        if distinct == SAMPLE_VALUES && self.count < SAMPLE_VALUES * 11 / 10 {
            self.values = Values::TooMany;
        } else if distinct == NARROW_VALUES_MAX + 1 && !is_id() {
            let texts = values.texts().collect::<Vec<_>>();
            let mut numbers = Numbers::default();
            let mut present = codes.iter().enumerate().filter(|(_, code)| **code > 0);
            if present.all(|(entry, code)| numbers.add(entry, texts[usize::from(*code) - 1]).is_some()) {
                self.values = Values::Numbers(numbers);
            }
        }
    }
}
