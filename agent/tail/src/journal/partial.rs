//! Joins the parts into which Docker and Podman split a long line.

use super::entry::{Entry, MESSAGE_BYTES_MAX};
use quorate_common::model::time::BootTime;
use std::time::Duration;

/// How long a line waits for its next part.
const WAIT: Duration = Duration::from_secs(30);
/// Beyond this many, the oldest line stops waiting.
const LINES_MAX: usize = 64;

/// The incomplete lines, oldest first: the first part with the text so far, and when it last grew.
#[derive(Default)]
pub(super) struct PartialLines(Vec<(Entry, BootTime)>);

impl PartialLines {
    /// Takes an entry, and returns the line that it is or completes.
    pub(super) fn join(&mut self, entry: Entry, now: BootTime) -> Option<Entry> {
        let is_last = !entry.is_partial();
        let Some(index) = self.0.iter().position(|(first, _)| first.is_same_output(&entry)) else {
            if is_last {
                return Some(entry);
            }
            self.0.push((entry, now));
            return None;
        };

        let (line, grown) = &mut self.0[index];
        *grown = now;

        // Docker's parts have 16 KiB, so what is passed on early is not cut.
        let is_full = line.append(&entry) + (64 << 10) > MESSAGE_BYTES_MAX;
        (is_last || is_full).then(|| self.0.remove(index).0)
    }

    pub(super) fn continues(&self, entry: &Entry) -> bool {
        self.0.iter().any(|(first, _)| first.is_same_output(entry))
    }

    /// A line that should wait no longer. In a backlog, its next part may just not have been read yet.
    pub(super) fn take_overdue(&mut self, now: BootTime, has_backlog: bool) -> Option<Entry> {
        let is_late = |(_, grown): &(Entry, BootTime)| !has_backlog && now.since(*grown) >= WAIT;
        let index = if self.0.len() > LINES_MAX { 0 } else { self.0.iter().position(is_late)? };
        Some(self.0.remove(index).0)
    }

    pub(super) fn cursors(&self) -> Vec<String> {
        self.0.iter().map(|(first, _)| first.cursor.clone()).collect()
    }
}
