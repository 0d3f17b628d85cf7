//! Moves open alerts to the routes of new settings.

use super::{Incidents, Relabelled, RoutedAlert};
use crate::routing::RoutingConfig;
use quorate_alerting::{Alert, Change, Transition};
use quorate_common::model::time::WallTime;
use std::sync::Arc;

impl Incidents {
    /// Reroutes after a config change: alerts that were not notified yet, and those whose route was removed, which
    /// would otherwise get no reminders. A notified case is retained for its resolved notification.
    pub fn route_again(&mut self, terms: &RoutingConfig, now: WallTime) {
        self.reroute(terms, &Relabelled::new(), now);
    }

    /// As [`Incidents::route_again`]. A new route goes by the current labels, which a notified case may not have.
    pub(crate) fn reroute(&mut self, terms: &RoutingConfig, relabelled: &Relabelled, now: WallTime) {
        for (key, alert) in self.open_alerts(relabelled) {
            let Some(case) = self.cases.get(&key).filter(|case| !self.is_routed(case, terms)) else {
                continue;
            };
            if !case.is_called {
                self.cases.remove(&key);
            }
            self.enter_again(alert, terms, now);
        }

        if terms.stored.is_empty() {
            return;
        }
        for (_, alert) in self.open_alerts(relabelled) {
            if self.lacks_a_source(&alert, terms) {
                self.enter_again(alert, terms, now);
            }
        }
    }

    /// The key of each open case, with the current form of its alert.
    pub(super) fn open_alerts(&self, relabelled: &Relabelled) -> Vec<(Arc<str>, Arc<Alert>)> {
        let open = self.cases.all().iter().filter(|(_, case)| !case.is_over());
        open.map(|(key, case)| (key.clone(), relabelled.get(key).unwrap_or(&case.alert).clone())).collect()
    }

    /// Adds an open alert to each matching route that it is not on yet.
    pub(super) fn enter_again(&mut self, alert: Arc<Alert>, terms: &RoutingConfig, now: WallTime) {
        self.enter(&Transition { seq: 0, at: now, change: Change::Fired, alert }, terms);
    }

    /// Whether the route of a case matches an alert.
    pub(super) fn route_matches(&self, case: &RoutedAlert, alert: &Alert, terms: &RoutingConfig) -> bool {
        let own = self.route_of(case);
        terms.routes(alert).iter().any(|route| Some(&route.name) == own)
    }

    fn is_routed(&self, case: &RoutedAlert, terms: &RoutingConfig) -> bool {
        if case.is_called {
            return self.route_of(case).is_some_and(|name| terms.route(name).is_some());
        }
        self.route_matches(case, &case.alert, terms)
    }

    /// Whether a stored route matches the alert but none has it, or the same holds for the file's routes.
    fn lacks_a_source(&self, alert: &Alert, terms: &RoutingConfig) -> bool {
        let source = |case: &RoutedAlert| self.route_of(case).map(|name| terms.stored.contains(name));
        terms.routes(alert).iter().any(|route| {
            let wanted = Some(terms.stored.contains(&route.name));
            self.of(&alert.id).all(|(_, case)| case.is_over() || source(case) != wanted)
        })
    }
}
