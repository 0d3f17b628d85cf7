//! Joins stored lines and live tails without repeating a line.
//!
//! ```text
//!   subscribe ──► query the stored lines ──► read the tail ──► disconnected ──► subscribe …
//! ```
//!
//! A line that is stored between subscribing and querying arrives twice, and after a reconnect the query returns lines
//! that were shown before. Lines have no IDs and arrive out of time order, so they are counted by time and hash.

use crate::view::{LogLine, Stamp};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// The lines that were shown, from a start time on.
#[derive(Debug)]
pub(crate) struct Seen {
    lines: BTreeMap<(Stamp, u64), Counts>,
    lines_max: usize,
    start: Stamp,
    hasher: RandomState,
}

/// Occurrences of identical lines.
#[derive(Debug, Default)]
struct Counts {
    shown: u32,
    /// Returned by the current query.
    queried: u32,
    /// First shown by the current query, so the current tail may deliver them too.
    overlap: u32,
}

impl Seen {
    /// Remembers the newest `lines_max` lines.
    pub(crate) fn new(start: Stamp, lines_max: usize) -> Seen {
        Seen { lines: BTreeMap::new(), lines_max, start, hasher: RandomState::new() }
    }

    /// Begins a new query and tail. Returns the earliest time from which repeated lines are recognised.
    pub(crate) fn resume(&mut self) -> Stamp {
        for counts in self.lines.values_mut() {
            counts.queried = 0;
            counts.overlap = 0;
        }
        self.start
    }

    /// Records a line from the query, and returns whether it is new.
    pub(crate) fn queried(&mut self, line: &LogLine) -> bool {
        let counts = self.counts(line);
        counts.queried += 1;
        let is_new = counts.queried > counts.shown;
        counts.shown += u32::from(is_new);
        counts.overlap += u32::from(is_new);
        self.trim();
        is_new
    }

    /// Records a line from the tail, and returns whether it is new.
    pub(crate) fn tailed(&mut self, line: &LogLine) -> bool {
        let counts = self.counts(line);
        let is_new = counts.overlap == 0;
        counts.overlap = counts.overlap.saturating_sub(1);
        counts.shown += u32::from(is_new);
        self.trim();
        is_new
    }

    fn counts(&mut self, line: &LogLine) -> &mut Counts {
        self.lines.entry((line.timestamp, self.hasher.hash_one((&line.labels, &line.line)))).or_default()
    }

    fn trim(&mut self) {
        if self.lines.len() > self.lines_max
            && let Some(((oldest, _), _)) = self.lines.pop_first()
        {
            self.start = self.start.max(oldest.after(Duration::from_nanos(1)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(seconds: i64) -> LogLine {
        LogLine { timestamp: Stamp::from_secs(seconds), ..quorate_proto::v1::LogLine::default().into() }
    }

    #[test]
    fn shows_each_occurrence_once() {
        let mut seen = Seen::new(Stamp::from_secs(0), 10);
        assert_eq!([1, 2, 2].map(|at| seen.queried(&line(at))), [true; 3]);
        assert_eq!([2, 5, 5].map(|at| seen.tailed(&line(at))), [false, true, true]);
        assert_eq!(seen.resume(), Stamp::from_secs(0));
        // While disconnected, a late line and a third identical one were stored.
        let again = [1, 2, 2, 3, 5, 5, 5].map(|at| seen.queried(&line(at)));
        assert_eq!(again, [false, false, false, true, false, false, true]);
    }

    #[test]
    fn resumes_after_forgotten_lines() {
        let mut seen = Seen::new(Stamp::from_secs(0), 2);
        assert!((1..=5).all(|at| seen.tailed(&line(at))));
        assert_eq!(seen.resume(), Stamp::from_secs(3).after(Duration::from_nanos(1)));
        assert_eq!([4, 5, 6].map(|at| seen.queried(&line(at))), [false, false, true]);
    }
}
