//! The interval at which an agent's frames are expected, from which its liveness timeouts follow.
//!
//! A frame announces only the time left until the next round. That is a fraction of the interval for the first frame,
//! for an extra round and for a round that a busy agent samples late, and would make such a node overdue early.

/// The announcement counts alone once this many rounds in a row were that close together.
const ROUNDS: usize = 3;
/// A temporary sampling rate shortens the expected interval to no less than this.
const INTERVAL_MS_MIN: u32 = 1_000;

/// The spacing of one session's rounds.
#[derive(Debug)]
pub(super) struct Cadence {
    /// The interval in the Hello. Rounds are closer together if a collector has a shorter one.
    configured_ms: u32,
    /// The agent's boot clock at the last frame.
    last_ns: Option<u64>,
    /// The times between the last rounds, newest last.
    spacings_ms: [u32; ROUNDS],
}

impl Cadence {
    pub(super) fn new(configured_ms: u32) -> Cadence {
        Cadence { configured_ms, last_ns: None, spacings_ms: [configured_ms; ROUNDS] }
    }

    /// Records a frame that was sampled at `boot_ns`, and returns the interval to expect after it.
    pub(super) fn observe(&mut self, boot_ns: u64, announced_ms: u32) -> u32 {
        let last_ns = self.last_ns.replace(boot_ns).unwrap_or(boot_ns);
        let spacing_ms = boot_ns.saturating_sub(last_ns) / 1_000_000;
        // The frames of one round are microseconds apart.
        if spacing_ms > 0 {
            self.spacings_ms.rotate_left(1);
            self.spacings_ms[ROUNDS - 1] = u32::try_from(spacing_ms).unwrap_or(u32::MAX);
        }
        let longest_ms = self.spacings_ms.into_iter().fold(INTERVAL_MS_MIN, u32::max);
        announced_ms.max(longest_ms.min(self.configured_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each frame is its time in milliseconds, its announcement and the interval to expect.
    #[track_caller]
    fn check(configured_ms: u32, frames: &[(u64, u32, u32)]) {
        let mut cadence = Cadence::new(configured_ms);
        for &(at_ms, announced_ms, expected_ms) in frames {
            assert_eq!(cadence.observe(at_ms * 1_000_000, announced_ms), expected_ms, "at {at_ms} ms");
        }
    }

    #[test]
    fn the_first_round_gets_the_full_interval_in_all_its_frames() {
        for interval in [100, 1_000, 15_000, 60_000] {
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
    fn a_temporary_rate_leaves_a_second() {
        check(1_000, &[0, 100, 200, 300, 400].map(|at_ms| (at_ms, 100, 1000)));
    }

    #[test]
    fn a_longer_announcement_counts_at_once() {
        check(1_000, &[(0, 1000, 1000), (1_000, 4000, 4000)]);
    }
}
