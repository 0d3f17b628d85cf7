//! The URL that a quorum check asks if a member's view cannot be read: behind an older agent or a plain `agent_check`,
//! or at a port for metrics.

use quorate_common::quantity::Size;

/// An HTTP page that passes only on a member with a vote.
#[derive(Debug)]
#[non_exhaustive]
pub struct HealthUrl {
    /// Its path. It is part of stored fingerprints, like `leader_path`.
    pub path: &'static str,
    /// What its answer must meet.
    pub conditions: Conditions,
    /// The path that passes only on the leader, if a leader alone makes the service available.
    pub leader_path: Option<&'static str>,
    /// How a member that lags too far loses its vote.
    pub lag_limit: Option<LagLimit>,
}

/// What the body of an answer must meet.
#[derive(Debug)]
#[non_exhaustive]
pub struct Conditions {
    /// JSONPaths, each with its value.
    pub json_equals: &'static [(&'static str, &'static str)],
    /// JSONPaths that must select nothing.
    pub json_absent: &'static [&'static str],
    /// Regular expressions.
    pub body_matches: &'static [&'static str],
}

/// A page that also limits a member's lag. It is asked instead of [`HealthUrl::path`], with the same conditions.
#[derive(Debug)]
#[non_exhaustive]
pub struct LagLimit {
    /// The default of `maximum_lag_on_failover`.
    pub default: Size,
    /// Its path and query, to which the limit is appended in bytes.
    pub path: &'static str,
    /// A member that fails it still has a vote if [`HealthUrl::path`] also meets these.
    pub fallback: Conditions,
    /// Rewords a failure, given the rejected status, the JSONPath that did not hold, and the limit.
    pub explain: fn(Option<u16>, Option<&str>, Size) -> Option<String>,
}

impl HealthUrl {
    pub(crate) const fn new(path: &'static str, conditions: Conditions) -> HealthUrl {
        HealthUrl { path, conditions, leader_path: None, lag_limit: None }
    }
}

impl Conditions {
    pub(crate) const NONE: Conditions = Conditions { json_equals: &[], json_absent: &[], body_matches: &[] };
}
