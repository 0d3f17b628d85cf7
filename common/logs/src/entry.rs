//! One log record and its structured metadata.

use crate::level::Level;
use std::fmt::Write;

/// Maximum length of an entry's text, which is also Loki's default.
pub const LINE_BYTES_MAX: usize = 256 << 10;

/// One log record, borrowed from a batch or a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// Nanoseconds since the Unix epoch.
    pub at_ns: i64,
    /// The detected level.
    pub level: Level,
    /// The text, without a final line break.
    pub line: &'a str,
    /// Labels of this entry that do not identify its stream.
    pub metadata: Metadata<'a>,
}

impl<'a> Entry<'a> {
    /// An entry without metadata.
    pub fn new(at_ns: i64, level: Level, line: &'a str) -> Entry<'a> {
        Entry { at_ns, level, line, metadata: Metadata::default() }
    }
}

/// Name-value pairs in one string. Each name and value is preceded by its length in decimal and a colon.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Metadata<'a>(pub &'a str);

impl<'a> Metadata<'a> {
    /// Appends a pair to encoded metadata.
    pub fn append(encoded: &mut String, name: &str, value: &str) {
        append_text(encoded, name);
        append_text(encoded, value);
    }

    /// The pairs, up to the first malformed one.
    pub fn iter(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let mut rest = self.0;
        std::iter::from_fn(move || Some((take(&mut rest)?, take(&mut rest)?)))
    }
}

fn append_text(encoded: &mut String, text: &str) {
    // A metric query does this for every line, and formatting would cost more than the rest.
    match u8::try_from(text.len()) {
        Ok(length @ 0..10) => encoded.push(char::from(b'0' + length)),
        Ok(length @ 10..100) => {
            encoded.extend([length / 10, length % 10].map(|digit| char::from(b'0' + digit)))
        }
        _ => write!(encoded, "{}", text.len()).unwrap_or_default(),
    }
    encoded.push(':');
    encoded.push_str(text);
}

fn take<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let (length, after) = rest.split_once(':')?;
    let (text, after) = after.split_at_checked(length.parse().ok()?)?;
    *rest = after;
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_round_trips_and_stops_at_malformed_pairs() {
        let long = "x".repeat(100);
        let pairs = [("trace_id", "3:é"), ("empty", ""), (&long[..10], &long[..9]), (&long[..99], &long)];
        let mut encoded = String::new();
        pairs.iter().for_each(|(name, value)| Metadata::append(&mut encoded, name, value));
        assert_eq!(Metadata(&encoded).iter().collect::<Vec<_>>(), pairs);
        assert_eq!(Metadata("1:a1:b1:c1:é").iter().collect::<Vec<_>>(), [("a", "b")]);
    }
}
