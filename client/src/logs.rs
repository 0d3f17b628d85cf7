//! What `quorate logs` and `quorate top` share: building LogQL, removing repeated lines, and displaying a line.

mod search;
mod seen;

pub(crate) use search::{Kind, LogSearch, highlighter, required_labels};
pub(crate) use seen::Seen;

use crate::quantity::count;
use crate::text::{Style, Text};
use crate::view::{LogLine, series_name};
use quorate_logs::Level;
use std::borrow::Cow;
use std::time::Duration;

/// The stored lines before a live tail are read this far into the future, because a node's clock may be ahead.
pub(crate) const CLOCK_SKEW_MAX: Duration = Duration::from_secs(15 * 60);

/// The level in capitals, and its colour. An unknown level is a dash.
pub(crate) fn level_label(level: Level) -> (Style, &'static str) {
    match level {
        Level::Unknown => (Style::Dim, "-"),
        Level::Trace => (Style::Dim, "TRACE"),
        Level::Debug => (Style::Dim, "DEBUG"),
        Level::Info => (Style::Good, "INFO"),
        Level::Warn => (Style::Warn, "WARN"),
        Level::Error => (Style::Bad, "ERROR"),
        Level::Critical => (Style::Bad, "CRIT"),
        Level::Fatal => (Style::Bad, "FATAL"),
    }
}

/// The trend of a log pattern, in colour if it deserves attention.
pub(crate) fn trend(word: &str) -> Text {
    match word {
        "new" | "surging" => Text::new().with(Style::Warn, word),
        "" => Text::plain("-"),
        _ => Text::plain(word),
    }
}

/// A line's text, or a sentence if it declares a gap.
pub(crate) fn readable(line: &LogLine) -> Cow<'_, str> {
    let Some(gap) = line.gap() else { return Cow::Borrowed(&line.line) };
    let lost = gap.lines.map_or_else(|| "lines may be".to_owned(), |lines| count(lines, "line"));
    let stream = series_name(&gap.stream);
    Cow::Owned(format!(
        "gap: {lost} missing from {stream} since {} ({}): {}",
        gap.start, gap.cause, gap.detail
    ))
}

/// The rows of an entry's text, with tabs expanded. An empty text has one row.
pub(crate) fn rows(text: &str) -> impl Iterator<Item = String> {
    text.trim_end_matches(['\r', '\n'])
        .split('\n')
        .map(|row| row.trim_end_matches('\r').replace('\t', "    "))
}

/// The error lines of a node's evidence under a heading, or nothing.
pub(crate) fn error_lines(lines: &[LogLine], indent: &str) -> Vec<Text> {
    let mut texts = Vec::new();
    for line in lines {
        let (style, level) = level_label(line.level);
        let mut start = Text::new()
            .with(Style::Dim, format!("{indent}  {} ", line.timestamp))
            .with(style, level)
            .with(Style::Bold, format!(" {} ", line.service()));
        for row in rows(&line.line) {
            let next = Text::plain(format!("{indent}      "));
            texts.push(std::mem::replace(&mut start, next).with(Style::Plain, row));
        }
    }

    let heading =
        (!lines.is_empty()).then(|| Text::new().with(Style::Dim, format!("{indent}last error lines:")));
    heading.into_iter().chain(texts).collect()
}
