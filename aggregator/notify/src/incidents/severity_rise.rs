//! Routes an open alert again when its severity rises, or when it fails anew.
//!
//! ```text
//!   case not notified yet            ─► dropped; the alert enters its routes as if it had just fired
//!   notified during this failure     ─► stays as it is, unless its severity has risen
//!   notified, route still matches    ─► stays, and is notified again
//!   notified, route does not match   ─► moves to a route that does, with its delivery records, and is notified again
//! ```
//!
//! Moving the case, instead of opening a second one, gives a receiver on both routes one notification of each kind.

use super::{DeliveryState, Incidents, RoutedAlert};
use crate::routing::{Protocol, Route, RoutingConfig};
use quorate_alerting::{Alert, Transition};
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The `due` of a notified case whose rise is not announced yet. It is always in the past, so nothing waits for it.
pub(super) const RISEN: WallTime = WallTime(i64::MIN);

impl RoutedAlert {
    /// Whether it fired again after it was notified, and no notification says so yet.
    pub(crate) fn has_risen(&self) -> bool {
        self.due == RISEN
    }
}

impl DeliveryState {
    /// Label sets under which an Alertmanager received this alert before its severity rose.
    pub(crate) fn superseded(&self) -> Vec<LabelSet> {
        self.thread.as_deref().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// Adds to [`DeliveryState::superseded`].
    pub(crate) fn supersede(&mut self, labels: &LabelSet) {
        let mut all = self.superseded();
        if !all.contains(labels) {
            all.push(labels.clone());
            self.thread = serde_json::to_string(&all).ok().map(Arc::from);
        }
    }
}

impl Incidents {
    /// Handles an alert that fired again while its cases `open` were still open.
    pub(super) fn rise(&mut self, open: &[Arc<str>], transition: &Transition, terms: &RoutingConfig) {
        for key in open {
            self.mark_risen(key, &transition.alert, terms);
        }
        self.move_to_matching_routes(open, transition, terms);
        self.enter(transition, terms);
    }

    /// Makes a notified case due again, and drops one that is not notified yet.
    fn mark_risen(&mut self, key: &Arc<str>, alert: &Arc<Alert>, terms: &RoutingConfig) {
        let Some(case) = self.cases.change(key) else { return };
        if !case.is_called {
            self.cases.remove(key);
            return;
        }

        let incident = self.incidents.change(&case.incident);
        let is_notified = incident.is_some_and(|incident| incident.clock.notified_early.remove(key));
        if is_notified && case.is_open() && alert.severity <= case.alert.severity {
            return;
        }

        for (receiver, delivery) in &mut case.told {
            if terms.protocol(receiver) == Protocol::Alertmanager {
                delivery.supersede(&case.alert.labels);
            }
        }
        case.alert = alert.clone();
        case.due = RISEN;
    }

    /// Moves each case whose route no longer matches to one that does and that has no case yet.
    fn move_to_matching_routes(&mut self, open: &[Arc<str>], transition: &Transition, terms: &RoutingConfig) {
        let alert = &transition.alert;
        let routes = terms.routes(alert);
        let route_of = |key: &Arc<str>| self.route_of(self.cases.get(key)?).cloned();
        let current: Vec<(&Arc<str>, Arc<str>)> =
            open.iter().filter_map(|key| Some((key, route_of(key)?))).collect();
        let misplaced = current.iter().filter(|(_, name)| routes.iter().all(|route| route.name != *name));

        // An alert that no route takes at its new severity stays where it is, and keeps its reminders.
        let mut vacant: Vec<&Route> = routes.to_vec();
        vacant.retain(|route| {
            !route.receivers.is_empty() && current.iter().all(|(_, name)| route.name != *name)
        });

        for (key, name) in misplaced {
            // An alert never moves between a stored route and one of the file.
            let is_stored = terms.stored.contains(name);
            let at = vacant.iter().position(|route| terms.stored.contains(&route.name) == is_stored);
            let Some(route) = at.map(|at| vacant.remove(at)) else { continue };

            let seed = format!("{key}/{}/{}", transition.at.as_millis(), route.name);
            let incident = self.incident(&route.name, route.group(alert), &seed, &BTreeSet::new());
            if let Some(case) = self.cases.change(key) {
                case.incident = incident;
            }
        }
    }
}
