//! What a word and its surroundings say about its role in a line.

use std::ops::Range;

#[rustfmt::skip]
const DATE_NAMES: [&str; 21] = [
    "January", "February", "March", "April", "May", "June", "July", "August", "September", "October",
    "November", "December", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday", "AM", "PM",
];
#[rustfmt::skip]
const FAILURES: [&str; 27] = [
    "aborted", "broken", "corrupt", "corrupted", "crashed", "critical", "deadlock", "denied", "down", "error",
    "exceeded", "exhausted", "failed", "failure", "fatal", "full", "invalid", "killed", "lost", "panic", "refused",
    "rejected", "timeout", "unavailable", "unreachable", "warn", "warning",
];
/// Fields whose value is the message.
const MESSAGE_KEYS: [&str; 10] =
    ["cause", "code", "err", "error", "event", "exception", "log", "message", "msg", "reason"];
/// In a sentence, these precede a name.
const NAME_CUES: [&str; 12] =
    ["account", "by", "client", "customer", "for", "from", "host", "id", "name", "table", "tenant", "user"];

/// How likely a word is to be data that varies within one kind of line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It reports a failure, and is never masked.
    Failure,
    /// It begins the message of a structured line.
    Message,
    /// A word of a sentence, or the name of a field.
    Prose,
    /// A name, a path or the value of a field.
    Value,
}

impl Role {
    /// The role of the word at `position` among the words of a key.
    pub(super) fn of(key: &[u8], words: &[Range<usize>], position: usize) -> Role {
        let range = &words[position];
        let word = &key[range.clone()];
        let after = &key[range.end..];
        let previous = position.checked_sub(1).map_or(0..0, |at| words[at].clone());
        let before = &key[previous.end..range.start];
        let previous = &key[previous];

        let is_enclosed =
            matches!(before.last(), Some(b'"' | b'\'' | b'[' | b'(')) && !after.starts_with(b" ");
        let is_mixed_case =
            word.iter().any(u8::is_ascii_lowercase) && word[1..].iter().any(u8::is_ascii_uppercase);
        let is_plain = word.iter().all(u8::is_ascii_alphabetic) && !is_mixed_case;
        if is_failure(word) {
            Role::Failure
        } else if is_among(previous, &MESSAGE_KEYS) && before.iter().any(|byte| matches!(byte, b'=' | b':')) {
            Role::Message
        } else if after.starts_with(b"\":") || (after.starts_with(b"=") && !is_mixed_case) {
            Role::Prose
        } else if !is_plain || is_enclosed || before.ends_with(b"=") || is_among(previous, &NAME_CUES) {
            Role::Value
        } else {
            Role::Prose
        }
    }
}

pub(super) fn is_failure(word: &[u8]) -> bool {
    is_among(word, &FAILURES)
        || word.ends_with(b"Error")
        || word.ends_with(b"Exception")
        || is_error_status(word)
}

/// 400 to 599. A key has such a word only where it is an HTTP status.
#[inline]
pub(super) fn is_error_status(word: &[u8]) -> bool {
    matches!(word, [b'4' | b'5', b'0'..=b'9', b'0'..=b'9'])
}

/// Whether a word is a month, a weekday, their abbreviation, or half of a day.
#[inline]
pub(super) fn is_date_name(word: &[u8]) -> bool {
    let is_listed = |name: &[u8]| name == word || (word.len() == 3 && name.starts_with(word));
    matches!(word, [b'A'..=b'W', b'a'..=b'z' | b'M', ..])
        && DATE_NAMES.iter().any(|name| is_listed(name.as_bytes()))
}

fn is_among(word: &[u8], list: &[&str]) -> bool {
    list.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(word))
}
