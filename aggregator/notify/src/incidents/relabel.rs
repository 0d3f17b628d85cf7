//! Follows edits of a node's or rule's labels, which change a firing alert without a transition.
//!
//! A case that was notified keeps its labels, because receivers identify the alert by them. Silences and inhibit rules
//! must still match the labels that users see.

use super::Incidents;
use crate::routing::RoutingConfig;
use quorate_alerting::Alert;
use quorate_alerting::engine::AlertSnapshot;
use std::collections::HashMap;
use std::sync::Arc;

/// The current form of alerts whose cases have older labels, by case key.
pub(crate) type Relabelled = HashMap<Arc<str>, Arc<Alert>>;

impl Incidents {
    /// The current form of the open alerts whose labels have changed.
    pub(crate) fn relabelled(&self, snapshot: &AlertSnapshot) -> Relabelled {
        let open = self.cases.all().iter().filter(|(_, case)| !case.is_over());
        open.filter_map(|(key, case)| {
            // A rise in severity has its own transition, and a fall is ignored.
            let current = snapshot.get(&case.alert.id).filter(|it| it.severity == case.alert.severity)?;
            (current.labels != case.alert.labels).then(|| (key.clone(), current.clone()))
        })
        .collect()
    }

    /// Gives their new labels to the cases that no receiver has, and takes them out of `changed`. Returns whether there
    /// were any, which then need their routes again.
    pub(crate) fn adopt_labels(&mut self, changed: &mut Relabelled, terms: &RoutingConfig) -> bool {
        let before = changed.len();

        changed.retain(|key, current| {
            let Some(case) = self.cases.get(key) else { return false };
            let has_route = self.route_of(case).is_some_and(|name| terms.route(name).is_some());
            let is_known = case.told.keys().any(|name| terms.accepts_alerts(name));
            if has_route && is_known {
                return true;
            }
            if let Some(case) = self.cases.change(key) {
                Arc::make_mut(&mut case.alert).labels = current.labels.clone();
            }
            false
        });
        changed.len() < before
    }
}
