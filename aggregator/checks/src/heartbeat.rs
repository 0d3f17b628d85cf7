//! The state of a push check: the last run that its job reported, and when the next one is late. Pure.

use crate::schedule::Schedule;
use crate::{after, bounded};
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use quorate_probe::{CheckConfig, CheckReport, RunResult, State};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

const MESSAGE_BYTES_MAX: usize = 250;
/// The default `grace` is a tenth of the interval, within these bounds.
const GRACE_MIN: Duration = Duration::from_secs(60);
const GRACE_MAX: Duration = Duration::from_secs(3_600);
/// A job's clock may be ahead. A heartbeat counts for a start that follows within a tenth of the interval, at most this.
const EARLY_MAX: Duration = Duration::from_secs(30);
/// How long the documented `curl` command retries, so that a downtime of this length loses no heartbeat.
const RETRIED_FOR: Duration = Duration::from_secs(60);
/// After a downtime, only a start this soon is awaited without any alert.
const NEXT_START_WITHIN: Duration = Duration::from_secs(3_600);

/// When the heartbeats of a push check are due.
#[derive(Debug)]
pub(crate) struct Timing {
    schedule: Option<Schedule>,
    /// With a schedule, the shortest time between two starts.
    interval: Period,
    run_time: Period,
    grace: Period,
}

/// How one run of a job ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobRun {
    /// The reason, if it failed.
    failure: Option<String>,
}

/// What is known about a push check. It is stored in the registry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Heartbeat {
    /// When the last heartbeat arrived.
    pub last: Option<WallTime>,
    failure: Option<String>,
    /// When the current period began: the last heartbeat, the creation of the check, or the end of a downtime.
    period_start: WallTime,
    /// The period was restarted because of a downtime.
    is_extended: bool,
    /// The schedule that the period belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    schedule: Option<String>,
    /// The end of the last downtime that was too short to excuse a scheduled run.
    #[serde(skip_serializing_if = "Option::is_none")]
    resumed: Option<WallTime>,
    /// When the heartbeat of a scheduled run was due that a longer downtime may have lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    unconfirmed: Option<WallTime>,
}

impl Timing {
    /// The timing of a valid push check.
    pub(crate) fn new(check: &CheckConfig) -> Timing {
        let schedule = Schedule::of(check).ok().flatten();
        let interval = schedule.as_ref().map_or(check.interval, |it| Period::from_secs(it.spacing.as_secs()));
        let default = Period::from_secs((interval.duration() / 10).clamp(GRACE_MIN, GRACE_MAX).as_secs());
        Timing {
            schedule,
            interval,
            run_time: check.run_time.unwrap_or_default(),
            grace: check.grace.unwrap_or(default),
        }
    }

    pub(crate) fn interval(&self) -> Period {
        self.interval
    }
}

impl JobRun {
    /// A run. It failed if `has_failed` is set or the exit code is not 0.
    pub fn new(has_failed: bool, exit_code: Option<i32>, message: &str) -> JobRun {
        let how = match exit_code.filter(|code| *code != 0) {
            Some(code) => Some(format!("the job failed with exit code {code}")),
            None => has_failed.then(|| "the job reported a failure".to_owned()),
        };
        let message = bounded(&message.split_whitespace().collect::<Vec<_>>().join(" "), MESSAGE_BYTES_MAX);
        JobRun { failure: how.map(|how| if message.is_empty() { how } else { format!("{how}: {message}") }) }
    }
}

impl Heartbeat {
    /// The state of a check that was just created.
    pub(crate) fn awaited(now: WallTime) -> Heartbeat {
        Heartbeat { period_start: now, ..Heartbeat::default() }
    }

    /// Records a heartbeat.
    pub(crate) fn receive(&mut self, run: &JobRun, now: WallTime) {
        self.last = Some(now);
        self.failure = run.failure.clone();
        self.unconfirmed = None;
        self.period_start = now;
        self.is_extended = false;
    }

    /// Whether the last run reported a failure.
    pub(crate) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Brings back times that a reset of the clock left in the future, where they would postpone the deadline.
    pub(crate) fn limit_to(&mut self, now: WallTime) {
        for time in self.last.iter_mut().chain(&mut self.resumed).chain([&mut self.period_start]) {
            *time = now.min(*time);
        }
    }

    /// Follows an edit. The job was not meant to run at the past starts of a new schedule, but an edit is no recovery.
    pub(crate) fn follow(&mut self, timing: &Timing, is_down: impl FnOnce() -> bool, now: WallTime) {
        let schedule = timing.schedule.as_ref().map(Schedule::to_string);
        if schedule.is_some() && schedule != self.schedule && !is_down() {
            self.period_start = now;
            self.is_extended = false;
            self.unconfirmed.take_if(|deadline| *deadline > now);
        }
        self.schedule = schedule;
    }

    /// Restarts the period if the aggregator may have missed a heartbeat while it was not running, and returns whether
    /// the state changed. A second restart needs the deadline itself to fall in the downtime, or frequent restarts of
    /// the aggregator would hide a job that never runs.
    ///
    /// A scheduled job's next start can be a month away. Then a short downtime excuses nothing, and a long one leaves
    /// the run unconfirmed.
    pub(crate) fn excuse(&mut self, timing: &Timing, downtime: &Range<WallTime>) -> bool {
        let Range { start, end: deadline } = self.window(timing);
        let expected_from = if self.is_extended { deadline } else { start };
        if downtime.start > deadline || downtime.end < expected_from {
            return false;
        }

        let next = timing.schedule.as_ref().and_then(|schedule| schedule.next_after(downtime.end));
        if next.is_some_and(|next| next > after(downtime.end, NEXT_START_WITHIN)) {
            if downtime.end <= after(downtime.start, RETRIED_FOR) {
                self.resumed = Some(downtime.end);
                return true;
            }
            self.unconfirmed.get_or_insert(deadline.max(after(downtime.end, RETRIED_FOR)));
        }

        self.period_start = downtime.end;
        self.is_extended = true;
        true
    }

    /// The result of the check. It has no state while the first heartbeat is awaited.
    pub(crate) fn report(&self, timing: &Timing, now: WallTime) -> CheckReport {
        let Range { start, end: deadline } = self.window(timing);
        let Timing { schedule, interval, run_time, grace } = timing;
        let mut expected = match schedule {
            None => format!("expected every {interval}, with a grace of {grace}"),
            Some(schedule) => format!(
                "expected from the run at {start} ({schedule}), with a run time of {run_time} and a grace of {grace}"
            ),
        };
        if let Some(resumed) = self.resumed.filter(|resumed| *resumed >= start) {
            expected += &format!("; the aggregator was briefly not running before {resumed}");
        }

        let late = Some((RunResult::Timeout, State::Down));
        let passed = Some((RunResult::Pass, State::Up));
        let (verdict, message) = match (self.last, &self.failure, self.unconfirmed) {
            (Some(last), ..) if now > deadline => (late, format!("no heartbeat since {last}, {expected}")),
            (None, ..) if now > deadline => (late, format!("no heartbeat yet, {expected}")),
            (_, Some(failure), _) => (Some((RunResult::Fail, State::Down)), failure.clone()),
            (.., Some(due)) if now > due => (
                Some((RunResult::Timeout, State::Degraded)),
                format!(
                    "no heartbeat by {due}, but one may have been lost while the aggregator was not running: \
                     check the job's last run, then send a heartbeat"
                ),
            ),
            (None, ..) => (None, format!("waiting for the first heartbeat, which is due by {deadline}")),
            (Some(_), ..) => (passed, String::new()),
        };

        let (result, state) = verdict.unzip();
        CheckReport { result, state, message, ..CheckReport::default() }
    }

    /// From when the next heartbeat is likely, until its deadline.
    fn window(&self, timing: &Timing) -> Range<WallTime> {
        let interval = timing.interval.duration();
        let grace = timing.grace.duration();
        let Some(schedule) = &timing.schedule else {
            return after(self.period_start, interval / 2)..after(self.period_start, interval + grace);
        };
        let covered = self.last.map(|last| after(last, EARLY_MAX.min(interval / 10)));
        let start = schedule.next_after(covered.map_or(self.period_start, |it| it.max(self.period_start)));
        let start = start.unwrap_or(WallTime(i64::MAX));
        let deadline = after(start, timing.run_time.duration() + grace);
        // The job gets time to retry, but a crash loop must not postpone the deadline for ever.
        let retried = self.resumed.filter(|at| *at >= start).map_or(deadline, |at| after(at, RETRIED_FOR));
        start..retried.clamp(deadline, after(deadline, 2 * RETRIED_FOR))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(minutes: i64) -> WallTime {
        WallTime(minutes * 60_000_000_000)
    }

    fn timing(keys: &str) -> Timing {
        Timing::new(&toml::from_str(&format!("name = 'backup'\nurl = 'push:'\n{keys}")).unwrap())
    }

    fn passed(timing: &Timing, at: WallTime) -> Heartbeat {
        let mut state = Heartbeat::default();
        state.follow(timing, || false, at);
        state.receive(&JobRun::default(), at);
        state
    }

    /// The state after these downtimes, each with a restart.
    fn restarted(mut state: Heartbeat, timing: &Timing, downtimes: &[(i64, i64)]) -> Heartbeat {
        for (from, to) in downtimes {
            state = serde_json::from_str(&serde_json::to_string(&state).unwrap()).unwrap();
            state.follow(timing, || false, minute(*to));
            state.excuse(timing, &(minute(*from)..minute(*to)));
        }
        state
    }

    /// The first minute in which a job is down after these downtimes.
    fn first_late(state: Heartbeat, timing: &Timing, downtimes: &[(i64, i64)]) -> i64 {
        let state = restarted(state, timing, downtimes);
        (0..).find(|now| state.report(timing, minute(*now)).state == Some(State::Down)).unwrap()
    }

    /// The same for an hourly job that last ran at minute 0.
    fn late_at(downtimes: &[(i64, i64)]) -> i64 {
        let timing = timing("interval = '1h'");
        first_late(passed(&timing, minute(0)), &timing, downtimes)
    }

    #[test]
    fn a_scheduled_job_is_late_after_its_next_start_run_time_and_grace() {
        // Minute 0 is midnight UTC on a Thursday, and 09:00 in Tokyo.
        const DAY: i64 = 24 * 60;
        let timing =
            timing("schedule = '0 9 * * mon-fri'\ntime_zone = 'Asia/Tokyo'\nrun_time = '2h'\ngrace = '5m'");
        let late =
            |last: WallTime, downtimes: &[(i64, i64)]| first_late(passed(&timing, last), &timing, downtimes);
        assert_eq!(late(minute(90), &[]), DAY + 126);
        assert_eq!(late(minute(DAY + 90), &[]), 4 * DAY + 126, "not at the weekend");
        assert_eq!(late(WallTime(minute(DAY).0 - 2_000_000_000), &[]), 4 * DAY + 126, "its clock is ahead");
        assert_eq!(late(minute(DAY - 1), &[]), DAY + 126, "a run by hand does not count for the next");
        assert_eq!(late(minute(90), &[(800, DAY - 1)]), DAY + 126, "no heartbeat was expected");
        assert_eq!(late(minute(90), &[(DAY + 60, DAY + 70)]), 4 * DAY + 126);
        assert_eq!(late(minute(90), &[(DAY + 60, DAY + 70), (4 * DAY + 60, 4 * DAY + 70)]), 4 * DAY + 126);
        let message = passed(&timing, minute(90)).report(&timing, minute(2 * DAY)).message;
        assert!(
            message.contains("run at 1970-01-02T00:00:00") && message.contains("in Asia/Tokyo"),
            "{message}"
        );
    }

    #[test]
    fn a_short_restart_does_not_hide_a_missed_run_of_a_rare_job() {
        let daily = timing("schedule = '0 2 * * *'\nrun_time = '2h'\ngrace = '5m'");
        let late = |downtimes: &[(i64, i64)]| first_late(passed(&daily, minute(0)), &daily, downtimes);
        assert_eq!(late(&[]), 246);
        assert_eq!(late(&[(119, 120), (180, 181)]), 246);
        assert_eq!(late(&[(244, 245)]), 247, "the job may be about to retry");
        assert_eq!(late(&[(244, 245), (245, 246), (246, 247), (247, 248)]), 248, "a crash loop");
        let state = restarted(passed(&daily, minute(0)), &daily, &[(180, 181)]);
        let message = state.report(&daily, minute(246)).message;
        assert!(message.contains("was briefly not running before 1970-01-01T03:01:00"), "{message}");

        let hourly = timing("schedule = '@hourly'");
        let state = restarted(passed(&hourly, minute(1)), &hourly, &[(60, 61)]);
        assert_eq!(state.report(&hourly, minute(126)).state, Some(State::Up), "the next run decides");
        assert_eq!(first_late(state, &hourly, &[]), 127);
    }

    #[test]
    fn a_run_of_a_rare_job_is_unconfirmed_after_a_long_downtime() {
        let daily = timing("schedule = '0 2 * * *'\nrun_time = '2h'\ngrace = '5m'");
        for (downtime, due) in [((130, 140), 245), ((100, 300), 301)] {
            let mut state = restarted(passed(&daily, minute(0)), &daily, &[downtime, (400, 410)]);
            let states = [due, due + 1, 24 * 60 + 245, 24 * 60 + 246];
            let states = states.map(|now| state.report(&daily, minute(now)).state.unwrap());
            assert_eq!(states, [State::Up, State::Degraded, State::Degraded, State::Down]);
            state.receive(&JobRun::default(), minute(500));
            assert_eq!(state.report(&daily, minute(501)).state, Some(State::Up));
        }
    }

    #[test]
    fn a_new_schedule_cancels_a_run_that_is_not_due_yet() {
        let old = timing("schedule = '0 2 * * *'\nrun_time = '2h'\ngrace = '5m'");
        let new = timing("schedule = '0 9 * * *'");
        for (edited, expected) in [(180, State::Up), (299, State::Degraded)] {
            let mut state = restarted(passed(&old, minute(0)), &old, &[(130, 140)]);
            state.follow(&new, || false, minute(edited));
            assert_eq!(state.report(&new, minute(300)).state, Some(expected));
        }
    }

    #[test]
    fn a_new_schedule_applies_from_the_edit_unless_the_job_is_down() {
        let (old, new) = (timing("schedule = '0 2 * * *'"), timing("schedule = '0 9 * * *'"));
        for (is_down, expect) in [(false, (24 + 10) * 60 + 1), (true, 10 * 60 + 1)] {
            let mut state = passed(&old, minute(125));
            state.follow(&new, || is_down, minute(12 * 60));
            assert_eq!(first_late(state, &new, &[]), expect);
        }
    }

    #[test]
    fn only_a_downtime_that_could_lose_a_heartbeat_extends_the_deadline() {
        assert_eq!(late_at(&[]), 67);
        assert_eq!(late_at(&[(5, 10)]), 67, "no heartbeat was expected");
        assert_eq!(late_at(&[(59, 61)]), 128);
        assert_eq!(late_at(&[(70, 80)]), 67, "it was late before");
        assert_eq!(late_at(&[(59, 61), (119, 121)]), 128, "restarts do not hide a dead job");
        assert_eq!(late_at(&[(59, 61), (100, 300)]), 367);
    }

    #[test]
    fn a_failure_has_the_exit_code_and_a_bounded_message() {
        let check = |failed, code, message: &str, expect: Option<&str>| {
            assert_eq!(JobRun::new(failed, code, message).failure.as_deref(), expect);
        };
        check(false, Some(0), "done", None);
        check(true, Some(0), "", Some("the job reported a failure"));
        check(false, Some(3), "disk\nfull\n", Some("the job failed with exit code 3: disk full"));
        let long = JobRun::new(true, None, &"ä\u{1b}".repeat(1000)).failure.unwrap();
        assert!(long.len() < 300 && !long.contains('\u{1b}'), "{long}");
    }

    #[test]
    fn a_heartbeat_from_the_future_counts_as_received_now() {
        let received = |at| {
            let mut state = Heartbeat::awaited(WallTime(0));
            state.receive(&JobRun::default(), WallTime(at));
            state
        };
        for (stored, expect) in [(9, 5), (3, 3)] {
            let mut state = received(stored);
            state.limit_to(WallTime(5));
            assert_eq!(state, received(expect));
        }
    }
}
