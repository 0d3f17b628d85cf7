//! JSON representations of alerts, for REST, live updates and the state files.

use quorate_alerting::Alert;
use quorate_alerting::escalation::Escalation;
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::time::WallTime;
use quorate_rules::Threshold;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::sync::Arc;
use utoipa::ToSchema;

#[doc(hidden)]
pub use crate::compat::alert::{AlertAck, AlertRecord};

/// An alert, with Prometheus' fields and Quorate's extensions.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[schema(as = AlertRecord)]
pub(crate) struct AlertResponse {
    /// `alertname`, `severity` and the labels that identify the alert.
    pub labels: BTreeMap<String, String>,
    /// Text for notifications.
    pub annotations: BTreeMap<String, String>,
    /// The Prometheus state: `pending`, `firing` or `inactive`.
    pub state: &'static str,
    /// When its condition began to hold.
    #[serde(rename = "activeAt", serialize_with = "text")]
    #[schema(value_type = String)]
    pub active_at: WallTime,
    /// The latest value of its expression.
    pub value: String,
    /// The alert id.
    pub id: String,
    /// Its label `alertname`.
    pub name: String,
    /// The id of its rule.
    pub rule: String,
    /// `pending`, `firing`, `acknowledged` or `resolved`.
    #[schema(value_type = String)]
    pub status: AlertState,
    /// `info`, `warning`, `high` or `critical`.
    #[schema(value_type = String)]
    pub severity: Severity,
    /// The severity as written in the rule or request.
    pub severity_label: String,
    /// When it first fired.
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub fired_at: Option<WallTime>,
    /// When it was resolved.
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub resolved_at: Option<WallTime>,
    /// Why it was resolved: `recovered`, `by_hand`, `node_gone`, `rule_gone` or `detected_late`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub ending: Option<Ending>,
    /// Its acknowledgement, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ack: Option<AckResponse>,
    /// Its condition cannot currently be evaluated.
    pub stale: bool,
    /// It fires and resolves repeatedly, and is notified only once.
    pub flapping: bool,
}

/// An acknowledgement of an alert.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[schema(as = AlertAck)]
pub(crate) struct AckResponse {
    /// The alert id.
    pub alert_id: String,
    /// The authenticated user or token that acknowledged it.
    pub acknowledged_by: String,
    /// The person that `acknowledged_by` acted for, if it named one. Not authenticated.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub on_behalf_of: Option<String>,
    /// The message given with the acknowledgement.
    pub ack_message: String,
    /// Made by automation rather than a person.
    pub auto_ack: bool,
    /// When it was acknowledged.
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    pub timestamp: WallTime,
    /// When the acknowledgement expires; absent if it lasts as long as the alert.
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub until: Option<WallTime>,
}

/// An escalation to further receivers, because an alert was not acknowledged in time.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct AlertEscalation {
    /// The alert id.
    pub original_alert_id: String,
    /// The escalation step, starting at 1.
    pub escalation_level: u32,
    /// Names of receivers.
    pub escalated_to: Vec<String>,
    /// For example `no acknowledgment after 15m`.
    pub escalation_reason: String,
    /// The node that the alert is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// When it was escalated.
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    pub timestamp: WallTime,
}

/// An alert represented as a system event.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct SystemAlert {
    /// `node_failure` if a node is unresponsive, otherwise the alert name in snake case.
    pub alert_type: String,
    /// The alert's severity.
    #[schema(value_type = String)]
    pub severity: Severity,
    /// A one-line description.
    pub message: String,
    /// Cluster context.
    pub context: AlertContext,
    /// The node that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// When it began.
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    pub timestamp: WallTime,
}

/// Cluster context for a system alert. Unknown fields are absent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, ToSchema)]
pub struct AlertContext {
    /// The node, if it is unresponsive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_node: Option<String>,
    /// Declared members of its cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_size: Option<u32>,
    /// The quorum status of its cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub quorum_status: Option<QuorumStatus>,
    /// The median duration of the node's previous outages, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimated_recovery_time: Option<f64>,
}

/// An alert whose rule compares a metric with a number.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct MetricAlert {
    /// The metric.
    pub metric_name: String,
    /// The latest value; a string if it is not finite.
    #[serde(serialize_with = "number")]
    pub current_value: f64,
    /// The threshold.
    #[serde(serialize_with = "number")]
    pub threshold_value: f64,
    /// `max` if the alert fires above the threshold, `min` if below.
    pub threshold_type: &'static str,
    /// The alert's severity.
    #[schema(value_type = String)]
    pub severity: Severity,
    /// The node that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// When it began.
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    pub timestamp: WallTime,
}

impl From<&Alert> for AlertResponse {
    fn from(alert: &Alert) -> AlertResponse {
        AlertResponse {
            labels: alert.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            annotations: pairs(&alert.annotations),
            state: match alert.state {
                AlertState::Pending => "pending",
                // Prometheus tools have no acknowledged state.
                AlertState::Firing | AlertState::Acknowledged => "firing",
                AlertState::Resolved => "inactive",
            },
            active_at: alert.since,
            value: exponential(alert.value),
            id: alert.id.to_string(),
            name: alert.labels.get("alertname").to_owned(),
            rule: alert.rule.to_string(),
            status: alert.state,
            severity: alert.severity,
            severity_label: alert.labels.get("severity").to_owned(),
            fired_at: alert.fired,
            resolved_at: alert.resolved.map(|(at, _)| at),
            ending: alert.resolved.map(|(_, ending)| ending),
            ack: AckResponse::of(alert),
            stale: alert.is_stale,
            flapping: alert.is_flapping,
        }
    }
}

impl From<&Escalation> for AlertEscalation {
    fn from(escalation: &Escalation) -> AlertEscalation {
        AlertEscalation {
            original_alert_id: escalation.alert.to_string(),
            escalation_level: escalation.level,
            escalated_to: escalation.to.iter().map(ToString::to_string).collect(),
            escalation_reason: escalation.reason.to_string(),
            node: Some(escalation.node.to_string()).filter(|node| !node.is_empty()),
            timestamp: escalation.at,
        }
    }
}

impl AckResponse {
    /// The alert's acknowledgement, if it has one.
    pub(crate) fn of(alert: &Alert) -> Option<AckResponse> {
        alert.ack.as_ref().map(|ack| AckResponse {
            alert_id: alert.id.to_string(),
            acknowledged_by: ack.by.to_string(),
            on_behalf_of: alert.on_behalf_of().map(ToString::to_string),
            ack_message: ack.message.to_string(),
            auto_ack: ack.is_auto,
            timestamp: ack.at,
            until: ack.until,
        })
    }
}

impl MetricAlert {
    /// Combines an alert with its rule's threshold.
    pub fn of(alert: &Alert, threshold: Threshold) -> MetricAlert {
        MetricAlert {
            metric_name: threshold.metric,
            current_value: alert.value,
            threshold_value: threshold.value,
            threshold_type: if threshold.is_max { "max" } else { "min" },
            severity: alert.severity,
            node: node_of(alert),
            timestamp: alert.since,
        }
    }
}

/// The node that an alert is about.
pub fn node_of(alert: &Alert) -> Option<String> {
    Some(alert.labels.get("node")).filter(|node| !node.is_empty()).map(str::to_owned)
}

/// Converts name-value pairs to a map.
pub fn pairs(pairs: &[(Arc<str>, Arc<str>)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

/// Formats a number as Prometheus' alerts API does: always with an exponent of at least two digits.
fn exponential(value: f64) -> String {
    let text = format!("{value:e}");
    let Some((digits, exponent)) = text.split_once('e') else {
        return if value.is_nan() {
            "NaN"
        } else if value > 0.0 {
            "+Inf"
        } else {
            "-Inf"
        }
        .to_owned();
    };

    let (sign, exponent) = exponent.strip_prefix('-').map_or(('+', exponent), |rest| ('-', rest));
    format!("{digits}e{sign}{exponent:0>2}")
}

/// Serialises a timestamp as a string.
pub fn text<S: Serializer>(at: &WallTime, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(at)
}

/// Serialises an optional timestamp as a string.
pub fn text_if<S: Serializer>(at: &Option<WallTime>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(&at.unwrap_or_default())
}

fn number<S: Serializer>(value: &f64, to: S) -> Result<S::Ok, S::Error> {
    if value.is_finite() { to.serialize_f64(*value) } else { to.serialize_str(&exponential(*value)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::Ack;
    use quorate_alerting::test_util::alert;
    use serde_json::json;

    #[test]
    fn formats_numbers_like_prometheus() {
        for (value, expect) in [
            (1.0, "1e+00"),
            (91.25, "9.125e+01"),
            (0.0, "0e+00"),
            (-2e-7, "-2e-07"),
            (1e300, "1e+300"),
            (f64::INFINITY, "+Inf"),
            (f64::NEG_INFINITY, "-Inf"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(exponential(value), expect);
        }
    }

    #[test]
    fn alert_has_prometheus_fields_and_extensions() {
        let ack = Ack {
            by: "ada".into(),
            message: "on it".into(),
            is_auto: false,
            at: WallTime(1_000_000_000),
            until: None,
        };
        let alert = Alert { state: AlertState::Acknowledged, ack: Some(ack), ..alert("n1") };
        let expect = json!({
            "labels": {"alertname": "Hot", "node": "n1"},
            "annotations": {"summary": "too \"hot\""},
            "state": "firing",
            "activeAt": "1970-01-01T00:00:00.000Z",
            "value": "+Inf",
            "id": "n1",
            "name": "Hot",
            "rule": "r",
            "status": "acknowledged",
            "severity": "high",
            "severity_label": "",
            "fired_at": "1970-01-01T00:00:00.000Z",
            "ack": {
                "alert_id": "n1",
                "acknowledged_by": "ada",
                "ack_message": "on it",
                "auto_ack": false,
                "timestamp": "1970-01-01T00:00:01.000Z",
            },
            "stale": false,
            "flapping": false,
        });
        assert_eq!(serde_json::to_value(AlertResponse::from(&alert)).unwrap(), expect);
    }

    #[test]
    fn serialises_non_finite_values_as_strings() {
        let threshold = Threshold { metric: "m".into(), value: 85.0, is_max: true };
        let record = serde_json::to_value(MetricAlert::of(&alert("n1"), threshold)).unwrap();
        assert_eq!((&record["current_value"], &record["threshold_value"]), (&json!("+Inf"), &json!(85.0)));
        assert_eq!((&record["threshold_type"], &record["node"]), (&json!("max"), &json!("n1")));
    }
}
