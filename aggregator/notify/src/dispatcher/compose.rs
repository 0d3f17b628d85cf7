//! Turns drafts into queued pages, and completes those pages when they are sent.
//!
//! A queued page holds what changed. Anything that depends on the receiver's state is added at send time: only then is
//! it known which earlier pages arrived, and which receiver gets this one after a fallback.

use super::Dispatcher;
use crate::delivery_log::DeliveryEvent;
use crate::incidents::{DeliveryState, Draft, Grouped, RoutedAlert, digest};
use crate::outbox::{LISTED_MAX, QueuedPage};
use crate::page::{Kind, Page};
use crate::receiver::pagerduty::Keys;
use crate::receiver::template::group::append;
use crate::routing::Protocol;
use quorate_alerting::Alert;
use quorate_common::model::alert::{AlertState, Ending};
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A case that a receiver was notified of, with its key and delivery record.
type Delivery<'a> = (&'a Arc<str>, &'a RoutedAlert, &'a DeliveryState);

/// By case and receiver, the incident that a queued page names.
type QueuedIncidents<'a> = BTreeMap<&'a Arc<str>, BTreeMap<&'a Arc<str>, &'a Arc<str>>>;

impl Dispatcher {
    /// Adjusts drafts for receivers whose first notification of an alert is still in the outbox, and so is not in the
    /// delivery records. They are notified of a rise too, under the incident that they will know the alert by.
    pub(super) fn readdress(&self, drafts: Vec<Draft>) -> Vec<Draft> {
        let is_repeated =
            |draft: &Draft| matches!(draft.kind, Kind::Firing | Kind::Escalation) && draft.count != 0;
        let (repeated, mut drafts): (Vec<Draft>, Vec<Draft>) = drafts.into_iter().partition(is_repeated);
        if repeated.is_empty() {
            return drafts;
        }

        // For each kind and count, the incident of each receiver and case.
        let mut addressed: BTreeMap<(Kind, i64), BTreeMap<_, &Arc<str>>> = BTreeMap::new();
        let pending = self.first_notifications();
        for draft in &repeated {
            let incidents = addressed.entry((draft.kind, draft.count)).or_default();
            for key in &draft.cases {
                incidents.entry((&draft.receiver, key)).or_insert(&draft.incident);
                for (&receiver, &incident) in pending.get(key).into_iter().flatten() {
                    if draft.kind == Kind::Firing || *receiver == draft.receiver {
                        incidents.insert((receiver, key), incident);
                    }
                }
            }
        }

        for ((kind, count), incidents) in addressed {
            let mut pages = Grouped::default();
            for ((receiver, key), incident) in incidents {
                pages.add(receiver, incident, key);
            }
            drafts.extend(pages.drafts(kind, count));
        }
        drafts
    }

    /// The queued notifications of cases that their receivers do not know yet.
    pub(super) fn first_notifications(&self) -> QueuedIncidents<'_> {
        let mut pending = QueuedIncidents::new();
        for (_, queued) in self.outbox.waiting().filter(|(_, queued)| queued.reports_firing()) {
            let Page { receiver, incident, .. } = &queued.page;
            for key in &queued.cases {
                if self.state.cases.get(key).is_some_and(|case| !case.told.contains_key(receiver)) {
                    pending.entry(key).or_default().entry(receiver).or_insert(incident);
                }
            }
        }
        pending
    }

    pub(super) fn write(&self, draft: Draft, now: WallTime) -> QueuedPage {
        let rows: Vec<&RoutedAlert> =
            draft.cases.iter().filter_map(|key| self.state.cases.get(key)).collect();
        let key = page_key(&draft, &rows);

        let Draft { kind, receiver, incident, cases, count } = draft;
        let group = self.state.incidents.get(&incident).map(|incident| incident.group.clone());
        let page = Page {
            key,
            kind,
            at: now,
            group: group.unwrap_or_default(),
            alerts: rows.iter().take(LISTED_MAX).map(|case| case.alert.clone()).collect(),
            folded: saturated(cases.len().saturating_sub(LISTED_MAX)),
            step: if kind == Kind::Escalation { u32::try_from(count).unwrap_or_default() } else { 0 },
            is_durable: true,
            receiver,
            instead_of: None,
            incident,
            remaining: 0,
            unattended: 0,
            thread: None,
            is_possible_duplicate: false,
        };
        QueuedPage::new(page, cases)
    }

    /// Drops the resolved pages for receivers with `send_resolved = false`, and ends their alerts as a delivery would.
    /// Doing so in the outbox also covers pages that moved to a fallback.
    pub(super) fn drop_unwanted_resolved(&mut self, now: WallTime) {
        let unwanted = self.outbox.waiting().filter(|(number, queued)| {
            queued.page.kind == Kind::Resolved
                && !self.terms.sends_resolved(&queued.page.receiver)
                && !self.outbox.in_flight().any(|flying| flying == **number)
        });
        for number in unwanted.map(|(number, _)| *number).collect::<Vec<_>>() {
            let Some(queued) = self.outbox.letters.remove(&number) else { continue };
            self.trail.page(&queued, (DeliveryEvent::Dropped, "`send_resolved` is false"), now);
            self.give_up_resolution(&queued, now);
        }
    }

    /// Completes a queued page with the current state.
    pub(super) fn page(&self, queued: &QueuedPage) -> Page {
        let known = self.deliveries(&queued.page);
        let open = known.iter().filter(|(_, case, delivery)| !case.is_over() && !delivery.is_ended);
        let mut page = Page {
            remaining: saturated(open.clone().count()),
            unattended: saturated(open.clone().filter(|(_, case, _)| !case.is_acked()).count()),
            thread: known.iter().find_map(|(_, _, delivery)| delivery.thread.clone()),
            is_possible_duplicate: queued.may_have_arrived,
            is_durable: queued.is_kept,
            ..queued.page.clone()
        };

        let listed: BTreeSet<&Arc<str>> = queued.cases.iter().collect();
        let others = open.filter(|(key, ..)| !listed.contains(key));
        let others: Vec<Arc<Alert>> = others.map(|(_, case, _)| case.alert.clone()).collect();
        let is_update =
            page.kind == Kind::Firing && queued.cases.iter().any(|key| self.state.is_in_outage(key));
        match self.terms.protocol(&page.receiver) {
            Protocol::Message if is_update => append(&mut page, others),
            Protocol::Message => {}
            Protocol::Webhook => {
                append(&mut page, others);
                page.alerts.sort_by(|one, other| one.labels.cmp(&other.labels));
            }
            Protocol::PagerDuty => {
                // An alert that has outlasted its root rings as if it were alone.
                let is_alone =
                    page.kind == Kind::Firing && queued.cases.iter().any(|key| self.state.is_survivor(key));
                let rest = if is_alone { None } else { others.iter().map(|alert| alert.severity).max() };
                page.thread = Keys::plan(stored_keys(&known, &page), &page, rest).encode();
                append(&mut page, others);
            }
            Protocol::Alertmanager => {
                page.thread = None;
                page.alerts.splice(..0, self.superseded(queued));
            }
        }

        if queued.reports_firing() {
            self.state.lead_first(&page.incident, &mut page.alerts);
        }
        page
    }

    /// The other unresolved alerts of a page's incident, if only its receiver's templates get them.
    pub(crate) fn rest_of_group(&self, page: &Page) -> Vec<Arc<Alert>> {
        let is_wanted = self.terms.protocol(&page.receiver) == Protocol::Message
            && self.terms.templates.has(&page.receiver);
        // A page with unlisted alerts is full, and they would be counted twice.
        if !is_wanted || page.folded > 0 {
            return Vec::new();
        }
        let listed: BTreeSet<&Arc<str>> = page.alerts.iter().map(|alert| &alert.id).collect();
        let known = self.deliveries(page).into_iter();
        let open = known.filter(|(_, case, delivery)| !case.is_over() && !delivery.is_ended);
        open.map(|(_, case, _)| case.alert.clone()).filter(|alert| !listed.contains(&alert.id)).collect()
    }

    /// The cases that the page's receiver knows under the page's incident.
    fn deliveries(&self, page: &Page) -> Vec<Delivery<'_>> {
        let cases = self.state.cases.all().iter();
        let known = cases.filter_map(|(key, case)| Some((key, case, case.told.get(&page.receiver)?)));
        known.filter(|(_, _, delivery)| delivery.incident == page.incident).collect()
    }

    /// The page's alerts under the labels that they had before a rise, as resolved. To an Alertmanager they are
    /// different alerts, which would keep firing there.
    fn superseded(&self, queued: &QueuedPage) -> Vec<Arc<Alert>> {
        let mut ended = Vec::new();
        for (key, alert) in queued.cases.iter().zip(&queued.page.alerts) {
            let delivery = self.state.cases.get(key).and_then(|case| case.told.get(&queued.page.receiver));
            for labels in
                delivery.into_iter().flat_map(DeliveryState::superseded).filter(|old| *old != alert.labels)
            {
                let state = AlertState::Resolved;
                let resolved = Some((queued.page.at, Ending::RuleGone));
                ended.push(Arc::new(Alert { labels, state, resolved, ..(**alert).clone() }));
            }
        }
        ended
    }

    /// Records what a receiver holds after a page that arrived, or may have. `thread` is from its receipt.
    pub(super) fn record_receiver_state(&mut self, queued: &QueuedPage, thread: Option<&Arc<str>>) {
        let receiver = &queued.page.receiver;
        match self.terms.protocol(receiver) {
            Protocol::Message | Protocol::Webhook => {}
            Protocol::PagerDuty if thread.is_none() => {}
            Protocol::PagerDuty => {
                let stale = self.deliveries(&queued.page).into_iter();
                let stale = stale.filter(|(_, _, delivery)| delivery.thread.as_ref() != thread);
                for key in stale.map(|(key, ..)| key.clone()).collect::<Vec<_>>() {
                    let delivery = self.state.cases.change(&key).and_then(|case| case.told.get_mut(receiver));
                    if let Some(delivery) = delivery {
                        delivery.thread = thread.cloned();
                    }
                }
            }
            // The severity may have risen while the page was queued.
            Protocol::Alertmanager => {
                for (key, sent) in queued.cases.iter().zip(&queued.page.alerts) {
                    if self.state.cases.get(key).is_some_and(|case| case.alert.labels != sent.labels) {
                        let delivery =
                            self.state.cases.change(key).and_then(|case| case.told.get_mut(receiver));
                        if let Some(delivery) = delivery {
                            delivery.supersede(&sent.labels);
                        }
                    }
                }
            }
        }
    }
}

/// A key that is the same whenever this notification is drafted, and differs from that of any other.
fn page_key(draft: &Draft, cases: &[&RoutedAlert]) -> Arc<str> {
    let count = draft.count.to_string();
    let mut texts = vec![draft.kind.as_str(), &*draft.receiver, &*draft.incident, &*count];
    texts.extend(draft.cases.iter().map(|key| &**key));

    if draft.kind == Kind::Resolved {
        let deliveries = cases.iter().filter_map(|case| case.told.get(&draft.receiver));
        texts.extend(deliveries.map(|delivery| &*delivery.page));
    }

    // A case that moved to another incident counts its reminders from one again, and may rise more than once.
    let is_rise = draft.kind == Kind::Firing && draft.count != 0;
    for case in cases.iter().filter(|case| is_rise || case.incident != draft.incident) {
        texts.extend([&*case.incident, case.alert.severity.as_str()]);
    }
    digest(texts)
}

/// What PagerDuty holds of an incident; `None` if it holds nothing.
fn stored_keys(known: &[Delivery<'_>], page: &Page) -> Option<Keys> {
    let mut live = known.iter().filter(|(_, _, delivery)| !delivery.is_past);
    let stored = live.clone().find_map(|(_, _, delivery)| Keys::decode(delivery.thread.as_deref()));
    // Older releases stored no keys, and used that of the incident.
    stored.or_else(|| {
        let severity = live.clone().map(|(_, case, _)| case.alert.severity).max()?;
        Some(Keys::new(&page.incident, severity, live.any(|(_, _, delivery)| delivery.acked.is_some())))
    })
}

fn saturated(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
