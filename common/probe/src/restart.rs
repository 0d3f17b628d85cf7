//! The restart of a systemd unit when a check fails: its options, and the records that agent and aggregator exchange.
//!
//! ```text
//!   agent: the check keeps failing ─ request ─► aggregator: no maintenance ─ permit ─► agent: restart ─ attempt ─► alert
//! ```
//!
//! The aggregator can only refuse. The unit, and whether to restart it, come from the agent's own configuration.

use crate::protocol::systemd::unit_name;
use quorate_common::quantity::Period;
use quorate_common::records::Record;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const ATTEMPTS_MAX: u32 = 10;

/// Restarts a systemd unit while the check fails. Only in an agent's own configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct RestartOptions {
    /// The unit, such as `nginx`.
    pub unit: String,
    /// The most restarts within `window`, from 1 to 10.
    pub attempts: u32,
    /// How long the check must fail before each restart. Make it longer than the service takes to start.
    pub delay: Period,
    /// How long a restart counts, and `ServiceRestarted` fires. Restarts do not expire while the check fails.
    pub window: Period,
}

/// The restarts of one check. Its ID is the check's name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RestartReport {
    /// The full name of the unit.
    pub unit: String,
    /// The labels that the check gives its alert, for maintenance windows.
    pub labels: BTreeMap<String, String>,
    /// The configured number of attempts.
    pub attempts_max: u32,
    /// The attempts that count, oldest first.
    pub attempts: Vec<RestartAttempt>,
    /// Identifies the restart that waits for a permit.
    pub request: Option<u64>,
    /// How long a failure's alert should wait for the restarts; 0 if none is likely to help.
    pub wait_seconds: u64,
}

/// One restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RestartAttempt {
    /// In Unix milliseconds, by the agent's clock.
    pub time_ms: i64,
    /// Why systemd did not accept it; empty if it did.
    pub error: String,
}

/// The aggregator's answer to a request. Its ID is the check's name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RestartPermit {
    /// The request that it answers.
    pub request: u64,
    /// Why the unit must not be restarted now; empty if it may be.
    pub refusal: String,
}

impl Record for RestartReport {
    const KIND: &'static str = "restart_report";
}

impl Record for RestartPermit {
    const KIND: &'static str = "restart_permit";
}

impl Default for RestartOptions {
    fn default() -> Self {
        let delay = Period::from_secs(30);
        let window = Period::from_secs(3_600);
        RestartOptions { unit: String::new(), attempts: 3, delay, window }
    }
}

impl RestartOptions {
    /// Validates the options, and returns the full name of the unit.
    ///
    /// # Errors
    /// The first problem.
    pub fn validate(&self) -> Result<String, String> {
        let unit = unit_name(&self.unit).filter(|(_, kind)| *kind == "Service").map(|(unit, _)| unit);
        let unit = unit.ok_or("`restart.unit`: expected the name of one service, such as `nginx`")?;
        if unit == "quorate-agent.service" {
            return Err("`restart.unit`: the agent cannot restart itself; systemd does that".to_owned());
        }
        if !(1..=ATTEMPTS_MAX).contains(&self.attempts) {
            return Err(format!("`restart.attempts` must be from 1 to {ATTEMPTS_MAX}"));
        }
        if self.delay < Period::from_secs(1) || self.window <= self.delay {
            return Err("`restart.delay` must be at least 1s, and shorter than `restart.window`".to_owned());
        }
        Ok(unit)
    }
}
