//! The character encoding of a log file: where its lines end, and how they become UTF-8.

use super::content::Head;
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use std::borrow::Cow;

/// The encoding that a file states with a byte order mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ByteOrderMark {
    Utf8,
    Utf16Le,
    Utf16Be,
}

impl ByteOrderMark {
    pub(crate) fn of(head: &Head) -> Option<ByteOrderMark> {
        match (head.start, &head.bytes[..]) {
            (0, [0xef, 0xbb, 0xbf, ..]) => Some(ByteOrderMark::Utf8),
            // UTF-32, which is not supported.
            (0, [0xff, 0xfe, 0, 0, ..]) => None,
            (0, [0xff, 0xfe, ..]) => Some(ByteOrderMark::Utf16Le),
            (0, [0xfe, 0xff, ..]) => Some(ByteOrderMark::Utf16Be),
            _ => None,
        }
    }

    pub(crate) fn charset(self) -> Charset {
        Charset(match self {
            ByteOrderMark::Utf8 => UTF_8,
            ByteOrderMark::Utf16Le => UTF_16LE,
            ByteOrderMark::Utf16Be => UTF_16BE,
        })
    }
}

/// Whether bytes start like ASCII text in UTF-16, which is also valid UTF-8.
pub(super) fn resembles_utf16(bytes: &[u8]) -> bool {
    bytes.windows(6).take(64).any(|bytes| matches!(bytes, [1..=127, 0, 1..=127, 0, 1..=127, 0]))
}

/// An encoding of the WHATWG standard. Except in UTF-16, the byte of a line break is never part of another character.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Charset(&'static Encoding);

impl Default for Charset {
    fn default() -> Charset {
        Charset(UTF_8)
    }
}

impl Charset {
    pub(crate) fn named(name: &str) -> Result<Charset, String> {
        // Python and Java also write `latin-1`, `utf_8` and `UTF16LE`.
        let spellings = [
            name.to_owned(),
            name.replace('_', "-"),
            name.replace(['-', '_'], ""),
            name.replace("16", "-16"),
        ];
        let known = spellings.iter().find_map(|name| Encoding::for_label_no_replacement(name.as_bytes()));
        known.or(name.is_empty().then_some(UTF_8)).map(Charset).ok_or_else(|| {
            format!(
                "`encoding`: {name:?} is not supported: use a name such as `windows-1252`, `iso-8859-2`, `gbk`, \
                 `shift_jis`, `euc-kr` or `utf-16le`"
            )
        })
    }

    pub(crate) fn is_utf16(self) -> bool {
        self.0 == UTF_16LE || self.0 == UTF_16BE
    }

    /// A line break. Its length is also that of a code unit.
    pub(crate) fn newline(self) -> &'static [u8] {
        match self.0 {
            encoding if encoding == UTF_16LE => b"\n\0",
            encoding if encoding == UTF_16BE => b"\0\n",
            _ => b"\n",
        }
    }

    pub(crate) fn find_newline(self, bytes: &[u8]) -> Option<usize> {
        match self.newline() {
            [byte] => memchr::memchr(*byte, bytes),
            newline => {
                let mut units = memchr::memchr_iter(b'\n', bytes).map(|at| at & !1);
                units.find(|at| bytes[*at..].starts_with(newline))
            }
        }
    }

    /// Where to split a long line, so that its last character stays whole.
    pub(crate) fn split_point(self, bytes: &[u8]) -> usize {
        let is_whole =
            |end: &usize| !self.0.decode_without_bom_handling(&bytes[..*end]).0.ends_with('\u{fffd}');
        let unit = self.newline().len();
        (1..=bytes.len()).rev().take(4).filter(|end| end % unit == 0).find(is_whole).unwrap_or(bytes.len())
    }

    /// The text, and whether invalid bytes were replaced.
    pub(crate) fn decode(self, bytes: Cow<'_, [u8]>) -> (Cow<'_, str>, bool) {
        match bytes {
            Cow::Borrowed(bytes) => self.0.decode_without_bom_handling(bytes),
            Cow::Owned(bytes) => {
                let (text, is_malformed) = self.0.decode_without_bom_handling(&bytes);
                (text.into_owned().into(), is_malformed)
            }
        }
    }
}
