//! Services, their results and history, and the checks that are defined on the aggregator.

use super::Stamp;
use serde::Serialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::time::Duration;

/// All services.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct ServiceList {
    /// By name.
    pub services: Vec<Service>,
    /// The aggregator's time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
    /// Why the uptime lacks a part of the history.
    #[serde(skip)]
    pub warnings: Vec<String>,
}

/// The state of a service.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Service {
    /// The name of its check.
    pub name: String,
    /// `UP`, `DEGRADED`, `DOWN`, `PARTIAL` or `UNKNOWN`.
    pub status: &'static str,
    /// Why it is not up.
    pub reason: String,
    /// When the status last changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Stamp>,
    /// The mean over the endpoints that responded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_seconds: Option<f64>,
    /// In percent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime_24h: Option<f64>,
    /// In percent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime_7d: Option<f64>,
    /// In percent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime_30d: Option<f64>,
    /// `config`, `api` or `agent`.
    pub origin: String,
    /// Whether its cluster is unhealthy while it is down.
    pub required: bool,
    /// The labels of its check.
    pub labels: BTreeMap<String, String>,
    /// The uptimes with the time that they cover, by period. An older aggregator has none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub uptime: BTreeMap<&'static str, Uptime>,
}

impl Service {
    /// The keys of `uptime`.
    pub(crate) const PERIODS: [&str; 3] = ["24h", "7d", "30d"];

    /// Whether a period was observed only in part.
    pub(crate) fn has_partial_uptime(&self) -> bool {
        self.uptime.values().any(|uptime| uptime.partial)
    }
}

/// A service's uptime in one period.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Uptime {
    /// Of the observed time.
    pub percent: f64,
    /// When the service was first observed in the period.
    pub since: Stamp,
    /// The time in which its status was known.
    pub observed_seconds: f64,
    /// The time in which it was down.
    pub down_seconds: f64,
    /// Whether a part of the period was not observed.
    pub partial: bool,
}

/// A service's outages in a period.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct OutageList {
    /// The name of the service.
    pub service: String,
    /// The start of the period.
    pub from: Stamp,
    /// Its end.
    pub to: Stamp,
    /// Absent if the service was not observed in it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime: Option<Uptime>,
    /// Oldest first.
    pub outages: Vec<Outage>,
    /// The number of older outages beyond the aggregator's limit.
    pub left_out: u64,
    /// Why a part of the history is missing.
    #[serde(skip)]
    pub warnings: Vec<String>,
}

/// One outage.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Outage {
    /// When the service went down.
    pub start: Stamp,
    /// Null while it is still down, so that CSV always has the column.
    pub end: Option<Stamp>,
    /// Without the time in which its status was unknown.
    pub down_seconds: f64,
}

/// A service with its results and history.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct ServiceDetail {
    /// Its state.
    #[serde(flatten)]
    pub service: Service,
    /// The last result of each endpoint at each location.
    pub results: Vec<EndpointResult>,
    /// The mean response time per step.
    pub history: Vec<ResponseTime>,
    /// The length of a step.
    #[serde(skip)]
    pub step: Duration,
    /// The aggregator's time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
}

/// The last run against one endpoint from one location.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct EndpointResult {
    /// A node name, or `aggregator`.
    pub location: String,
    /// The URL, without secrets.
    pub endpoint: String,
    /// `UP`, `DEGRADED`, `DOWN` or `UNKNOWN`.
    pub status: &'static str,
    /// `pass`, `fail` or `timeout`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub result: String,
    /// Why it is not up.
    pub reason: String,
    /// Absent without a response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_seconds: Option<f64>,
    /// When the result arrived.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checked_at: Option<Stamp>,
    /// When the first certificate of the server's chain expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_expiry: Option<Stamp>,
}

/// The mean response time of one step.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct ResponseTime {
    /// The start of the step.
    pub timestamp: Stamp,
    /// The mean.
    pub seconds: f64,
}

/// The checks that are defined on the aggregator.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct CheckList {
    /// By name.
    pub checks: Vec<CheckDefinition>,
}

/// A check.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct CheckDefinition {
    /// Its name.
    pub name: String,
    /// `config` or `api`.
    pub origin: String,
    /// Its keys, without secrets.
    pub definition: Map<String, Value>,
}

/// A new heartbeat token.
#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct HeartbeatToken {
    /// The secret.
    pub token: String,
    /// The URL to POST heartbeats to.
    pub url: String,
}
