//! Finds the time and level of a record. The text is not changed: queries extract the other fields.

use crate::file::{FileConfig, LineFormat};
use crate::time::{TimeContext, TimeParser};
use quorate_logs::{Level, is_level_field, json_log_fields, level_in_text, level_of_field, logfmt_fields};
use quorate_regexp::group_name;
use regex::Regex;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

/// The names of time fields in common logging libraries.
const TIME_FIELDS: [&str; 9] =
    ["time", "ts", "timestamp", "@timestamp", "t", "@t", "asctime", "time_local", "time_iso8601"];

/// An option is reported once it has failed on this many lines and matched none.
const MISSES_MAX: u8 = 3;

/// Counts the lines that an option fails on, until it first matches.
#[derive(Default)]
pub(crate) struct Misses(AtomicU8);

impl Misses {
    const MATCHED: u8 = u8::MAX;

    fn record(&self, is_match: bool) {
        let count = self.0.load(Relaxed);
        if count != Self::MATCHED {
            self.0.store(if is_match { Self::MATCHED } else { MISSES_MAX.min(count + 1) }, Relaxed);
        }
    }

    pub(crate) fn never_matches(&self) -> bool {
        self.0.load(Relaxed) == MISSES_MAX
    }
}

/// The parser of one source.
pub(crate) struct Parser {
    format: LineFormat,
    regex: Option<Regex>,
    pub time: TimeParser,
    pub regex_misses: Misses,
    pub time_format_misses: Misses,
    time_field: String,
    level_field: String,
}

impl Parser {
    pub(crate) fn new(config: &FileConfig, regex: Option<Regex>, time: TimeParser) -> Result<Parser, String> {
        let (time_field, level_field) = (config.time_field.clone(), config.level_field.clone());
        let (regex_misses, time_format_misses) = Default::default();
        let parser = Parser {
            format: config.format,
            regex,
            time,
            regex_misses,
            time_format_misses,
            time_field,
            level_field,
        };
        if let Some(regex) = &parser.regex {
            let groups: Vec<&str> = regex.capture_names().flatten().map(group_name).collect();
            let mut fields = [&parser.time_field, &parser.level_field].into_iter();
            if let Some(field) = fields.find(|field| !field.is_empty() && !groups.contains(&field.as_str())) {
                return Err(format!("`regex` has no group named `{field}`: add (?P<{field}>...)"));
            }
            if !groups.iter().any(|name| parser.is_time(name) || parser.is_level(name)) {
                return Err(
                    "`regex` needs a group named `time` or `level`, such as (?P<time>\\S+)".to_owned()
                );
            }
        }
        Ok(parser)
    }

    /// The record's own time, if it has one, and its level.
    pub(crate) fn parse(&self, text: &str, TimeContext { now_ns, .. }: TimeContext) -> (Option<i64>, Level) {
        let first_line = || &text[..memchr::memchr(b'\n', text.as_bytes()).unwrap_or(text.len())];
        let is_json = || text.trim_ascii_start().starts_with('{');
        let (at_ns, level) = match (&self.regex, self.format) {
            (Some(regex), _) => {
                let groups = regex.captures(first_line());
                self.regex_misses.record(groups.is_some());
                let field = |name| Some((group_name(name), groups.as_ref()?.name(name)?.as_str()));
                self.in_fields(regex.capture_names().flatten().filter_map(field), None, now_ns)
            }
            (None, LineFormat::Logfmt) => self.in_fields(logfmt_fields(first_line()), None, now_ns),
            (None, LineFormat::Auto) if !is_json() => {
                // A leading time belongs to the line; a field after it may be about something else.
                let leading = self.time_field.is_empty().then(|| self.time.in_text(text, now_ns)).flatten();
                let is_logfmt = text.bytes().find(|byte| matches!(byte, b' ' | b'=')) == Some(b'=');
                let (at_ns, level) =
                    self.in_fields(logfmt_fields(first_line()), leading.filter(|_| !is_logfmt), now_ns);
                (at_ns.or(leading), level)
            }
            (None, _) => self.in_fields(json_log_fields(text), None, now_ns),
        };
        if self.time.has_custom_format() {
            self.time_format_misses.record(at_ns.is_some());
        }
        (at_ns, level.unwrap_or_else(|| if is_json() { Level::Unknown } else { level_in_text(first_line()) }))
    }

    fn in_fields<'a>(
        &self,
        fields: impl Iterator<Item = (&'a str, &'a str)>,
        mut at_ns: Option<i64>,
        now_ns: i64,
    ) -> (Option<i64>, Option<Level>) {
        let mut level = None;
        for (name, value) in fields {
            if at_ns.is_none() && self.is_time(name) {
                at_ns = self.time.of_field(value, now_ns);
            } else if level.is_none() && self.is_level(name) {
                level = level_of_field(value);
            }
            if at_ns.is_some() && level.is_some() {
                break;
            }
        }
        (at_ns, level)
    }

    fn is_time(&self, name: &str) -> bool {
        match self.time_field.as_str() {
            "" => TIME_FIELDS.iter().any(|known| known.eq_ignore_ascii_case(name)),
            field => name == field,
        }
    }

    fn is_level(&self, name: &str) -> bool {
        if self.level_field.is_empty() { is_level_field(name) } else { name == self.level_field }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;

    #[test]
    fn finds_time_and_level() {
        const AT: Option<i64> = Some(1_767_323_045_000_000_000);
        for (options, text, expected) in [
            ("", r#"{"time":0.2,"timestamp":"2026-01-02T03:04:05Z","level":"warn"}"#, (AT, Level::Warn)),
            ("", "ts=1767323045 level=error msg=\"[2020-01-01 00:00:00Z]\"", (AT, Level::Error)),
            ("", "2026-01-02T03:04:05Z INFO due time=2020-01-01T00:00:00Z", (AT, Level::Info)),
            ("", r#"{"t":{"$date":"2026-01-02T04:04:05.000+01:00"},"s":"E"}"#, (AT, Level::Error)),
            ("", r#"{"@timestamp":"2026-01-02T03:04:05Z","log":{"level":"error"}}"#, (AT, Level::Error)),
            ("", "no time\nlevel=error", (None, Level::Unknown)),
            ("time_format = 'none'", "ts=1767323045 level=error", (None, Level::Error)),
            (
                "time_field = 'at'\nlevel_field = 's'",
                r#"{"ts":1700000000,"at":1767323045,"s":3}"#,
                (AT, Level::Error),
            ),
            (r"regex = '^(?P<level>\w+)\|(?P<time>\d+)'", "debug|1767323045|x", (AT, Level::Debug)),
            (r"regex = '^(?P<level>\w+)\|(?P<time>\d+)'", "FATAL other", (None, Level::Fatal)),
        ] {
            let config = toml::from_str(&format!("[[file]]\nname = 'a'\npaths = ['/a']\n{options}")).unwrap();
            assert_eq!(
                Settings::new(&config).unwrap().files[0]
                    .parser
                    .parse(text, TimeContext { now_ns: i64::MAX, previous_ns: None }),
                expected,
                "{text}"
            );
        }
    }
}
