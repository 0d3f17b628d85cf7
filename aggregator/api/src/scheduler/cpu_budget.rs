//! Demotes a query as it uses CPU time. Wall time does not count, because a waiting query takes nothing from others.
//!
//! ```text
//!   permit ── runs ── 20 ms ──► lower priority ── 50 ms ──► lowest priority ─ releases permit ─► slow lane
//! ```

use super::Weight;
use super::slow_lane::{SlowLane, SlowLanePermit};
use quorate_common::clock::worked;
use quorate_promql::Stop;
use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// CPU time after which a query yields priority to new queries, which would otherwise wait for its time slice. Not
/// lower, because it also yields to every other process on the host, and a panel over all nodes takes 10 ms.
const BRIEF_MAX: Duration = Duration::from_millis(20);
/// CPU time after which a query moves to the slow lane.
const SHORT_MAX: Duration = Duration::from_millis(50);
/// Checks between clock reads. Reading the clock costs more than the work between most checks.
const LOOK_EVERY: u32 = 64;
/// Nice value of a query between the two thresholds.
const BEHIND: i32 = 10;
/// The highest nice value.
const LAST: i32 = 19;

/// Tracks one query's CPU time on its thread.
pub(crate) struct CpuBudget<'a> {
    long: &'a SlowLane,
    /// Set when the client has stopped waiting.
    is_left: &'a AtomicBool,
    /// Released on entering the slow lane. Heavy queries keep their permit, as there are few of them.
    light: RefCell<Option<OwnedSemaphorePermit>>,
    _heavy: Option<OwnedSemaphorePermit>,
    seat: RefCell<Option<SlowLanePermit<'a>>>,
    begun: Duration,
    asked: Cell<u32>,
    nice: Cell<i32>,
}

impl<'a> CpuBudget<'a> {
    /// Starts tracking.
    pub(crate) fn begin(
        weight: Weight,
        turn: OwnedSemaphorePermit,
        long: &'a SlowLane,
        is_left: &'a AtomicBool,
    ) -> CpuBudget<'a> {
        let (asked, nice, seat) = Default::default();
        let (light, heavy) = if weight == Weight::Heavy { (None, Some(turn)) } else { (Some(turn), None) };
        let light = RefCell::new(light);
        let begun = worked();
        let pace = CpuBudget { long, is_left, light, _heavy: heavy, seat, begun, asked, nice };
        if weight == Weight::Doubtful {
            pace.step_back(LAST);
        }
        pace
    }

    /// Returns a reason to stop, if any. Called repeatedly; may block to enter the slow lane.
    pub(crate) fn look(&self) -> Option<Stop> {
        if self.is_left.load(Ordering::Relaxed) {
            return Some(Stop::Cancelled);
        }

        let asked = self.asked.replace(self.asked.get().wrapping_add(1));
        if !asked.is_multiple_of(LOOK_EVERY) || self.seat.borrow().is_some() {
            return None;
        }

        let worked = worked().saturating_sub(self.begun);
        if worked > BRIEF_MAX {
            self.step_back(BEHIND);
        }
        if worked <= SHORT_MAX {
            return None;
        }

        self.step_back(LAST);
        let entered = self.long.enter(self.light.take(), || !self.is_left.load(Ordering::Relaxed));
        entered.map(|seat| drop(self.seat.replace(Some(seat)))).err()
    }

    /// Whether the thread still has its initial priority.
    pub(crate) fn is_untouched(&self) -> bool {
        self.nice.get() == 0
    }

    /// Lowers this thread's priority permanently: raising it again needs privileges.
    fn step_back(&self, nice: i32) {
        if self.nice.get() < nice {
            self.nice.set(nice);
            // A failure only means that the query keeps its priority.
            rustix::process::setpriority_process(None, nice).ok();
        }
    }
}
