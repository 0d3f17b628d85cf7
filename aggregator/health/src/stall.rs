//! Detects stalls of the aggregator, so that they are not mistaken for node failures.
//!
//! Sweeps run every 250 ms. If one is more than 250 ms late, the process was stopped, swapped out or starved, and
//! frames are waiting in socket buffers. The stall does not count towards any deadline, and one more second is allowed
//! for reading the backlog.
//!
//! ```text
//!   sweep      due                     sweep, late
//!     ├─────────┼─────────────────────────┤
//!     │ 250 ms  │ stall: does not count   │ + 1 s for every deadline that spans it
//! ```
//!
//! Only sweeps detect stalls, and only sweeps change states. A stream end observed between a stall and the next sweep
//! is therefore evaluated once the stall is known, whichever task the runtime wakes first.
//!
//! A deadline gets the extra second once, however many stalls it spans, so an aggregator that is always late still
//! detects failures.

use quorate_common::model::time::BootTime;
use std::collections::VecDeque;
use std::time::Duration;

/// The sweep interval.
pub(super) const SWEEP: Duration = Duration::from_millis(250);
/// Delay attributed to normal scheduling.
const ORDINARY: Duration = Duration::from_millis(250);
/// After a longer stall, node states are as uncertain as after a restart.
const LONG: Duration = Duration::from_secs(2);
/// Time to read the backlog in socket buffers.
const CATCH_UP: Duration = Duration::from_secs(1);
/// Stalls to remember. Only those within the longest deadline matter.
const PAUSES_MAX: usize = 256;

/// A period in which a sweep was overdue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pause {
    /// When the sweep was due.
    pub(super) from: BootTime,
    /// When it ran.
    pub(super) until: BootTime,
}

impl Pause {
    /// How late the sweep was.
    pub(super) fn length(self) -> Duration {
        self.until.since(self.from)
    }

    /// Whether it was long enough that every node needs a new heartbeat.
    pub(super) fn is_long(self) -> bool {
        self.length() > LONG
    }

    /// The part of it that lies after `start`.
    fn after(self, start: BootTime) -> Duration {
        self.until.since(self.from.max(start))
    }
}

/// Tracks stalls and extends deadlines by them.
#[derive(Debug)]
pub(super) struct StallDetector {
    due: BootTime,
    pauses: VecDeque<Pause>,
}

impl StallDetector {
    /// Expects the first sweep one interval after `started`.
    pub(super) fn new(started: BootTime) -> StallDetector {
        StallDetector { due: started + SWEEP, pauses: VecDeque::new() }
    }

    /// Records a sweep and returns the stall before it, if any.
    pub(super) fn notice(&mut self, now: BootTime) -> Option<Pause> {
        let pause = Pause { from: self.due, until: now };
        self.due = now + SWEEP;
        if pause.length() <= ORDINARY {
            return None;
        }
        if self.pauses.len() == PAUSES_MAX {
            self.pauses.pop_front();
        }
        self.pauses.push_back(pause);
        Some(pause)
    }

    /// The time at which `allowed` has elapsed since `start`, excluding stalls.
    pub(super) fn deadline(&self, start: BootTime, allowed: Duration) -> BootTime {
        let slept: Duration = self.pauses.iter().map(|pause| pause.after(start)).sum();
        let extra = if slept.is_zero() { Duration::ZERO } else { slept + CATCH_UP };
        start + allowed + extra
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> BootTime {
        BootTime(ms * 1_000_000)
    }

    #[test]
    fn ignores_scheduling_jitter() {
        let mut lateness = StallDetector::new(at(0));
        for ms in [250, 500, 1000, 1250] {
            assert_eq!(lateness.notice(at(ms)), None, "{ms}");
        }
        assert_eq!(lateness.deadline(at(0), SWEEP), at(250));
    }

    #[test]
    fn stall_extends_deadlines_that_span_it() {
        let mut lateness = StallDetector::new(at(0));
        let pause = lateness.notice(at(1250)).unwrap();
        assert_eq!((pause.length(), pause.is_long()), (Duration::from_secs(1), false));
        let second = Duration::from_secs(1);
        for (start, expect, why) in [
            (0, 3000, "ran through all of it: 1 s slept, 1 s to catch up"),
            (750, 3250, "ran through half of it"),
            (1250, 2250, "began after it"),
        ] {
            assert_eq!(lateness.deadline(at(start), second), at(expect), "{why}");
        }
    }

    #[test]
    fn stall_is_long_above_two_seconds() {
        for (ms, long) in [(2250, false), (2251, true)] {
            assert_eq!(StallDetector::new(at(0)).notice(at(ms)).unwrap().is_long(), long, "{ms}");
        }
    }

    #[test]
    fn deadlines_expire_under_constant_stalls() {
        let mut lateness = StallDetector::new(at(0));
        let mut now = 0;
        while at(now) < lateness.deadline(at(0), Duration::from_millis(3500)) {
            now += 600;
            lateness.notice(at(now));
            assert!(now < 15_000, "a deadline never came");
        }
        assert!(lateness.pauses.len() <= PAUSES_MAX);
    }

    #[test]
    fn ignores_clock_going_backwards() {
        let mut lateness = StallDetector::new(at(5000));
        assert_eq!(lateness.notice(at(100)), None);
    }
}
