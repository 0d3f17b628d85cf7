//! How long a query works, as its thread sees it, and what follows from that. Processor time counts: whoever was kept
//! waiting has taken nothing from others.
//!
//! ```text
//!   turn ── works ── 20 ms ──► lower priority ── 50 ms ──► gives its turn back ─ waits for a seat ─► the lowest
//! ```

use super::Weight;
use super::long::{Long, Seat};
use crate::query::promql::Stop;
use quorate_common::clock::worked;
use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// Whoever works longer than this steps back behind those who have just begun: they would wait for his time slice.
/// No sooner: he steps behind every other program of the host, too, and a panel over all nodes takes ten.
const BRIEF_MAX: Duration = Duration::from_millis(20);
/// A query that works longer than this is a long one.
const SHORT_MAX: Duration = Duration::from_millis(50);
/// To ask the clock takes longer than what is done between most calls.
const LOOK_EVERY: u32 = 64;
/// The priority of a query that is neither short nor long yet.
const BEHIND: i32 = 10;
/// The lowest priority there is.
const LAST: i32 = 19;

/// The pace of one query, on its thread.
pub struct Pace<'a> {
    long: &'a Long,
    /// Nobody waits for it any more.
    is_left: &'a AtomicBool,
    /// Given back when the query becomes a long one. Who reads much keeps his: there are few of those.
    light: RefCell<Option<OwnedSemaphorePermit>>,
    _heavy: Option<OwnedSemaphorePermit>,
    seat: RefCell<Option<Seat<'a>>>,
    begun: Duration,
    asked: Cell<u32>,
    nice: Cell<i32>,
}

impl<'a> Pace<'a> {
    /// Begins to work.
    pub fn begin(
        (weight, turn): (Weight, OwnedSemaphorePermit),
        long: &'a Long,
        is_left: &'a AtomicBool,
    ) -> Pace<'a> {
        let (asked, nice, seat) = Default::default();
        let (light, heavy) = if weight == Weight::Heavy { (None, Some(turn)) } else { (Some(turn), None) };
        let (light, begun) = (RefCell::new(light), worked());
        let pace = Pace { long, is_left, light, _heavy: heavy, seat, begun, asked, nice };
        if weight == Weight::Doubtful {
            pace.step_back(LAST);
        }
        pace
    }

    /// Whether to go on. Asked again and again; may wait for a seat.
    pub fn look(&self) -> Option<Stop> {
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

    /// Whether its thread has the priority that it began with.
    pub fn is_untouched(&self) -> bool {
        self.nice.get() == 0
    }

    /// Gives this thread a lower priority for the rest of its life: without rights that we do not have it cannot take it
    /// back.
    fn step_back(&self, nice: i32) {
        if self.nice.get() < nice {
            self.nice.set(nice);
            // If it fails the query only takes more from others.
            rustix::process::setpriority_process(None, nice).ok();
        }
    }
}
