//! Adds pages to the outbox, and folds them together when a receiver has more waiting than its rate limit allows.

use super::{LISTED_MAX, Outbox, Queue, QueuedPage};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Which pages may be folded together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Folding {
    /// Only those of one incident.
    WithinIncident,
    /// Also those of different incidents, if they say that alerts fire.
    AcrossIncidents,
}

impl QueuedPage {
    /// Takes over the alerts of a newer page. A case that is in both is listed once, in its newer state.
    fn fold(&mut self, other: QueuedPage) {
        self.is_kept = false;
        let newer: BTreeSet<&Arc<str>> = other.cases.iter().collect();

        // The listed alerts are those of the first cases, in the same order.
        let mut cases = self.cases.iter();
        self.page.alerts.retain(|_| cases.next().is_none_or(|case| !newer.contains(case)));
        self.cases.retain(|case| !newer.contains(case));

        if self.page.alerts.len() == self.cases.len() {
            self.page.alerts.extend(other.page.alerts);
            self.page.alerts.truncate(LISTED_MAX);
        }

        self.cases.extend(other.cases);
        let unlisted = self.cases.len().saturating_sub(self.page.alerts.len());
        self.page.folded = u32::try_from(unlisted).unwrap_or(u32::MAX);

        if self.page.group != other.page.group {
            self.page.group = self.page.group.keep(&[]);
        }
    }
}

impl Outbox {
    /// Adds a page, or folds it into another if the receiver's rate limit requires it. Returns the key of the resulting
    /// page.
    pub fn add(&mut self, queued: QueuedPage, pages_per_minute_max: usize) -> Arc<str> {
        self.enqueue(queued, pages_per_minute_max, Folding::AcrossIncidents)
    }

    /// [`Outbox::add`] with a choice of what may be folded.
    pub(crate) fn enqueue(&mut self, queued: QueuedPage, most: usize, folding: Folding) -> Arc<str> {
        self.queue(&queued.page.receiver);
        let target = self.fold_target(&queued, most, folding);
        if let Some(other) = target.and_then(|number| self.letters.change(&number)) {
            other.fold(queued);
            return other.page.key.clone();
        }
        let number = self.letters.all().last_key_value().map_or(1, |(last, _)| last + 1);
        let key = queued.page.key.clone();
        self.letters.put(number, queued);
        key
    }

    /// The newest waiting page that this one can be folded into, if the receiver has no room for another.
    fn fold_target(&self, queued: &QueuedPage, most: usize, folding: Folding) -> Option<u64> {
        let receiver = &queued.page.receiver;
        let now = queued.page.at;
        let queue: &Queue = self.queues.get(receiver)?;
        let waiting: Vec<_> = self.waiting().filter(|(_, other)| other.page.receiver == *receiver).collect();
        if waiting.len() < queue.room(most, now).max(1) {
            return None;
        }

        // A critical alert would be lost to view among another cluster's storm, so clusters are kept apart for as long
        // as the reserve can carry them.
        let urgent = waiting.iter().filter(|(_, other)| other.urgent_clusters().next().is_some());
        let is_crowded = urgent.count() >= queue.room_with_reserve(most, now).max(1);
        let cluster = queued.urgent_clusters().next();

        let is_alike = |other: &QueuedPage| {
            let theirs = other.urgent_clusters().next();
            theirs == cluster || (is_crowded && theirs.is_some() && cluster.is_some())
        };
        let may_mix = folding == Folding::AcrossIncidents && queued.reports_firing();

        let cases: BTreeSet<&Arc<str>> = queued.cases.iter().collect();
        for (&number, other) in waiting.into_iter().rev() {
            let is_open = other.is_fresh() && queue.in_flight != Some(number);
            let is_related = || other.page.incident == queued.page.incident || (may_mix && is_alike(other));
            if is_open && other.page.kind == queued.page.kind && is_related() {
                return Some(number);
            }
            // An update must not overtake an older one about the same alert, such as its acknowledgement.
            if other.cases.iter().any(|case| cases.contains(case)) {
                return None;
            }
        }
        None
    }
}
