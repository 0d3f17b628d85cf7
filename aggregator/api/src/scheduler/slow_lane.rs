//! The slow lane, for queries that run long however light they seemed. They continue at the lowest priority, a few at a
//! time, and release their permit for short queries.

use quorate_promql::Stop;
use std::num::NonZero;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Maximum number of queries that wait without a permit; further ones keep theirs. Each holds the data it has read.
const WAITING_MAX: usize = 16;
/// How often a waiting query checks for cancellation.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The slow lane.
pub(crate) struct SlowLane {
    /// Maximum number of concurrent slow queries. Half the CPUs stay free, because even the lowest priority takes time
    /// slices, and all queries share memory.
    seats: usize,
    counts: Mutex<Counts>,
    left: Condvar,
}

impl Default for SlowLane {
    fn default() -> SlowLane {
        let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
        SlowLane { seats: (processors / 2).max(1), counts: Mutex::default(), left: Condvar::new() }
    }
}

#[derive(Default)]
struct Counts {
    working: usize,
    waiting: usize,
}

/// A place in the slow lane, released on drop.
pub(crate) struct SlowLanePermit<'a>(&'a SlowLane);

impl SlowLane {
    /// Waits for a place in the lane. Releases the permit `turn` before waiting if the queue has room.
    pub(crate) fn enter<T>(&self, turn: T, is_wanted: impl Fn() -> bool) -> Result<SlowLanePermit<'_>, Stop> {
        let mut turn = Some(turn);
        let mut counts = self.counts();
        let is_waiting = counts.working >= self.seats && counts.waiting < WAITING_MAX;
        if is_waiting {
            counts.waiting += 1;
            turn = None;
        }

        while counts.working >= self.seats && is_wanted() {
            let waited = self.left.wait_timeout(counts, LOOK_EVERY);
            counts = waited.unwrap_or_else(PoisonError::into_inner).0;
        }

        counts.waiting -= usize::from(is_waiting);
        if !is_wanted() {
            return Err(Stop::Cancelled);
        }

        counts.working += 1;
        drop((counts, turn));
        Ok(SlowLanePermit(self))
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for SlowLanePermit<'_> {
    fn drop(&mut self) {
        self.0.counts().working -= 1;
        self.0.left.notify_one();
    }
}
