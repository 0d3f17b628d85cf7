//! Gives a line without a time that of the timed line before it, so that a stack trace stays with its error.

use crate::time::TimeContext;
use quorate_common::model::time::BootTime;
use std::time::Duration;

/// How long after a timed line a continuation may be written.
const CONTINUATION_WAIT: Duration = Duration::from_secs(5);
/// A longer run of lines is not part of the timed one, which may be only a banner.
const LINES_MAX: u32 = 1000;

/// When and where a chunk is read.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    pub now: BootTime,
    pub offset: u64,
    pub file_size: u64,
}

/// The last timed line of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default)]
pub(super) struct LastTime {
    /// Its time, while later lines may inherit it.
    at_ns: Option<i64>,
    /// Its time once they may not, or the last time of the generation before.
    #[serde(skip_serializing_if = "Option::is_none")]
    earlier_ns: Option<i64>,
    /// The lines before this offset were already written when it was read.
    file_size: u64,
    lines_since: u32,
    #[serde(skip)]
    read: Option<BootTime>,
}

impl LastTime {
    /// What the parser needs to complete the time of the next line.
    pub(crate) fn context(&self, now_ns: i64) -> TimeContext {
        TimeContext { now_ns, previous_ns: self.at_ns.or(self.earlier_ns) }
    }

    /// Continues after the generation before, unless this one has had a time of its own.
    pub(crate) fn follow(&mut self, before: LastTime) {
        if self.at_ns.or(self.earlier_ns).is_none() {
            self.earlier_ns = before.at_ns.or(before.earlier_ns);
        }
    }

    /// A line's own time, or the one that it inherits. `None` stands for the time of reading.
    pub(crate) fn time_of(&mut self, text: &str, own_ns: Option<i64>, reading: Reading) -> Option<i64> {
        if own_ns.is_some() {
            *self = LastTime {
                at_ns: own_ns,
                earlier_ns: None,
                file_size: reading.file_size,
                lines_since: 0,
                read: Some(reading.now),
            };
            return own_ns;
        }

        let at_ns = self.at_ns?;
        self.lines_since = self.lines_since.saturating_add(1);

        let is_backlog = reading.offset < self.file_size;
        let is_recent = self.read.is_some_and(|read| reading.now.since(read) <= CONTINUATION_WAIT);
        let is_continuation = text.starts_with([' ', '\t']) || text.starts_with("Caused by:");
        let inherits = if is_continuation {
            is_backlog || is_recent
        } else {
            is_backlog && self.lines_since <= LINES_MAX
        };

        // Later lines must not sort before this one.
        self.at_ns = inherits.then_some(at_ns);
        self.earlier_ns = Some(at_ns);
        self.at_ns
    }
}
