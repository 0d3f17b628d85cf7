//! The simulation clock. Engine time stands still during past downtime, as it did then.

use quorate_alerting::state::Moment;
use quorate_alerting::state_history::Pause;
use quorate_common::model::time::WallTime;

/// The downtime periods, in milliseconds, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clock(Vec<(i64, i64)>);

impl Clock {
    /// Creates a clock that skips `pauses`.
    pub(crate) fn new(pauses: &[Pause]) -> Clock {
        Clock(pauses.iter().map(|pause| (pause.from.as_millis(), pause.to.as_millis())).collect())
    }

    /// Wall time and engine time at `at_ms`; `None` during downtime.
    pub(crate) fn moment(&self, at_ms: i64) -> Option<Moment> {
        let is_in = |(from, to): &(i64, i64)| (*from..*to).contains(&at_ms);
        if self.0.iter().any(is_in) {
            return None;
        }
        let over = self.0.iter().filter(|(_, to)| *to <= at_ms);
        let own_ms = at_ms - over.map(|(from, to)| to - from).sum::<i64>();
        Some(Moment { own_ms: own_ms.max(0).unsigned_abs(), at: WallTime(at_ms.saturating_mul(1_000_000)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_do_not_count() {
        let at = |ms: i64| WallTime(ms * 1_000_000);
        let clock = Clock::new(&[Pause { from: at(100), to: at(150) }, Pause { from: at(200), to: at(210) }]);
        let check = |ms, expect| assert_eq!(clock.moment(ms).map(|moment| moment.own_ms), expect, "{ms}");
        check(99, Some(99));
        check(100, None);
        check(149, None);
        check(150, Some(100));
        check(300, Some(240));
    }
}
