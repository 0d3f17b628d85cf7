//! Notifies a receiver once of an alert that is on several stored routes, and on any routes of a self-alert or of an
//! alert on a broken route, which may send it to everybody.

use super::{AlertContext, Draft, Incidents, RoutedAlert};
use crate::routing::RoutingConfig;
use crate::self_alerts;
use crate::stored::{ROUTE, stored_route_name};
use std::collections::HashSet;
use std::sync::Arc;

impl Incidents {
    /// Removes the alerts that a receiver already gets through another such route.
    pub(super) fn without_repeats(
        &self,
        mut drafts: Vec<Draft>,
        terms: &RoutingConfig,
        context: &AlertContext,
    ) -> Vec<Draft> {
        let is_on_broken_route = |case: &RoutedAlert| {
            let name = self.route_of(case).and_then(|name| stored_route_name(name));
            terms.broken.iter().any(|setting| setting.kind == ROUTE && Some(setting.name.as_str()) == name)
        };
        let is_shared = |case: &RoutedAlert| {
            if case.is_over() {
                return false;
            }
            self.route_of(case).is_some_and(|name| terms.stored.contains(name))
                || self_alerts::about(&case.alert).is_some()
                || self.of(&case.alert.id).any(|(_, other)| !other.is_over() && is_on_broken_route(other))
        };

        let mut drafted = HashSet::new();
        for draft in &mut drafts {
            let receiver = &draft.receiver;
            let is_known = |key: &Arc<str>, case: &RoutedAlert| {
                case.told.contains_key(receiver)
                    || context.queued.get(key).is_some_and(|all| all.contains(receiver))
            };
            draft.cases.retain(|key| match self.cases.get(key) {
                Some(case) if is_shared(case) && !is_known(key, case) => {
                    let is_known_on_other_route =
                        self.of(&case.alert.id).any(|(key, other)| is_shared(other) && is_known(key, other));
                    if is_known_on_other_route {
                        return false;
                    }
                    drafted.insert((receiver.clone(), case.alert.id.clone()))
                }
                _ => true,
            });
        }

        drafts.retain(|draft| !draft.cases.is_empty());
        drafts
    }
}
