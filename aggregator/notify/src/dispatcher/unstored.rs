//! Prepares the resolved pages for alerts that were notified from memory. If this process ends before it has stored
//! them, the next leader will not know these alerts, and [`crate::standby`] sends the pages instead.

use super::Dispatcher;
use crate::incidents::{Grouped, RoutedAlert};
use crate::outbox::QueuedPage;
use crate::page::Kind;
use crate::receiver::MESSAGES;
use crate::self_alerts;
use quorate_alerting::Alert;
use quorate_common::model::alert::{AlertState, Ending};
use quorate_common::model::time::WallTime;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Stands for the time at which a prepared page is queued.
pub(crate) const UNDATED: WallTime = WallTime(0);
const WITHDRAWN: &str = "Withdrawn, because the aggregator that sent this alert could not store it and no longer \
                         leads. If the problem remains, the leader reports it as a separate alert.";

impl Dispatcher {
    /// One complete page for each receiver and incident with such alerts.
    pub(crate) fn unstored_resolutions(&self) -> Vec<QueuedPage> {
        let unstored = self.ahead.fired().flat_map(|(id, at_ms)| self.cases_of(id, at_ms));
        let unstored: Vec<Arc<str>> = unstored.chain(self.unwritten_self_alerts()).cloned().collect();
        if unstored.is_empty() {
            return Vec::new();
        }

        let mut ended = self.clone();
        for (number, queued) in self.outbox.waiting().filter(|(_, queued)| queued.reports_firing()) {
            let is_in_flight = self.outbox.in_flight().any(|flying| flying == *number);
            let may_have_arrived = queued.may_have_arrived || is_in_flight;
            ended.abandoned(&QueuedPage { may_have_arrived, ..queued.clone() }, UNDATED);
        }

        let mut pages = Grouped::default();
        for key in &unstored {
            let Some(case) = ended.state.cases.change(key) else { continue };
            if !case.is_over() {
                withdraw(Arc::make_mut(&mut case.alert));
            }
            for (receiver, delivery) in case.told.iter().filter(|(_, delivery)| !delivery.is_past) {
                pages.add(receiver, &delivery.incident, key);
            }
        }

        let queued = pages.drafts(Kind::Resolved, 0).into_iter().map(|draft| ended.write(draft, UNDATED));
        let complete = |queued: QueuedPage| {
            let mut page = ended.page(&queued);
            // The standby does not know the group, and takes it out of the page again for the templates.
            let rest = ended.rest_of_group(&page);
            page.alerts.extend(rest);
            QueuedPage { page, ..queued }
        };
        queued.map(complete).collect()
    }

    /// Self-alerts have no transitions, so they count as unstored while a change to them cannot be written.
    fn unwritten_self_alerts(&self) -> impl Iterator<Item = &Arc<str>> {
        let in_flight = self.flight.iter().flat_map(|batch| &batch.cases).map(|(key, _)| key);
        let unwritten: BTreeSet<_> = match self.is_failing || !self.ahead.is_empty() {
            true => self.state.cases.changed().chain(in_flight).collect(),
            false => BTreeSet::new(),
        };
        let is_self_alert = |case: &RoutedAlert| self_alerts::about(&case.alert).is_some();
        unwritten.into_iter().filter(move |key| self.state.cases.get(key).is_some_and(is_self_alert))
    }

    /// The keys of the routed alerts that one firing created. A rise in severity creates none.
    fn cases_of(&self, id: &str, fired_ms: i64) -> impl Iterator<Item = &Arc<str>> + use<'_> {
        let prefix: Arc<str> = format!("{id}/{fired_ms}/").into();
        let keys = self.state.cases.all().range(prefix.clone()..).map(|(key, _)| key);
        keys.take_while(move |key| key.starts_with(&*prefix))
    }
}

/// Ends an alert without claiming a recovery.
fn withdraw(alert: &mut Alert) {
    alert.state = AlertState::Resolved;
    alert.resolved = Some((UNDATED, Ending::RuleGone));
    alert.annotations.retain(|(name, _)| !MESSAGES.contains(&&**name));
    alert.annotations.insert(0, ("summary".into(), WITHDRAWN.into()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dispatcher::StoredNotifyState;
    use crate::mute::MuteInputs;
    use crate::receiver::Receipt;
    use crate::test_util::{alert, terms};
    use quorate_alerting::{Change, Transition};
    use quorate_common::model::alert::Severity;

    const NOW: WallTime = WallTime(1_000_000_000_000);

    fn fired(node: &str, seq: u64) -> Transition {
        let alert = Arc::new(Alert { severity: Severity::Critical, ..alert(node) });
        Transition { seq, at: NOW, change: Change::Fired, alert }
    }

    fn dispatcher() -> Dispatcher {
        let routing = terms("[[route]]\nname = 'r'\nreceivers = ['a']\ngroup_by = ['alertname']");
        Dispatcher::new(StoredNotifyState::default(), Arc::new(routing), NOW)
    }

    /// Starts the attempts that are due while no write succeeds.
    fn send(dispatcher: &mut Dispatcher) -> Vec<u64> {
        dispatcher.advance(&MuteInputs::default(), NOW);
        dispatcher.take();
        dispatcher.settle(false);
        dispatcher.send(NOW).into_iter().map(|(number, _)| number).collect()
    }

    fn deliver(dispatcher: &mut Dispatcher) {
        send(dispatcher)
            .into_iter()
            .for_each(|number| dispatcher.answer(number, Ok(Receipt::default()), NOW));
    }

    /// The resolved nodes, and the number of alerts that remain in the incident.
    fn resolutions(dispatcher: &Dispatcher) -> Vec<String> {
        let line = |QueuedPage { page, .. }: QueuedPage| {
            let ended = page.alerts.iter().filter(|alert| alert.resolved.is_some());
            let nodes: Vec<&str> = ended.map(|alert| alert.labels.get("node")).collect();
            format!("{} {} {}", page.kind, nodes.join(","), page.remaining)
        };
        dispatcher.unstored_resolutions().into_iter().map(line).collect()
    }

    #[test]
    fn covers_an_alert_from_its_first_attempt_until_it_is_committed() {
        let mut dispatcher = dispatcher();
        dispatcher.process_uncommitted(&[fired("x", 0)]);
        assert_eq!(resolutions(&dispatcher), [""; 0]);
        let attempts = send(&mut dispatcher);
        assert_eq!(resolutions(&dispatcher), ["resolved x 0"]);
        dispatcher.answer(attempts[0], Ok(Receipt::default()), NOW);
        assert_eq!(resolutions(&dispatcher), ["resolved x 0"]);
        dispatcher.process(&[fired("x", 1)]);
        assert_eq!(resolutions(&dispatcher), [""; 0]);
    }

    #[test]
    fn leaves_the_stored_alerts_of_an_incident_open() {
        let mut dispatcher = dispatcher();
        dispatcher.process(&[fired("x", 1)]);
        deliver(&mut dispatcher);
        dispatcher.process_uncommitted(&[fired("y", 0)]);
        deliver(&mut dispatcher);
        assert_eq!(resolutions(&dispatcher), ["resolved y 1"]);
    }

    #[test]
    fn covers_a_self_alert_that_cannot_be_written() {
        let mut dispatcher = dispatcher();
        let labels = quorate_promql::LabelSet::new([
            ("alertname", "ReceiverFailing"),
            ("receiver", "b"),
            ("node", "own"),
        ]);
        let alert = Arc::new(self_alerts::firing("id", labels, Severity::Critical, Vec::new(), NOW));
        dispatcher.state.apply(&Transition { alert, ..fired("x", 0) }, &dispatcher.terms);
        deliver(&mut dispatcher);
        assert_eq!(resolutions(&dispatcher), ["resolved own 0"]);
        dispatcher.take();
        dispatcher.settle(true);
        assert_eq!(resolutions(&dispatcher), [""; 0]);
    }

    #[test]
    fn covers_a_recovery_until_it_is_delivered() {
        let (mut dispatcher, fired) = (dispatcher(), fired("x", 0));
        let (state, resolved) = (AlertState::Resolved, Some((NOW, Ending::Recovered)));
        let alert = Arc::new(Alert { state, resolved, ..(*fired.alert).clone() });
        let transitions = [fired, Transition { seq: 0, at: NOW, change: Change::Resolved, alert }];
        dispatcher.process_uncommitted(&transitions[..1]);
        deliver(&mut dispatcher);
        dispatcher.process_uncommitted(&transitions);
        let attempts = send(&mut dispatcher);
        assert_eq!(dispatcher.unstored_resolutions()[0].page.alerts[0].resolved, resolved);
        dispatcher.answer(attempts[0], Ok(Receipt::default()), NOW);
        assert_eq!(resolutions(&dispatcher), [""; 0]);
    }
}
