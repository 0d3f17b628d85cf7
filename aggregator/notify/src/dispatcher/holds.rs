//! Collects the holds after a flush, and logs the new ones.

use super::Dispatcher;
use crate::hold::{HoldCause, Holds};
use quorate_alerting::state::Damping;
use quorate_common::model::time::WallTime;

impl Dispatcher {
    /// `holds` has those that the flush found.
    pub(super) fn log_holds(&mut self, mut holds: Holds, now: WallTime) {
        holds.add_schedules(&self.state, &self.terms, &self.holds, now);
        for (key, case) in self.state.cases.all().iter().filter(|(_, case)| !case.is_over()) {
            let (id, Some(route)) = (&case.alert.id, self.state.route_of(case)) else { continue };
            let incident = self.state.incidents.get(&case.incident);
            let is_notified = incident.is_some_and(|incident| incident.clock.notified_early.contains(key));
            match self.context.damped.get(id) {
                Some(Damping::Recovered) => holds.add(id, route, HoldCause::FlapRecovery, None),
                Some(Damping::Recurring(until)) if case.is_called && !is_notified => {
                    holds.add(id, route, HoldCause::FlapRecurrence, Some(*until));
                }
                _ if !case.is_called && self.context.lapsed.contains(id) => {
                    holds.add(id, route, HoldCause::ConditionEnded, None);
                }
                _ => {}
            }
        }

        for (_, queued) in self.outbox.waiting().filter(|(_, queued)| queued.reports_firing()) {
            let policy = self.terms.receivers.get(&queued.page.receiver);
            let hold = policy.and_then(|policy| self.outbox.hold(queued, policy, now));
            holds.add_page(queued, hold, &self.holds, now);
        }

        for (subject, hold) in holds.new_since(&self.holds, now) {
            self.trail.hold(subject, hold);
        }
        self.holds = holds;
    }
}
