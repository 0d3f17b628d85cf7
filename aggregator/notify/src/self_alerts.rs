//! Self-alerts for a failing receiver or template, and for missing canaries. They are raised here instead of by rules, so
//! that they work when storage or rule evaluation does not. They never go to a receiver whose failure they report.

use crate::canary;
use crate::incidents::{Incidents, digest};
use crate::outbox::Queue;
use crate::routing::RoutingConfig;
use crate::timers::later;
use quorate_alerting::{Alert, Change, Transition};
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The rule id of self-alerts.
pub const RULE: &str = "quorate/receiver";
/// Their alert names.
const FAILING: &str = "ReceiverFailing";
const BROKEN: &str = "AlertPathBroken";
const TEMPLATE: &str = "TemplateFailing";
/// The label with the receiver's name.
const RECEIVER: &str = "receiver";
/// How long a self-alert stays open when its receiver's health is unknown.
const SILENT_MAX: Duration = Duration::from_secs(3600);

/// The receiver that a self-alert is about; `None` for other alerts.
pub fn about(alert: &Alert) -> Option<&str> {
    (&*alert.rule == RULE).then(|| alert.labels.get(RECEIVER))
}

/// The receiver that must not get an alert. One with a failing template still works, and may be the only one.
pub(crate) fn avoided(alert: &Alert) -> Option<&str> {
    about(alert).filter(|_| !is(alert, TEMPLATE))
}

/// Whether this is the self-alert for a failing template.
pub(crate) fn is_template_alert(alert: &Alert) -> bool {
    &*alert.rule == RULE && is(alert, TEMPLATE)
}

/// Whether this is a rule's alert that duplicates a self-alert, which fires sooner.
pub fn duplicates_self_alert(alert: &Alert) -> bool {
    &*alert.rule != RULE && is(alert, FAILING)
}

#[doc(hidden)]
pub fn is_said(alert: &Alert) -> bool {
    duplicates_self_alert(alert)
}

/// The self-alert transitions that are due: receivers that started failing, missed their canaries, or recovered.
/// Failures of receivers that were removed from the config are ignored.
pub fn due(
    (incidents, terms): (&Incidents, &RoutingConfig),
    (queues, silent): (&BTreeMap<Arc<str>, Queue>, &[Arc<str>]),
    now: WallTime,
) -> Vec<Transition> {
    let open = all(incidents);
    let is_new = |name: &str, receiver: &str| {
        let is_it = |alert: &Arc<Alert>| is(alert, name) && about(alert) == Some(receiver);
        !open.iter().any(is_it)
    };
    let failing = queues.iter().filter(|(receiver, queue)| {
        let is_failing = terms.receivers.contains_key(*receiver) && queue.is_failing(now) == Some(true);
        is_failing && is_new(FAILING, receiver)
    });
    let failing = failing.map(|(receiver, queue)| {
        let summary = format!("delivery to receiver {receiver} is failing: {}", queue.error);
        begin(FAILING, Severity::High, receiver, summary, now)
    });
    let broken = silent.iter().filter(|receiver| is_new(BROKEN, receiver));
    let broken =
        broken.map(|receiver| begin(BROKEN, Severity::Critical, receiver, canary::summary(receiver), now));
    let is_over = |alert: &&Arc<Alert>| {
        let receiver = about(alert).unwrap_or_default();
        if is(alert, BROKEN) {
            return !silent.iter().any(|one| **one == *receiver);
        }
        // Without recent attempts the receiver's health is unknown.
        let is_old = later(alert.since, SILENT_MAX) <= now;
        queues.get(receiver).and_then(|queue| queue.is_failing(now)).map_or(is_old, |is_failing| !is_failing)
    };
    let ended = open.iter().filter(|alert| !is(alert, TEMPLATE)).filter(is_over).map(|alert| end(alert, now));
    failing.chain(broken).chain(ended).collect()
}

/// The transitions of `TemplateFailing` that are due. `failing` has the cause for each receiver.
pub(crate) fn due_for_templates(
    incidents: &Incidents,
    failing: &BTreeMap<Arc<str>, String>,
    now: WallTime,
) -> Vec<Transition> {
    let mut open = all(incidents);
    open.retain(|alert| is(alert, TEMPLATE));
    let new = failing.iter().filter(|(receiver, _)| open.iter().all(|alert| about(alert) != Some(receiver)));
    let new = new.map(|(receiver, cause)| {
        let summary = format!("receiver {receiver} uses the default message instead of a template: {cause}");
        begin(TEMPLATE, Severity::Warning, receiver, summary, now)
    });
    let ended = open.iter().filter(|alert| !failing.contains_key(alert.labels.get(RECEIVER)));
    new.chain(ended.map(|alert| end(alert, now))).collect()
}

/// The receivers with an open `ReceiverFailing`.
pub(crate) fn failing_receivers(incidents: &Incidents) -> Vec<Arc<str>> {
    let open = all(incidents);
    open.iter().filter(|alert| is(alert, FAILING)).map(|alert| alert.labels.get(RECEIVER).into()).collect()
}

fn is(alert: &Alert, name: &str) -> bool {
    alert.labels.get("alertname") == name
}

/// All open self-alerts.
fn all(incidents: &Incidents) -> Vec<Arc<Alert>> {
    let open = incidents.cases.all().values().filter(|case| !case.is_over() && about(&case.alert).is_some());
    open.map(|case| case.alert.clone()).collect()
}

/// Fires a self-alert.
fn begin(name: &str, severity: Severity, receiver: &str, summary: String, now: WallTime) -> Transition {
    let id = digest([RULE, name, receiver, &now.0.to_string()]);
    let labels = [("alertname", name), (RECEIVER, receiver), ("severity", severity.as_str())];
    let alert = firing(&id, LabelSet::new(labels), severity, vec![("summary".into(), summary.into())], now);
    Transition { seq: 0, at: now, change: Change::Fired, alert: Arc::new(alert) }
}

/// A self-alert that begins now. `digest` identifies it.
pub(crate) fn firing(
    digest: &str,
    labels: LabelSet,
    severity: Severity,
    annotations: Vec<(Arc<str>, Arc<str>)>,
    now: WallTime,
) -> Alert {
    Alert {
        id: digest.get(..16).unwrap_or(digest).into(),
        rule: RULE.into(),
        labels,
        annotations,
        severity,
        state: AlertState::Firing,
        value: 1.0,
        since: now,
        fired: Some(now),
        resolved: None,
        ack: None,
        is_stale: false,
        is_flapping: false,
    }
}

/// Resolves a self-alert.
fn end(alert: &Alert, now: WallTime) -> Transition {
    let alert = Alert {
        state: AlertState::Resolved,
        resolved: Some((now, Ending::Recovered)),
        value: 0.0,
        ..alert.clone()
    };
    Transition { seq: 0, at: now, change: Change::Resolved, alert: Arc::new(alert) }
}
