//! Decides when a failing check restarts its unit. Pure.
//!
//! ```text
//!   passing ─ a run fails ─► failing ─ a run fails after `delay` ─► requested ─ permit ─► restart
//!      ▲                        ▲                                       │ no attempt left    │
//!      └─── a run passes        └───────────────────────────────────────┼────────────────────┘
//!                                                                       ▼ exhausted, until a run passes
//! ```

#[cfg(test)]
mod tests;

use quorate_common::model::time::{BootTime, Now};
use quorate_probe::{CheckConfig, CheckReport, RestartAttempt, RestartOptions, RestartPermit, RestartReport};
use std::time::Duration;

/// An older request is replaced, because maintenance may have begun since its permit was sent.
const REQUEST_LIFETIME: Duration = Duration::from_secs(10);
/// Runs that are exactly `delay` apart may arrive slightly closer together.
const RUN_JITTER: Duration = Duration::from_millis(500);
/// The time for a permit and a report to travel.
const EXCHANGE: Duration = Duration::from_secs(5);

/// The combined result of the latest runs of a check's endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Observation {
    /// `None` if the runs say nothing about the service.
    pub is_down: Option<bool>,
    /// Changes with each run.
    pub runs: u64,
}

/// The restarts of one check.
#[derive(Debug, Default)]
pub(crate) struct Restarter {
    options: RestartOptions,
    /// The longest time from one attempt to the next.
    period: Duration,
    report: RestartReport,
    /// When each of the report's attempts was made.
    attempted: Vec<BootTime>,
    runs: u64,
    /// The first failed run, or the last attempt since.
    failing_since: Option<BootTime>,
    /// A run has failed after the delay.
    is_due: bool,
    requested: Option<BootTime>,
}

impl Restarter {
    /// Applies new options. The attempts on the same unit still count.
    pub(crate) fn configure(&mut self, check: &CheckConfig, unit: String, options: RestartOptions) {
        if unit != self.report.unit {
            *self = Restarter::default();
        }

        let interval_ms = check.interval.as_millis().max(1);
        let delay_ms = options.delay.as_millis();
        let until_run = Duration::from_millis(delay_ms.next_multiple_of(interval_ms) + interval_ms);
        self.period = until_run + check.effective_timeout().duration() + EXCHANGE;
        self.report.labels.clone_from(&check.labels);

        let instance = CheckReport::pending(check, check.all_urls().next().unwrap_or_default()).endpoint;
        let own = [("severity", check.severity.as_str().to_owned()), ("instance", instance)];
        let own = own.into_iter().chain(check.cluster.clone().map(|cluster| ("cluster", cluster)));
        self.report.labels.extend(own.map(|(name, value)| (name.to_owned(), value)));
        self.report.unit = unit;
        self.report.attempts_max = options.attempts;
        self.options = options;
    }

    /// Advances to `now`, and returns whether to restart the unit. Then call `record` or `postpone`.
    pub(crate) fn step(&mut self, seen: Observation, permit: Option<&RestartPermit>, now: BootTime) -> bool {
        let is_new_run = std::mem::replace(&mut self.runs, seen.runs) != seen.runs;
        if seen.is_down != Some(true) {
            self.failing_since = None;
            self.is_due = false;
            self.requested = None;
            let is_over =
                |at: &&BootTime| seen.is_down.is_some() && now.since(**at) >= self.options.window.duration();
            let expired = self.attempted.iter().take_while(is_over).count();
            self.attempted.drain(..expired);
            self.report.attempts.drain(..expired);
            return false;
        }

        let since = *self.failing_since.get_or_insert(now);
        self.is_due |= is_new_run && now.since(since) + RUN_JITTER >= self.options.delay.duration();

        if !self.is_due || !self.has_attempts_left() {
            self.requested = None;
            return false;
        }

        let requested = self.requested.filter(|at| now.since(*at) < REQUEST_LIFETIME).unwrap_or(now);
        self.requested = Some(requested);
        permit.is_some_and(|permit| permit.request == requested.0 && permit.refusal.is_empty())
    }

    /// Counts an attempt. `error` is empty if systemd accepted it.
    pub(crate) fn record(&mut self, error: String, now: Now) {
        let mut attempt = RestartAttempt::default();
        attempt.time_ms = now.wall.as_millis();
        attempt.error = error;
        self.report.attempts.push(attempt);
        self.attempted.push(now.boot);
        self.postpone(now.boot);
    }

    /// Waits for another delay.
    pub(crate) fn postpone(&mut self, now: BootTime) {
        self.failing_since = Some(now);
        self.is_due = false;
        self.requested = None;
    }

    pub(crate) fn report(&mut self) -> &RestartReport {
        let was_rejected = self.report.attempts.last().is_some_and(|attempt| !attempt.error.is_empty());
        let is_exhausted =
            !self.has_attempts_left() && (self.is_due || !self.was_attempted_in_this_failure());
        let wait = if was_rejected || is_exhausted {
            Duration::ZERO
        } else {
            self.period * (self.options.attempts + 1)
        };
        self.report.request = self.requested.map(|at| at.0);
        self.report.wait_seconds = wait.as_secs();
        &self.report
    }

    fn has_attempts_left(&self) -> bool {
        self.attempted.len() < self.options.attempts as usize
    }

    fn was_attempted_in_this_failure(&self) -> bool {
        self.failing_since.is_some() && self.failing_since == self.attempted.last().copied()
    }
}
