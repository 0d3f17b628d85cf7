//! Corrects the times of log lines on a host whose clock is wrong, so that they agree with its samples.

use quorate_common::model::time::{Now, WallTime};
use std::sync::{Mutex, PoisonError};

/// A smaller difference is left alone: it is measured in whole seconds, and lines should keep the time that they show.
const TOLERANCE_NS: i64 = 10_000_000_000;

/// The aggregator's time minus the host's, and when that was measured.
#[derive(Default)]
pub(super) struct Skew(Mutex<Option<(i64, Now)>>);

impl Skew {
    /// Records the aggregator's time from a call between `before` and `after`. Returns the correction.
    pub(crate) fn measure(&self, aggregator: WallTime, before: Now, after: Now) -> i64 {
        let round_trip_ns = after.boot.0.saturating_sub(before.boot.0).cast_signed();
        let skew_ns = aggregator.0.saturating_sub(after.wall.0);
        let skew_ns = if skew_ns.saturating_abs() > TOLERANCE_NS + round_trip_ns { skew_ns } else { 0 };
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Keep the earlier value through the jitter of whole seconds, or lines would change their order.
        let earlier =
            last.map(|(earlier, _)| earlier).filter(|earlier| earlier.abs_diff(skew_ns) < 2_000_000_000);
        last.insert((earlier.unwrap_or(skew_ns), after)).0
    }

    /// What to add to the host's time; `None` before the first measurement. A clock that was set since is trusted.
    pub(crate) fn at(&self, now: Now) -> Option<i64> {
        let (skew_ns, then) = (*self.0.lock().unwrap_or_else(PoisonError::into_inner))?;
        let booted = |at: Now| at.wall.0.saturating_sub_unsigned(at.boot.0);
        Some(if booted(now).abs_diff(booted(then)) > TOLERANCE_NS.cast_unsigned() / 2 { 0 } else { skew_ns })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::BootTime;

    #[test]
    fn corrects_only_a_large_difference_until_the_clock_is_set() {
        const SECOND: i64 = 1_000_000_000;
        let now = |boot: i64, wall: i64| Now {
            boot: BootTime((boot * SECOND) as u64),
            wall: WallTime(wall * SECOND),
        };
        let skew = Skew::default();
        assert_eq!(skew.at(now(1, 1000)), None);
        assert_eq!(skew.measure(WallTime(1003 * SECOND), now(1, 1000), now(1, 1000)), 0);
        assert_eq!(
            skew.measure(WallTime(1000 * SECOND), now(1, 1000), now(61, 1060)),
            0,
            "a slow call proves nothing"
        );
        assert_eq!(skew.measure(WallTime(4600 * SECOND), now(1, 1000), now(1, 1000)), 3600 * SECOND);
        assert_eq!((skew.at(now(101, 1100)), skew.at(now(101, 4700))), (Some(3600 * SECOND), Some(0)));
    }
}
