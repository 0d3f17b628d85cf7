//! Estimates the clock offset for one boot of a host: aggregator time minus the host's time since boot.
//!
//! Network delay can only make the offset look larger, so the minimum counts, and a much smaller measurement corrects
//! it at once. Both clocks drift and the aggregator's is slewed, so the minimum over a few minutes can also raise it.
//! Timestamps must keep advancing: a downward correction takes at most half of the host's elapsed time, and an upward
//! one at most a hundredth.
//!
//! A correction does not apply to earlier frames. A frame that is resent after a failed commit may still be in the
//! head and in the export, which recognise the duplicate only by its timestamp. The former offsets are not stored, and
//! a step of either clock voids them.

use quorate_common::model::time::{BootTime, Now};
use std::collections::VecDeque;
use std::time::Duration;

/// Differences up to this are jitter, and cause no correction.
const DELAY_NS: i64 = 50_000_000;
/// The window for finding the fastest message, and the number of messages that it needs.
const WINDOW: Duration = Duration::from_secs(300);
const PACED_MIN: u32 = 60;
/// If the interval between two messages differs by more than this on the two clocks, one of them was delayed.
const PACE_NS: i64 = 250_000_000;
/// A difference too large for network delay: one of the clocks was set.
const APART_NS: u64 = 60_000_000_000;
/// If the aggregator's clock gains more than this beyond its slew, it was stepped.
const STEP_NS: i64 = 5_000_000_000;
/// How many corrections are remembered: a slew makes one for each frame. Frames before the oldest get the offset that it replaced.
const REPLACED_MAX: usize = 1024;

/// The offset estimate for one boot.
#[derive(Clone, Debug)]
pub(crate) struct Offset {
    ns: i64,
    /// The value that `ns` slews towards.
    target: i64,
    /// The minimum measured since `since`, over `paced` messages that arrived at the pace at which they were sent.
    least: i64,
    paced: u32,
    since: BootTime,
    /// The newest message's time since boot on the host, and its local arrival time.
    newest: Option<(u64, BootTime)>,
    /// The local clocks at the previous message.
    clocks: Option<Now>,
    /// Each former offset, after the time since boot of the last message that had it. Oldest first.
    replaced: VecDeque<(u64, i64)>,
}

impl Offset {
    /// Restores a stored offset.
    pub(crate) fn known(ns: i64) -> Offset {
        let (paced, since, newest, clocks, replaced) = Default::default();
        Offset { ns, target: ns, least: i64::MAX, paced, since, newest, clocks, replaced }
    }

    /// Starts from a first measurement, of a message sent at the host's `boot_ns`.
    pub(crate) fn measured(ns: i64, boot_ns: u64, now: BootTime) -> Offset {
        Offset { since: now, newest: Some((boot_ns, now)), ..Offset::known(ns) }
    }

    /// The offset in nanoseconds.
    pub(crate) fn ns(&self) -> i64 {
        self.ns
    }

    /// The offset for a frame that was sampled at the host's `boot_ns`.
    pub(crate) fn at(&self, boot_ns: u64) -> i64 {
        let place = self.replaced.partition_point(|(until, _)| *until < boot_ns);
        self.replaced.get(place).map_or(self.ns, |(_, ns)| *ns)
    }

    /// Follows a forward step of the local clock at once. Otherwise the samples of open sessions would stay in the
    /// past.
    pub(crate) fn follow_step(&mut self, now: Now) {
        let Some(before) = self.clocks.replace(now) else { return };
        let passed = i64::try_from(now.boot.since(before.boot).as_nanos()).unwrap_or(i64::MAX);
        let gained = now.wall.0.saturating_sub(before.wall.0).saturating_sub(passed);
        if gained > STEP_NS + passed / 100 {
            for ns in [&mut self.ns, &mut self.target, &mut self.least] {
                *ns = ns.saturating_add(gained);
            }
            self.replaced.clear();
        }
    }

    /// Resets the offset if it is far from that of a session's first message, which is never queued.
    pub(crate) fn greet(&mut self, measured: i64, boot_ns: u64, now: BootTime) {
        if measured.abs_diff(self.ns) >= APART_NS {
            *self = Offset { clocks: self.clocks, ..Offset::measured(measured, boot_ns, now) };
        }
    }

    /// Applies a measurement and returns the offset for its message.
    pub(crate) fn follow(&mut self, measured: i64, boot_ns: u64, now: BootTime) -> i64 {
        // Older messages may be resent.
        let (before, came) = self.newest.unwrap_or((boot_ns, now));
        self.newest = Some((before.max(boot_ns), now));

        let passed = i64::try_from(boot_ns.saturating_sub(before)).unwrap_or(i64::MAX);
        let ours = i64::try_from(now.since(came).as_nanos()).unwrap_or(i64::MAX);
        if passed > 0 && passed.abs_diff(ours) < PACE_NS.unsigned_abs() {
            self.look(measured, now);
        }

        let former = self.ns;
        if measured < self.ns.saturating_sub(DELAY_NS) {
            self.ns = self.ns.saturating_sub(self.ns.saturating_sub(measured).min(passed / 2));
            self.target = self.ns;
        } else if self.target > self.ns {
            self.ns = self.ns.saturating_add(self.target.saturating_sub(self.ns).min(passed / 100));
        }

        if self.ns != former {
            if self.replaced.len() >= REPLACED_MAX {
                self.replaced.pop_front();
            }
            self.replaced.push_back((before, former));
        }
        self.at(boot_ns)
    }

    /// Tracks the window's minimum, and updates the target if the window had enough messages.
    fn look(&mut self, measured: i64, now: BootTime) {
        self.least = self.least.min(measured);
        self.paced = self.paced.saturating_add(1);
        if now.since(self.since) < WINDOW {
            return;
        }
        if self.paced >= PACED_MIN {
            self.target = if self.least > self.ns.saturating_add(DELAY_NS) { self.least } else { self.ns };
        }
        self.least = i64::MAX;
        self.paced = 0;
        self.since = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// The timestamps of messages sent a second apart. `error` gives the delay plus clock error at each second.
    fn stamps(seconds: i64, error: impl Fn(i64) -> i64) -> (Vec<i64>, Offset) {
        let boot = |second: i64| (second * SECOND).cast_unsigned();
        let mut offset = Offset::measured(error(0), boot(0), BootTime(0));
        let follow = |second: i64| {
            offset.follow(error(second), boot(second), BootTime(boot(second))) + second * SECOND
        };
        let stamps = (1..=seconds).map(follow).collect();
        (stamps, offset)
    }

    fn run_forward(stamps: &[i64]) {
        let steps = stamps.windows(2).map(|pair| pair[1] - pair[0]);
        assert!(steps.clone().all(|step| (SECOND / 2..=SECOND + SECOND / 100).contains(&step)));
    }

    #[test]
    fn corrects_delayed_first_message_monotonically() {
        let (stamps, offset) = stamps(20, |second| if second < 5 { 3 * SECOND } else { 0 });
        run_forward(&stamps);
        assert_eq!((stamps[3], offset.ns()), (7 * SECOND, 0));
    }

    #[test]
    fn resent_frames_keep_their_timestamps() {
        let late_start = |second| if second < 5 { 3 * SECOND } else { 0 };
        let slower_path = |second| if second < 10 { 0 } else { SECOND / 5 };
        for (stamps, mut offset) in [stamps(700, late_start), stamps(700, slower_path)] {
            assert_ne!(offset.at(0), offset.ns());
            let resend = |second: i64| {
                let (boot_ns, now) = (second * SECOND, 701 * SECOND);
                boot_ns + offset.follow(now - boot_ns, boot_ns.cast_unsigned(), BootTime(now.cast_unsigned()))
            };
            assert_eq!((1..=700).map(resend).collect::<Vec<_>>(), stamps);
        }
    }

    #[test]
    fn ignores_delayed_messages() {
        let (_, offset) = stamps(3_000, |second| (second % 7) * SECOND / 10);
        assert_eq!(offset.ns(), 0);
    }

    #[test]
    fn follows_drift_in_both_directions() {
        // 50 ppm, and the slew rate of the local clock.
        for rate in [50_000, -50_000, SECOND / 200, -SECOND / 200] {
            let (stamps, offset) = stamps(7_200, |second| second * rate);
            run_forward(&stamps);
            let behind = offset.ns() - 7_200 * rate;
            // The estimate lags by up to about two windows.
            assert!(behind.abs() <= rate.abs() * 610 + 2 * DELAY_NS, "{rate}: {behind}");
        }
    }

    #[test]
    fn ignores_backlog_after_outage() {
        let (_, mut offset) = stamps(290, |_| 0);
        let at = |second: i64| (second * SECOND).cast_unsigned();
        for second in 291..500 {
            offset.follow((1_000 - second) * SECOND, at(second), BootTime(at(1_000)));
        }
        for second in 1_001..2_000 {
            offset.follow(0, at(second), BootTime(at(second)));
        }
        assert_eq!(offset.ns(), 0);
    }

    #[test]
    fn new_session_adopts_stepped_clock() {
        for (measured, expect) in
            [(59 * SECOND, 5), (3_600 * SECOND, 3_600 * SECOND), (-3_600 * SECOND, -3_600 * SECOND)]
        {
            let mut offset = Offset::known(5);
            offset.greet(measured, 900, BootTime(0));
            assert_eq!(offset.ns(), expect);
        }
    }

    #[test]
    fn resumes_from_stored_offset() {
        let mut offset = Offset::known(5);
        assert_eq!(
            offset.follow(3 * SECOND, 900, BootTime(0)),
            5,
            "the first message after a start may be late"
        );
        assert_eq!(offset.follow(6, 1_000, BootTime(1)), 5);
    }
}
