//! Follows steps of the host's clock, because a line may be written before a step and read after it.

use quorate_common::model::time::Now;
use std::ops::RangeInclusive;

/// A record's own time is ignored if it is further ahead, because no query would find it.
pub(crate) const FUTURE_NS_MAX: i64 = 60_000_000_000;
const STEP_NS_MIN: i64 = 5_000_000_000;
/// A line's time may lack its fraction.
const ROUNDING_NS: i64 = 2_000_000_000;

/// The periods before and after the last step.
#[derive(Clone)]
pub(crate) struct HostClock {
    now: Now,
    /// The earliest time that the clock can have shown since the boot or the step.
    start_ns: i64,
    /// The last known skew since then.
    skew_ns: Option<i64>,
    former: Option<FormerPeriod>,
}

#[derive(Clone)]
struct FormerPeriod {
    times_ns: RangeInclusive<i64>,
    skew_ns: Option<i64>,
    /// The step that ended it.
    step_ns: i64,
}

impl HostClock {
    pub(crate) fn new(now: Now) -> HostClock {
        HostClock { now, start_ns: now.booted_ns().saturating_sub(ROUNDING_NS), skew_ns: None, former: None }
    }

    pub(crate) fn advance(&mut self, now: Now, skew_ns: Option<i64>) {
        let step_ns = now.booted_ns().saturating_sub(self.now.booted_ns());
        if step_ns.saturating_abs() > STEP_NS_MIN {
            // The step lies anywhere between the two readings.
            let times_ns = self.start_ns..=now.wall.0.saturating_sub(step_ns);
            self.former = Some(FormerPeriod { times_ns, skew_ns: self.skew_ns.take(), step_ns });
            self.start_ns = self.now.wall.0.saturating_add(step_ns).saturating_sub(ROUNDING_NS);
        }
        self.now = now;
        self.skew_ns = skew_ns.or(self.skew_ns);
    }

    /// What to add to the host's time to get the aggregator's.
    pub(crate) fn skew_ns(&self) -> i64 {
        let estimate = |former: &FormerPeriod| Some(former.skew_ns?.saturating_sub(former.step_ns));
        self.skew_ns.or_else(|| self.former.as_ref().and_then(estimate)).unwrap_or(0)
    }

    /// Converts a time of this host to the aggregator's clock.
    pub(crate) fn correct(&self, at_ns: i64) -> i64 {
        let is_current = (self.start_ns..=self.now.wall.0.saturating_add(FUTURE_NS_MAX)).contains(&at_ns);
        let skew_ns = match &self.former {
            Some(former) if !is_current && former.times_ns.contains(&at_ns) => {
                former.skew_ns.unwrap_or(former.step_ns.saturating_add(self.skew_ns()))
            }
            _ => self.skew_ns(),
        };
        at_ns.saturating_add(skew_ns)
    }

    /// Like `correct`, for a sender that may have a clock of its own.
    pub(crate) fn correct_sender(&self, at_ns: i64) -> i64 {
        let corrected_ns = self.correct(at_ns);
        let now_ns = self.corrected_now_ns();
        if at_ns.abs_diff(now_ns) < corrected_ns.abs_diff(now_ns) { at_ns } else { corrected_ns }
    }

    /// The aggregator's time.
    pub(crate) fn corrected_now_ns(&self) -> i64 {
        self.now.wall.0.saturating_add(self.skew_ns())
    }

    /// Replaces a stored time that a wrong clock left in the future. The result is before now, which marks a first scan.
    pub(crate) fn rewind(&self, stored_ns: i64) -> i64 {
        let is_future = self.skew_ns == Some(0) && stored_ns > self.now.wall.0.saturating_add(FUTURE_NS_MAX);
        if is_future { self.now.wall.0.saturating_sub(1) } else { stored_ns }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::{BootTime, WallTime};

    const SECOND: i64 = 1_000_000_000;
    const HOUR: i64 = 3_600 * SECOND;
    const BOOTED: i64 = 1_800_000_000 * SECOND;
    const NOW: i64 = BOOTED + 5 * HOUR;

    fn reading(real_ns: i64, error_ns: i64) -> Now {
        Now { boot: BootTime((real_ns - BOOTED).cast_unsigned()), wall: WallTime(real_ns + error_ns) }
    }

    #[test]
    fn lines_from_both_sides_of_a_step_get_the_right_time() {
        let earlier = NOW - 30 * SECOND;
        for (before, after) in [(0, HOUR), (0, -HOUR), (HOUR, 0), (-HOUR, 0), (48 * HOUR, -720 * HOUR)] {
            let mut clock = HostClock::new(reading(earlier, before));
            clock.advance(reading(NOW - SECOND, before), Some(-before));
            for skew_ns in [None, Some(-after)] {
                clock.advance(reading(NOW, after), skew_ns);
                assert_eq!([clock.correct(earlier + before), clock.correct(NOW + after)], [earlier, NOW]);
                assert_eq!([clock.correct_sender(NOW), clock.correct_sender(NOW + after)], [NOW, NOW]);
                assert_eq!(clock.correct_sender(earlier), earlier);
            }
        }
    }

    #[test]
    fn a_backlog_from_1970_is_moved_and_that_of_an_earlier_boot_is_not() {
        let mut clock = HostClock::new(reading(NOW - SECOND, -BOOTED));
        assert_eq!(clock.rewind(BOOTED), BOOTED);
        clock.advance(reading(NOW, 0), Some(0));
        assert_eq!([clock.correct(HOUR), clock.correct(BOOTED - HOUR)], [BOOTED + HOUR, BOOTED - HOUR]);
        assert_eq!([clock.rewind(BOOTED), clock.rewind(NOW + HOUR)], [BOOTED, NOW - 1]);
    }
}
