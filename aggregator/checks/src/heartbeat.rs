//! The state of a push check: the last run that its job reported, and when the next one is late. Pure.

use crate::{after, bounded};
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use quorate_probe::{Check, CheckReport, RunResult, State};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

const MESSAGE_BYTES_MAX: usize = 250;
/// The default `grace` is a tenth of the interval, within these bounds.
const GRACE_MIN: Duration = Duration::from_secs(60);
const GRACE_MAX: Duration = Duration::from_secs(3_600);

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

    /// The state after a heartbeat.
    pub(crate) fn received(run: &JobRun, now: WallTime) -> Heartbeat {
        Heartbeat { last: Some(now), failure: run.failure.clone(), period_start: now, is_extended: false }
    }

    /// Restarts the period if the aggregator may have missed a heartbeat while it was not running, and returns whether
    /// it did. A second restart needs the deadline itself to fall in the downtime, or frequent restarts of the
    /// aggregator would hide a job that never runs.
    pub(crate) fn excuse(&mut self, check: &Check, downtime: &Range<WallTime>) -> bool {
        let deadline = self.deadline(check);
        let expected_from =
            if self.is_extended { deadline } else { after(self.period_start, check.interval.duration() / 2) };
        let is_excused = downtime.start <= deadline && downtime.end >= expected_from;
        if is_excused {
            (self.period_start, self.is_extended) = (downtime.end, true);
        }
        is_excused
    }

    /// The result of the check. It has no state while the first heartbeat is awaited.
    pub(crate) fn report(&self, check: &Check, now: WallTime) -> CheckReport {
        let (interval, deadline) = (check.interval, self.deadline(check));
        let expected = format!("expected every {interval}, with a grace of {}", grace(check));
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

    fn deadline(&self, check: &Check) -> WallTime {
        after(self.period_start, check.interval.duration() + grace(check).duration())
    }
}

fn grace(check: &Check) -> Period {
    let default = (check.interval.duration() / 10).clamp(GRACE_MIN, GRACE_MAX);
    check.grace.unwrap_or(Period::from_secs(default.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(minutes: i64) -> WallTime {
        WallTime(minutes * 60_000_000_000)
    }

    /// The first minute in which an hourly job, last run at minute 0, is down after these downtimes.
    fn late_at(downtimes: &[(i64, i64)]) -> i64 {
        let check = Check { interval: Period::from_secs(3_600), ..Check::new("backup", "push:") };
        let mut state = Heartbeat::received(&JobRun::default(), minute(0));
        for (from, to) in downtimes {
            state.excuse(&check, &(minute(*from)..minute(*to)));
        }
        (0..).find(|now| state.report(&check, minute(*now)).state == Some(State::Down)).unwrap()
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
