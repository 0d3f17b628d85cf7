//! Buffers alert changes until they are durable. Pure: the caller writes each batch and reports the result.
//!
//! ```text
//!   keep, drop, tell ─► waiting ─ take ─► in flight ─ settle ─┬─ written: sequence numbers are durable
//!                          ▲                                  └─ failed: the batch is requeued
//!                          └──────────────────────────────────────────┘
//! ```
//!
//! One batch is in flight at a time. Sequence numbers are assigned when a batch is taken, continuing from the last
//! durable one, so they have no gaps and are the same on a retry. Transitions are published anyway if their write fails
//! or takes more than two seconds.

use crate::Transition;
use crate::database::{Batch, Checkpoint, StoredAlert};
use crate::state::Moment;
use crate::transition_reader::TransitionUpdate;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// How long notifications wait for the write.
const PATIENCE_MS: u64 = 2_000;
/// How long a request waits for the write. The dashboard and other shards time out after 8 s, the CLI after 10 s.
const REQUEST_WAIT_MS: u64 = 7_000;
/// Maximum buffered transitions. Beyond it the oldest, which were already published, are never written.
const WAITING_MAX: usize = 100_000;
/// Maximum interval between checkpoints.
const MARK_EVERY_MS: u64 = 10_000;

/// Alert changes waiting to be written.
#[derive(Debug, Default)]
pub struct WriteBuffer {
    /// The last durable checkpoint.
    mark: Checkpoint,
    /// By id; `None` for one that is to be deleted.
    alerts: HashMap<Arc<str>, Option<StoredAlert>>,
    transitions: VecDeque<Waiting>,
    flight: Option<Flight>,
    /// The last batch failed.
    is_failing: bool,
    /// Counts buffered changes.
    change_count: u64,
    /// The value of `change_count` up to which changes are durable.
    kept: u64,
    dropped: u64,
    /// How many of the newest transitions `take_transitions` has not returned yet.
    unreturned: usize,
}

#[derive(Debug)]
struct Waiting {
    transition: Transition,
    since_ms: u64,
}

#[derive(Debug)]
struct Flight {
    batch: Arc<Batch>,
    /// How many of its transitions are still in the buffer.
    transitions: usize,
    change_count: u64,
}

impl WriteBuffer {
    /// Resumes from the stored checkpoint.
    pub fn new(mark: Checkpoint) -> WriteBuffer {
        WriteBuffer { mark, ..WriteBuffer::default() }
    }

    /// Queues an alert's new state.
    pub fn keep(&mut self, kept: StoredAlert) {
        self.change_count += 1;
        self.alerts.insert(kept.alert.id.clone(), Some(kept));
    }

    /// Queues the deletion of an alert that ended without firing.
    pub fn drop(&mut self, id: &Arc<str>) {
        self.change_count += 1;
        self.alerts.insert(id.clone(), None);
    }

    /// Queues a transition.
    pub fn push_transition(&mut self, transition: Transition, now: Moment) {
        self.change_count += 1;
        self.transitions.push_back(Waiting { transition, since_ms: now.own_ms });
        self.unreturned += 1;
        if self.transitions.len() > WAITING_MAX {
            self.transitions.pop_front();
            self.dropped += 1;
            if let Some(flight) = &mut self.flight {
                flight.transitions = flight.transitions.saturating_sub(1);
            }
        }
    }

    #[doc(hidden)]
    pub fn tell(&mut self, transition: Transition, now: Moment) {
        self.push_transition(transition, now)
    }

    /// The transitions since the last call. Call it before settling the next batch.
    pub fn take_transitions(&mut self) -> Vec<Transition> {
        let from = self.transitions.len().saturating_sub(std::mem::take(&mut self.unreturned));
        self.transitions.iter().skip(from).map(|waiting| waiting.transition.clone()).collect()
    }

    #[doc(hidden)]
    pub fn take_told(&mut self) -> Vec<Transition> {
        self.take_transitions()
    }

    /// The next batch, if there is one and none is in flight.
    pub fn take(&mut self, now: Moment) -> Option<Arc<Batch>> {
        let is_due = now.own_ms.saturating_sub(self.mark.own_ms) >= MARK_EVERY_MS;
        let has_more = !self.alerts.is_empty() || !self.transitions.is_empty();
        if self.flight.is_some() || !(has_more || is_due) {
            return None;
        }

        let numbered = self.transitions.iter().zip(self.mark.seq + 1..);
        let transitions: Vec<Transition> =
            numbered.map(|(waiting, seq)| Transition { seq, ..waiting.transition.clone() }).collect();
        let seq = self.mark.seq + transitions.len() as u64;
        let mut batch = Batch {
            transitions,
            mark: Checkpoint { at: now.at, own_ms: now.own_ms, seq },
            ..Batch::default()
        };

        for (id, kept) in self.alerts.drain() {
            match kept {
                Some(kept) => batch.alerts.push(kept),
                None => batch.gone.push(id),
            }
        }

        let batch = Arc::new(batch);
        self.flight = Some(Flight {
            transitions: batch.transitions.len(),
            batch: batch.clone(),
            change_count: self.change_count,
        });
        Some(batch)
    }

    /// Records the result of the batch in flight.
    pub fn settle(&mut self, is_written: bool) {
        let Some(flight) = self.flight.take() else { return };
        self.is_failing = !is_written;

        if is_written {
            self.mark = flight.batch.mark;
            self.kept = flight.change_count;
            self.transitions.drain(..flight.transitions.min(self.transitions.len()));
            return;
        }

        // Changes queued since then are newer and take precedence.
        for kept in &flight.batch.alerts {
            self.alerts.entry(kept.alert.id.clone()).or_insert_with(|| Some(kept.clone()));
        }

        for id in &flight.batch.gone {
            self.alerts.entry(id.clone()).or_insert(None);
        }
    }

    /// The last durable sequence number, and the transitions to publish from memory.
    pub fn news(&self, now: Moment) -> TransitionUpdate {
        let is_late = |waiting: &&Waiting| {
            self.is_failing || now.own_ms.saturating_sub(waiting.since_ms) >= PATIENCE_MS
        };
        let uncommitted = self.transitions.iter().filter(is_late).map(|waiting| waiting.transition.clone());
        TransitionUpdate { seq: self.mark.seq, unkept: uncommitted.collect() }
    }

    /// The current change count, to pass to `has` later.
    pub fn change_count(&self) -> u64 {
        self.change_count
    }

    #[doc(hidden)]
    pub fn said(&self) -> u64 {
        self.change_count()
    }

    /// Whether the changes up to `change_count` are durable.
    pub fn has(&self, change_count: u64) -> bool {
        self.kept >= change_count
    }

    /// Whether a request made at `since_ms` should stop waiting for the disk. A hung write fails later requests at
    /// once, so that it does not delay a client that posts alerts in sequence.
    pub(crate) fn is_overdue(&self, since_ms: u64, now: Moment) -> bool {
        let since_ms = self.flight.as_ref().map_or(since_ms, |it| since_ms.min(it.batch.mark.own_ms));
        self.is_failing || now.own_ms.saturating_sub(since_ms) >= REQUEST_WAIT_MS
    }

    /// Whether the last write failed.
    pub fn is_failing(&self) -> bool {
        self.is_failing
    }

    /// The number of transitions dropped without being written.
    pub fn dropped(&self) -> u64 {
        self.dropped
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::alert;
    use crate::{Alert, Change};
    use quorate_common::model::time::WallTime;

    fn at(own_ms: u64) -> Moment {
        Moment { own_ms, at: WallTime(own_ms.cast_signed() * 1_000_000) }
    }

    fn kept(id: &str, value: f64) -> StoredAlert {
        StoredAlert { alert: Arc::new(Alert { value, ..alert(id) }), memory: None }
    }

    fn fired(id: &str) -> Transition {
        Transition { seq: 0, at: WallTime(0), change: Change::Fired, alert: Arc::new(alert(id)) }
    }

    fn numbers(batch: &Batch) -> Vec<(u64, &str)> {
        batch.transitions.iter().map(|one| (one.seq, &*one.alert.id)).collect()
    }

    #[test]
    fn retries_failed_batch_without_sequence_gaps() {
        let mut journal = WriteBuffer::new(Checkpoint { seq: 7, ..Checkpoint::default() });
        assert_eq!(journal.take(at(0)), None);
        journal.keep(kept("a", 1.0));
        journal.push_transition(fired("a"), at(0));
        let change_count = journal.change_count();
        assert_eq!(journal.take_transitions(), [fired("a")]);
        assert_eq!(journal.take_transitions(), []);
        let first = journal.take(at(0)).unwrap();
        assert_eq!((numbers(&first), first.mark.seq), (vec![(8, "a")], 8));
        journal.keep(kept("a", 2.0));
        journal.push_transition(fired("b"), at(1));
        assert_eq!(journal.take(at(1)), None, "one at a time");
        assert_eq!(journal.news(at(1_000)), TransitionUpdate { seq: 7, unkept: Arc::default() });
        journal.settle(false);
        assert_eq!(journal.news(at(1_000)).unkept.len(), 2, "the disk refuses: nobody waits for it");
        let second = journal.take(at(1)).unwrap();
        assert_eq!(numbers(&second), [(8, "a"), (9, "b")]);
        assert_eq!((second.alerts.len(), second.alerts[0].alert.value), (1, 2.0), "the newer one stays");
        assert!(!journal.has(change_count));
        journal.settle(true);
        assert!(journal.has(change_count));
        assert_eq!(journal.news(at(9_000)), TransitionUpdate { seq: 9, unkept: Arc::default() });
        assert_eq!(journal.take(at(10_000)), None);
        assert_eq!(
            journal.take(at(10_001)).unwrap().mark,
            Checkpoint { at: at(10_001).at, own_ms: 10_001, seq: 9 }
        );
    }

    #[test]
    fn publishes_from_memory_while_write_hangs() {
        let mut journal = WriteBuffer::default();
        journal.push_transition(fired("a"), at(0));
        journal.take(at(0)).unwrap();
        journal.push_transition(fired("b"), at(500));
        assert_eq!(journal.news(at(1_999)).unkept.len(), 0);
        assert_eq!(journal.news(at(2_000)).unkept[..], [fired("a")]);
        assert_eq!(journal.news(at(2_500)).unkept.len(), 2);
        journal.settle(true);
        assert_eq!(journal.news(at(2_500)), TransitionUpdate { seq: 1, unkept: Arc::new([fired("b")]) });
    }

    #[test]
    fn requests_wait_for_slow_write_but_not_for_hung_or_failed_one() {
        let mut journal = WriteBuffer::default();
        journal.push_transition(fired("a"), at(0));
        journal.take(at(0)).unwrap();
        assert!(!journal.is_overdue(0, at(6_999)));
        assert!(journal.is_overdue(7_000, at(7_000)), "the write hangs");
        journal.settle(true);
        journal.push_transition(fired("b"), at(7_000));
        journal.take(at(8_000)).unwrap();
        assert!(!journal.is_overdue(7_000, at(13_999)));
        assert!(journal.is_overdue(7_000, at(14_000)), "the limit spans writes");
        journal.settle(false);
        assert!(journal.is_overdue(14_000, at(14_000)), "the write failed");
    }

    #[test]
    fn buffer_is_bounded() {
        let mut journal = WriteBuffer::default();
        journal.push_transition(fired("first"), at(0));
        journal.take(at(0)).unwrap();
        (0..WAITING_MAX).for_each(|_| journal.push_transition(fired("b"), at(1)));
        assert_eq!(journal.dropped(), 1);
        journal.settle(true);
        assert_eq!(journal.take(at(2)).unwrap().transitions.len(), WAITING_MAX);
    }
}
