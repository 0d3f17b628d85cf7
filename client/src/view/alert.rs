//! Alerts and their history.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::{Number, Snapshot, Stamp};
use quorate_common::model::alert::{AlertState, Ending, Severity};
use serde::Serialize;
use std::collections::BTreeMap;

/// Alerts that match.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct AlertList {
    pub alerts: Vec<Alert>,
    /// Whether more alerts match than were returned.
    pub more: bool,
}

/// One alert.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Alert {
    pub id: String,
    pub rule: String,
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<AlertState>,
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub value: Number,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fired: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolved: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ending: Option<Ending>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ack: Option<AlertAck>,
    pub stale: bool,
    pub flapping: bool,
}

/// An acknowledgement.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct AlertAck {
    pub acknowledged_by: String,
    pub ack_message: String,
    pub auto_ack: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Stamp>,
}

/// One alert and its history.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct AlertDetail {
    #[serde(flatten)]
    pub alert: Alert,
    pub history: Vec<AlertChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threshold: Option<Threshold>,
    /// The median duration of the node's past outages, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimated_recovery_time: Option<f64>,
    /// Snapshots of the node from when the alert started and fired, oldest first.
    pub evidence: Vec<Snapshot>,
}

/// The threshold that an alert's value is compared with.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Threshold {
    pub metric_name: String,
    pub threshold_value: Number,
    pub threshold_type: &'static str,
}

/// One change of one alert.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct AlertChange {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Stamp>,
    pub change: String,
    /// The user who made the change, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// All unresolved alerts, sent at the start of a watch.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct AlertsState {
    pub alerts: Vec<Alert>,
    pub missed: u64,
}

/// Alert changes since the previous message.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct AlertsChanges {
    pub alerts: Vec<Alert>,
    pub removed_alerts: Vec<String>,
}

impl Alert {
    /// The `summary` annotation, or else the `description`.
    pub(crate) fn summary(&self) -> &str {
        let texts = ["summary", "description"].into_iter().filter_map(|name| self.annotations.get(name));
        texts.map(String::as_str).find(|text| !text.is_empty()).unwrap_or_default()
    }

    /// The alert's node, or else its service, cluster or instance.
    pub(crate) fn subject(&self) -> &str {
        let labels = ["node", "service", "cluster", "instance"].into_iter();
        labels.filter_map(|name| self.labels.get(name)).map(String::as_str).next().unwrap_or("-")
    }
}
