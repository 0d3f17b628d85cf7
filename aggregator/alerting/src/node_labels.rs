//! Node labels on alerts. An admin can edit a node's labels, cluster and zone while its alerts fire, and the alerts
//! must keep their IDs, timers and acknowledgements.
//!
//! ```text
//!   result ── without the node's labels ──► the alert's key
//!      └───── completed ──────────────────► templates, routes and silences
//! ```
//!
//! Cluster and zone are part of the keys of stored alerts, so an alert moves to its new key when they change.

use crate::active_alerts::{ActiveAlerts, AlertContent};
use crate::eval::EvalResult;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::Member;
use quorate_promql::LabelSet;
use quorate_rules::Rule;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Adds `node`, `instance`, `cluster`, `zone` and the node's own labels where they are absent. The labels are about a
/// node if `node` names it or, without that label, `instance` does.
pub fn completed(labels: &LabelSet, snapshot: &Snapshot) -> LabelSet {
    let name = Some(labels.get("node")).filter(|name| !name.is_empty()).unwrap_or(labels.get("instance"));
    let Some(member) = snapshot.node(name).map(|node| &node.member) else { return labels.clone() };
    let zone = member.zone.as_deref().unwrap_or_default();
    let own = [("node", name), ("instance", name), ("cluster", &*member.cluster), ("zone", zone)];
    LabelSet::new(labels.iter().chain(member.labels().iter()).chain(own))
}

/// The same as [`completed`].
#[doc(hidden)]
pub fn completed_for(_: &Rule, labels: &LabelSet, snapshot: &Snapshot) -> LabelSet {
    completed(labels, snapshot)
}

/// The key of the alert for a result.
pub(crate) fn key(labels: &LabelSet, snapshot: &Snapshot) -> LabelSet {
    match member_of(labels, snapshot).map(Member::labels).filter(|custom| !custom.is_empty()) {
        Some(custom) => labels.only(|name| custom.get(name) != Some(labels.get(name))),
        None => labels.clone(),
    }
}

/// Replaces the labels of an evaluation's results with their keys.
pub(crate) fn use_keys(result: &mut EvalResult, snapshot: &Snapshot) {
    for (labels, _) in &mut result.rows {
        *labels = key(labels, snapshot);
    }
    if let Some(recovered) = &mut result.recovered {
        *recovered = recovered.iter().map(|labels| key(labels, snapshot)).collect();
    }
}

/// Moves the alerts of nodes whose cluster or zone has changed to the keys that the rule returns now.
pub(crate) fn follow_moves(
    alerts: &mut ActiveAlerts,
    rule: &Arc<str>,
    firing: &HashMap<LabelSet, AlertContent>,
    recovered: Option<&HashSet<LabelSet>>,
    snapshot: &Snapshot,
) {
    let is_returned =
        |key: &LabelSet| firing.contains_key(key) || recovered.is_some_and(|all| all.contains(key));
    for old in alerts.labels_of(rule).iter().filter(|key| !is_returned(key)) {
        let Some(member) = member_of(old, snapshot) else { continue };
        let mut without_zone = old.without("zone");
        if !old.get("cluster").is_empty() {
            without_zone.set("cluster", &member.cluster);
        }
        let mut with_zone = without_zone.clone();
        with_zone.set("zone", member.zone.as_deref().unwrap_or_default());
        if let Some(new) = [with_zone, without_zone].into_iter().find(is_returned) {
            alerts.move_to(rule, old, new);
        }
    }
}

fn member_of<'a>(labels: &LabelSet, snapshot: &'a Snapshot) -> Option<&'a Member> {
    snapshot.node(labels.get("node")).map(|node| &node.member)
}

#[cfg(test)]
mod tests;
