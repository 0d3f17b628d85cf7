//! Corrects the times of log lines on a host whose clock is wrong, so that they agree with its samples.
//!
//! The aggregator's time is tied to the boot clock, so a step of the host's clock is corrected even without a
//! connection. A step may be right, as after a pause of a virtual machine, so reading first waits for a new measurement.

use quorate_common::model::time::{Now, WallTime};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A smaller difference is left alone: it is measured in whole seconds, and lines should keep the time that they show.
const TOLERANCE_NS: u64 = 10_000_000_000;
/// The correction is kept through the jitter of whole seconds, or lines would change their order.
const JITTER_NS: u64 = 2_000_000_000;
/// A clock that is this far before the node's certificate has not been set.
const UNSET_NS: i64 = 86_400_000_000_000;
/// How long reading waits for the aggregator's time at the start.
const START_WAIT: Duration = Duration::from_secs(2);
/// The same after a step, which may need a new connection.
const STEP_WAIT: Duration = Duration::from_secs(15);
/// The same while the clock is not set, and TLS fails. Waiting for ever would lose lines to rotation.
const UNSET_WAIT: Duration = Duration::from_secs(600);
/// How often a difference is measured again, because it may be the aggregator's clock that gets corrected.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The aggregator's time minus the host's.
pub(super) struct Skew {
    certificate_begins: WallTime,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    measurement: Option<Measurement>,
    /// The first reading since the start or the last step.
    first: Option<Now>,
    applied_ns: i64,
}

#[derive(Clone, Copy)]
struct Measurement {
    /// When the host booted, by the aggregator's clock.
    booted_ns: i64,
    round_trip_ns: u64,
    at: Now,
}

impl Skew {
    pub(crate) fn new(certificate_begins: WallTime) -> Skew {
        Skew { certificate_begins, state: Mutex::default() }
    }

    /// Records the aggregator's time from a call between `before` and `after`.
    pub(crate) fn measure(&self, aggregator: WallTime, before: Now, after: Now) {
        let round_trip_ns = after.boot.0.saturating_sub(before.boot.0);
        let mut state = self.state();
        if round_trip_ns <= TOLERANCE_NS || state.measurement.is_none() {
            let booted_ns = aggregator.0.saturating_sub_unsigned(after.boot.0);
            state.measurement = Some(Measurement { booted_ns, round_trip_ns, at: before });
        }
    }

    /// Whether the last measurement should be repeated.
    pub(crate) fn is_due(&self, now: Now) -> bool {
        let state = self.state();
        state.measurement.is_some_and(|last| {
            let is_old = now.boot.since(last.at.boot) >= RECHECK_INTERVAL;
            has_stepped(last.at, now) || is_old && state.applied_ns != 0
        })
    }

    /// What to add to the host's time; `None` while reading should wait for a measurement.
    pub(crate) fn at(&self, now: Now) -> Option<i64> {
        let mut state = self.state();
        state.first.take_if(|first| has_stepped(*first, now));

        let is_first = state.first.is_none();
        let first = *state.first.get_or_insert(now);
        let behind_ns = self.certificate_begins.0.saturating_sub(first.wall.0);
        let (wait, skew_ns) = match state.measurement {
            Some(last) => {
                let wait = if has_stepped(last.at, now) { STEP_WAIT } else { Duration::ZERO };
                (wait, last.booted_ns.saturating_sub(now.booted_ns()))
            }
            None if behind_ns > UNSET_NS => {
                if is_first {
                    let advice = "set this host's clock";
                    tracing::warn!(class = "action", time = %now.wall, advice, "the clock is not set, delaying log collection");
                }
                (UNSET_WAIT, behind_ns)
            }
            None => (START_WAIT, 0),
        };

        (now.boot.since(first.boot) >= wait).then(|| state.apply(skew_ns))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn apply(&mut self, skew_ns: i64) -> i64 {
        if skew_ns.abs_diff(self.applied_ns) < JITTER_NS {
            return self.applied_ns;
        }

        let round_trip_ns = self.measurement.map_or(0, |last| last.round_trip_ns);
        if skew_ns.unsigned_abs() > TOLERANCE_NS.saturating_add(round_trip_ns) {
            let seconds = skew_ns / 1_000_000_000;
            let advice = "synchronise the clocks";
            tracing::warn!(class = "action", seconds, advice, "shifting log times to the aggregator's clock");
            self.applied_ns = skew_ns;
        } else if std::mem::take(&mut self.applied_ns) != 0 {
            tracing::info!(class = "success", "log times need no shift any more");
        }
        self.applied_ns
    }
}

fn has_stepped(then: Now, now: Now) -> bool {
    now.booted_ns().abs_diff(then.booted_ns()) > TOLERANCE_NS / 2
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::BootTime;

    const SECOND: i64 = 1_000_000_000;
    const BOOTED: i64 = 1_800_000_000;

    /// A reading `boot` seconds after the boot, of a clock that is `ahead` seconds ahead.
    fn now(boot: i64, ahead: i64) -> Now {
        Now {
            boot: BootTime((boot * SECOND).cast_unsigned()),
            wall: WallTime((BOOTED + boot + ahead) * SECOND),
        }
    }

    fn measured(ahead: i64) -> Skew {
        let skew = Skew::new(now(0, 0).wall);
        assert_eq!(skew.at(now(1, ahead)), None);
        skew.measure(now(1, 0).wall, now(1, ahead), now(1, ahead));
        skew
    }

    #[test]
    fn corrects_only_a_large_difference_and_measures_it_again() {
        for (ahead, expected) in [(3, 0), (-3600, 3600 * SECOND)] {
            let skew = measured(ahead);
            assert_eq!((skew.at(now(1, ahead)), skew.is_due(now(2, ahead))), (Some(expected), false));
            skew.measure(now(2, -1).wall, now(2, ahead), now(2, ahead));
            skew.measure(now(3, 0).wall, now(3, ahead), now(63, ahead));
            assert_eq!(skew.at(now(63, ahead)), Some(expected), "jitter and a slow call change nothing");
            assert_eq!(skew.is_due(now(63, ahead)), expected != 0);
        }
    }

    #[test]
    fn corrects_a_step_without_a_connection() {
        for step in [3600, -3600, 2 * 86_400, -30 * 86_400] {
            let skew = measured(0);
            assert_eq!((skew.at(now(5, step)), skew.is_due(now(5, step))), (None, true));
            assert_eq!([skew.at(now(20, step)), skew.at(now(21, 0))], [Some(-step * SECOND), Some(0)]);
        }
    }

    #[test]
    fn a_step_that_the_aggregator_confirms_shifts_nothing() {
        let (skew, resumed) = (measured(0), now(5, 3600));
        assert_eq!(skew.at(resumed), None);
        skew.measure(resumed.wall, resumed, resumed);
        assert_eq!((skew.at(resumed), skew.is_due(resumed)), (Some(0), false));
    }

    #[test]
    fn an_unset_clock_waits_and_then_follows_the_certificate() {
        let skew = Skew::new(now(0, 0).wall);
        assert_eq!(
            [0, 599, 600].map(|boot| skew.at(now(boot, -BOOTED))),
            [None, None, Some(BOOTED * SECOND)]
        );
        assert_eq!([601, 603].map(|boot| skew.at(now(boot, 0))), [None, Some(0)]);
    }
}
