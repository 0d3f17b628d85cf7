//! Splits a key into words and separators, and turns it into a pattern.

use super::key::{DAY_TIME, VARIABLE, hash, is_delimiter};
use super::vocabulary::is_date_name;
use std::ops::Range;

/// The hash of a word that `<_>` replaces.
pub(super) const MASKED: u64 = 0;

const WORDS_MAX: usize = 100;
/// A longer word is encoded data.
const WORD_BYTES_MAX: usize = 120;
/// The length of an abbreviated commit ID. Shorter runs of hexadecimal letters are often English.
const HEX_BYTES_MIN: usize = 7;

/// The words of a key.
#[derive(Default)]
pub(super) struct Words {
    pub ranges: Vec<Range<usize>>,
    pub hashes: Vec<u64>,
    /// The hash of the text between the words.
    pub shape: u64,
    /// Where each run of bytes between delimiters begins and ends.
    edges: Vec<usize>,
}

impl Words {
    /// Splits a key, and shortens it if it has too many words.
    pub(super) fn split(&mut self, key: &mut Vec<u8>) {
        self.find_ranges(key);
        if let Some(excess) = self.ranges.get(WORDS_MAX).map(|word| word.start) {
            key.truncate(excess);
            key.push(VARIABLE);
            self.find_ranges(key);
        }

        self.hashes.clear();
        let mut shape = 0;
        let mut end = 0;
        for (position, word) in self.ranges.iter().enumerate() {
            shape = hash(shape, &key[end..word.start]);
            let is_masked = is_variable(key, word, self.ranges.get(position + 1));
            self.hashes.push(if is_masked { MASKED } else { hash(0, &key[word.clone()]) });
            end = word.end;
        }

        self.shape = hash(shape, &key[end..]);
    }

    /// A word does not include its trailing punctuation.
    fn find_ranges(&mut self, key: &[u8]) {
        self.edges.resize(self.edges.len().max(key.len() + 1), 0);

        // Without a branch, which would be mispredicted twice for each word.
        let edges = &mut self.edges[..];
        let mut count = 0;
        let mut was_delimiter = true;
        for (at, byte) in key.iter().enumerate() {
            edges[count] = at;
            count += usize::from(is_delimiter(*byte) != was_delimiter);
            was_delimiter = is_delimiter(*byte);
        }

        edges[count] = key.len();
        self.ranges.clear();

        for &[start, end] in edges[..=count].as_chunks::<2>().0 {
            if let Some(last) = key[start..end].iter().rposition(|byte| !matches!(byte, b':' | b'.')) {
                self.ranges.push(start..start + last + 1);
            }
        }
    }
}

/// The pattern of a key whose words have these hashes.
pub(super) fn pattern(key: &[u8], hashes: &[u64]) -> String {
    let mut words = Words::default();
    let mut masked = Vec::with_capacity(key.len());
    let mut end = 0;
    words.find_ranges(key);

    for (word, hash) in words.ranges.into_iter().zip(hashes) {
        masked.extend_from_slice(&key[end..word.start]);
        // A pattern has no escape for a literal `<name>`.
        let is_capture = masked.ends_with(b"<") && key[word.end..].starts_with(b">");
        end = word.end;
        if *hash == MASKED || is_capture {
            masked.push(VARIABLE);
        } else {
            masked.extend_from_slice(&key[word]);
        }
    }

    masked.extend_from_slice(&key[end..]);

    // Text without a delimiter could occur within the capture before it, so that capture takes the rest of the line.
    let last =
        masked.iter().rposition(|byte| is_delimiter(*byte) && *byte != DAY_TIME).map_or(0, |at| at + 1);
    if let Some(at) = masked[last..].iter().position(|byte| *byte >= DAY_TIME) {
        masked.truncate(last + at + 1);
    }

    let expand = |byte| match byte {
        &VARIABLE => b"<_>".as_slice(),
        &DAY_TIME => b"<_>:<_>".as_slice(),
        byte => std::slice::from_ref(byte),
    };
    String::from_utf8_lossy(&masked.iter().flat_map(expand).copied().collect::<Vec<u8>>()).into_owned()
}

/// Whether a word is masked whatever the other lines have in its place.
#[inline]
fn is_variable(key: &[u8], range: &Range<usize>, next: Option<&Range<usize>>) -> bool {
    let word = &key[range.clone()];
    let is_in_date = || {
        let is_text = |byte: &&u8| !matches!(**byte, b' ' | b',');
        key[range.end..].iter().find(is_text).is_some_and(|byte| *byte >= DAY_TIME)
            || key[..range.start].iter().rfind(is_text).is_some_and(|byte| *byte >= DAY_TIME)
            || next.is_some_and(|next| is_date_name(&key[next.clone()]))
    };
    word == [VARIABLE]
        || word.len() > WORD_BYTES_MAX
        || (word.len() >= HEX_BYTES_MIN && word.iter().all(u8::is_ascii_hexdigit))
        || (is_date_name(word) && is_in_date())
}
