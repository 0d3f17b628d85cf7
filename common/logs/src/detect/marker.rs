//! Finds the word or letter that marks the level of plain text.

use super::{in_fields, json_log_fields, level_of_field, level_of_number};
use crate::fields::json_value;
use crate::level::Level;

/// A marker starts within this many bytes. Later words belong to the message.
const PREFIX_BYTES: usize = 128;
/// These mark a level in any case when they follow the time. `Alert sent` and `Critical section` do not.
const OPENING_WORDS: [&str; 6] = ["error", "warn", "warning", "info", "debug", "notice"];
/// After such a word, these show that it is the subject of the message.
const SUBJECTS: [&[u8]; 5] = [b"count", b"rate", b"report", b"handl", b"logg"];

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

/// The first marker, or else the level that the message opens with.
pub(super) fn find(line: &str) -> Option<Marker> {
    let bytes = line.as_bytes();
    if let Some(level) = level_by_layout(bytes) {
        return Some(Marker { level, is_certain: true });
    }

    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'/' | 0x80..);
    let mut start = 0;
    let mut is_certain = true;
    let mut fallback = None;

    // The words since the start, the time or a syslog tag.
    let mut words = usize::from(line.starts_with([' ', '\t']));
    let mut has_header = false;
    while start < bytes.len().min(PREFIX_BYTES) {
        match &bytes[start..] {
            rest @ [first, ..] if is_word(first) => {
                let end = start + rest.iter().take_while(|byte| is_word(byte)).count();
                let word =
                    Word { before: &bytes[..start], text: line.get(start..end)?, after: &bytes[end..] };
                start = end;

                if first.is_ascii_digit() || word.is_part_of_time() {
                    (words, has_header) = if word.ends_clock() { (0, true) } else { (words, has_header) };
                    continue;
                }

                words += 1;
                if let Some(level) = word.marked().or_else(|| (words == 1).then(|| word.column())?) {
                    // `LOG-01` may be a host.
                    return Some(Marker {
                        level,
                        is_certain: is_certain && !matches!(word.after, [b'-' | b'.', ..]),
                    });
                }

                fallback = fallback.or_else(|| (words == 1 && has_header).then(|| word.opening())?);
            }
            // A colour sequence ends in a letter, which is not part of the next word.
            rest @ [0x1b, ..] => {
                start += rest.iter().take(16).position(u8::is_ascii_alphabetic).unwrap_or(0) + 1
            }
            // JSON is the message only directly after a header, and then only its fields count.
            [b'{', b'"', ..] => {
                let follows_header = words <= 2 && matches!(bytes[..start], [.., b':' | b'|', b' ']);
                let is_message = words == 0 || follows_header;
                if is_message && let Some(level) = in_fields(json_log_fields(line.get(start..)?), true) {
                    return Some(Marker { level, is_certain });
                }
                start = line.len() - json_value(line.get(start..)?).map_or(0, |(_, after)| after.len());
            }
            [b']', b':', b' ', ..] => {
                start += 3;
                words = 0;
                has_header = true;
            }
            [b'=', ..] => {
                start += 1;
                is_certain = false;
                words += 1;
            }
            [b'%', rest @ ..] if let Some(level) = cisco(rest) => return Some(Marker { level, is_certain }),
            _ => start += 1,
        }
    }

    fallback.map(|level| Marker { level, is_certain: false })
}

/// The severity in `LINK-3-UPDOWN`.
fn cisco(text: &[u8]) -> Option<Level> {
    let length = text.iter().take(24).take_while(|byte| byte.is_ascii_uppercase() || **byte == b'_').count();
    let [b'-', severity @ b'0'..=b'7', b'-', ..] = text[length..] else { return None };
    if length > 1 { level_of_number((severity - b'0').into()) } else { None }
}

impl Word<'_> {
    /// The level, if capitals or punctuation set the word apart from a sentence.
    fn marked(&self) -> Option<Level> {
        // Celery's `ERROR/MainProcess`.
        if self.before.ends_with(b": ")
            && let Some((name @ ("ERROR" | "WARNING" | "INFO" | "DEBUG" | "CRITICAL"), _)) =
                self.text.split_once('/')
        {
            return Level::from_word(name);
        }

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
            (Some(b' '), Some(b']')) if self.before.ends_with(b"[ ") => word(),
            _ if self.text.bytes().all(|byte| byte.is_ascii_uppercase()) => word(),
            _ => None,
        }
    }

    /// The level, if the first word after the header is set apart as a column or a letter.
    fn column(&self) -> Option<Level> {
        match (self.before, self.after) {
            // .NET's console.
            (_, [b':', b' ', ..]) if self.text == "fail" => Some(Level::Error),
            ([.., b'0'..=b'9' | b'Z' | b',', b' '], [b' ', b' ', ..] | [b'\t', ..])
                if self.text.len() > 1 =>
            {
                Level::from_word(self.text)
            }
            (_, [b' ', b'a'..=b'z', ..]) if self.text == "I" => None,
            ([.., b'0'..=b'9' | b'Z', b' '] | [b'['], [b'!' | b' ', ..]) => initial(self.text),
            // Android's `E/Tag(`.
            (_, [b'(', ..]) => initial(self.text.split_once('/')?.0),
            _ => None,
        }
    }

    /// The level, if the word opens a sentence about a failure or the like.
    fn opening(&self) -> Option<Level> {
        let [b' ' | b',', next @ ..] = self.after else { return None };
        let is_known = OPENING_WORDS.iter().any(|known| known.eq_ignore_ascii_case(self.text));
        let is_subject =
            || self.before.ends_with(b"\"") || SUBJECTS.iter().any(|subject| next.starts_with(subject));
        (is_known && !is_subject()).then(|| Level::from_word(self.text))?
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

/// Formats without a level word: glog, Redis, and the crashes of Python, Java, Erlang and Rust.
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

    let crashes = [
        &b"Traceback (most recent call last)"[..],
        b"Exception in thread \"",
        b"=ERROR REPORT",
        b"=CRASH REPORT",
    ];

    let is_panic = || line.starts_with(b"thread '") && memchr::memmem::find(line, b" panicked at ").is_some();
    (crashes.iter().any(|start| line.starts_with(start)) || is_panic()).then_some(Level::Error)
}
