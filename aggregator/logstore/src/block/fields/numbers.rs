//! Collects a field whose values are mostly numbers, such as `12.50` or `13ms`, so that their spelling is kept.

/// Units, numbers of decimal places, and values that are not numbers.
const TEXTS_MAX: usize = 32;
/// More digits are not exact in an `f64`.
const DIGITS_MAX: usize = 15;

#[derive(Default)]
pub(super) struct Numbers {
    /// The decimal places of a number, if there is one, and the text after it.
    pub texts: Vec<(Option<u8>, String)>,
    /// For each entry, the number of its text, from 1; 0 if it has no value.
    pub codes: Vec<u64>,
    /// For each entry, its number without the decimal point.
    pub digits: Vec<u64>,
}

impl Numbers {
    /// Records an entry's value unless it has one. `None` if there would be too many texts.
    pub(super) fn add(&mut self, entry: usize, value: &str) -> Option<()> {
        if entry < self.codes.len() {
            return Some(());
        }

        let (digits, decimals, text) = split(value);
        let known = self.texts.iter().position(|own| own.0 == decimals && own.1.bytes().eq(text.bytes()));
        let index = known.unwrap_or_else(|| {
            self.texts.push((decimals, text.to_owned()));
            self.texts.len() - 1
        });
        self.pad(entry);
        self.codes.push(index as u64 + 1);
        self.digits.push(digits);
        (index < TEXTS_MAX).then_some(())
    }

    /// Adds entries without a value, up to this count.
    pub(super) fn pad(&mut self, entries: usize) {
        self.codes.resize(entries, 0);
        self.digits.resize(entries, 0);
    }
}

/// The digits and decimal places of the number at the start of a value, and the rest.
fn split(value: &str) -> (u64, Option<u8>, &str) {
    let count = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let whole = count(value);
    let decimals = value[whole..].strip_prefix('.').map_or(0, count);
    let has_leading_zero = whole > 1 && value.starts_with('0');
    if whole == 0 || has_leading_zero || whole + decimals > DIGITS_MAX {
        return (0, None, value);
    }
    let (number, rest) = value.split_at(whole + decimals + usize::from(decimals > 0));
    let digits =
        number.bytes().filter(u8::is_ascii_digit).fold(0, |all, digit| all * 10 + u64::from(digit - b'0'));
    (digits, Some(decimals as u8), rest)
}
