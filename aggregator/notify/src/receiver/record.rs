//! Renders a page as JSON records, one per alert, for the log and Redis receivers.

use super::Links;
use super::summary::Summary;
use super::webhook::object;
use crate::page::Page;
use quorate_alerting::Alert;
use quorate_promql::LabelSet;
use serde_json::{Value, json};

/// One record per alert, or a single record for a page without alerts.
pub(crate) fn records(page: &Page, links: &Links) -> Vec<Value> {
    if page.alerts.is_empty() {
        return vec![linked(base(page, &Summary::of(page)), links.page(page))];
    }
    page.alerts.iter().map(|alert| linked(of_alert(page, alert), links.alert(alert))).collect()
}

fn linked(mut record: Value, url: Option<String>) -> Value {
    if let Some(url) = url {
        record["dashboard_url"] = url.into();
    }
    record
}

fn base(page: &Page, summary: &Summary<'_>) -> Value {
    json!({
        "timestamp": page.at.to_string(),
        "event": page.kind,
        "key": &*page.key,
        "incident": &*page.incident,
        "severity": summary.severity,
        "alert_type": summary.name,
        "message": summary.message,
        "node": summary.node,
        "cluster": summary.cluster,
        "folded": page.folded,
        "possible_duplicate": page.is_possible_duplicate,
        "durable": page.is_durable,
    })
}

fn of_alert(page: &Page, alert: &Alert) -> Value {
    let mut record = base(page, &Summary::of_alert(alert));
    record["alert_id"] = (*alert.id).into();
    record["rule"] = (*alert.rule).into();
    record["state"] = alert.state.as_str().into();

    // NaN and infinities become `null`.
    record["value"] = alert.value.into();
    record["since"] = alert.since.to_string().into();
    record["labels"] = object(&alert.labels);
    record["annotations"] = object(&LabelSet::new(alert.annotations.clone()));

    if let Some((at, ending)) = alert.resolved {
        record["resolved_at"] = at.to_string().into();
        record["resolved_by"] = ending.as_str().into();
    }

    if let Some(ack) = &alert.ack {
        record["acknowledged_by"] = (*ack.by).into();
        record["ack_message"] = (*ack.message).into();
        if let Some(person) = alert.on_behalf_of() {
            record["on_behalf_of"] = (**person).into();
        }
    }
    record
}
