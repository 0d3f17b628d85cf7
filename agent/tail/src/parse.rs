//! Finds the time and level of a record. The text is not changed: queries extract the other fields.

use crate::file::{LineFormat, LogFileConfig};
use crate::time::{TimeContext, TimeParser};
use quorate_logs::{
    Level, detect_level, is_level_field, json_log_fields, level_in_fields, level_in_text, level_of_field,
    logfmt_fields,
};
use quorate_regexp::group_name;
use regex::Regex;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

/// The names of time fields in common logging libraries.
const TIME_FIELDS: [&str; 13] = [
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
    pub(crate) fn new(
        config: &LogFileConfig,
        regex: Option<Regex>,
        time: TimeParser,
    ) -> Result<Parser, String> {
        let time_field = config.time_field.clone();
        let level_field = config.level_field.clone();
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
        let first_line = || &text[..memchr::memchr(b'\n', text.as_bytes()).unwrap_or(text.len())];
        let is_json = text.trim_ascii_start().starts_with('{');
        let is_logfmt = || text.bytes().find(|byte| matches!(byte, b' ' | b'=')) == Some(b'=');
        let leading = || self.time_field.is_empty().then(|| self.time.in_text(first_line(), context))?;
        let (at_ns, level) = match (&self.regex, self.format) {
            (Some(regex), _) => {
                let groups = regex.captures(first_line());
                self.regex_misses.record(groups.is_some());
                let field = |name| Some((group_name(name), groups.as_ref()?.name(name)?.as_str()));
                self.in_fields(regex.capture_names().flatten().filter_map(field), context)
            }
            (None, LineFormat::Logfmt) => self.in_fields(logfmt_fields(first_line()), context),
            (None, LineFormat::Auto) if !is_json && (is_logfmt() || !self.level_field.is_empty()) => {
                let (at_ns, level) = self.in_fields(logfmt_fields(first_line()), context);
                (if is_logfmt() { at_ns.or_else(leading) } else { leading().or(at_ns) }, level)
            }
            // A leading time belongs to the line; a field after it may be about something else.
            (None, LineFormat::Auto) if !is_json => {
                let field = || TimeSearch::new(self, context).finish(logfmt_fields(first_line()));
                (leading().or_else(field), Some(level_in_record(text, first_line())))
            }
            (None, _) => self.in_fields(json_log_fields(text), context),
        };

        if self.time.has_custom_format() {
            self.time_format_misses.record(at_ns.is_some());
        }

        let has_searched_fields = !self.level_field.is_empty()
            || self.regex.is_none()
                && self.format != if is_json { LineFormat::Logfmt } else { LineFormat::Json };
        let fallback = || match (has_searched_fields, is_json) {
            (true, true) => Level::Unknown,
            (true, false) => level_in_text(first_line()),
            (false, _) => detect_level(if is_json { text } else { first_line() }),
        };
        (at_ns, level.unwrap_or_else(fallback))
    }

    /// Passes over the fields once, and only as far as necessary.
    fn in_fields<'a>(
        &self,
        mut fields: impl Iterator<Item = (&'a str, &'a str)>,
        context: TimeContext,
    ) -> (Option<i64>, Option<Level>) {
        let mut time = TimeSearch::new(self, context);
        let mut seen = fields.by_ref().inspect(|(name, value)| time.read(name, value));
        let level = match self.level_field.as_str() {
            "" => level_in_fields(seen),
            field => seen.find_map(|(name, value)| (name == field).then(|| level_of_field(value))?),
        };
        (time.finish(fields), level)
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

/// `java.util.logging` opens the second line of a record with its level.
fn level_in_record(text: &str, first_line: &str) -> Level {
    let second = || {
        let rest = text.get(first_line.len() + 1..)?;
        let (word, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_uppercase).count());
        after.starts_with(": ").then(|| level_of_field(word))?
    };
    Some(detect_level(first_line))
        .filter(|level| *level != Level::Unknown)
        .or_else(second)
        .unwrap_or_default()
}

/// The time in the fields of a record.
struct TimeSearch<'a> {
    parser: &'a Parser,
    context: TimeContext,
    certain_ns: Option<i64>,
    /// Any other time field wins over it.
    doubtful_ns: Option<i64>,
}

impl TimeSearch<'_> {
    fn new(parser: &Parser, context: TimeContext) -> TimeSearch<'_> {
        TimeSearch { parser, context, certain_ns: None, doubtful_ns: None }
    }

    fn read(&mut self, name: &str, value: &str) {
        let TimeSearch { parser, context, .. } = *self;
        let is_wanted = self.certain_ns.is_none() && parser.is_time(name);
        let Some(at_ns) = is_wanted.then(|| parser.time.of_field(value, context)).flatten() else { return };
        let is_named = |known: &str| known.eq_ignore_ascii_case(name);

        // A number in `time` may be a duration, and `datetime` may be about something else.
        let may_be_duration =
            !context.is_near(at_ns) && (is_named("time") || is_named("t")) && value.parse::<f64>().is_ok();
        let is_doubtful = may_be_duration || is_named("datetime");
        let is_configured = !parser.time_field.is_empty() || parser.regex.is_some();
        if is_configured || !is_doubtful {
            self.certain_ns = Some(at_ns);
        } else if context.is_plausible(at_ns) || may_be_duration && value.len() != 10 {
            // From 1 to 10 s in nanoseconds has ten digits.
            self.doubtful_ns.get_or_insert(at_ns);
        }
    }

    fn finish<'a>(mut self, mut fields: impl Iterator<Item = (&'a str, &'a str)>) -> Option<i64> {
        while self.certain_ns.is_none()
            && let Some((name, value)) = fields.next()
        {
            self.read(name, value);
        }
        self.certain_ns.or(self.doubtful_ns)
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
            ("", r#"{"datetime":"2026-02-02T00:00:00Z","timestamp":1767323045}"#, (AT, Level::Unknown)),
            ("", r#"{"timeMillis":1767323045000,"level":"WARN"}"#, (AT, Level::Warn)),
            ("", r#"{"instant":{"epochSecond":1767323045,"nanoOfSecond":0}}"#, (AT, Level::Unknown)),
            ("", r#"{"level":300,"datetime":"2026-01-02T03:04:05+00:00"}"#, (AT, Level::Warn)),
            ("", r#"{"timeUnixNano":"1767323045000000000","severityNumber":9}"#, (AT, Level::Info)),
            (r"regex = '^(?P<level>\w) (?P<time>\d+)'", "W 1767323045 x", (AT, Level::Warn)),
            ("", r#"{"datetime":"2019-01-01T00:00:00Z"}"#, (None, Level::Unknown)),
            ("", "Jan 02, 2026 3:04:05 AM UTC a.B run\nSEVERE: x", (AT, Level::Error)),
            (r"regex = '^(?P<time>\d+)'", "1767323045 level=error msg=x", (AT, Level::Error)),
            (r"regex = '(?P<time>\d+)'", r#"{"a":1767323045,"level":"error"}"#, (AT, Level::Error)),
            ("format = 'logfmt'", r#"{"level":"error"}"#, (None, Level::Error)),
            ("format = 'json'", "level=error", (None, Level::Error)),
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
                Settings::from_config(&config).unwrap().files[0]
                    .parser
                    .parse(text, TimeContext { now_ns: 1_770_000_000_000_000_000, previous_ns: None }),
                expected,
                "{text}"
            );
        }
    }
}
