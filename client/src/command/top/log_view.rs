//! The logs view's state: its search, the merged rows of lines and events, and scrolling.

use super::lines::{Feed, Lines};
use super::log::{Entry, Position};
use super::state::{State, View};
use crate::logs::{Kind, LogSearch};
use crate::view::Alert;
use quorate_logs::Level;

/// Older lines are fetched when fewer than this many are above the last visible one.
const SCROLL_MARGIN: usize = 100;
/// The words of a text search that select streams, and their labels.
const LABEL_WORDS: [(&str, &str); 4] =
    [("node=", "node"), ("service=", "service_name"), ("job=", "job"), ("unit=", "unit")];

impl State {
    /// The search of the logs view. The dashboard's panel shows all lines.
    pub(crate) fn log_search(&self) -> LogSearch {
        let input = self.ui.log_search.trim();
        let level = self.ui.level_min;
        if self.view != View::Logs {
            return LogSearch::default();
        } else if Kind::of(input) != Kind::Text {
            return LogSearch { input: input.to_owned(), level, ..LogSearch::default() };
        }

        let labels = LABEL_WORDS.iter().map(|(_, label)| (*label, Vec::new())).collect();
        let mut search = LogSearch { labels, level, ..LogSearch::default() };
        for word in input.split_whitespace() {
            let mut labels = LABEL_WORDS.iter().zip(&mut search.labels);
            match labels.find_map(|((prefix, _), (_, values))| Some((word.strip_prefix(prefix)?, values))) {
                Some((value, values)) => values.push(value.to_owned()),
                None => search.texts.push(word.to_owned()),
            }
        }
        search
    }

    /// Applies a finished search, and drops the lines of another query or time.
    pub(crate) fn update_feed(&mut self) {
        if self.ui.prompt.is_none() {
            self.ui.log_search.clone_from(&self.ui.lists[View::Logs as usize].filter);
        }

        let search = self.log_search();
        let feed = Feed {
            query: search.logql(),
            range: search.kind().default_range(),
            at: self.at,
            reload: self.reloads,
        };
        if (&feed.query, feed.at) == (&self.lines.feed.query, self.lines.feed.at) {
            self.lines.feed = feed;
        } else {
            self.lines = Lines::new(feed);
            self.ui.log_end = None;
            if search.kind() == Kind::Metric {
                self.lines.error =
                    Some("top shows only lines; run a metric query with `quorate logs`".to_owned());
            }
        }
    }

    /// The lines to receive. A paused view receives none, so that a flood cannot displace what is being read.
    pub(crate) fn wanted_feed(&self) -> Option<&Feed> {
        let is_visible = matches!(self.view, View::Dashboard | View::Logs) && self.ui.log_end.is_none();
        let is_connected = self.link.is_open && self.link.clock_offset.is_some();
        let is_metric = Kind::of(&self.lines.feed.query) == Kind::Metric;
        (is_visible && is_connected && !is_metric).then_some(&self.lines.feed)
    }

    /// The first line, if the view has scrolled close to it and there are older ones.
    pub(crate) fn wants_lines_before(&self) -> Option<&Position> {
        let end = self.ui.log_end.as_ref()?;
        if !self.lines.has_older {
            return None;
        }

        let is_near = self.lines.entries.range(..=end).nth(SCROLL_MARGIN).is_none();
        if is_near { self.lines.entries.keys().next() } else { None }
    }

    /// The lines and the events that match the search, oldest first.
    pub(crate) fn log_rows(&self) -> Vec<(&Position, &Entry)> {
        let search = self.log_search();
        // Earlier events would look as if no lines were between them.
        let first = if self.lines.has_older { self.lines.oldest() } else { None };
        let events = self.shown().log.entries.iter();
        let events = events.filter(|((at, _), event)| Some(*at) >= first && matches(&search, event));
        let mut rows: Vec<_> = self.lines.entries.iter().chain(events).collect();
        rows.sort_by_key(|(position, _)| *position);
        rows
    }

    /// Moves the last visible entry. Moving beyond the newest one follows new entries again.
    pub(crate) fn scroll_logs(&mut self, entries: isize) {
        let rows = self.log_rows();
        let last = rows.len().saturating_sub(1);
        let end = self.ui.log_end.as_ref().and_then(|end| rows.iter().position(|(at, _)| *at >= end));
        // The first screen is always full, so an earlier end would look the same.
        let first_end = self.ui.log_page.saturating_sub(1).min(end.unwrap_or(last));
        let index = end.unwrap_or(last).saturating_add_signed(entries).max(first_end);
        self.ui.log_end =
            if entries <= 0 || index < last { rows.get(index).map(|(at, _)| (*at).clone()) } else { None };
    }

    pub(crate) fn toggle_pause(&mut self) {
        let newest = self.log_rows().last().map(|(at, _)| (*at).clone());
        self.ui.log_end = if self.ui.log_end.is_none() { newest } else { None };
    }

    /// Sets the search to the selected node or alert. For a resolved alert, it also moves to the alert's end.
    pub(crate) fn search_logs_of_selection(&mut self) {
        let (search, resolved) = match self.view {
            View::Alerts => {
                self.selected_alert().map(|it| (alert_search(it), it.resolved)).unwrap_or_default()
            }
            View::Cluster => {
                let names = self.row_keys();
                let selected = names.get(self.list().index(&names, String::clone));
                (selected.map(|name| format!("node={name}")).unwrap_or_default(), None)
            }
            _ => (self.node.as_ref().map(|name| format!("node={name}")).unwrap_or_default(), None),
        };
        self.ui.lists[View::Logs as usize].filter = search;
        self.ui.level_min = Level::Unknown;

        if resolved.is_some() {
            self.set_time(resolved);
        }
    }
}

/// Selects by node. Only the labels of log rules, which come from streams, narrow it further.
fn alert_search(alert: &Alert) -> String {
    let words = LABEL_WORDS.iter().filter(|(_, label)| matches!(*label, "node" | "service_name"));
    let words = words.filter_map(|(prefix, label)| Some(format!("{prefix}{}", alert.labels.get(*label)?)));
    words.filter(|word| !word.contains(char::is_whitespace)).collect::<Vec<_>>().join(" ")
}

/// Events have no labels, so a label's value must be one of their words. They never match LogQL.
fn matches(search: &LogSearch, event: &Entry) -> bool {
    let has_word = |value: &String| event.text.split([' ', ':', ',']).any(|word| word == value);
    let contains = |text: &String| event.text.to_lowercase().contains(&text.to_lowercase());
    search.input.is_empty()
        && event.level >= search.level
        && search.labels.iter().all(|(_, values)| values.is_empty() || values.iter().any(has_word))
        && search.texts.iter().all(contains)
}
