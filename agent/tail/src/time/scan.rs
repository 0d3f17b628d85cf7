//! Takes numbers and words from the start of text.

use std::ops::RangeInclusive;

/// The text that is left. A method that fails takes nothing.
#[derive(Clone, Copy)]
pub(super) struct Scan<'a>(pub &'a [u8]);

impl<'a> Scan<'a> {
    /// Keeps the progress of `parse` only if it succeeds.
    pub(super) fn attempt<T>(&mut self, parse: impl FnOnce(&mut Scan<'a>) -> Option<T>) -> Option<T> {
        let mut copy = *self;
        parse(&mut copy).inspect(|_| *self = copy)
    }

    pub(super) fn one_of(&mut self, bytes: &[u8]) -> Option<u8> {
        let (first, rest) =
            self.0.split_first().filter(|(first, _)| bytes.iter().any(|byte| byte == *first))?;
        self.0 = rest;
        Some(*first)
    }

    pub(super) fn literal(&mut self, text: &[u8]) -> Option<()> {
        self.0 = self.0.strip_prefix(text)?;
        Some(())
    }

    pub(super) fn take_while(&mut self, accepts: impl Fn(u8) -> bool) -> &'a [u8] {
        let taken;
        (taken, self.0) = self.0.split_at(self.0.iter().take_while(|byte| accepts(**byte)).count());
        taken
    }

    /// Whether the word ends here, unlike in `PM2`, `PM-01`, `2020.example.com` or `2001:db8::1`.
    pub(super) fn is_at_word_end(&self) -> bool {
        !matches!(self.0, [b'-' | b'.' | b':', next, ..] | [next, ..] if is_word(*next) || *next == b'=')
    }

    pub(super) fn has_digit(&self) -> bool {
        self.0.first().is_some_and(u8::is_ascii_digit)
    }

    /// A whole run of up to nine digits, and its length.
    pub(super) fn number(&mut self) -> Option<(i32, usize)> {
        self.attempt(|scan| {
            let digits = scan.take_while(|byte| byte.is_ascii_digit());
            let value = || digits.iter().fold(0, |value, digit| value * 10 + i32::from(digit - b'0'));
            (1..=9).contains(&digits.len()).then(|| (value(), digits.len()))
        })
    }

    pub(super) fn digits(&mut self, lengths: RangeInclusive<usize>) -> Option<i32> {
        self.attempt(|scan| {
            scan.number().filter(|(_, length)| lengths.contains(length)).map(|(value, _)| value)
        })
    }

    /// A decimal fraction in billionths, or 0 if none follows.
    pub(super) fn fraction(&mut self) -> i32 {
        let digits = self.attempt(|scan| {
            scan.one_of(b".,")?;
            Some(scan.take_while(|byte| byte.is_ascii_digit())).filter(|digits| !digits.is_empty())
        });
        let digits = digits.unwrap_or_default();
        (0..9).fold(0, |value, at| value * 10 + digits.get(at).map_or(0, |digit| i32::from(digit - b'0')))
    }

    /// The number, from 1, of the name that follows in full or by its first three letters, in any case.
    pub(super) fn name(&mut self, names: &[&str]) -> Option<i32> {
        self.attempt(|scan| {
            let word =
                Some(scan.take_while(|byte| byte.is_ascii_alphabetic())).filter(|word| word.len() >= 3)?;
            let is_same = |name: &str| {
                name.as_bytes().get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
            };
            let mut numbered = (1..).zip(names);
            numbered
                .find(|(_, name)| (word.len() == 3 || word.len() == name.len()) && is_same(name))
                .map(|(number, _)| number)
        })
    }
}

pub(super) fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
