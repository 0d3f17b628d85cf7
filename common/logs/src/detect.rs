//! Detects the level of a line: from a JSON or logfmt field, or from a marker near the start of plain text.

mod marker;
#[cfg(test)]
mod tests;

use crate::fields::{json_fields, json_members, logfmt_fields};
use crate::level::Level;

/// The names of level fields in common logging libraries.
const FIELDS: [&str; 13] = [
    "level",
    "lvl",
    "severity",
    "levelname",
    "level_name",
    "loglevel",
    "log_level",
    "log.level",
    "@level",
    "@l",
    "severity_text",
    "severitytext",
    "error_severity",
];
/// Words that are a level only where a level is expected, because messages use them too.
const FIELD_WORDS: [(&str, Level); 12] = [
    ("log", Level::Info),
    ("note", Level::Info),
    ("system", Level::Info),
    ("success", Level::Info),
    ("config", Level::Info),
    ("http", Level::Info),
    ("fail", Level::Error),
    ("dpanic", Level::Critical),
    ("verbose", Level::Trace),
    ("silly", Level::Trace),
    ("finer", Level::Trace),
    ("finest", Level::Trace),
];

/// The level of a JSON, logfmt or plain-text line.
pub fn detect_level(line: &str) -> Level {
    match split_priority(line) {
        Some((priority, rest)) => level_with_severity(priority % 8, rest),
        None => detect_text(line),
    }
}

/// The level of a line with a syslog severity. A sender that knows nothing about a line gives it `notice` or `info`, so
/// there the text decides.
pub fn level_with_severity(severity: u8, line: &str) -> Level {
    match level_of_number(severity.into()).unwrap_or_default() {
        Level::Info => {
            Some(detect_text(line)).filter(|level| *level != Level::Unknown).unwrap_or(Level::Info)
        }
        assigned => assigned,
    }
}

fn detect_text(line: &str) -> Level {
    if line.trim_ascii_start().starts_with('{') {
        return in_fields(json_log_fields(line), true).unwrap_or_default();
    }
    if line.bytes().find(|byte| matches!(byte, b' ' | b'=')) == Some(b'=') {
        return in_fields(logfmt_fields(line), true).unwrap_or_else(|| level_in_text(line));
    }
    // A field after the marker is part of the message, as in `INFO set level=debug`.
    match marker::find(line) {
        Some(marker) if marker.is_certain => marker.level,
        marker => in_fields(logfmt_fields(line), false).or(marker.map(|it| it.level)).unwrap_or_default(),
    }
}

/// The level in the fields of a record. It takes no more of them than it needs.
pub fn level_in_fields<'a>(fields: impl Iterator<Item = (&'a str, &'a str)>) -> Option<Level> {
    in_fields(fields, true)
}

/// A usual word in any level field wins over a number or another word, which may be the level of something else.
fn in_fields<'a>(fields: impl Iterator<Item = (&'a str, &'a str)>, accepts_others: bool) -> Option<Level> {
    let mut other = None;
    for (index, (name, value)) in fields.enumerate() {
        if is_level_field(name) {
            match (Level::from_word(value), value.parse::<u16>()) {
                (Some(level), _) => return Some(level),
                // pino, whose lines would otherwise all be read to their end.
                (None, Ok(number @ (10 | 20 | 30 | 40 | 50 | 60))) if index == 0 && accepts_others => {
                    return level_of_number(number);
                }
                // Only Monolog's hundreds are known.
                (None, Ok(100..)) if name != "level" => {}
                _ => other = other.or_else(|| level_of_field(value)),
            }
        } else if name.len() > 13
            && ["severitynumber", "severity_number"].iter().any(|known| known.eq_ignore_ascii_case(name))
        {
            other = value.parse().ok().and_then(level_of_severity_number).or(other);
        }
    }

    if accepts_others { other } else { None }
}

/// A leading syslog priority such as `<11>`, which is below 192, and the text after it.
pub fn split_priority(line: &str) -> Option<(u8, &str)> {
    let rest = line.strip_prefix('<')?;
    let (digits, rest) = rest.split_at(rest.bytes().take(3).take_while(u8::is_ascii_digit).count());
    let priority = digits.parse::<u8>().ok().filter(|priority| *priority < 192)?;
    Some((priority, rest.strip_prefix('>')?))
}

/// The top-level fields of a JSON line, with the time and level of MongoDB and ECS as ordinary fields. The value of
/// `instant` and `timestamp` may be an object, followed by the rest of the line.
pub fn json_log_fields(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut is_mongodb = false;
    json_members(line).map(move |(name, value, raw)| {
        let nested = |wanted: &str| json_fields(raw).find(|field| field.0 == wanted).map(|field| field.1);
        match (name, value) {
            ("log", "") => nested("level").map_or((name, value), |level| ("log.level", level)),
            ("instant" | "timestamp", "") if raw.starts_with('{') => ("timestamp", raw),
            ("t", "") => {
                let date = nested("$date");
                is_mongodb = date.is_some();
                (name, date.unwrap_or(value))
            }
            ("s", "F") if is_mongodb => ("severity", "fatal"),
            ("s", "E") if is_mongodb => ("severity", "error"),
            ("s", "W") if is_mongodb => ("severity", "warn"),
            ("s", "I") if is_mongodb => ("severity", "info"),
            ("s", _) if is_mongodb && value.starts_with('D') => ("severity", "debug"),
            _ => (name, value),
        }
    })
}

/// Whether a field usually holds the level.
pub fn is_level_field(name: &str) -> bool {
    FIELDS.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// The level that a field's value names: a word, its initial, a syslog severity, or a number of pino or Monolog.
pub fn level_of_field(value: &str) -> Option<Level> {
    let word =
        || FIELD_WORDS.iter().find(|(word, _)| word.eq_ignore_ascii_case(value)).map(|(_, level)| *level);
    Level::from_word(value)
        .or_else(|| level_of_number(value.parse().ok()?))
        .or_else(|| marker::abbreviation(value))
        .or_else(|| marker::initial(value))
        .or_else(word)
}

fn level_of_number(number: u16) -> Option<Level> {
    match number {
        0 | 60 | 600 => Some(Level::Fatal),
        1 | 2 | 500 | 550 => Some(Level::Critical),
        3 | 50 | 400 => Some(Level::Error),
        4 | 40 | 300 => Some(Level::Warn),
        5 | 6 | 30 | 200 | 250 => Some(Level::Info),
        7 | 20 | 100 => Some(Level::Debug),
        10 => Some(Level::Trace),
        _ => None,
    }
}

/// The level of OpenTelemetry's `SeverityNumber`.
pub fn level_of_severity_number(number: i32) -> Option<Level> {
    let levels = [Level::Trace, Level::Debug, Level::Info, Level::Warn, Level::Error, Level::Fatal];
    levels.get(usize::try_from(number.checked_sub(1)?).ok()? / 4).copied()
}

/// The level that plain text marks, as in `ERROR`, `[error]` or `error:`. A word in a sentence or a path is no marker.
pub fn level_in_text(line: &str) -> Level {
    marker::find(line).map(|marker| marker.level).unwrap_or_default()
}
