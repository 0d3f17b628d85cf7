//! A clock that follows the system wall clock but never goes backwards.
//!
//! It starts at the wall clock or at the newest stored timestamp, whichever is later, so history is never overwritten.
//! It then advances with the boot clock, which includes suspend, and slews towards the wall clock by 1% of the elapsed
//! time. A difference of more than two seconds is logged.
//!
//! It steps forward to a wall clock that is more than ten seconds ahead and has been stable for a minute. The skipped
//! time does not count towards retention.
//!
//! Use it for timestamps of history, health and alerts. Certificate and token expiry use the wall clock, as every other
//! party does. [`Slew`] holds the logic and reads no clock.

#[doc(hidden)]
pub use crate::compat::clock_slewed_aliases::*;

use super::Clock;
use crate::model::time::{BootTime, Now, WallTime};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The clock slews by one part in this many of the elapsed time.
const SLEW: i64 = 100;
/// The clocks have diverged above this difference.
const APART_NS: i64 = 2_000_000_000;
/// They agree again below this one. The hysteresis avoids repeated logging near the threshold.
const TOGETHER_NS: i64 = 1_000_000_000;
/// A wall clock that is further ahead is stepped to instead of slewed to.
const STEP_NS: i64 = 10_000_000_000;
/// How long the wall clock must have kept pace with the boot clock before a step, and within what tolerance.
const STABLE_FOR: Duration = Duration::from_secs(60);
const STABLE_NS: u64 = 1_000_000_000;

/// The slewing state, advanced by readings of the system clocks.
#[derive(Clone, Copy, Debug)]
pub struct Slew {
    boot: BootTime,
    own: i64,
    /// Elapsed time too short to slew by yet.
    spare: i64,
    /// Nanoseconds that the wall clock is ahead.
    difference: i64,
    is_apart: bool,
    /// The first reading since the wall clock last jumped.
    stable_since: Now,
    /// Where the latest reading stepped from, if it did.
    stepped_from: Option<WallTime>,
}

/// A change in whether the clocks agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlewEvent {
    /// The wall clock is more than two seconds away.
    Apart,
    /// The clocks agree again.
    Together,
}

impl Slew {
    /// Starts at the wall clock, or at `least` if that is later.
    pub fn new(now: Now, least: WallTime) -> Slew {
        let own = now.wall.0.max(least.0);
        Slew {
            boot: now.boot,
            own,
            spare: 0,
            difference: 0,
            is_apart: false,
            stable_since: now,
            stepped_from: None,
        }
    }

    /// Advances the clock to at least `least`.
    pub fn reach(&mut self, least: WallTime) {
        self.own = self.own.max(least.0);
    }

    /// Applies a reading of the system clocks, and reports if the clocks diverged or converged.
    pub fn read(&mut self, now: Now) -> Option<SlewEvent> {
        let passed = i64::try_from(now.boot.0.saturating_sub(self.boot.0)).unwrap_or(i64::MAX);
        self.boot = self.boot.max(now.boot);
        self.own = self.own.saturating_add(passed);

        let allowed = passed.saturating_add(self.spare);
        self.spare = allowed % SLEW;
        let away = now.wall.0.saturating_sub(self.own);
        let near = allowed / SLEW;
        let steps = self.stable_for(now) >= STABLE_FOR && away > STEP_NS;
        self.stepped_from = steps.then_some(WallTime(self.own));

        let step = if steps { away } else { away.clamp(-near, near) };
        self.own = self.own.saturating_add(step);
        self.difference = away - step;
        self.turn()
    }

    fn stable_for(&mut self, now: Now) -> Duration {
        let boot_date = |now: Now| now.wall.0.saturating_sub_unsigned(now.boot.0);
        if boot_date(now).abs_diff(boot_date(self.stable_since)) > STABLE_NS {
            self.stable_since = now;
        }
        now.boot.since(self.stable_since.boot)
    }

    fn turn(&mut self) -> Option<SlewEvent> {
        let away = self.difference.saturating_abs();
        let is_apart = away > if self.is_apart { TOGETHER_NS } else { APART_NS };
        let turns = is_apart != self.is_apart;
        self.is_apart = is_apart;
        turns.then_some(if is_apart { SlewEvent::Apart } else { SlewEvent::Together })
    }

    /// The boot clock and the slewed wall clock.
    pub fn now(&self) -> Now {
        Now { boot: self.boot, wall: WallTime(self.own) }
    }

    /// How far the wall clock is ahead, in whole milliseconds.
    pub fn difference_ms(&self) -> i64 {
        self.difference / 1_000_000
    }
}

/// A slewed clock that follows another clock.
pub struct SlewedClock<C> {
    inner: C,
    slew: Mutex<Slew>,
    /// Skipped time, oldest first.
    jumps: Mutex<Vec<Range<WallTime>>>,
}

impl<C: Clock> SlewedClock<C> {
    /// Starts no earlier than the newest stored timestamp; pass `WallTime(0)` if there is none.
    pub fn new(inner: C, last_stored: WallTime) -> SlewedClock<C> {
        let slew = Mutex::new(Slew::new(inner.now(), last_stored));
        SlewedClock { inner, slew, jumps: Mutex::default() }
    }

    /// Advances past a stored timestamp that was found after the clock started.
    pub fn reach(&self, last_stored: WallTime) {
        self.slew().reach(last_stored);
    }

    /// Excludes time that earlier runs skipped from retention. Call it before the clock is used, oldest first.
    pub fn skip(&self, jumps: impl IntoIterator<Item = Range<WallTime>>) {
        self.jumps().extend(jumps.into_iter().filter(|jump| !jump.is_empty()));
    }

    fn jumps(&self) -> MutexGuard<'_, Vec<Range<WallTime>>> {
        self.jumps.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn slew(&self) -> MutexGuard<'_, Slew> {
        self.slew.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<C: Clock> Clock for SlewedClock<C> {
    fn now(&self) -> Now {
        let (now, turn, ahead_ms, stepped_from) = {
            // Read under the lock, so that readings are applied in order.
            let mut slew = self.slew();
            let turn = slew.read(self.inner.now());
            if let Some(from) = slew.stepped_from {
                self.jumps().push(from..slew.now().wall);
            }
            (slew.now(), turn, slew.difference_ms(), slew.stepped_from)
        };
        if let Some(from) = stepped_from {
            tracing::warn!(class = "action", %from, to = %now.wall, "clock stepped forward to the wall clock");
        }

        match turn {
            Some(SlewEvent::Apart) => tracing::warn!(
                class = "action",
                ahead_ms,
                "wall clock and internal clock differ: correct the system time; if it is right and far behind, \
                 and the aggregator does not follow it within minutes, stop the aggregator and run \
                 `quorate-aggregator reset-clock`"
            ),
            Some(SlewEvent::Together) => {
                tracing::info!(ahead_ms, "wall clock and internal clock agree again")
            }
            None => {}
        }
        now
    }

    fn difference_ms(&self) -> i64 {
        self.slew().difference_ms()
    }

    fn retention(&self, period: Duration) -> Duration {
        let now = self.now().wall;
        let age = |at: WallTime| Duration::from_nanos(now.0.saturating_sub(at.0).max(0).cast_unsigned());
        self.jumps().iter().rev().fold(period, |period, jump| match age(jump.end) <= period {
            true => period.saturating_add(age(jump.start) - age(jump.end)),
            false => period,
        })
    }
}

#[cfg(test)]
mod tests;
