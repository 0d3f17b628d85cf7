//! The log lines that top holds: a bounded, unbroken run of one query's result. Older ones are fetched when needed.

use super::log::{Entry, Position};
use crate::conn::LogQuery;
use crate::logs::{highlighter, readable};
use crate::view::{LogLine, LogPage, Stamp};
use quorate_logs::Level;
use regex::Regex;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::time::Duration;

/// The lines that one request fetches.
pub(crate) const PAGE_LINES: u64 = 300;
const LINES_MAX: usize = 5000;
const TEXT_CHARS_MAX: usize = 4000;
/// The number of the first line. Older lines count down from it, so that lines with equal times keep their order.
const FIRST_NUMBER: u64 = 1 << 60;

/// The lines that are wanted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Feed {
    /// LogQL.
    pub query: String,
    /// How far back to search.
    pub range: Duration,
    /// The time shown; `None` follows new lines.
    pub at: Option<Stamp>,
    /// Counts reconnects and manual refreshes.
    pub reload: u64,
}

/// A message about the current feed.
#[derive(Debug)]
pub(crate) enum FeedEvent {
    /// The newest stored lines, which replace those held.
    Stored(LogPage),
    New(LogPage),
    Failed(String),
}

/// The lines of a feed.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    pub feed: Feed,
    pub highlighter: Option<Regex>,
    pub entries: BTreeMap<Position, Entry>,
    pub is_loaded: bool,
    /// Whether the aggregator has lines before the first entry.
    pub has_older: bool,
    pub error: Option<String>,
    /// The latest warning, such as a declared gap.
    pub warning: Option<String>,
    added: u64,
}

impl Lines {
    pub(crate) fn new(feed: Feed) -> Lines {
        Lines { highlighter: highlighter(&feed.query), feed, ..Lines::default() }
    }

    pub(crate) fn apply(&mut self, event: FeedEvent) {
        let mut page = match event {
            FeedEvent::Failed(error) => return self.error = Some(error),
            FeedEvent::New(page) => page,
            FeedEvent::Stored(page) => {
                self.entries.clear();
                self.is_loaded = true;
                self.has_older = page.is_incomplete;
                self.error = None;
                self.warning = None;
                page
            }
        };

        // A late line before the first entry would hide the stored lines between them.
        let first = if self.has_older { self.oldest() } else { None };
        for line in page.lines.iter().filter(|line| Some(line.timestamp) >= first) {
            self.insert(FIRST_NUMBER + self.added, line);
        }

        self.warning = page.warnings.pop().map(|warning| warning.text).or(self.warning.take());
        while self.entries.len() > LINES_MAX {
            self.entries.pop_first();
            self.has_older = true;
        }
    }

    /// The time of the first entry.
    pub(crate) fn oldest(&self) -> Option<Stamp> {
        self.entries.first_key_value().map(|((at, _), _)| *at)
    }

    /// The query for the page before the first entry. It includes that entry's time, which more lines may have.
    pub(crate) fn older_query(&self, end: Stamp) -> Option<LogQuery> {
        let oldest = self.oldest()?;
        Some(LogQuery {
            query: self.feed.query.clone(),
            range: end.before(self.feed.range).min(oldest)..oldest.after(Duration::from_nanos(1)),
            limit: Some(PAGE_LINES + self.count_oldest() as u64),
            step: None,
        })
    }

    /// Adds the result of [`Lines::older_query`]. The newest entries make room; they return when following resumes.
    pub(crate) fn prepend(&mut self, page: &LogPage) {
        let older = page.lines.iter().rev().skip(self.count_oldest());
        for line in older {
            self.insert(FIRST_NUMBER - 1 - self.added, line);
        }
        self.has_older = page.is_incomplete;
        while self.entries.len() > LINES_MAX {
            self.entries.pop_last();
        }
    }

    fn count_oldest(&self) -> usize {
        let oldest = self.oldest();
        self.entries.keys().take_while(|(at, _)| Some(*at) == oldest).count()
    }

    fn insert(&mut self, number: u64, line: &LogLine) {
        let mut text = flatten(line).unwrap_or_else(|| readable(line).into_owned());
        if let Some((end, _)) = text.char_indices().nth(TEXT_CHARS_MAX) {
            text = format!("{}... ({} bytes in all)", &text[..end], line.line.len());
        }
        let source = format!("{} {}", line.node(), line.service()).trim().to_owned();
        self.entries
            .insert((line.timestamp, format!("{number:020}")), Entry { level: line.level, source, text });
        self.added += 1;
    }
}

/// A JSON line as its message and `name=value` pairs, without the fields that the entry's prefix already shows.
fn flatten(line: &LogLine) -> Option<String> {
    let fields: Map<String, Value> = serde_json::from_str(&line.line).ok()?;
    if line.gap().is_some() {
        return None;
    }

    let mut message = String::new();
    let mut pairs = String::new();
    let mut blocks = String::new();
    for (name, value) in &fields {
        match (name.as_str(), value.as_str()) {
            ("timestamp" | "@timestamp" | "time" | "ts", _) => {}
            ("level" | "severity", _) if line.level != Level::Unknown => {}
            ("service", Some(service)) if service == line.service() => {}
            ("message" | "msg", Some(text)) if message.is_empty() => text.clone_into(&mut message),
            (_, Some(text)) if text.contains('\n') => blocks += &format!("\n{name}={text}"),
            (_, Some(text)) if !text.is_empty() && !text.contains(' ') => pairs += &format!(" {name}={text}"),
            _ => pairs += &format!(" {name}={value}"),
        }
    }

    Some(format!("{message}{pairs}{blocks}").trim_start().to_owned()).filter(|text| !text.is_empty())
}
