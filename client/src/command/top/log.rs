//! The cluster's events: a bounded list, ordered by time. The logs view merges them with the log lines.

use crate::command::watch::style_of;
use crate::text::{Style, clean};
use crate::view::{Alert, Stamp};
use quorate_common::model::alert::Severity;
use quorate_logs::Level;
use std::collections::BTreeMap;

/// Older entries are dropped.
const ENTRIES_MAX: usize = 2000;
const TEXT_CHARS_MAX: usize = 1000;

/// An entry's time, and a key that makes adding the same event twice harmless.
pub(crate) type Position = (Stamp, String);

/// An event or a log line.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub level: Level,
    /// The node and service; empty for an event.
    pub source: String,
    pub text: String,
}

/// The newest entries.
#[derive(Debug, Default)]
pub(crate) struct Log {
    pub entries: BTreeMap<Position, Entry>,
}

impl Log {
    /// Adds a line from any source.
    pub(crate) fn note(&mut self, at: Stamp, level: Level, text: String) {
        self.add((at, text.clone()), level, &text);
    }

    /// Adds a transition: `node n3: up -> down: no heartbeat`. The old state may be empty.
    pub(crate) fn change(&mut self, at: Stamp, subject: &str, from: &str, to: &str, reason: &str) {
        let level = match (to, style_of(to)) {
            ("DOWN", _) | (_, Style::Bad) => Level::Error,
            ("PARTIAL" | "DEGRADED" | "UNKNOWN", _) | (_, Style::Warn | Style::Unsure) => Level::Warn,
            _ => Level::Info,
        };
        let states = if from.is_empty() { to.to_owned() } else { format!("{from} -> {to}") };
        let parts = [subject, &states, reason];
        self.note(
            at,
            level,
            parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": "),
        );
    }

    /// Adds the times at which an alert fired, was acknowledged and resolved.
    pub(crate) fn alert(&mut self, alert: &Alert) {
        let level = match alert.severity {
            Some(Severity::High | Severity::Critical) => Level::Error,
            Some(Severity::Warning) => Level::Warn,
            Some(Severity::Info) | None => Level::Info,
        };

        let mut add = |at: Option<Stamp>, level, change: &str, detail: &str| {
            let separator = if detail.is_empty() { "" } else { ": " };
            let text = format!("alert {} on {} {change}{separator}{detail}", alert.name, alert.subject());
            at.inspect(|at| self.add((*at, format!("{} {change}", alert.id)), level, &text));
        };
        add(alert.fired, level, "firing", alert.summary());

        if let Some(ack) = &alert.ack {
            add(
                ack.timestamp,
                Level::Info,
                &format!("acknowledged by {}", ack.acknowledged_by),
                &ack.ack_message,
            );
        }

        add(alert.resolved, Level::Info, "resolved", "");
    }

    fn add(&mut self, position: Position, level: Level, text: &str) {
        let entry = || Entry {
            level,
            source: String::new(),
            text: clean(text).chars().take(TEXT_CHARS_MAX).collect(),
        };
        self.entries.entry(position).or_insert_with(entry);
        if self.entries.len() > ENTRIES_MAX {
            self.entries.pop_first();
        }
    }
}
