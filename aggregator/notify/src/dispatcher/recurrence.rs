//! Corrects a resolution that reaches a receiver after a later firing of its alert.
//!
//! Priorities, retries and fallbacks reorder the pages of different incidents. Waiting for the resolution could delay a
//! critical page, so the alert's current state is repeated after it instead.

use super::Dispatcher;
use crate::incidents::{Grouped, RoutedAlert, digest};
use crate::outbox::{Folding, QueuedPage};
use crate::page::Kind;
use crate::routing::Protocol;
use quorate_alerting::Alert;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Resolved alerts, by rule and [`identity`].
type Ended<'a> = BTreeMap<&'a str, BTreeMap<LabelSet, Vec<&'a Alert>>>;

impl Dispatcher {
    /// Takes a page that arrived, or may have. If it is a resolution, repeats each alert in it that its receiver may
    /// know to have fired again. A mute holds back neither the resolution nor its correction.
    pub(super) fn correct_late_resolution(&mut self, arrived: &QueuedPage, now: WallTime) {
        let receiver = &arrived.page.receiver;
        // PagerDuty resolves only the keys of one incident, whose pages stay in order.
        if arrived.page.kind != Kind::Resolved || self.terms.protocol(receiver) == Protocol::PagerDuty {
            return;
        }

        let recurrences = self.recurrences(arrived);
        if recurrences.is_empty() {
            return;
        }

        let coming = self.unsent_states(receiver);
        let pending = self.first_notifications();
        let mut corrections: BTreeMap<Kind, Grouped> = BTreeMap::new();
        for (key, case) in recurrences {
            let incident = match case.told.get(receiver) {
                Some(delivery) => Some(&delivery.incident),
                // The acknowledgement follows the first notification in any case.
                None if case.is_acked() => None,
                None => pending.get(key).and_then(|incidents| incidents.get(receiver).copied()),
            };
            let Some(incident) = incident else { continue };

            let kind = repetition(case);
            if !coming.contains(&(key, kind)) {
                corrections.entry(kind).or_default().add(receiver, incident, key);
            }
        }

        for draft in corrections.into_iter().flat_map(|(kind, pages)| pages.drafts(kind, 0)) {
            let mut correction = self.write(draft, now);
            // Each late resolution needs its own correction.
            correction.page.key = digest([&*correction.page.key, &*arrived.page.key]);
            // Folded into another incident, it could overtake the first notification.
            self.enqueue(correction, Folding::WithinIncident);
        }
    }

    /// The unresolved cases that are later firings of the alerts in a resolution.
    fn recurrences(&self, resolution: &QueuedPage) -> Vec<(&Arc<str>, &RoutedAlert)> {
        let mut ended = Ended::new();
        for case in resolution.cases.iter().filter_map(|key| self.state.cases.get(key)) {
            let alert = &*case.alert;
            ended.entry(&alert.rule).or_default().entry(identity(alert)).or_default().push(alert);
        }

        let unresolved = self.state.cases.all().iter().filter(|(_, case)| !case.is_over());
        unresolved.filter(|(_, case)| has_recurred(&case.alert, &ended)).collect()
    }

    /// The cases of the pages that cannot have reached this receiver yet, each with the [`repetition`] that its page
    /// makes needless.
    fn unsent_states(&self, receiver: &Arc<str>) -> BTreeSet<(&Arc<str>, Kind)> {
        let mut states = BTreeSet::new();
        for (_, queued) in self.outbox.waiting() {
            if queued.page.receiver == *receiver && !queued.may_have_arrived {
                let kind = if queued.reports_firing() { Kind::Reminder } else { queued.page.kind };
                states.extend(queued.cases.iter().map(|key| (key, kind)));
            }
        }
        states
    }
}

/// The kind of page that repeats the state of an unresolved alert.
fn repetition(case: &RoutedAlert) -> Kind {
    if case.is_acked() { Kind::Acknowledged } else { Kind::Reminder }
}

/// The labels that all firings of an alert have in common.
fn identity(alert: &Alert) -> LabelSet {
    alert.labels.without("severity")
}

/// Whether the alert is a later firing of an ended one. Two alerts that were open together are not.
fn has_recurred(alert: &Alert, ended: &Ended<'_>) -> bool {
    let Some(earlier) = ended.get(&*alert.rule).and_then(|alerts| alerts.get(&identity(alert))) else {
        return false;
    };
    earlier.iter().any(|earlier| alert.id == earlier.id || alert.fired >= earlier.resolved.map(|(at, _)| at))
}
