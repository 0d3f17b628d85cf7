//! Decides whether a service crashes in a loop. Pure.
//!
//! systemd counts clean exits as restarts too, and forgets the result of a run when the next one starts. So a loop
//! needs a failure that was seen between two runs. It lasts until the service stays up, exits cleanly or is stopped.

const CRASHES_MIN: u64 = 3;
/// With `RestartSec=0` no result can be seen. This many watched restarts without one count as a loop.
const UNSEEN_MIN: u64 = 5;
/// A longer run without a result may be that of a worker, which exits on purpose.
const UNSEEN_RUN_S_MAX: u64 = 10;
/// A service that is down for this long after crashing needs no further crashes.
const DOWN_S: u64 = 60;
/// The bounds of the uptime that ends a series of crashes.
const STABLE_S_MIN: u64 = 60;
const STABLE_S_MAX: u64 = 300;

/// What a poll finds a service doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// For this many seconds.
    Running(u64),
    /// Starting or stopping.
    Changing,
    /// Waiting for its restart after a failure.
    Crashed,
    /// Waiting for its restart after a clean exit.
    Finished,
    Failed,
    Stopped,
}

/// The recent restarts of one service.
#[derive(Clone, Default)]
pub(super) struct CrashLoop {
    /// systemd's count at the last poll.
    total: Option<u64>,
    restarts: u64,
    unseen: u64,
    up_s: u64,
    longest_run_s: u64,
    /// Runs before the first poll have no known length. This many more restarts enclose one that has.
    restarts_to_measure: u64,
    down_since_s: Option<u64>,
    was_clean: bool,
    is_looping: bool,
    /// Whether this agent saw a failure or a restart. Earlier restarts may be months apart.
    is_confirmed: bool,
    /// Whether the end of the current run should be reported to [`CrashLoop::ended`].
    pub wants_result: bool,
    /// Each restart is then a crash, so no result is needed.
    pub restarts_only_on_failure: bool,
}

impl CrashLoop {
    /// The number of crashes, during a loop. It is 0 for an unconfirmed loop, which holds an alert but starts none.
    pub(super) fn crashes(&self) -> Option<u64> {
        self.is_looping.then_some(if self.is_confirmed { self.restarts.max(1) } else { 0 })
    }

    /// Takes a poll, with systemd's count of restarts.
    pub(super) fn update(&mut self, phase: Phase, total: u64, now_s: u64) {
        self.is_confirmed |= phase == Phase::Failed || self.total.is_some_and(|before| total > before);
        self.restarts_to_measure = match self.total {
            None if total > 0 => 2,
            Some(before) if total >= before => self.restarts_to_measure.saturating_sub(total - before),
            _ => 0,
        };

        let new = match self.total.replace(total) {
            // A manual start resets the count.
            Some(before) => total.checked_sub(before).unwrap_or(total),
            None => total,
        };
        if new > 0 {
            self.restarts += new;
            self.unseen += if self.wants_result { new } else { 0 };
            self.longest_run_s = self.longest_run_s.max(self.up_s);
        }

        if matches!(phase, Phase::Running(up_s) if up_s > UNSEEN_RUN_S_MAX) {
            self.unseen = 0;
        }

        self.is_looping |=
            self.unseen >= UNSEEN_MIN || self.restarts_only_on_failure && self.restarts >= CRASHES_MIN;
        self.wants_result =
            self.restarts + 1 >= CRASHES_MIN && phase != Phase::Failed && !self.restarts_only_on_failure;
        self.down_since_s = if phase == Phase::Crashed { self.down_since_s.or(Some(now_s)) } else { None };

        let stable_s = if self.is_looping && self.restarts_to_measure == 0 {
            3 * self.longest_run_s
        } else {
            STABLE_S_MAX
        };

        match phase {
            Phase::Running(up_s) if up_s < stable_s.clamp(STABLE_S_MIN, STABLE_S_MAX) => {
                // The run before the first crash says nothing about the length of the next ones.
                self.up_s = if self.restarts > 0 { up_s } else { 0 };
            }
            Phase::Running(_) | Phase::Stopped => self.reset(),
            Phase::Crashed | Phase::Finished => self.ended(phase == Phase::Finished),
            Phase::Failed => self.is_looping |= self.restarts >= CRASHES_MIN,
            Phase::Changing => {}
        }

        self.is_looping |= self.down_since_s.is_some_and(|since_s| now_s >= since_s + DOWN_S);
    }

    /// Takes the result of a run whose restart systemd has not counted yet.
    pub(super) fn ended(&mut self, is_clean: bool) {
        if is_clean || self.was_clean {
            self.reset();
        }
        self.was_clean = is_clean;
        self.wants_result = false;
        self.unseen = 0;
        self.is_confirmed |= !is_clean;
        self.is_looping |= self.restarts + 1 >= CRASHES_MIN;
    }

    fn reset(&mut self) {
        *self = CrashLoop { total: self.total, ..CrashLoop::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::Phase::{Crashed, Failed, Finished, Running, Stopped};
    use super::*;

    /// Polls every 30 s, and expects `L` during a loop.
    fn check(polls: &[(Phase, u64)], expect: &str) {
        let (mut state, mut found) = (CrashLoop::default(), String::new());
        for (at, (phase, total)) in polls.iter().enumerate() {
            state.update(*phase, *total, 30 * at as u64);
            found.push(if state.crashes().is_some() { 'L' } else { '-' });
        }
        assert_eq!(found, expect, "{polls:?}");
    }

    #[test]
    fn a_loop_lasts_until_the_service_stays_up_or_is_stopped() {
        check(&[(Running(200), 0), (Crashed, 4), (Failed, 5), (Running(30), 0), (Running(60), 0)], "-LLL-");
        check(&[(Failed, 5), (Stopped, 0)], "L-");
        check(&[(Crashed, 0), (Crashed, 0), (Crashed, 1)], "--L");
        check(&[(Running(1), 0), (Running(1), 6), (Running(1), 12)], "--L");
    }

    #[test]
    fn clean_exits_manual_restarts_and_rare_crashes_are_no_loop() {
        check(&[(Running(1), 9), (Finished, 18), (Running(1), 27), (Finished, 36), (Crashed, 45)], "-----");
        check(&[(Running(5), 2), (Running(15), 4), (Running(5), 6), (Running(15), 8)], "----");
        check(&[(Running(1), 0); 5], "-----");
        check(&[(Running(900), 40), (Crashed, 40), (Running(20), 41)], "---");
    }

    #[test]
    fn restarts_on_failure_need_no_result_but_inherited_ones_need_another_failure() {
        let mut state = CrashLoop { restarts_only_on_failure: true, ..CrashLoop::default() };
        state.update(Running(40), 3, 0);
        assert_eq!((state.crashes(), state.wants_result), (Some(0), false));
        for (phase, total, expect) in
            [(Running(70), 3, 0), (Running(5), 4, 4), (Crashed, 3, 3), (Failed, 3, 3)]
        {
            let mut next = state.clone();
            next.update(phase, total, 30);
            assert_eq!(next.crashes(), Some(expect), "{phase:?}");
        }
    }

    #[test]
    fn a_loop_from_before_the_first_poll_may_have_long_runs() {
        check(&[(Crashed, 5), (Running(30), 6), (Running(90), 6), (Running(300), 6)], "LLL-");
        check(&[(Crashed, 5), (Crashed, 9), (Running(60), 10)], "LL-");
        check(&[(Failed, 5), (Running(60), 0)], "L-");
    }
}
