//! Converts alerts to protobuf messages.

use crate::dto::alert::{AckResponse, MetricAlert, SystemAlert, pairs};
use quorate_alerting::escalation::Escalation;
use quorate_alerting::statistic::{Statistic, Times};
use quorate_alerting::{Alert, Transition};
use quorate_analysis::explain::{Explanation, Reason};
use quorate_proto::convert::timestamp;
use quorate_proto::{current, v1};
use std::time::Duration;

#[doc(hidden)]
pub use crate::compat::alert::{alert, change};

/// Converts an alert.
pub(crate) fn alert_message(alert: &Alert) -> current::Alert {
    let ending = alert.resolved.map(|(_, ending)| v1::AlertEnding::from(ending));
    let mut message = current::Alert::default();
    message.id = alert.id.to_string();
    message.rule = alert.rule.to_string();
    message.name = alert.labels.get("alertname").to_owned();
    message.severity = v1::Severity::from(alert.severity).into();
    message.severity_label = alert.labels.get("severity").to_owned();
    message.state = v1::AlertState::from(alert.state).into();
    message.labels = alert.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    message.annotations = pairs(&alert.annotations).into_iter().collect();
    message.value = alert.value;
    message.since = Some(timestamp(alert.since));
    message.fired = alert.fired.map(timestamp);
    message.resolved = alert.resolved.map(|(at, _)| timestamp(at));
    message.ending = ending.unwrap_or_default().into();
    message.ack = AckResponse::of(alert).map(acked);
    message.stale = alert.is_stale;
    message.flapping = alert.is_flapping;
    message
}

fn acked(ack: AckResponse) -> current::AlertAck {
    let mut message = current::AlertAck::default();
    message.alert_id = ack.alert_id;
    message.acknowledged_by = ack.acknowledged_by;
    message.on_behalf_of = ack.on_behalf_of.unwrap_or_default();
    message.ack_message = ack.ack_message;
    message.auto_ack = ack.auto_ack;
    message.timestamp = Some(timestamp(ack.timestamp));
    message.until = ack.until.map(timestamp);
    message
}

/// Converts an escalation.
pub fn escalation(escalation: &Escalation) -> v1::AlertEscalation {
    v1::AlertEscalation {
        original_alert_id: escalation.alert.to_string(),
        escalation_level: escalation.level,
        escalated_to: escalation.to.iter().map(ToString::to_string).collect(),
        escalation_reason: escalation.reason.to_string(),
        node: escalation.node.to_string(),
        timestamp: Some(timestamp(escalation.at)),
    }
}

/// Converts a system alert.
pub fn system(system: SystemAlert) -> v1::SystemAlert {
    let context = system.context;
    let recovery = context.estimated_recovery_time.and_then(|s| Duration::try_from_secs_f64(s).ok());
    let context = v1::AlertContext {
        failed_node: context.failed_node.unwrap_or_default(),
        cluster_size: context.cluster_size,
        quorum_status: context.quorum_status.map(v1::QuorumStatus::from).unwrap_or_default().into(),
        estimated_recovery_time: recovery.and_then(duration),
    };

    v1::SystemAlert {
        alert_type: system.alert_type,
        severity: v1::Severity::from(system.severity).into(),
        message: system.message,
        context: Some(context),
        node: system.node.unwrap_or_default(),
        timestamp: Some(timestamp(system.timestamp)),
    }
}

/// Converts a metric alert.
pub fn metric(metric: MetricAlert) -> v1::MetricAlert {
    let kind = match metric.threshold_type {
        "min" => v1::ThresholdType::Min,
        _ => v1::ThresholdType::Max,
    };
    v1::MetricAlert {
        metric_name: metric.metric_name,
        current_value: metric.current_value,
        threshold_value: metric.threshold_value,
        threshold_type: kind.into(),
        severity: v1::Severity::from(metric.severity).into(),
        node: metric.node.unwrap_or_default(),
        timestamp: Some(timestamp(metric.timestamp)),
    }
}

/// Converts an alert's state transition.
pub(crate) fn change_message(transition: &Transition) -> current::AlertChange {
    let mut message = current::AlertChange::default();
    message.at = Some(timestamp(transition.at));
    message.change = transition.change.to_string();
    message.alert = Some(alert_message(&transition.alert));
    message
}

/// Converts the result of `explain`.
pub fn explanation(explanation: Explanation) -> v1::ExplainAlertResponse {
    let Explanation { rule, labels, alert, at, outcome, summary, reasons } = explanation;
    let reason = |reason: Reason| v1::Reason {
        stage: reason.stage.to_string(),
        mark: reason.mark.to_string(),
        at: reason.at.map(timestamp),
        text: reason.text,
        change: reason.change,
    };

    v1::ExplainAlertResponse {
        rule: rule.to_string(),
        labels: labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        alert_id: alert.to_string(),
        at: Some(timestamp(at)),
        outcome: outcome.to_string(),
        summary,
        reasons: reasons.into_iter().map(reason).collect(),
    }
}

/// Converts alert statistics.
pub fn statistic(statistic: &Statistic) -> v1::GetAlertStatsResponse {
    v1::GetAlertStatsResponse {
        total: statistic.total,
        by_state: statistic.by_state.iter().map(|(word, count)| (word.to_string(), *count)).collect(),
        by_severity: statistic.by_severity.iter().map(|(word, count)| (word.to_string(), *count)).collect(),
        to_acknowledge: statistic.to_acknowledge.map(times),
        to_resolve: statistic.to_resolve.map(times),
    }
}

fn times(times: Times) -> v1::AlertTimes {
    let ms = |ms| duration(Duration::from_millis(ms));
    v1::AlertTimes {
        count: times.count,
        mean: ms(times.mean_ms),
        median: ms(times.median_ms),
        max: ms(times.max_ms),
    }
}

/// Converts a duration; `None` if it is out of protobuf's range.
pub fn duration(duration: Duration) -> Option<prost_types::Duration> {
    duration.try_into().ok()
}
