//! The state of a push check: the last run that its job reported, and when the next one is late. Pure.

use crate::schedule::Schedule;
use crate::{after, bounded};
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use quorate_probe::{CheckDefinition, CheckReport, RunResult, State};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

const MESSAGE_BYTES_MAX: usize = 250;
/// The default `grace` is a tenth of the interval, within these bounds.
const GRACE_MIN: Duration = Duration::from_secs(60);
const GRACE_MAX: Duration = Duration::from_secs(3_600);
/// A job's clock may be ahead. A heartbeat counts for a start that follows within a tenth of the interval, at most this.
const EARLY_MAX: Duration = Duration::from_secs(30);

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
}

impl Timing {
    /// The timing of a valid push check.
    pub(crate) fn new(check: &CheckDefinition) -> Timing {
        let schedule = Schedule::of(check).ok().flatten();
        let interval = schedule.as_ref().map_or(check.interval, |it| Period::from_secs(it.spacing.as_secs()));
        let default = Period::from_secs((interval.duration() / 10).clamp(GRACE_MIN, GRACE_MAX).as_secs());
        Timing { schedule, interval, run_time: check.run_time(), grace: check.grace.unwrap_or(default) }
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
        (self.last, self.failure) = (Some(now), run.failure.clone());
        (self.period_start, self.is_extended) = (now, false);
    }

    /// Follows an edit. The job was not meant to run at the past starts of a new schedule, but an edit is no recovery.
    pub(crate) fn follow(&mut self, timing: &Timing, is_down: impl FnOnce() -> bool, now: WallTime) {
        let schedule = timing.schedule.as_ref().map(Schedule::to_string);
        if schedule.is_some() && schedule != self.schedule && !is_down() {
            (self.period_start, self.is_extended) = (now, false);
        }
        self.schedule = schedule;
    }

    /// Restarts the period if the aggregator may have missed a heartbeat while it was not running, and returns whether
    /// it did. A second restart needs the deadline itself to fall in the downtime, or frequent restarts of the
    /// aggregator would hide a job that never runs.
    pub(crate) fn excuse(&mut self, timing: &Timing, downtime: &Range<WallTime>) -> bool {
        let Range { start, end: deadline } = self.window(timing);
        let expected_from = if self.is_extended { deadline } else { start };
        let is_excused = downtime.start <= deadline && downtime.end >= expected_from;
        if is_excused {
            (self.period_start, self.is_extended) = (downtime.end, true);
        }
        is_excused
    }

    /// The result of the check. It has no state while the first heartbeat is awaited.
    pub(crate) fn report(&self, timing: &Timing, now: WallTime) -> CheckReport {
        let Range { start, end: deadline } = self.window(timing);
        let Timing { schedule, interval, run_time, grace } = timing;
        let expected = match schedule {
            None => format!("expected every {interval}, with a grace of {grace}"),
            Some(schedule) => format!(
                "expected from the run at {start} ({schedule}), with a run time of {run_time} and a grace of {grace}"
            ),
        };
        let (result, message) = match (self.last, &self.failure) {
            (Some(last), _) if now > deadline => {
                (Some(RunResult::Timeout), format!("no heartbeat since {last}, {expected}"))
            }
            (None, _) if now > deadline => {
                (Some(RunResult::Timeout), format!("no heartbeat yet, {expected}"))
            }
            (None, _) => (None, format!("waiting for the first heartbeat, which is due by {deadline}")),
            (Some(_), Some(failure)) => (Some(RunResult::Fail), failure.clone()),
            (Some(_), None) => (Some(RunResult::Pass), String::new()),
        };
        let state = result.map(|result| if result == RunResult::Pass { State::Up } else { State::Down });
        CheckReport { result, state, message, ..CheckReport::default() }
    }

    /// From when the next heartbeat is likely, until its deadline.
    fn window(&self, timing: &Timing) -> Range<WallTime> {
        let (interval, grace) = (timing.interval.duration(), timing.grace.duration());
        let Some(schedule) = &timing.schedule else {
            return after(self.period_start, interval / 2)..after(self.period_start, interval + grace);
        };
        let covered = self.last.map(|last| after(last, EARLY_MAX.min(interval / 10)));
        let start = schedule.next_after(covered.map_or(self.period_start, |it| it.max(self.period_start)));
        let start = start.unwrap_or(WallTime(i64::MAX));
        start..after(start, timing.run_time.duration() + grace)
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

    /// The first minute in which a job is down after these downtimes, each with a restart.
    fn first_late(mut state: Heartbeat, timing: &Timing, downtimes: &[(i64, i64)]) -> i64 {
        for (from, to) in downtimes {
            state = serde_json::from_str(&serde_json::to_string(&state).unwrap()).unwrap();
            state.follow(timing, || false, minute(*to));
            state.excuse(timing, &(minute(*from)..minute(*to)));
        }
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
}
