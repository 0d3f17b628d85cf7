//! Finds the time and level of a record. The text is not changed: queries extract the other fields.

use crate::file::{FileConfig, LineFormat};
use crate::time::{TimeContext, TimeParser};
use quorate_logs::{
    Level, detect_level, is_level_field, json_log_fields, level_in_text, level_of_field, logfmt_fields,
};
use quorate_regexp::group_name;
use regex::Regex;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

/// The names of time fields in common logging libraries.
const TIME_FIELDS: [&str; 14] = [
    "time",
    "ts",
    "timestamp",
    "@timestamp",
    "t",
    "@t",
    "asctime",
    "time_local",
    "time_iso8601",
    "datetime",
    "date",
    "timemillis",
    "timeunixnano",
    "_time",
];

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
    pub(crate) fn parse(&self, text: &str, context: TimeContext) -> (Option<i64>, Level) {
        let is_json = text.trim_ascii_start().starts_with('{');
        let first_line = &text[..memchr::memchr(b'\n', text.as_bytes()).unwrap_or(text.len())];
        let (at_ns, level) = match (&self.regex, self.format) {
            (Some(regex), _) => {
                let groups = regex.captures(first_line);
                self.regex_misses.record(groups.is_some());
                let field = |name| Some((group_name(name), groups.as_ref()?.name(name)?.as_str()));
                let fields = || regex.capture_names().flatten().filter_map(field);
                (self.time_in(fields(), context), self.level_in(fields()))
            }
            (None, LineFormat::Logfmt) => (
                self.time_in(logfmt_fields(first_line), context),
                self.chosen_level(logfmt_fields(first_line)),
            ),
            (None, LineFormat::Auto) if !is_json => {
                (self.time_in_text(first_line, context), self.chosen_level(logfmt_fields(first_line)))
            }
            (None, _) => {
                (self.time_in(json_log_fields(text), context), self.chosen_level(json_log_fields(text)))
            }
        };
        if self.time.has_custom_format() {
            self.time_format_misses.record(at_ns.is_some());
        }
        let detect = || match (self.level_field.is_empty(), is_json) {
            (true, _) => detect_level(if is_json { text } else { first_line }),
            (false, true) => Level::Unknown,
            (false, false) => level_in_text(first_line),
        };
        (at_ns, level.unwrap_or_else(detect))
    }

    /// A leading time belongs to the line; a field after it may be about something else.
    fn time_in_text(&self, line: &str, context: TimeContext) -> Option<i64> {
        let leading = || self.time_field.is_empty().then(|| self.time.in_text(line, context))?;
        let field = || self.time_in(logfmt_fields(line), context);
        let is_logfmt = line.bytes().find(|byte| matches!(byte, b' ' | b'=')) == Some(b'=');
        if is_logfmt { field().or_else(leading) } else { leading().or_else(field) }
    }

    /// A number in `time` may be a duration, and `date` may be about something else. Unless such a time is near, any
    /// other time field wins.
    fn time_in<'a>(
        &self,
        fields: impl Iterator<Item = (&'a str, &'a str)>,
        context: TimeContext,
    ) -> Option<i64> {
        let is_chosen = !self.time_field.is_empty() || self.regex.is_some();
        let mut doubtful = None;
        for (name, value) in fields.filter(|(name, _)| self.is_time(name)) {
            let Some(at_ns) = self.time.of_field(value, context) else { continue };
            let is_named = |names: &[&str]| names.iter().any(|known| known.eq_ignore_ascii_case(name));
            let is_duration = || is_named(&["time", "t"]) && value.parse::<f64>().is_ok();
            if is_chosen || context.is_near(at_ns) || !is_duration() && !is_named(&["date", "datetime"]) {
                return Some(at_ns);
            }
            // From 1 to 10 s in nanoseconds has as many digits as a Unix time.
            let is_unlikely = (value.len() == 10 || is_named(&["date"])) && !context.is_plausible(at_ns);
            doubtful = doubtful.or((!is_unlikely).then_some(at_ns));
        }
        doubtful
    }

    /// The level in `level_field`, if that is set.
    fn chosen_level<'a>(&self, fields: impl Iterator<Item = (&'a str, &'a str)>) -> Option<Level> {
        if self.level_field.is_empty() { None } else { self.level_in(fields) }
    }

    fn level_in<'a>(&self, mut fields: impl Iterator<Item = (&'a str, &'a str)>) -> Option<Level> {
        fields.find_map(|(name, value)| self.is_level(name).then(|| level_of_field(value))?)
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
            ("", r#"{"time":1400000000,"ts":"2026-01-02T03:04:05Z"}"#, (AT, Level::Unknown)),
            ("", r#"{"time":1760000000,"ts":1767323045}"#, (AT, Level::Unknown)),
            ("", r#"{"time":1400000000,"msg":"took"}"#, (None, Level::Unknown)),
            ("", r#"{"time":1767323045}"#, (AT, Level::Unknown)),
            ("", r#"{"date":"2026-01-01T00:00:00Z","timestamp":1767323045}"#, (AT, Level::Unknown)),
            ("", r#"{"timeMillis":1767323045000,"level":"WARN"}"#, (AT, Level::Warn)),
            ("", r#"{"instant":{"epochSecond":1767323045,"nanoOfSecond":0}}"#, (AT, Level::Unknown)),
            ("", r#"{"level":300,"datetime":"2026-01-02T03:04:05+00:00"}"#, (AT, Level::Warn)),
            ("", r#"{"timeUnixNano":"1767323045000000000","severityNumber":9}"#, (AT, Level::Info)),
            (r"regex = '^(?P<level>\w) (?P<time>\d+)'", "W 1767323045 x", (AT, Level::Warn)),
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
                    .parse(text, TimeContext { now_ns: 1_770_000_000_000_000_000, previous_ns: None }),
                expected,
                "{text}"
            );
        }
    }
}
