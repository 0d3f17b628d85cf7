//! Hysteresis and flap detection: a bad state is held until the recovery is stable.

use quorate_common::model::time::BootTime;
use std::collections::VecDeque;
use std::time::Duration;

/// Heartbeats needed to recover, if that many fit into [`LASTING`].
pub(super) const BEATS: u64 = 3;
/// Minimum time that those heartbeats must span.
pub(super) const LASTING: Duration = Duration::from_secs(5);
/// Transitions that count as flapping.
const FLAPS: usize = 4;
/// The window for those transitions, and the quiet time that ends flapping.
const FLAP_WINDOW: Duration = Duration::from_secs(300);

/// The heartbeats that a node with this interval needs to recover. Waiting longer than [`LASTING`] for them would
/// report a healthy node as down, and merge its next failure with the acknowledged one.
pub(super) fn beats_needed(interval: Duration) -> u64 {
    (1..BEATS).find(|beats| interval.saturating_mul(*beats as u32) > LASTING).unwrap_or(BEATS)
}

/// An unbroken run of good observations.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Streak {
    began: Option<(BootTime, u64)>,
}

impl Streak {
    /// Records a good observation; `beats` is the running heartbeat total. Returns whether the run is long enough.
    pub(super) fn good(&mut self, now: BootTime, beats: u64, needed: u64) -> bool {
        self.began.get_or_insert((now, beats));
        let (lasted, counted) = self.so_far(now, beats);
        lasted >= LASTING && counted >= needed
    }

    /// Records a bad observation, which ends the run.
    pub(super) fn miss(&mut self) {
        self.began = None;
    }

    /// The run's duration and heartbeat count, including the first heartbeat.
    pub(super) fn so_far(&self, now: BootTime, beats: u64) -> (Duration, u64) {
        match self.began {
            Some((since, first)) => (now.since(since), beats.saturating_sub(first) + 1),
            None => (Duration::ZERO, 0),
        }
    }
}

/// The last transitions of one node.
#[derive(Clone, Debug, Default)]
pub(super) struct Flapping {
    last: VecDeque<BootTime>,
    active: bool,
}

impl Flapping {
    /// Records a transition.
    pub(super) fn record(&mut self, now: BootTime) {
        if self.last.len() == FLAPS {
            self.last.pop_front();
        }
        self.last.push_back(now);
        let crowded = self.last.front().is_some_and(|first| now.since(*first) <= FLAP_WINDOW);
        self.active |= self.last.len() == FLAPS && crowded;
    }

    /// Whether the node is flapping: from four transitions in five minutes until five minutes without one.
    pub(super) fn check(&mut self, now: BootTime) -> bool {
        let quiet = self.last.back().is_none_or(|last| now.since(*last) >= FLAP_WINDOW);
        self.active &= !quiet;
        self.active
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> BootTime {
        BootTime(seconds * 1_000_000_000)
    }

    #[test]
    fn a_streak_needs_both_time_and_beats() {
        let check = |news: &[(u64, u64)], expect| {
            let mut streak = Streak::default();
            let last = news.iter().fold(false, |_, (now, beats)| streak.good(at(*now), *beats, BEATS));
            assert_eq!(last, expect, "{news:?}");
        };
        check(&[(0, 9)], false);
        check(&[(0, 9), (5, 11)], true);
        check(&[(0, 9), (4, 13)], false);
        check(&[(0, 9), (60, 10)], false);
        check(&[(0, 9), (120, 11)], true);
    }

    #[test]
    fn needs_only_the_beats_that_fit() {
        let needed = [100, 2_500, 2_501, 5_000, 5_001, 60_000].map(Duration::from_millis).map(beats_needed);
        assert_eq!(needed, [3, 3, 2, 2, 1, 1]);
    }

    #[test]
    fn miss_resets_streak() {
        let mut streak = Streak::default();
        assert!(!streak.good(at(0), 1, BEATS));
        streak.miss();
        assert!(!streak.good(at(5), 9, BEATS));
        assert!(streak.good(at(10), 11, BEATS));
    }

    #[test]
    fn four_transitions_in_five_minutes_flap() {
        let check = |transitions: &[u64], asked: u64, expect| {
            let mut flapping = Flapping::default();
            transitions.iter().for_each(|t| flapping.record(at(*t)));
            assert_eq!(flapping.check(at(asked)), expect, "{transitions:?} at {asked}");
        };
        check(&[], 0, false);
        check(&[0, 10, 20], 20, false);
        check(&[0, 100, 200, 300], 300, true);
        check(&[0, 100, 200, 301], 301, false);
        check(&[0, 10, 20, 30], 329, true);
        check(&[0, 10, 20, 30], 330, false);
        check(&[0, 10, 20, 30, 300], 599, true);
    }
}
