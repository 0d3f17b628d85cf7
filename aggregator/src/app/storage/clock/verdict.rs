//! Decides whether the internal clock is ahead, rather than the system clock behind. Pure.
//!
//! Neither kind of evidence is enough alone. Every downtime is recorded as a jump, and agents may share the
//! aggregator's host or its time server.

use quorate_common::model::time::{BootTime, WallTime};
use std::ops::Range;
use std::time::Duration;

/// A smaller difference is not recorded as a jump, and slews away within 100 minutes.
pub(super) const AHEAD_MS_MIN: i64 = 60_000;
/// The time is recorded only every few seconds.
const UNRECORDED_MS: i64 = 15_000;
/// A jump also includes the restart during which the clock was stepped.
const RESTART_MS: i64 = 600_000;
/// Two clocks agree within this.
const AGREE_MS: u64 = 10_000;
/// A steady difference changes by at most this, slewing included.
const STEADY_MS: u64 = 2_000;

/// What the agents' clocks say about the system time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    /// Most agree with it, and none with the internal clock.
    Majority,
    /// No agent is connected. A certificate from the future may lock them out.
    NoAgents,
}

/// Tracks how long the internal clock has been ahead by the same amount, with the same support.
#[derive(Default)]
pub(super) struct Streak(Option<Observation>);

#[derive(Clone, Copy)]
struct Observation {
    at: BootTime,
    ahead_ms: i64,
    support: Support,
}

/// The first of the newest jumps that explain why `last` is after `now`, and the time run since. The true time cannot
/// be earlier than a jump's start plus that time, which refutes most system clocks that are behind.
///
/// A clock step is about as long as the difference, which tells it from most downtimes.
pub(super) fn explain(
    jumps: &[Range<WallTime>],
    last: WallTime,
    now: WallTime,
) -> Option<(Range<WallTime>, Duration)> {
    let ahead_ms = last.as_millis() - now.as_millis();
    let fits = |skipped_ms: i64| (ahead_ms - UNRECORDED_MS..=ahead_ms + RESTART_MS).contains(&skipped_ms);
    let mut skipped_ms = 0;
    let mut covering = None;
    for jump in jumps.iter().rev() {
        let length_ms = jump.end.as_millis() - jump.start.as_millis();
        skipped_ms += length_ms;
        let ran_ms = (last.as_millis() - jump.start.as_millis() - skipped_ms).max(0);
        if jump.start > now || skipped_ms + UNRECORDED_MS + ran_ms / 100 < ahead_ms {
            continue;
        }
        let ran = Duration::from_millis(ran_ms.cast_unsigned());
        if fits(length_ms) && ran <= Support::Majority.run_time_max() {
            return Some((jump.clone(), ran));
        }
        covering.get_or_insert((jump, ran, skipped_ms));
    }

    let (jump, ran, skipped_ms) = covering?;
    (jump.contains(&now) || fits(skipped_ms)).then(|| (jump.clone(), ran))
}

impl Support {
    /// The longest run in the future that is undone without a command. It bounds what a wrong reset sets aside.
    pub(super) fn run_time_max(self) -> Duration {
        match self {
            Support::Majority => Duration::from_secs(86_400),
            Support::NoAgents => Duration::from_secs(3_600),
        }
    }

    fn wait(self) -> Duration {
        match self {
            Support::Majority => Duration::from_secs(30),
            Support::NoAgents => Duration::from_secs(90),
        }
    }

    fn of(ahead_ms: i64, skews_ms: &[i64]) -> Option<Support> {
        if skews_ms.is_empty() {
            return Some(Support::NoAgents);
        }
        let near =
            |offset_ms: i64| skews_ms.iter().filter(|skew| skew.abs_diff(offset_ms) <= AGREE_MS).count();
        (near(0) == 0 && 2 * near(-ahead_ms) > skews_ms.len()).then_some(Support::Majority)
    }
}

impl Streak {
    /// Returns the support once it has lasted long enough, and then starts again. A skew is a connected node's clock
    /// minus the internal one.
    pub(super) fn observe(&mut self, ahead_ms: i64, skews_ms: &[i64], now: BootTime) -> Option<Support> {
        let first = self.0.take();
        let support = Support::of(ahead_ms, skews_ms)?;
        if ahead_ms <= AHEAD_MS_MIN {
            return None;
        }

        let first = first
            .filter(|first| first.support == support && first.ahead_ms.abs_diff(ahead_ms) <= STEADY_MS)
            .unwrap_or(Observation { at: now, ahead_ms, support });
        if now.since(first.at) >= support.wait() {
            return Some(support);
        }
        self.0 = Some(first);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AHEAD_MS: i64 = 7_200_000;

    #[test]
    fn only_jumps_that_cover_the_difference_explain_it() {
        let minute = |minute: i64| WallTime((29_000_000 + minute) * 60_000_000_000);
        for (case, jumps, last, now, ran) in [
            ("two hours", vec![(0, 120)], 121, 1, Some(1)),
            ("a year", vec![(-90, -50), (0, 525_600)], 525_602, 3, Some(2)),
            ("two jumps", vec![(0, 120), (121, 241)], 243, 3, Some(3)),
            ("ran longer than the offset", vec![(0, 5)], 65, 60, Some(60)),
            ("1970", vec![(0, 120)], 121, -29_000_000, None),
            ("within an old downtime", vec![(0, 120)], 9_000, 60, None),
            ("a downtime after the step", vec![(0, 120), (200, 500)], 510, 390, Some(90)),
            ("behind after a downtime", vec![(0, 180)], 600, 540, None),
            ("behind after a restart", vec![(0, 2)], 1_400, 1_390, None),
            ("no jump", vec![], 121, 1, None),
        ] {
            let jumps: Vec<_> = jumps.into_iter().map(|(from, to)| minute(from)..minute(to)).collect();
            let found = explain(&jumps, minute(last), minute(now));
            assert_eq!(found.map(|(_, ran)| ran.as_secs() / 60), ran, "{case}");
        }
    }

    #[test]
    fn a_reset_needs_a_steady_difference_that_no_agent_contradicts() {
        for (case, ahead_ms, drift_ms, skews_ms, due_s) in [
            ("a majority", AHEAD_MS, -10, vec![-AHEAD_MS, -AHEAD_MS, i64::MIN], Some(30)),
            ("no agents", AHEAD_MS, -10, vec![], Some(90)),
            ("only half", AHEAD_MS, 0, vec![-AHEAD_MS, AHEAD_MS], None),
            ("one has the internal time", AHEAD_MS, 0, vec![-AHEAD_MS, -AHEAD_MS, 0], None),
            ("unsteady", AHEAD_MS, 1_000, vec![], None),
            ("small", AHEAD_MS_MIN, 0, vec![], None),
            ("behind", -AHEAD_MS, 0, vec![AHEAD_MS], None),
        ] {
            let mut streak = Streak::default();
            let found = (0..200_i64).find(|&second| {
                let now = BootTime(second.cast_unsigned() * 1_000_000_000);
                streak.observe(ahead_ms + second * drift_ms, &skews_ms, now).is_some()
            });
            assert_eq!(found, due_s, "{case}");
        }
    }
}
