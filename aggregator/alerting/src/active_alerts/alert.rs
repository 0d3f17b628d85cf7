//! Builds the user-visible alert from a rule's rendered result and the alert's lifecycle.

use crate::state::Lifecycle;
use crate::{Alert, Change};
use aws_lc_rs::digest::{Context, SHA256};
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::sync::Arc;

/// An alert's content, as rendered from its rule.
#[derive(Clone, Debug, PartialEq)]
pub struct AlertContent {
    /// All labels.
    pub labels: LabelSet,
    /// The expanded annotations.
    pub annotations: Vec<(Arc<str>, Arc<str>)>,
    /// The severity.
    pub severity: Severity,
    /// The value of the result.
    pub value: f64,
}

/// An alert that would have fired if its node's samples had arrived on time.
#[derive(Clone, Debug, PartialEq)]
pub struct BackfilledAlert {
    /// The rule's id.
    pub rule: Arc<str>,
    /// The labels of the result.
    pub labels: LabelSet,
    /// Its rendered content.
    pub draft: AlertContent,
    /// When its condition began to hold.
    pub began: WallTime,
    /// When it resolved, or the end of the evaluated range.
    pub ended: WallTime,
}

/// A resolved alert that was detected late.
pub(crate) fn past(past: &BackfilledAlert) -> Alert {
    let resolved = Some((past.ended, Ending::DetectedLate));
    Alert { state: AlertState::Resolved, resolved, ..new(&past.rule, &past.labels, past.began, &past.draft) }
}

/// A new pending alert.
pub(crate) fn new(rule: &Arc<str>, labels: &LabelSet, began: WallTime, draft: &AlertContent) -> Alert {
    Alert {
        id: id(rule, labels, began),
        rule: rule.clone(),
        labels: draft.labels.clone(),
        annotations: draft.annotations.clone(),
        severity: draft.severity,
        state: AlertState::Pending,
        value: draft.value,
        since: began,
        fired: None,
        resolved: None,
        ack: None,
        is_stale: false,
        is_flapping: false,
    }
}

/// The same alert with updated content.
pub(crate) fn with_content(before: &Alert, draft: &AlertContent) -> Alert {
    let AlertContent { labels, annotations, severity, value } = draft.clone();
    let mut alert = Alert { labels, annotations, severity, value, ..before.clone() };
    alert.set_on_behalf_of(before.on_behalf_of().cloned());
    alert
}

/// Copies the lifecycle state into the alert.
pub(crate) fn show(alert: &mut Alert, life: &Lifecycle, change: Option<Change>, now: WallTime) {
    alert.state = life.state.unwrap_or(alert.state);
    alert.resolved = life.end_of_last();
    alert.is_stale = life.is_stale();
    alert.is_flapping = life.is_flapping;
    if change == Some(Change::Fired) {
        alert.fired.get_or_insert(now);
    }
    if matches!(alert.state, AlertState::Pending | AlertState::Firing) {
        alert.ack = None;
        alert.set_on_behalf_of(None);
    }
}

/// A 64-bit hash. At ten thousand alerts a day, a collision is unlikely within a hundred years.
pub(crate) fn id(rule: &str, labels: &LabelSet, began: WallTime) -> Arc<str> {
    let mut hash = Context::new(&SHA256);
    let mut add = |text: &str| {
        hash.update(&(text.len() as u64).to_le_bytes());
        hash.update(text.as_bytes());
    };
    add(rule);
    for (name, value) in labels.iter() {
        [name, value].into_iter().for_each(&mut add);
    }
    add(&began.0.to_string());
    hash.finish().as_ref().iter().take(8).map(|byte| format!("{byte:02x}")).collect::<String>().into()
}
