//! Follows the systemd journal through `journalctl`, which reads every journal format.
//!
//! The child is asked for the last entry that was read and all after it. If another entry comes first, the journal has
//! deleted that one, and maybe unread ones too.

mod entry;
mod process;
#[cfg(test)]
mod tests;

pub(crate) use process::access_problems;

use crate::problems::{Problem, Problems};
use crate::settings::{JOURNAL, JournalSettings};
use crate::sink::{Counts, Line, Sink};
use crate::spool::Positions;
use entry::Entry;
use process::Journalctl;
use quorate_common::backoff::Backoff;
use quorate_common::model::time::BootTime;
use quorate_common::rng::SystemRng;
use quorate_logs::{LINE_BYTES_MAX, Metadata};
use std::time::Duration;

/// The rest of a longer message is declared as lost.
const MESSAGE_BYTES_MAX: usize = 2 * LINE_BYTES_MAX;
/// How often access is checked, and a position is saved that only passed skipped entries.
const WINDOW: Duration = Duration::from_secs(10);
/// Collecting the agent's own messages can make it log more, so only this many are collected in a window.
const OWN_ENTRIES_MAX: u32 = 1000;
/// A child that has run this long has started successfully.
const STARTED: Duration = Duration::from_secs(1);

#[derive(Default, serde::Deserialize, serde::Serialize)]
#[serde(default)]
struct Position {
    /// Of the last entry that was read; empty before the first.
    cursor: String,
    /// That entry's time, or else where to begin.
    at_ns: i64,
    in_private_key: bool,
}

#[derive(Default)]
pub(crate) struct JournalSource {
    settings: Option<JournalSettings>,
    position: Position,
    is_unsaved: bool,
    child: Option<Journalctl>,
    /// When the child was started, or may be.
    start_at: BootTime,
    backoff: Backoff,
    /// The next entry should be the one at the cursor.
    is_resuming: bool,
    window_end: BootTime,
    own_entries: u32,
    inaccessible: Vec<Problem>,
    failure: Option<Problem>,
    pub problems: Problems,
    pub counts: Counts,
}

impl JournalSource {
    pub(crate) fn new(positions: &Positions) -> JournalSource {
        let position = positions.get(JOURNAL).and_then(|value| serde::Deserialize::deserialize(value).ok());
        JournalSource { position: position.unwrap_or_default(), ..JournalSource::default() }
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.settings.is_some()
    }

    pub(crate) fn configure(&mut self, settings: Option<JournalSettings>) {
        let directory =
            |settings: &Option<JournalSettings>| settings.as_ref().map(|one| one.config.directory.clone());
        if directory(&self.settings) != directory(&settings) {
            (self.child, self.start_at, self.window_end) = (None, BootTime(0), BootTime(0));
        }
        self.settings = settings;
    }

    /// Stops the child while reading is paused. It would skip deleted entries silently, which its successor detects.
    pub(crate) fn pause(&mut self) {
        self.child = None;
    }

    /// Reads the entries that have arrived. Returns whether more may be waiting.
    pub(crate) fn read(&mut self, sink: &mut Sink) -> bool {
        let Some(settings) = self.settings.take() else { return false };
        let (now, lines) = (sink.now.boot, self.counts.lines);
        let is_new_window = now >= self.window_end;
        if is_new_window {
            (self.window_end, self.own_entries) = (now + WINDOW, 0);
            self.inaccessible = access_problems(&settings.config.directory);
        }
        let has_more = self.follow(&settings, sink).unwrap_or_else(|problem| {
            (self.failure, self.start_at) = (Some(problem), self.backoff.refused(now, &mut SystemRng));
            false
        });
        if self.child.is_some() && now.since(self.start_at) >= STARTED {
            self.failure = None;
            self.backoff.accepted();
        }
        if self.is_unsaved && (is_new_window || self.counts.lines > lines) {
            sink.save(JOURNAL.to_owned(), &self.position);
            self.is_unsaved = false;
        }
        // A child that fails for lack of access has nothing to add.
        let failure = self.failure.iter().filter(|_| self.inaccessible.is_empty());
        self.problems.update(self.inaccessible.iter().chain(failure).cloned(), &settings.labels, sink);
        self.settings = Some(settings);
        has_more
    }

    fn follow(&mut self, settings: &JournalSettings, sink: &mut Sink) -> Result<bool, Problem> {
        let mut child = match self.child.take() {
            Some(child) => child,
            None if sink.now.boot < self.start_at => return Ok(false),
            None => {
                if self.position.at_ns == 0 {
                    let age_ns =
                        i64::try_from(settings.config.age_max.duration().as_nanos()).unwrap_or(i64::MAX);
                    (self.position.at_ns, self.is_unsaved) =
                        (sink.now.wall.0.saturating_sub(age_ns).max(1), true);
                }
                (self.start_at, self.is_resuming) = (sink.now.boot, !self.position.cursor.is_empty());
                let from = match self.is_resuming {
                    true => format!("--cursor={}", self.position.cursor),
                    false => format!("--since=@{}", self.position.at_ns / 1_000_000_000),
                };
                Journalctl::start(&settings.config.directory, &from)?
            }
        };
        let has_more = child.read(|line| {
            match line.and_then(|line| serde_json::from_slice::<Entry>(line).ok()) {
                Some(entry) => self.push(&entry, settings, sink),
                None => {
                    let detail = "a journal entry is too large or malformed: see `journalctl`".to_owned();
                    sink.gap(
                        "line_too_long",
                        detail,
                        &settings.labels,
                        self.position.at_ns..=sink.now.wall.0,
                    );
                }
            }
            !sink.is_full()
        })?;
        self.child = Some(child);
        Ok(has_more)
    }

    fn push(&mut self, entry: &Entry, settings: &JournalSettings, sink: &mut Sink) {
        let at_ns = entry.at_ns().unwrap_or(sink.now.wall.0);
        if std::mem::take(&mut self.is_resuming) {
            // The part before the boot ID names the journal file, which can differ for the same entry.
            let identity = |cursor: &str| cursor.split_once(";b=").map(|(_, identity)| identity.to_owned());
            if identity(&entry.cursor) == identity(&self.position.cursor) {
                return;
            }
            let detail = "the journal deleted entries that the agent may not have read: make it persistent, or raise \
                          SystemMaxUse in journald.conf";
            sink.gap("journal_vacuumed", detail.to_owned(), &settings.labels, self.position.at_ns..=at_ns);
        }
        self.position.cursor.clone_from(&entry.cursor);
        (self.position.at_ns, self.is_unsaved) = (at_ns, true);
        let Some(labels) = entry.labels(settings) else { return };
        self.own_entries += u32::from(entry.is_own());
        if entry.is_own() && self.own_entries > OWN_ENTRIES_MAX {
            if self.own_entries == OWN_ENTRIES_MAX + 1 {
                let detail =
                    "the agent logs too much to collect its own messages: lower `log.level`".to_owned();
                sink.gap("own_messages", detail, &labels, at_ns..=sink.now.wall.0);
            }
            return;
        }
        let (message, metadata) = (entry.message(), entry.metadata());
        let (text, rest) = message.split_at(message.floor_char_boundary(MESSAGE_BYTES_MAX));
        if !rest.is_empty() {
            let detail = format!("a journal message was cut to its first {MESSAGE_BYTES_MAX} bytes");
            sink.gap("line_too_long", detail, &labels, at_ns..=at_ns);
        }
        let text = text.trim_end_matches(['\r', '\n']);
        let line = Line { text, at_ns: Some(at_ns), level: entry.level(text), metadata: Metadata(&metadata) };
        let stream = sink.stream(&labels);
        sink.push(stream, &line, &mut self.position.in_private_key, &mut self.counts);
    }
}
