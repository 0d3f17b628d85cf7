//! A zero-copy parser for kernel text files: lines, words and numbers.
//!
//! Every error names the file and line. Overflow is an error, never a wrapped value.

use super::Sink;
use super::error::SampleError;
use std::path::Path;

/// Longer names are shortened for labels.
const NAME_BYTES_MAX: usize = 2048;

/// The lines of a file; empty ones are left out.
#[derive(Clone, Debug)]
pub(super) struct Lines<'a> {
    path: &'a Path,
    rest: &'a [u8],
    number: usize,
}

/// What is left of one line.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line<'a> {
    path: &'a Path,
    rest: &'a [u8],
    number: usize,
}

impl<'a> Lines<'a> {
    /// The lines of `bytes`, which came from `path`.
    pub(crate) fn new(path: &'a Path, bytes: &'a [u8]) -> Lines<'a> {
        Lines { path, rest: bytes, number: 0 }
    }

    /// Parses each line. A line that fails is skipped, unless all do: that fails with the first error.
    pub(crate) fn each(
        &mut self,
        out: &mut Sink,
        mut parse: impl FnMut(Line<'a>, &mut Sink) -> Result<(), SampleError>,
    ) -> Result<(), SampleError> {
        let mut first = None;
        let mut has_parsed = false;
        for line in self {
            match parse(line, out) {
                Ok(()) => has_parsed = true,
                Err(error) => {
                    out.skip(&error);
                    first.get_or_insert(error);
                }
            }
        }
        match first {
            Some(error) if !has_parsed => Err(error),
            _ => Ok(()),
        }
    }

    /// The lines after the one with this number; `None` if there are none.
    pub(crate) fn after(mut self, number: usize) -> Option<Lines<'a>> {
        self.find(|line| line.number >= number)?;
        (!self.rest.trim_ascii().is_empty()).then_some(self)
    }

    /// An error for the whole file, such as a missing line.
    pub(crate) fn error(&self, what: impl Into<String>) -> SampleError {
        SampleError::Parse { path: self.path.to_owned(), line: self.number.max(1), what: what.into() }
    }
}

impl<'a> Iterator for Lines<'a> {
    type Item = Line<'a>;

    fn next(&mut self) -> Option<Line<'a>> {
        while !self.rest.is_empty() {
            let end = self.rest.iter().position(|b| *b == b'\n').unwrap_or(self.rest.len());
            let line = &self.rest[..end];
            self.rest = self.rest.get(end + 1..).unwrap_or_default();
            self.number += 1;
            if !line.is_empty() {
                return Some(Line { path: self.path, rest: line, number: self.number });
            }
        }
        None
    }
}

impl<'a> Line<'a> {
    /// The whole of `bytes` as one line.
    pub(crate) fn whole(path: &'a Path, bytes: &'a [u8]) -> Line<'a> {
        Line { path, rest: bytes, number: 1 }
    }

    /// The next word, up to white space.
    pub(crate) fn word(&mut self) -> Option<&'a [u8]> {
        let rest = self.rest.trim_ascii_start();
        let end = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
        let (word, rest) = rest.split_at(end);
        self.rest = rest;
        (!word.is_empty()).then_some(word)
    }

    /// The trimmed text before the next `mark`. Parsing continues after the mark.
    pub(crate) fn until(&mut self, mark: u8) -> Option<&'a [u8]> {
        let end = self.rest.iter().position(|b| *b == mark)?;
        let found = self.rest[..end].trim_ascii();
        self.rest = &self.rest[end + 1..];
        Some(found)
    }

    /// As [`Line::until`], with the last `mark`.
    pub(crate) fn until_last(&mut self, mark: u8) -> Option<&'a [u8]> {
        let (found, rest) = self.rest.split_at(self.rest.iter().rposition(|b| *b == mark)?);
        self.rest = &rest[1..];
        Some(found.trim_ascii())
    }

    /// The remaining fields, separated by single spaces. They may be empty, or contain other white space.
    pub(crate) fn fields(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.rest.split(|b| *b == b' ')
    }

    /// Whether this many words are left.
    pub(crate) fn has_words(mut self, count: usize) -> bool {
        (0..count).all(|_| self.word().is_some())
    }

    /// Skips words.
    pub(crate) fn skip(&mut self, words: usize) {
        for _ in 0..words {
            self.word();
        }
    }

    /// The next word, which must be there and be a whole number.
    pub(crate) fn number(&mut self, field: &str) -> Result<u64, SampleError> {
        self.number_if_any(field)?.ok_or_else(|| self.error(format!("`{field}` is missing")))
    }

    /// The next word as a whole number; `None` at the end of the line.
    pub(crate) fn number_if_any(&mut self, field: &str) -> Result<Option<u64>, SampleError> {
        let Some(word) = self.word() else { return Ok(None) };
        match digits(word) {
            Some(number) => Ok(Some(number)),
            None => Err(self.unlike(field, "a whole number", word)),
        }
    }

    /// The next word, which must be there and be a hexadecimal number.
    pub(crate) fn hexadecimal(&mut self, field: &str) -> Result<u64, SampleError> {
        self.hexadecimal_if_any(field)?.ok_or_else(|| self.error(format!("`{field}` is missing")))
    }

    /// The next word as a hexadecimal number; `None` at the end of the line.
    pub(crate) fn hexadecimal_if_any(&mut self, field: &str) -> Result<Option<u64>, SampleError> {
        let Some(word) = self.word() else { return Ok(None) };
        let unsigned = Some(word).filter(|word| word[0].is_ascii_hexdigit());
        let number = unsigned.and_then(|word| u64::from_str_radix(std::str::from_utf8(word).ok()?, 16).ok());
        number.map(Some).ok_or_else(|| self.unlike(field, "a hexadecimal number", word))
    }

    /// The next word, which must be a decimal number, as hundredths; further digits are cut off.
    pub(crate) fn hundredths(&mut self, field: &str) -> Result<i64, SampleError> {
        let word = self.word().ok_or_else(|| self.error(format!("`{field}` is missing")))?;
        hundredths(word).ok_or_else(|| self.unlike(field, "a decimal number", word))
    }

    /// A failure at this line.
    pub(crate) fn error(&self, what: impl Into<String>) -> SampleError {
        SampleError::Parse { path: self.path.to_owned(), line: self.number, what: what.into() }
    }

    fn unlike(&self, field: &str, expected: &str, word: &[u8]) -> SampleError {
        let found: String = String::from_utf8_lossy(word).chars().take(40).collect();
        self.error(format!("`{field}` is `{found}`, expected {expected}"))
    }
}

/// Parses an unsigned integer; `None` if it is invalid or overflows.
pub(super) fn digits(word: &[u8]) -> Option<u64> {
    if word.is_empty() {
        return None;
    }
    word.iter().try_fold(0u64, |number, b| {
        let digit = b.wrapping_sub(b'0');
        if digit > 9 { None } else { number.checked_mul(10)?.checked_add(u64::from(digit)) }
    })
}

/// A device name or path as a label value, such that different names have different values.
///
/// A byte that is not UTF-8 becomes U+FFFD and two hexadecimal digits. A very long name ends in a hash of all of it.
pub(super) fn label_value(name: &[u8]) -> String {
    let escaped = |bytes: &[u8]| bytes.iter().map(|byte| format!("\u{fffd}{byte:02x}")).collect::<String>();
    let mut text = String::with_capacity(name.len());
    for chunk in name.utf8_chunks() {
        text += &chunk.valid().replace('\u{fffd}', "\u{fffd}ef\u{fffd}bf\u{fffd}bd");
        text += &escaped(chunk.invalid());
    }

    if text.len() > NAME_BYTES_MAX {
        // FNV-1a, which is the same in every build.
        let hash = name.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
        });
        let end = (0..NAME_BYTES_MAX - 20).rfind(|at| text.is_char_boundary(*at)).unwrap_or(0);
        text = format!("{}…{hash:016x}", &text[..end]);
    }
    text
}

/// Converts a kernel counter to a cell, saturating at 2^63, which takes centuries to reach.
pub(super) fn cell(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

fn hundredths(word: &[u8]) -> Option<i64> {
    let mut parts = word.splitn(2, |b| *b == b'.');
    let whole = digits(parts.next()?)?;
    let part = match parts.next() {
        None => 0,
        Some([tens]) => digits(&[*tens])? * 10,
        Some(fraction) => digits(fraction).and(digits(fraction.get(..2)?))?,
    };
    i64::try_from(whole.checked_mul(100)?.checked_add(part)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_numbers() {
        for (word, expect) in [
            ("0", Some(0)),
            ("18446744073709551615", Some(u64::MAX)),
            ("18446744073709551616", None),
            ("", None),
            ("-1", None),
            ("1a", None),
        ] {
            assert_eq!(digits(word.as_bytes()), expect, "{word}");
        }
        for (word, expect) in [
            ("0.55", Some(55)),
            ("12", Some(1200)),
            ("3.5", Some(350)),
            ("1.239", Some(123)),
            ("1.", None),
            (".5", None),
            ("1.2x", None),
            ("nan", None),
            ("99999999999999999999.0", None),
        ] {
            assert_eq!(hundredths(word.as_bytes()), expect, "{word}");
        }
    }

    #[test]
    fn different_names_have_different_label_values() {
        assert_eq!(label_value("/a b/é:\\x2d".as_bytes()), "/a b/é:\\x2d");
        assert_eq!(label_value(b"caf\xe9"), "caf\u{fffd}e9");
        let long = |end: u8| ["é".repeat(3000).as_bytes(), &[end]].concat();
        let names = [
            b"\xe9".to_vec(),
            b"\xe8".to_vec(),
            "\u{fffd}e9".into(),
            long(b'a'),
            long(b'b'),
            vec![0xff; 4096],
        ];
        let values: std::collections::HashSet<String> = names.iter().map(|name| label_value(name)).collect();
        assert_eq!(values.len(), names.len());
        assert!(values.iter().all(|value| value.len() <= NAME_BYTES_MAX));
    }

    #[test]
    fn failures_name_file_and_line() {
        let path = Path::new("/proc/x");
        let mut lines = Lines::new(path, b"a 1\n\nb -7\n");
        assert_eq!(
            lines
                .next()
                .map(|mut line| {
                    line.skip(1);
                    line.number("a")
                })
                .unwrap()
                .unwrap(),
            1
        );
        let mut line = lines.next().unwrap();
        line.skip(1);
        let error = line.number("b").unwrap_err().to_string();
        assert_eq!(error, "failed to parse `/proc/x` line 3: `b` is `-7`, expected a whole number");
        let error = line.number("c").unwrap_err().to_string();
        assert_eq!(error, "failed to parse `/proc/x` line 3: `c` is missing");
        assert!(lines.next().is_none());
    }
}
