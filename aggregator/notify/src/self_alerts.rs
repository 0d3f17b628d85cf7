//! Self-alerts for a failing receiver or template, a broken stored setting, and missing canaries. They are raised here
//! instead of by rules, so that they work when storage, rule evaluation or the routes do not. They never go to a receiver
//! whose failure they report.

use crate::canary;
use crate::incidents::{Incidents, digest};
use crate::outbox::Queue;
use crate::routing::RoutingConfig;
use crate::stored::{self, BrokenSetting};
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
const SETTING: &str = "StoredSettingBroken";
/// The label with the receiver's name.
const RECEIVER: &str = "receiver";
/// How long a self-alert stays open when its receiver's health is unknown.
const SILENT_MAX: Duration = Duration::from_secs(3600);

/// What one self-alert reports.
struct Problem<'a> {
    /// The labels that tell it from others of its name.
    labels: Vec<(&'static str, &'a str)>,
    summary: String,
}

impl<'a> Problem<'a> {
    fn of_receiver(receiver: &'a str, summary: String) -> Problem<'a> {
        Problem { labels: vec![(RECEIVER, receiver)], summary }
    }

    fn of_setting(setting: &'a BrokenSetting, terms: &RoutingConfig) -> Problem<'a> {
        let is_unusable =
            setting.kind == stored::RECEIVER && terms.unusable.contains_key(setting.name.as_str());
        let receiver = if is_unusable { setting.name.as_str() } else { "" };
        let labels = vec![("kind", setting.kind), ("name", setting.name.as_str()), (RECEIVER, receiver)];
        Problem { labels, summary: setting.to_string() }
    }

    fn is_reported_by(&self, alert: &Alert) -> bool {
        self.labels.iter().all(|(name, value)| alert.labels.get(name) == *value)
    }
}

/// The receiver that a self-alert is about; `None` for other alerts.
pub fn about(alert: &Alert) -> Option<&str> {
    (&*alert.rule == RULE).then(|| alert.labels.get(RECEIVER))
}

/// The receiver that must not get an alert. One with a failing template still works, and may be the only one.
pub(crate) fn avoided(alert: &Alert) -> Option<&str> {
    if is(alert, TEMPLATE) { None } else { about(alert) }
}

/// Whether this is the self-alert for a failing template.
pub(crate) fn is_template_alert(alert: &Alert) -> bool {
    &*alert.rule == RULE && is(alert, TEMPLATE)
}

/// Whether this is a rule's alert that duplicates a self-alert, which fires sooner.
pub fn duplicates_self_alert(alert: &Alert) -> bool {
    &*alert.rule != RULE && (is(alert, FAILING) || is(alert, SETTING))
}

/// Whether this is the self-alert for canaries that were not sent, which is about no receiver.
pub(crate) fn is_about_withheld_canaries(alert: &Alert) -> bool {
    is(alert, BROKEN) && about(alert) == Some("")
}

#[doc(hidden)]
pub fn is_said(alert: &Alert) -> bool {
    duplicates_self_alert(alert)
}

/// The self-alert transitions that are due, except those of templates.
pub fn due(
    (incidents, terms): (&Incidents, &RoutingConfig),
    (queues, silent): (&BTreeMap<Arc<str>, Queue>, &[Arc<str>]),
    now: WallTime,
) -> Vec<Transition> {
    let open = all(incidents);
    let silent = silent.iter().map(|receiver| Problem::of_receiver(receiver, canary::summary(receiver)));
    let settings = terms.broken.iter().map(|setting| Problem::of_setting(setting, terms));

    let mut transitions = due_for_receivers(&open, terms, queues, now);
    transitions.extend(follow(&open, BROKEN, Severity::Critical, silent.collect(), now));
    transitions.extend(follow(&open, SETTING, Severity::High, settings.collect(), now));
    transitions
}

/// The transitions of `ReceiverFailing` that are due.
fn due_for_receivers(
    open: &[Arc<Alert>],
    terms: &RoutingConfig,
    queues: &BTreeMap<Arc<str>, Queue>,
    now: WallTime,
) -> Vec<Transition> {
    let open: Vec<&Arc<Alert>> = open.iter().filter(|alert| is(alert, FAILING)).collect();
    let mut transitions = Vec::new();

    for (receiver, queue) in queues {
        let is_failing = terms.receivers.contains_key(receiver) && queue.is_failing(now) == Some(true);
        if is_failing && open.iter().all(|alert| about(alert) != Some(receiver)) {
            let summary = format!("delivery to receiver {receiver} is failing: {}", queue.error);
            transitions.push(begin(FAILING, Severity::High, Problem::of_receiver(receiver, summary), now));
        }
    }

    for alert in open {
        let receiver = alert.labels.get(RECEIVER);
        if !terms.receivers.contains_key(receiver) {
            let mut removed = Alert::clone(alert);
            removed.annotations = vec![("summary".into(), format!("receiver {receiver} was removed").into())];
            transitions.push(end(&removed, Ending::RuleGone, now));
            continue;
        }

        let is_over = match queues.get(receiver).and_then(|queue| queue.is_failing(now)) {
            Some(is_failing) => !is_failing,
            // Without recent attempts the receiver's health is unknown.
            None => later(alert.since, SILENT_MAX) <= now,
        };
        if is_over {
            transitions.push(end(alert, Ending::Recovered, now));
        }
    }
    transitions
}

/// The transitions of `TemplateFailing` that are due. `failing` has the cause for each receiver.
pub(crate) fn due_for_templates(
    incidents: &Incidents,
    failing: &BTreeMap<Arc<str>, String>,
    now: WallTime,
) -> Vec<Transition> {
    let problems = failing.iter().map(|(receiver, cause)| {
        let summary = format!("receiver {receiver} uses the default message instead of a template: {cause}");
        Problem::of_receiver(receiver, summary)
    });
    follow(&all(incidents), TEMPLATE, Severity::Warning, problems.collect(), now)
}

/// Fires the self-alert `name` for each new problem, and resolves it for those that have ended.
fn follow(
    open: &[Arc<Alert>],
    name: &str,
    severity: Severity,
    problems: Vec<Problem<'_>>,
    now: WallTime,
) -> Vec<Transition> {
    let open: Vec<&Arc<Alert>> = open.iter().filter(|alert| is(alert, name)).collect();
    let ended = open.iter().filter(|alert| !problems.iter().any(|problem| problem.is_reported_by(alert)));
    let mut transitions: Vec<Transition> = ended.map(|alert| end(alert, Ending::Recovered, now)).collect();

    for problem in problems {
        if !open.iter().any(|alert| problem.is_reported_by(alert)) {
            transitions.push(begin(name, severity, problem, now));
        }
    }
    transitions
}

/// The receivers with an open `ReceiverFailing`.
pub(crate) fn failing_receivers(incidents: &Incidents) -> Vec<Arc<str>> {
    let open = all(incidents);
    open.iter().filter(|alert| is(alert, FAILING)).map(|alert| alert.labels.get(RECEIVER).into()).collect()
}

fn is(alert: &Alert, name: &str) -> bool {
    alert.labels.get("alertname") == name
}

/// All open self-alerts, once each.
fn all(incidents: &Incidents) -> Vec<Arc<Alert>> {
    let open = incidents.cases.all().values().filter(|case| !case.is_over() && about(&case.alert).is_some());
    let mut alerts: Vec<Arc<Alert>> = open.map(|case| case.alert.clone()).collect();
    alerts.dedup_by(|one, other| one.id == other.id);
    alerts
}

/// Fires a self-alert.
fn begin(name: &str, severity: Severity, problem: Problem<'_>, now: WallTime) -> Transition {
    let time = now.0.to_string();
    let values = problem.labels.iter().map(|(_, value)| *value);
    let id = digest([RULE, name].into_iter().chain(values).chain([time.as_str()]));

    let own = [("alertname", name), ("severity", severity.as_str())];
    let labels = LabelSet::new(own.into_iter().chain(problem.labels));
    let alert = firing(&id, labels, severity, vec![("summary".into(), problem.summary.into())], now);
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
fn end(alert: &Alert, ending: Ending, now: WallTime) -> Transition {
    let alert =
        Alert { state: AlertState::Resolved, resolved: Some((now, ending)), value: 0.0, ..alert.clone() };
    Transition { seq: 0, at: now, change: Change::Resolved, alert: Arc::new(alert) }
}
