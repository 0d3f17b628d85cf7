//! The dispatcher: incidents, outbox and persistence as one state machine without I/O, driven by its task or by tests.
//!
//! ```text
//!   hear ─► advance ─► take ═══ disk ═══► settle ─► send ═══ receiver ═══► answer ─► advance …
//! ```
//!
//! The sequence number of the last processed transition is written in the same batch as the pages that it produced. A
//! page is sent once it is on disk. If the write fails or takes over two seconds, the page is sent from memory and
//! marked as not durable. Transitions that were not committed in time are processed from memory, and nothing is written
//! until they have sequence numbers.

mod compose;
mod context;
mod heartbeat;
mod holds;
mod recurrence;
mod settings;
mod unstored;

pub(crate) use unstored::UNDATED;

use crate::canary::Canaries;
use crate::delivery_log::{DeliveryEvent, DeliveryLog};
use crate::dirty_map::{Changes, DirtyMap};
use crate::escalation::Escalations;
use crate::hold::Holds;
use crate::incidents::{
    AlertContext, CatchUp, DeliveryState, Incident, Incidents, Policy, Removals, RoutedAlert,
};
use crate::mute::MuteInputs;
use crate::outbox::{FailureOutcome, Folding, Outbox, QueuedPage};
use crate::page::{Kind, Page};
use crate::receiver::{Class, DeliveryError, Receipt};
use crate::routing::{Protocol, RoutingConfig};
use crate::self_alerts;
use crate::self_check::Verdict;
use crate::uncommitted::Uncommitted;
use quorate_alerting::escalation::Escalation;
use quorate_alerting::{Change, Transition};
use quorate_common::model::time::WallTime;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The changes that are written in one transaction.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Batch {
    /// Sequence number of the last transition that the batch reflects.
    pub seq: u64,
    /// Changed incidents.
    pub incidents: Changes<Arc<str>, Incident>,
    /// Changed routed alerts.
    pub cases: Changes<Arc<str>, RoutedAlert>,
    /// Changed outbox entries.
    pub letters: Changes<u64, QueuedPage>,
    /// New delivery log entries.
    pub trail: DeliveryLog,
    /// New escalations, for the alert history.
    pub escalations: Vec<Escalation>,
}

/// The dispatcher's state as loaded from disk.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StoredNotifyState {
    /// Sequence number of the last processed transition.
    pub seq: u64,
    /// Incidents by key.
    pub incidents: Vec<(Arc<str>, Incident)>,
    /// Routed alerts by key.
    pub cases: Vec<(Arc<str>, RoutedAlert)>,
    /// Queued pages by number.
    pub letters: Vec<(u64, QueuedPage)>,
}

/// All notification state.
#[derive(Clone, Debug, Default)]
pub struct Dispatcher {
    terms: Arc<RoutingConfig>,
    state: Incidents,
    outbox: Outbox,
    escalations: Escalations,
    seq: u64,
    /// `seq` has not been written yet.
    is_marked: bool,
    ahead: Uncommitted,
    trail: DeliveryLog,
    flight: Option<Arc<Batch>>,
    /// The last batch failed to write.
    is_failing: bool,
    canaries: Canaries,
    /// The receivers that were failing in the previous run, until this run knows their state.
    failed_before: Vec<Arc<str>>,
    /// Rule evaluation is stalled, so canaries are withheld.
    pub is_blind: bool,
    self_check: Verdict,
    context: AlertContext,
    /// The holds after the last flush.
    holds: Holds,
    catch_up: CatchUp,
    removals: Removals,
}

impl Dispatcher {
    /// Resumes from stored state.
    pub fn new(kept: StoredNotifyState, terms: Arc<RoutingConfig>, now: WallTime) -> Dispatcher {
        let incidents = DirtyMap::read(kept.incidents);
        let cases = DirtyMap::read(kept.cases);
        let state = Incidents { incidents, cases, ..Incidents::default() };
        let outbox = Outbox::read(kept.letters);
        let failed_before = self_alerts::failing_receivers(&state);
        let mut pager = Dispatcher { state, outbox, failed_before, seq: kept.seq, ..Dispatcher::default() };
        pager.set_terms(terms, now);
        pager
    }

    /// Sequence number of the last processed transition.
    pub fn seq(&self) -> u64 {
        self.seq
    }

    /// The incidents and the outbox, for status reports.
    pub fn parts(&self) -> (&Incidents, &Outbox) {
        (&self.state, &self.outbox)
    }

    /// The routing config in effect.
    pub(crate) fn terms(&self) -> &RoutingConfig {
        &self.terms
    }

    /// Recent escalations, for status reports.
    pub fn escalations(&self) -> &Escalations {
        &self.escalations
    }

    /// Processes committed transitions, in order.
    pub fn process(&mut self, transitions: &[Transition]) {
        for transition in transitions {
            if transition.seq <= self.seq {
                continue;
            }
            self.seq = transition.seq;
            self.is_marked = true;
            if !self.ahead.settle(transition) {
                self.follow(transition);
            }
        }
    }

    #[doc(hidden)]
    pub fn hear(&mut self, transitions: &[Transition]) {
        self.process(transitions)
    }

    /// Processes the later transitions that were not committed in time. Pass all of them, in order.
    pub fn process_uncommitted(&mut self, transitions: &[Transition]) {
        for transition in self.ahead.track(transitions) {
            self.follow(transition);
        }
    }

    #[doc(hidden)]
    pub fn hear_unkept(&mut self, transitions: &[Transition]) {
        self.process_uncommitted(transitions)
    }

    fn follow(&mut self, transition: &Transition) {
        self.state.apply(transition, &self.terms);
        if transition.change == Change::Fired {
            self.holds.forget(&transition.alert.id);
            self.trail.route_with(&transition.alert.id, &self.state, &self.terms, transition.at);
        }
    }

    /// Queues the pages that are due.
    pub fn advance(&mut self, quiet: &MuteInputs, now: WallTime) {
        self.apply_self_alerts(now);
        self.pass_on(now);
        self.drop_obsolete(now);

        let terms = self.terms.clone();
        let waiting = self.outbox.cases();
        self.context.queued = self.outbox.receivers_by_case();
        let mut holds = Holds::default();
        let policy = Policy { terms: &terms, quiet, removals: &mut self.removals };
        let mut drafts = self.state.plan_with(policy, &waiting, &self.context, &mut holds, now);
        drafts.extend(self.state.follow_up(&terms, &drafts, &self.context, now));
        self.trail.mute(&self.state.muted, now);
        self.escalations.note(&drafts, (&self.state, &terms), now);

        for draft in self.readdress(drafts) {
            let queued = self.write(draft, now);
            self.add(queued);
        }
        self.queue_missing(now);
        self.drop_unwanted_resolved(now);

        self.state.forget(&waiting);
        self.log_holds(holds, now);
        self.sing(now);
    }

    /// Raises and resolves the alerts about the dispatcher's own receivers.
    fn apply_self_alerts(&mut self, now: WallTime) {
        let silent = self.canaries.silent();
        for transition in self_alerts::due((&self.state, &self.terms), (self.outbox.queues(), &silent), now) {
            let transition = self.with_self_check_reasons(transition);
            self.state.apply(&transition, &self.terms);
        }
    }

    fn add(&mut self, queued: QueuedPage) {
        // PagerDuty treats one key as one problem, so another incident folded under it would never ring.
        let is_keyed = self.terms.protocol(&queued.page.receiver) == Protocol::PagerDuty;
        let folding = if is_keyed { Folding::WithinIncident } else { Folding::AcrossIncidents };
        self.enqueue(queued, folding);
    }

    fn enqueue(&mut self, queued: QueuedPage, folding: Folding) {
        let most = self.terms.receivers.get(&queued.page.receiver).map(|one| one.pages_per_minute_max);
        let page = self.outbox.enqueue(queued.clone(), most.unwrap_or(usize::MAX), folding);
        self.trail.record_queued(&queued, &page);
    }

    /// Drops obsolete pages that cannot have been delivered.
    fn drop_obsolete(&mut self, now: WallTime) {
        let in_flight: BTreeSet<u64> = self.outbox.in_flight().collect();
        let mut obsolete = Vec::new();
        for (number, queued) in self.outbox.waiting() {
            let is_unseen = queued.attempts == 0 && !queued.may_have_arrived && !in_flight.contains(number);
            if is_unseen && self.is_obsolete(queued) {
                obsolete.push(*number);
            }
        }

        for queued in obsolete.iter().filter_map(|number| self.outbox.letters.remove(number)) {
            self.trail.page(&queued, (DeliveryEvent::Dropped, ""), now);
        }
    }

    /// Whether a page asks for attention that none of its alerts still needs.
    fn is_obsolete(&self, queued: &QueuedPage) -> bool {
        let mut cases = queued.cases.iter().filter_map(|key| self.state.cases.get(key));
        match queued.page.kind {
            Kind::Reminder => cases.all(|case| case.is_over() || case.is_acked()),
            Kind::Escalation | Kind::Acknowledged => cases.all(RoutedAlert::is_over),
            Kind::Firing | Kind::Resolved | Kind::Test => false,
        }
    }

    /// The pages to send now, with their numbers. The caller must report the outcome of each.
    pub fn send(&mut self, now: WallTime) -> Vec<(u64, Page)> {
        // An escalation is held while its alerts are acknowledged, and released if the acknowledgement ends.
        let is_held = |queued: &QueuedPage| {
            let mut cases = queued.cases.iter().filter_map(|key| self.state.cases.get(key));
            queued.page.kind == Kind::Escalation && cases.all(RoutedAlert::is_acked)
        };

        // Uncommitted transitions have already waited for the disk.
        let is_failing = self.is_failing || !self.ahead.is_empty();
        let next = self.outbox.next(&self.terms.receivers, (is_failing, &is_held), now);
        for number in &next {
            self.outbox.leave(*number, now);
        }

        next.into_iter()
            .filter_map(|number| Some((number, self.page(self.outbox.letters.get(&number)?))))
            .collect()
    }

    /// Records the outcome of a delivery attempt.
    pub fn answer(&mut self, number: u64, answer: Result<Receipt, DeliveryError>, now: WallTime) {
        match answer {
            Ok(receipt) => self.accepted(number, receipt, now),
            Err(refused) => self.refused(number, &refused, now),
        }
    }

    fn accepted(&mut self, number: u64, receipt: Receipt, now: WallTime) {
        let Some(queued) = self.outbox.taken(number) else { return };
        if queued.page.kind == Kind::Test {
            self.canaries.taken(&queued.page.receiver);
        }

        self.trail.page(&queued, (DeliveryEvent::Sent, ""), now);
        self.arrived(&queued, receipt.thread);
        if queued.reports_firing() {
            self.state.record_last_page(&queued.cases, &queued.page.receiver, &queued.page.key);
        }
        self.correct_late_resolution(&queued, now);
    }

    fn arrived(&mut self, queued: &QueuedPage, thread: Option<Arc<str>>) {
        let Page { key, receiver, incident, instead_of, .. } = &queued.page;
        if queued.reports_firing() {
            let page = key.clone();
            let incident = incident.clone();
            let delivery = DeliveryState {
                page,
                incident,
                thread: thread.clone(),
                acked: None,
                is_ended: false,
                is_past: false,
            };
            self.state.reached(&queued.cases, receiver, &delivery);
        } else if queued.page.kind == Kind::Resolved {
            self.state.ended(&queued.cases, instead_of.as_ref().unwrap_or(receiver));
        }

        self.record_receiver_state(queued, thread.as_ref());
    }

    /// A page that was given up or moved to the fallback may still have arrived. Its receiver must then get the
    /// resolved notification, for every key that the page may have opened.
    fn abandoned(&mut self, queued: &QueuedPage, now: WallTime) {
        if !queued.may_have_arrived {
            return;
        }
        let is_keyed = self.terms.protocol(&queued.page.receiver) == Protocol::PagerDuty;
        let thread = if is_keyed { self.page(queued).thread } else { None };
        if queued.reports_firing() {
            self.arrived(queued, thread);
        } else {
            self.record_receiver_state(queued, thread.as_ref());
        }
        self.correct_late_resolution(queued, now);
    }

    /// Ends the alerts of a resolution that is not sent again, as its delivery would.
    fn give_up_resolution(&mut self, queued: &QueuedPage, now: WallTime) {
        self.arrived(queued, None);
        if queued.may_have_arrived {
            self.correct_late_resolution(queued, now);
        }
    }

    fn refused(&mut self, number: u64, refused: &DeliveryError, now: WallTime) {
        let fallback = self.fallback(number);
        let queued = self.outbox.letters.get(&number).cloned();
        let fate = self.outbox.refused(number, refused, fallback.as_ref(), now);
        if let Some((queued, fate)) = queued.zip(fate.as_ref()) {
            self.trail.page(&queued, (fate.event(), refused.text.as_str()), now);
        }

        if let Some(FailureOutcome::Dead(queued)) = &fate
            && queued.page.kind == Kind::Firing
        {
            self.state.record_last_page(&queued.cases, &queued.page.receiver, &queued.page.key);
        }

        match fate {
            Some(FailureOutcome::Dead(queued)) if queued.page.kind == Kind::Resolved => {
                self.give_up_resolution(&queued, now)
            }
            Some(FailureOutcome::Moved(queued) | FailureOutcome::Dead(queued)) => {
                self.abandoned(&queued, now)
            }
            Some(FailureOutcome::Waits) | None => {}
        }
    }

    /// Moves pages to the fallback if their receiver asked for a long backoff.
    fn pass_on(&mut self, now: WallTime) {
        for number in self.outbox.stranded(now) {
            let Some(fallback) = self.fallback(number) else { continue };
            let Some(queued) = self.outbox.pass_on(number, &fallback, now) else { continue };
            let queue = self.outbox.queues().get(&queued.page.receiver);
            let error = queue.map(|queue| queue.error.clone()).unwrap_or_default();
            self.trail.page(&queued, (DeliveryEvent::Moved, &error), now);
            self.abandoned(&queued, now);
        }
    }

    /// The fallback receiver for a page, unless the page is a self-alert about that receiver.
    fn fallback(&self, number: u64) -> Option<Arc<str>> {
        let page = &self.outbox.letters.get(&number)?.page;
        let fallback = self.terms.receivers.get(&page.receiver)?.fallback.clone()?;
        let is_avoided = page.alerts.iter().any(|alert| self_alerts::avoided(alert) == Some(&*fallback));
        (!is_avoided && page.kind != Kind::Test).then_some(fallback)
    }

    /// Takes the unwritten changes. Returns `None` while a batch is in flight or transitions are uncommitted.
    pub fn take(&mut self) -> Option<Arc<Batch>> {
        let is_written = !self.is_marked
            && self.state.incidents.are_kept()
            && self.state.cases.are_kept()
            && self.outbox.letters.are_kept()
            && self.trail.is_empty();
        if is_written || self.flight.is_some() || !self.ahead.is_empty() {
            return None;
        }

        self.is_marked = false;
        let batch = Arc::new(Batch {
            seq: self.seq,
            incidents: self.state.incidents.take(),
            cases: self.state.cases.take(),
            letters: self.outbox.letters.take(),
            trail: self.trail.take(),
            escalations: self.escalations.take(),
        });
        self.flight = Some(batch.clone());
        Some(batch)
    }

    /// Records whether the batch was written.
    pub fn settle(&mut self, is_written: bool) {
        let Some(batch) = self.flight.take() else { return };
        self.is_failing = !is_written;
        if is_written {
            self.outbox.kept(batch.letters.iter().map(|(number, _)| number));
            return;
        }
        self.is_marked = true;
        self.state.incidents.again(&batch.incidents);
        self.state.cases.again(&batch.cases);
        self.outbox.letters.again(&batch.letters);
        self.trail.again(&batch.trail);
        self.escalations.again(&batch.escalations);
    }
}

/// The error for a page whose receiver was removed from the config.
pub fn undefined(receiver: &str) -> DeliveryError {
    DeliveryError {
        class: Class::Permanent,
        may_have_arrived: false,
        text: format!("receiver `{receiver}` was removed from the config").into(),
    }
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod simulation;
