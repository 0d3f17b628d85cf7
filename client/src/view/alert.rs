//! Alerts and their history.

use super::wire::views;
use super::{Number, Snapshot, Stamp};
use crate::conn::legacy;
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_proto::{current, v1};
use std::cmp::Reverse;
use std::collections::BTreeMap;

views! {
    /// Alerts that match.
    struct AlertList {
        alerts: Vec<Alert>,
        /// Whether more alerts match than were returned.
        more: bool,
    }

    /// One alert.
    struct Alert from current::Alert {
        id: String,
        rule: String,
        name: String,
        severity: Option<Severity>,
        state: Option<AlertState>,
        labels: BTreeMap<String, String>,
        annotations: BTreeMap<String, String>,
        value: Number,
        since: Option<Stamp>,
        fired: Option<Stamp>,
        resolved: Option<Stamp>,
        ending: Option<Ending>,
        ack: Option<AlertAck> => |it| legacy::completed_ack(it).map(AlertAck::from),
        stale: bool,
        flapping: bool,
        /// Only for tables: it would change the columns of CSV.
        #[serde(skip)]
        muted_by_window: bool,
        /// Why it is not notified, such as `maintenance`.
        muted_by: Option<String>,
    }

    /// An acknowledgement.
    struct AlertAck from current::AlertAck {
        acknowledged_by: String,
        ack_message: String,
        auto_ack: bool,
        timestamp: Option<Stamp>,
        until: Option<Stamp>,
        /// The person that the caller acted for.
        on_behalf_of: Option<String>,
    }

    /// One alert and its history.
    struct AlertDetail {
        #[serde(flatten)]
        alert: Alert,
        history: Vec<AlertChange>,
        threshold: Option<Threshold>,
        /// The median duration of the node's past outages, in seconds.
        estimated_recovery_time: Option<f64>,
        /// Snapshots of the node from when the alert started and fired, oldest first.
        evidence: Vec<Snapshot>,
    }

    /// The threshold that an alert's value is compared with.
    struct Threshold from v1::MetricAlert {
        metric_name: String,
        threshold_value: Number,
        threshold_type: &'static str => |it| if it.threshold_type() == v1::ThresholdType::Min { "min" } else { "max" },
    }

    /// One change of one alert.
    struct AlertChange {
        at: Option<Stamp>,
        change: String,
        /// The user who made the change, if any.
        by: Option<String>,
        message: Option<String>,
    }

    /// All unresolved alerts, sent at the start of a watch.
    struct AlertsState from current::AlertsState {
        alerts: Vec<Alert>,
        missed: u64,
    }

    /// Alert changes since the previous message.
    struct AlertsChanges from current::AlertsChanges {
        alerts: Vec<Alert>,
        removed_alerts: Vec<String>,
    }
}

impl Alert {
    /// What SINCE counts from: when the alert resolved, or else fired, or else became pending.
    pub(crate) fn changed(&self) -> Option<Stamp> {
        self.resolved.or(self.fired).or(self.since)
    }

    /// Sorts firing before acknowledged, pending and resolved alerts, then by severity and newest first.
    pub(crate) fn triage_key(&self) -> impl Ord + use<> {
        let states = [AlertState::Firing, AlertState::Acknowledged, AlertState::Pending].map(Some);
        let state = states.iter().position(|state| *state == self.state).unwrap_or(states.len());
        (state, Reverse((self.resolved, self.severity, self.changed())))
    }

    /// The alert as it was at a time; `None` if it had not started.
    pub(crate) fn rewound_to(mut self, at: Stamp) -> Option<Alert> {
        self.since.or(self.fired).filter(|since| *since <= at)?;
        self.fired.take_if(|fired| *fired > at);
        self.resolved.take_if(|resolved| *resolved > at);
        self.ack.take_if(|ack| ack.timestamp > Some(at) || ack.until.is_some_and(|until| until <= at));

        self.state = Some(match (self.resolved, &self.ack, self.fired) {
            (Some(_), ..) => AlertState::Resolved,
            (_, Some(_), _) => AlertState::Acknowledged,
            (.., Some(_)) => AlertState::Firing,
            _ => AlertState::Pending,
        });

        self.stale = false;
        self.flapping = false;
        Some(self)
    }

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
