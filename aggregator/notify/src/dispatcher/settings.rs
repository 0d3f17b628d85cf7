//! Applies a change of the receivers, routes or labels to the alerts that are open.

use super::Dispatcher;
use crate::hold::Holds;
use crate::incidents::{CatchUp, Deliveries};
use crate::routing::RoutingConfig;
use quorate_common::model::time::WallTime;
use std::collections::HashSet;
use std::sync::Arc;

impl Dispatcher {
    /// Applies a new routing config.
    pub fn set_terms(&mut self, terms: Arc<RoutingConfig>, now: WallTime) {
        // A new receiver may have the name of one that failed and was removed.
        for name in terms.receivers.keys().filter(|name| !self.terms.receivers.contains_key(*name)) {
            self.outbox.forget_failures(name);
        }

        self.terms = terms;
        self.holds = Holds::default();
        self.reroute(now);
    }

    /// Puts the open alerts on the routes that they need now, and logs those routes.
    pub(super) fn reroute(&mut self, now: WallTime) {
        let known: HashSet<Arc<str>> = self.state.cases.all().keys().cloned().collect();
        let relabelled = &self.context.relabelled;
        self.state.reroute(&self.terms, relabelled, now);
        self.catch_up = CatchUp::begin(&mut self.state, &self.terms, &self.outbox, relabelled, now);

        let new = self.state.cases.all().keys().filter(|key| !known.contains(*key));
        self.trail.route_cases(new, &self.state, &self.terms, now);
    }

    /// Queues the notifications that the last change has left missing.
    pub(super) fn queue_missing(&mut self, now: WallTime) {
        if self.catch_up.is_done() {
            return;
        }
        let deliveries = Deliveries::new(&self.state, &self.terms, &self.outbox, now);
        let drafts = self.catch_up.plan(&deliveries, &self.context, now);

        for draft in drafts {
            let mut cases = draft.cases.iter().filter_map(|key| self.state.cases.get(key));
            let may_have_arrived = cases.any(|case| case.told.contains_key(&draft.receiver));
            let mut queued = self.write(draft, now);
            queued.may_have_arrived = may_have_arrived;
            self.add(queued);
        }
    }
}
