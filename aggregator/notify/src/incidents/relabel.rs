//! Follows edits of a node's or rule's labels, which change a firing alert without a transition.
//!
//! A case that was notified keeps its labels, because receivers identify the alert by them. Silences and inhibit rules
//! must still match the labels that users see.

use super::Incidents;
use crate::delivery_log::DeliveryLog;
use crate::routing::RoutingConfig;
use quorate_alerting::Alert;
use quorate_alerting::engine::AlertSnapshot;
use quorate_common::model::time::WallTime;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// The current form of alerts whose cases have older labels, by case key.
pub(crate) type Relabelled = HashMap<Arc<str>, Arc<Alert>>;

impl Incidents {
    /// Routes the cases that no receiver was notified of by their new labels, and returns the others that changed.
    pub(crate) fn relabel(
        &mut self,
        snapshot: &AlertSnapshot,
        terms: &RoutingConfig,
        log: &mut DeliveryLog,
        now: WallTime,
    ) -> Relabelled {
        let open = self.cases.all().iter().filter(|(_, case)| !case.is_over());
        let mut changed: Relabelled = open
            .filter_map(|(key, case)| {
                // A rise in severity has its own transition, and a fall is ignored.
                let current = snapshot.get(&case.alert.id).filter(|it| it.severity == case.alert.severity)?;
                (current.labels != case.alert.labels).then(|| (key.clone(), current.clone()))
            })
            .collect();
        let before = changed.len();
        changed.retain(|key, current| {
            let is_notified = self.cases.all().get(key).is_some_and(|case| {
                case.is_called && self.route_of(case).is_some_and(|name| terms.route(name).is_some())
            });
            if !is_notified && let Some(case) = self.cases.change(key) {
                Arc::make_mut(&mut case.alert).labels = current.labels.clone();
            }
            is_notified
        });
        if changed.len() < before {
            let known: HashSet<Arc<str>> = self.cases.all().keys().cloned().collect();
            self.route_again(terms, now);
            let new = self.cases.all().iter().filter(|(key, _)| !known.contains(*key));
            let routed: HashSet<&str> = new.map(|(_, case)| &*case.alert.id).collect();
            routed.into_iter().for_each(|alert| log.route_with(alert, self, terms, now));
        }
        changed
    }
}
