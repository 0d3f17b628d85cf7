//! Tracks transitions that were processed before they were committed.
//!
//! ```text
//!   transitions, in the order in which they happened
//!   ├──────────────── numbered, on disk ────────────────┼─ tracked ─┼── not processed yet ──→
//!                                                       └ while there are any, no page is written
//! ```
//!
//! After a crash the alert engine resumes from disk and never replays a transition that was only in memory. A page that
//! follows from one must therefore not be stored. That keeps stored alerts and pages consistent, so startup has nothing
//! to reconcile. See decision 30.

use quorate_alerting::{Change, Transition};
use std::collections::VecDeque;
use std::sync::Arc;

/// Processed transitions that have no sequence number yet, oldest first. In memory only.
#[derive(Clone, Debug, Default)]
pub struct Uncommitted(VecDeque<(Arc<str>, Change, i64)>);

impl Uncommitted {
    /// Whether all processed transitions are committed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The id of each alert that fired, and when in milliseconds.
    pub(crate) fn fired(&self) -> impl Iterator<Item = (&str, i64)> {
        self.0.iter().filter(|(_, change, _)| *change == Change::Fired).map(|(id, _, at_ms)| (&**id, *at_ms))
    }

    /// Tracks and returns the transitions that are new. `uncommitted` must be unnumbered and contiguous.
    pub fn track<'a>(&mut self, uncommitted: &'a [Transition]) -> &'a [Transition] {
        let received = match self.0.back() {
            None => 0,
            // If the last one is missing, some were committed and the rest are not overdue yet.
            Some(last) => {
                uncommitted.iter().rposition(|one| one.key() == *last).map_or(uncommitted.len(), |at| at + 1)
            }
        };
        let new = uncommitted.get(received..).unwrap_or_default();
        self.0.extend(new.iter().map(Transition::key));
        new
    }

    #[doc(hidden)]
    pub fn hear<'a>(&mut self, uncommitted: &'a [Transition]) -> &'a [Transition] {
        self.track(uncommitted)
    }

    /// Whether this committed transition was already processed. Earlier tracked ones will never commit, and are
    /// dropped.
    pub fn settle(&mut self, numbered: &Transition) -> bool {
        let key = numbered.key();
        let place = self.0.iter().position(|one| *one == key);
        if let Some(at) = place {
            drop(self.0.drain(..=at));
        }
        place.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;
    use quorate_common::model::time::WallTime;

    #[test]
    fn processes_each_transition_once_and_skips_dropped_ones() {
        let one = |seq: u64, at: i64| {
            let at = WallTime(at * 1_000_000);
            Transition { seq, at, change: Change::Fired, alert: Arc::new(alert("x")) }
        };
        let mut ahead = Uncommitted::default();
        let received = |ahead: &mut Uncommitted, uncommitted: &[i64]| -> Vec<i64> {
            let uncommitted: Vec<Transition> = uncommitted.iter().map(|at| one(0, *at)).collect();
            ahead.track(&uncommitted).iter().map(|one| one.at.as_millis()).collect()
        };
        assert_eq!(received(&mut ahead, &[1, 2, 3]), [1, 2, 3]);
        assert_eq!(received(&mut ahead, &[1, 2, 3, 4]), [4]);
        assert!(ahead.settle(&one(7, 1)));
        assert_eq!(received(&mut ahead, &[]), [0; 0], "the disk has time for the others");
        assert_eq!(received(&mut ahead, &[2, 3, 4]), [0; 0]);
        assert!(ahead.settle(&one(8, 3)), "2 was dropped");
        assert!(!ahead.is_empty() && ahead.settle(&one(9, 4)) && ahead.is_empty());
        assert!(!ahead.settle(&one(10, 5)));
    }
}
