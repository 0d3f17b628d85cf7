//! Finds the word or letter that marks the level of plain text.

use super::{in_fields, json_log_fields, level_of_field};
use crate::level::Level;

/// A marker starts within this many bytes. Later words belong to the message.
const PREFIX_BYTES: usize = 128;
/// These mark a level in any case when they open the message. `Alert sent` and `Trace ID` do not.
const OPENING_WORDS: [&str; 8] = ["error", "warn", "warning", "info", "debug", "fatal", "critical", "notice"];

pub(super) struct Marker {
    pub level: Level,
    /// It is no ordinary word, and no `name=value` pair precedes it.
    pub is_certain: bool,
}

/// A word and the text around it.
struct Word<'a> {
    before: &'a [u8],
    text: &'a str,
    after: &'a [u8],
}

/// The first marker. JSON after a prefix has only the level in its fields.
pub(super) fn find(line: &str) -> Option<Marker> {
    let bytes = line.as_bytes();
    if let Some(level) = level_by_layout(bytes) {
        return Some(Marker { level, is_certain: true });
    }
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'/' | 0x80..);
    let (mut start, mut is_certain, mut is_opening) = (0, true, !line.starts_with([' ', '\t']));
    while start < bytes.len().min(PREFIX_BYTES) {
        match &bytes[start..] {
            // A colour sequence ends in a letter, which is not part of the next word.
            rest @ [0x1b, ..] => {
                start += rest.iter().take(16).position(u8::is_ascii_alphabetic).unwrap_or(0) + 1
            }
            [b'{', b'"', ..] => {
                let level = in_fields(json_log_fields(line.get(start..)?), true)?;
                return Some(Marker { level, is_certain });
            }
            [b']', b':', b' ', ..] => (start, is_opening) = (start + 3, true),
            [b'=', ..] => (start, is_certain, is_opening) = (start + 1, false, false),
            rest @ [first, ..] if is_word(first) => {
                let end = start + rest.iter().take_while(|byte| is_word(byte)).count();
                let word =
                    Word { before: &bytes[..start], text: line.get(start..end)?, after: &bytes[end..] };
                start = end;
                if first.is_ascii_digit() || word.is_part_of_time() {
                    is_opening |= word.ends_clock();
                } else if let Some(level) = word.marked() {
                    return Some(Marker { level, is_certain });
                } else if let Some(level) = std::mem::take(&mut is_opening).then(|| word.opening()).flatten()
                {
                    return Some(Marker { level, is_certain: false });
                }
            }
            _ => start += 1,
        }
    }
    None
}

impl Word<'_> {
    /// The level, if capitals or punctuation set the word apart from a sentence.
    fn marked(&self) -> Option<Level> {
        if !(3..=13).contains(&self.text.len()) {
            return None;
        }
        let word = || Level::from_word(self.text).or_else(|| abbreviation(self.text));
        match (self.before.last(), self.after.first()) {
            (Some(b'=' | b'?' | b'&'), _) | (_, Some(b'=')) => None,
            // MySQL's `[Note]`.
            (Some(b'['), Some(b']')) if matches!(self.text, "Note" | "System") => level_of_field(self.text),
            (Some(b'[' | b':'), Some(b']')) | (Some(b'<'), Some(b'>')) | (Some(b'['), Some(b' ')) => word(),
            (None | Some(b' '), Some(b':')) | (Some(b'\t'), Some(b'\t')) | (Some(b'm'), Some(0x1b)) => word(),
            (Some(b'|'), Some(b'|')) => word(),
            _ if self.text.bytes().all(|byte| byte.is_ascii_uppercase()) => word(),
            _ => None,
        }
    }

    /// The level, if the word is the first of the message.
    fn opening(&self) -> Option<Level> {
        match self.after {
            // .NET's console.
            [b':', b' ', ..] if self.text == "fail" => Some(Level::Error),
            [b'!' | b' ', ..] if self.text.len() == 1 => {
                let has_time = matches!(self.before, [.., b'0'..=b'9' | b'Z', b' '] | [b'[']);
                initial(self.text).filter(|_| has_time)
            }
            [] | [b' ' | b'\t' | b',', ..] if !self.before.ends_with(b"\"") => {
                let is_known = OPENING_WORDS.iter().any(|known| known.eq_ignore_ascii_case(self.text));
                is_known.then(|| Level::from_word(self.text))?
            }
            _ => None,
        }
    }

    /// Whether these are the seconds of a time of day.
    fn ends_clock(&self) -> bool {
        matches!(self.before, [.., b':', b'0'..=b'5', b'0'..=b'9', b':'])
    }

    /// A half of the day or a zone, after digits.
    fn is_part_of_time(&self) -> bool {
        matches!(self.text, "AM" | "PM" | "UTC" | "GMT") && matches!(self.before, [.., b'0'..=b'9', b' '])
    }
}

/// The shortened levels of logrus, .NET and Serilog, and PostgreSQL's `LOG`.
pub(super) fn abbreviation(word: &str) -> Option<Level> {
    match word {
        "TRAC" | "trce" | "VRB" | "FINER" | "FINEST" => Some(Level::Trace),
        "DEBU" | "DBUG" | "dbug" => Some(Level::Debug),
        "LOG" => Some(Level::Info),
        "ERRO" => Some(Level::Error),
        "FATA" | "PANI" => Some(Level::Fatal),
        _ => None,
    }
}

/// The single letters of glog, Android, Telegraf and Tornado.
pub(super) fn initial(letter: &str) -> Option<Level> {
    match letter {
        "V" | "T" => Some(Level::Trace),
        "D" => Some(Level::Debug),
        "I" => Some(Level::Info),
        "W" => Some(Level::Warn),
        "E" => Some(Level::Error),
        "F" => Some(Level::Fatal),
        _ => None,
    }
}

/// Formats without a level word: glog, Redis and Python's tracebacks.
fn level_by_layout(line: &[u8]) -> Option<Level> {
    let digits = |text: &[u8]| text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    if let [letter @ (b'I' | b'W' | b'E' | b'F'), rest @ ..] = line
        && let length @ (4 | 8) = digits(rest)
        && let [b' ', _, _, b':', ..] = rest[length..]
    {
        return initial(str::from_utf8(&[*letter]).ok()?);
    }
    if let [b':', b'M' | b'S' | b'C' | b'X', b' ', after_role @ ..] = &line[digits(line)..] {
        return match after_role.get("02 Jan 2006 15:04:05.000".len()..)? {
            [b' ', b'#', b' ', ..] => Some(Level::Warn),
            [b' ', b'*', b' ', ..] => Some(Level::Info),
            [b' ', b'.' | b'-', b' ', ..] => Some(Level::Debug),
            _ => None,
        };
    }
    let is_crash =
        line.starts_with(b"Traceback (most recent call last)") || line.starts_with(b"Exception in thread \"");
    is_crash.then_some(Level::Error)
}
