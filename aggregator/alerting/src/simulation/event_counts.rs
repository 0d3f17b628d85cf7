//! Coverage counters and write fault injection.

use super::process::SimWriteResult;
use quorate_common::rng::{Rng, SeededRng};

/// Counts the events in a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EventCounts {
    pub notified: u64,
    pub from_memory: u64,
    pub kills: u64,
    pub losses: u64,
    pub refused: u64,
    pub unclear: u64,
    pub hung: u64,
    pub edits: u64,
    pub acks: u64,
    pub dismissals: u64,
    pub flapping: u64,
}

impl EventCounts {
    fn all(&mut self) -> [&mut u64; 11] {
        let EventCounts {
            notified: reported,
            from_memory,
            kills,
            losses,
            refused,
            unclear,
            hung,
            edits,
            acks,
            dismissals,
            flapping,
        } = self;
        [reported, from_memory, kills, losses, refused, unclear, hung, edits, acks, dismissals, flapping]
    }

    /// Adds another run's counts.
    pub(crate) fn add(&mut self, other: &EventCounts) {
        let mut other = *other;
        self.all().into_iter().zip(other.all()).for_each(|(own, more)| *own += *more);
    }

    /// Whether every kind of event occurred.
    pub(crate) fn is_rough(mut self) -> bool {
        self.all().into_iter().all(|count| *count > 0)
    }

    /// Picks a write's result and duration.
    pub(crate) fn fate(&mut self, rng: &mut SeededRng) -> (SimWriteResult, u64) {
        match rng.below(20) {
            0 => {
                self.refused += 1;
                (SimWriteResult::Refused, 1_000)
            }
            1 => {
                self.unclear += 1;
                (SimWriteResult::Unclear, 1_000)
            }
            2 => {
                self.hung += 1;
                (SimWriteResult::Written, 5_000 + 1_000 * rng.below(20))
            }
            3 | 4 => (SimWriteResult::Written, 2_000),
            _ => (SimWriteResult::Written, 0),
        }
    }
}
