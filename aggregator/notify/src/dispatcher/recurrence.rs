//! Corrects a resolution that reaches a receiver after a later firing of its alert.
//!
//! Priorities, retries and fallbacks reorder the pages of different incidents. Waiting for the resolution could delay a
//! critical page, so the alert's current state is repeated after it instead.

use super::Dispatcher;
use crate::incidents::{Grouped, RoutedAlert, digest};
use crate::outbox::QueuedPage;
use crate::page::Kind;
use quorate_alerting::Alert;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Resolved alerts, by rule and [`identity`].
type Ended<'a> = BTreeMap<&'a str, BTreeMap<LabelSet, Vec<&'a Alert>>>;

impl Dispatcher {
    /// Takes a page that arrived, or may have. If it is a resolution, repeats each alert in it that its receiver knows
    /// to have fired again.
    pub(super) fn correct_late_resolution(&mut self, arrived: &QueuedPage, now: WallTime) {
        if arrived.page.kind != Kind::Resolved {
            return;
        }

        let receiver = &arrived.page.receiver;
        let ended = self.ended_by(arrived);
        let coming = self.unsent_states(receiver);
        let mut corrections: BTreeMap<Kind, Grouped> = BTreeMap::new();
        for (key, case) in self.state.cases.all() {
            let Some(delivery) = case.told.get(receiver) else { continue };
            if case.is_over() || !has_recurred(&case.alert, &ended) {
                continue;
            }

            // A rise and the end of a mute send their own pages.
            let kind = repetition(case);
            if case.has_risen() || self.state.muted.contains_key(key) || coming.contains(&(key, kind)) {
                continue;
            }
            corrections.entry(kind).or_default().add(receiver, &delivery.incident, key);
        }

        for draft in corrections.into_iter().flat_map(|(kind, pages)| pages.drafts(kind, 0)) {
            let mut correction = self.write(draft, now);
            // Each late resolution needs its own correction.
            correction.page.key = digest([&*correction.page.key, &*arrived.page.key]);
            self.add(correction);
        }
    }

    fn ended_by(&self, resolution: &QueuedPage) -> Ended<'_> {
        let mut ended = Ended::new();
        for case in resolution.cases.iter().filter_map(|key| self.state.cases.get(key)) {
            let alert = &*case.alert;
            ended.entry(&alert.rule).or_default().entry(identity(alert)).or_default().push(alert);
        }
        ended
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
