//! The interval at which an agent's frames are expected, from which its liveness timeouts follow.
//!
//! A frame announces only the time left until the next round. That is a fraction of the interval for the first frame,
//! for an extra round and for a round that a busy agent samples late, and would make such a node overdue early.

/// A shorter interval counts once this many rounds in a row have kept it.
const ROUNDS: usize = 3;
/// The least interval for a session's first round, and during a temporary sampling rate.
const INTERVAL_MS_MIN: u32 = 1_000;

/// The spacing of one session's rounds.
#[derive(Debug)]
pub(super) struct Cadence {
    /// The interval of the agent's fastest collector, as far as it is known before the first frame.
    configured_ms: u32,
    previous_ms: Option<u32>,
    /// The longest interval that the agent has declared. A wider spacing was a stall, and does not count.
    declared_ms: u32,
    /// The agent's boot clock at the last frame.
    last_ns: Option<u64>,
    /// The times between the last rounds, newest last.
    spacings_ms: [u32; ROUNDS],
    is_first_round: bool,
}

impl Cadence {
    /// `configured_ms` is the interval in the Hello, and `previous_ms` that at the end of the agent's last session.
    pub(super) fn new(configured_ms: u32, previous_ms: Option<u32>) -> Cadence {
        let usual_ms = previous_ms.unwrap_or(configured_ms);
        let declared_ms = configured_ms.max(usual_ms);
        let spacings_ms = [usual_ms; ROUNDS];
        Cadence { configured_ms, previous_ms, declared_ms, last_ns: None, spacings_ms, is_first_round: true }
    }

    /// Records a group's interval. Rounds follow the fastest collector, which the Hello does not mention.
    pub(super) fn register(&mut self, interval_ms: u32) {
        if self.last_ns.is_none() && interval_ms > 0 {
            *self = Cadence::new(self.configured_ms.min(interval_ms.max(INTERVAL_MS_MIN)), self.previous_ms);
        }
    }

    /// Records a frame that was sampled at `boot_ns`, and returns the interval to expect after it.
    pub(super) fn observe(&mut self, boot_ns: u64, announced_ms: u32) -> u32 {
        self.declared_ms = self.declared_ms.max(announced_ms);
        let last_ns = self.last_ns.replace(boot_ns).unwrap_or(boot_ns);
        let spacing_ms = boot_ns.saturating_sub(last_ns) / 1_000_000;
        // The frames of one round are microseconds apart.
        if spacing_ms > 0 {
            self.spacings_ms.rotate_left(1);
            self.spacings_ms[ROUNDS - 1] = u32::try_from(spacing_ms).unwrap_or(u32::MAX);
            self.is_first_round = false;
        }
        let usual_ms = self.spacings_ms.into_iter().fold(INTERVAL_MS_MIN, u32::max).min(self.declared_ms);
        usual_ms.max(announced_ms).max(if self.is_first_round { INTERVAL_MS_MIN } else { 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each frame is its time in milliseconds, its announcement and the interval to expect.
    #[track_caller]
    fn check(configured_ms: u32, frames: &[(u64, u32, u32)]) {
        let mut cadence = Cadence::new(configured_ms, None);
        for &(at_ms, announced_ms, expected_ms) in frames {
            assert_eq!(cadence.observe(at_ms * 1_000_000, announced_ms), expected_ms, "at {at_ms} ms");
        }
    }

    #[test]
    fn the_first_round_gets_the_full_interval_in_all_its_frames() {
        check(100, &[(80, 20, 1000), (100, 100, 100)]);
        for interval in [1_000, 15_000, 60_000] {
            check(interval, &[(59_980, 20, interval); 5]);
        }
    }

    #[test]
    fn late_and_extra_rounds_do_not_shorten_the_interval() {
        let late =
            [(950, 50, 1000), (1_000, 1000, 1000), (2_990, 10, 1000), (3_990, 10, 1000), (4_990, 10, 1000)];
        check(1_000, &late);
        check(60_000, &[(0, 60_000, 60_000), (59_000, 1000, 60_000), (60_000, 60_000, 60_000)]);
    }

    #[test]
    fn a_faster_collector_counts_after_three_rounds() {
        check(
            60_000,
            &[(0, 5000, 60_000), (5_000, 5000, 60_000), (10_000, 5000, 60_000), (15_000, 5000, 5000)],
        );
    }

    #[test]
    fn a_faster_collector_that_is_registered_counts_at_once_and_after_a_stall() {
        let mut cadence = Cadence::new(60_000, None);
        [60_000, 1_000, 0, 15_000].into_iter().for_each(|interval_ms| cadence.register(interval_ms));
        assert_eq!(cadence.observe(0, 20), 1_000);
        assert_eq!(cadence.observe(20_000_000_000, 1_000), 1_000);
    }

    #[test]
    fn a_temporary_rate_leaves_a_second() {
        check(1_000, &[0, 100, 200, 300, 400].map(|at_ms| (at_ms, 100, 1000)));
    }

    #[test]
    fn an_agent_that_its_budget_slows_keeps_the_longer_interval() {
        check(1_000, &[(0, 1000, 1000), (1_000, 4000, 4000), (5_000, 4000, 4000), (12_990, 10, 4000)]);
    }

    #[test]
    fn a_stall_does_not_lengthen_the_interval() {
        check(1_000, &[(0, 1000, 1000), (60_000, 1000, 1000)]);
    }

    #[test]
    fn a_new_session_continues_with_the_previous_interval() {
        assert_eq!(Cadence::new(60_000, Some(1_000)).observe(0, 20), 1_000);
        assert_eq!(Cadence::new(1_000, Some(4_000)).observe(0, 20), 4_000);
    }
}
