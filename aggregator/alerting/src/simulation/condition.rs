//! A simulated rule condition.

use crate::state::Finding;

/// A condition's actual and observed state.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Condition {
    pub finding: Finding,
    pub until_ms: u64,
    /// Run time since which it was seen to hold, and since which it is unknown.
    pub holds_from: Option<u64>,
    pub doubt_from: Option<u64>,
    /// How much of that a kill may have lost.
    pub lost_ms: u64,
    /// Its state may have been lost, or it was resolved manually, so it may fire at any time.
    pub is_free: bool,
}

impl Condition {
    /// Records an evaluation.
    pub(crate) fn see(&mut self, run_ms: u64) {
        if self.finding == Finding::Unknown {
            self.doubt_from.get_or_insert(run_ms);
            return;
        }
        let doubted_ms = self.doubt_from.take().map_or(0, |from| run_ms - from);
        self.holds_from = self.holds_from.map(|from| from + doubted_ms);
        if self.finding == Finding::Holds {
            if self.holds_from.is_none() {
                (self.holds_from, self.lost_ms) = (Some(run_ms), 0);
            }
        } else {
            (self.holds_from, self.is_free) = (None, false);
        }
    }

    pub(crate) fn held_ms(&self, run_ms: u64) -> u64 {
        self.holds_from.map_or(0, |from| run_ms.saturating_sub(from))
    }
}
