//! Which alerts a built-in rule makes redundant. `quorate_notify::dedup` applies it.

use super::{Failure, reporting};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The table `[[rule.built_in.suppresses]]`. The rule's alerts are the sources, and those that it names the targets.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Suppression {
    /// Targets, by name.
    #[serde(default)]
    rules: Vec<String>,
    /// Targets, by what they report.
    reporting: Option<Failure>,
    /// Labels that source and target must share.
    pub equal: Vec<String>,
    /// Labels that the target must have.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// What else must hold.
    #[serde(default)]
    pub when: Vec<Requirement>,
    order: Option<u32>,
}

/// A condition on the target of a suppression, or on it and the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Requirement {
    /// The target has not been notified. Unmuting one that has would send a reminder.
    NotNotified,
    /// The target has the label `node`.
    HasNode,
    /// The target began in a mass loss.
    InMassLoss,
    /// The target is a service that does not answer at all.
    Unreachable,
    /// The source's notification mentions the risk to the quorum that the target is about.
    RiskReported,
    /// The target's service runs in the source's systemd unit.
    RunsInSource,
    /// The target's systemd unit runs the source's service.
    RunsSource,
}

impl Suppression {
    /// The names of the rules whose alerts are suppressed.
    pub fn targets(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.rules.iter().map(String::as_str).collect();
        if let Some(failure) = self.reporting {
            names.extend(reporting(failure).collect::<Vec<_>>());
        }
        names
    }

    /// Lower numbers apply first, and one without a number last. An alert that is suppressed before it is
    /// notified suppresses no other, so an alert must be a target before it is a source.
    pub(super) fn order(&self) -> u32 {
        self.order.unwrap_or(u32::MAX)
    }
}
