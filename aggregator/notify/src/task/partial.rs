//! Partial deliveries: retries for recipients that a mail server rejected while it accepted the page for others. Pure:
//! time is an argument.
//!
//! The outbox counts such a page as delivered, so one greylisted or full mailbox does not hold back the incident's later
//! pages from the other recipients. This queue is in memory only.

use crate::handle::{DeadLetter, Status};
use crate::page::{Kind, Page};
use crate::receiver::{Class, Code, DeliveryError};
use crate::timers::later;
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// How long a recipient is retried.
const LIFE: Duration = Duration::from_secs(86_400);
/// The wait between attempts doubles from one second up to this.
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// Retries that may wait for one recipient; further ones become dead letters.
const WAITING_MAX: usize = 100;
/// Dead letters that are kept; the oldest go first.
const DEAD_MAX: usize = 100;

/// Waiting retries and the failures of single recipients.
#[derive(Debug, Default)]
pub(super) struct Partial {
    /// By id, oldest first.
    retries: BTreeMap<u64, Retry>,
    next_id: u64,
    /// By receiver.
    counts: BTreeMap<Arc<str>, Counts>,
    dead: VecDeque<DeadLetter>,
}

#[derive(Debug)]
struct Retry {
    page: Arc<Page>,
    recipient: String,
    attempts: u32,
    not_before: WallTime,
    is_in_flight: bool,
    error: Arc<str>,
}

#[derive(Debug, Default)]
struct Counts {
    refused: BTreeMap<Code, u64>,
    dead: u64,
}

/// The error shown for one recipient.
pub(super) fn describe(recipient: &str, refused: &DeliveryError) -> String {
    format!("partial delivery, not sent to {recipient}: {refused}")
}

impl Retry {
    fn is_for(&self, page: &Page, recipient: &str) -> bool {
        self.page.receiver == page.receiver && self.recipient == recipient
    }
}

impl Partial {
    /// Records a page that reached every recipient except the `rejected`.
    pub(super) fn delivered(
        &mut self,
        page: &Arc<Page>,
        rejected: &[(String, DeliveryError)],
        now: WallTime,
    ) {
        if page.kind == Kind::Resolved && page.remaining == 0 {
            // A recipient who knows that the incident is over must not be paged for it afterwards.
            self.retries.retain(|_, retry| {
                let is_same = retry.page.receiver == page.receiver && retry.page.incident == page.incident;
                !is_same || rejected.iter().any(|(recipient, _)| *recipient == retry.recipient)
            });
        }
        for (recipient, refused) in rejected {
            let page = page.clone();
            let recipient = recipient.clone();
            let error = Arc::default();
            let retry = Retry { page, recipient, attempts: 0, not_before: now, is_in_flight: false, error };
            self.next_id += 1;
            self.failed(self.next_id, retry, refused, now);
        }
    }

    /// The retries to start, as id, page and recipient: each recipient's oldest, if it is due. Each must be answered
    /// with [`Partial::retried`].
    pub(super) fn due(&mut self, now: WallTime) -> Vec<(u64, Arc<Page>, String)> {
        let mut seen = BTreeSet::new();
        let mut due = Vec::new();
        for (id, retry) in &mut self.retries {
            let is_oldest = seen.insert((retry.page.receiver.clone(), retry.recipient.clone()));
            if is_oldest && !retry.is_in_flight && retry.not_before <= now {
                retry.is_in_flight = true;
                due.push((*id, retry.page.clone(), retry.recipient.clone()));
            }
        }
        due
    }

    /// Records the result of a retry.
    pub(super) fn retried(&mut self, id: u64, refused: Option<&DeliveryError>, now: WallTime) {
        if let Some((retry, refused)) = self.retries.remove(&id).zip(refused) {
            self.failed(id, retry, refused, now);
        }
    }

    /// Pages and recipients that wait for a retry.
    pub(super) fn waiting(&self) -> impl Iterator<Item = (&Page, &str)> {
        self.retries.values().map(|retry| (&*retry.page, retry.recipient.as_str()))
    }

    /// Adds retries, failed attempts and dead letters to the status of the outbox.
    pub(super) fn add_to(&self, mut status: Status) -> Status {
        for receiver in &mut status.receivers {
            let Some(counts) = self.counts.get(&receiver.name) else { continue };
            receiver.dead += counts.dead;
            for (code, count) in &counts.refused {
                *receiver.refused.entry(*code).or_default() += count;
            }
            for retry in self.retries.values().filter(|retry| retry.page.receiver == receiver.name) {
                receiver.waiting += 1;
                receiver.failing.get_or_insert_with(|| retry.error.clone());
            }
        }

        if !self.dead.is_empty() {
            status.dead.extend(self.dead.iter().cloned());
            status.dead.sort_by_key(|dead| dead.at);
        }
        status
    }

    fn failed(&mut self, id: u64, retry: Retry, refused: &DeliveryError, now: WallTime) {
        let page = &retry.page;
        let error = Arc::from(describe(&retry.recipient, refused));
        let counts = self.counts.entry(page.receiver.clone()).or_default();
        *counts.refused.entry(refused.text.code).or_default() += 1;

        // The next canary follows within a minute.
        if page.kind == Kind::Test {
            return;
        }

        let waiting = self.retries.values().filter(|other| other.is_for(page, &retry.recipient)).count();
        if refused.class == Class::Permanent || later(page.at, LIFE) <= now || waiting >= WAITING_MAX {
            counts.dead += 1;
            let key = page.key.clone();
            let receiver = page.receiver.clone();
            self.dead.push_back(DeadLetter { key, receiver, kind: page.kind, at: page.at, reason: error });
            self.dead.drain(..self.dead.len().saturating_sub(DEAD_MAX));
            return;
        }

        let not_before = later(now, Duration::from_secs(1 << retry.attempts.min(16)).min(BACKOFF_MAX));
        let attempts = retry.attempts.saturating_add(1);
        self.retries.insert(id, Retry { attempts, not_before, is_in_flight: false, error, ..retry });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handle::ReceiverStatus;

    fn at(second: i64) -> WallTime {
        WallTime(second * 1_000_000_000)
    }

    fn page(kind: Kind, incident: &str) -> Arc<Page> {
        Arc::new(Page { kind, incident: incident.into(), ..Page::test(&"mail".into(), at(0)) })
    }

    fn deferred(recipient: &str) -> (String, DeliveryError) {
        (recipient.to_owned(), DeliveryError::retry("451"))
    }

    fn status(partial: &Partial) -> Status {
        let receivers = vec![ReceiverStatus { name: "mail".into(), ..ReceiverStatus::default() }];
        partial.add_to(Status { receivers, ..Status::default() })
    }

    /// Waiting, refused and dead.
    fn counts(partial: &Partial) -> (usize, u64, u64) {
        let receiver = status(partial).receivers.remove(0);
        (receiver.waiting, receiver.refused.values().sum(), receiver.dead)
    }

    #[test]
    fn temporary_rejections_are_retried_with_backoff_and_permanent_ones_are_dead_letters() {
        let mut partial = Partial::default();
        let unknown = ("b@x".to_owned(), DeliveryError::permanent("550"));
        partial.delivered(&page(Kind::Firing, "i"), &[deferred("a@x"), unknown], at(0));
        let shown = status(&partial);
        assert_eq!(shown.receivers[0].failing.as_deref(), Some("partial delivery, not sent to a@x: 451"));
        assert_eq!(&*shown.dead[0].reason, "partial delivery, not sent to b@x: 550");
        let mut attempts = Vec::new();
        for second in 0..300 {
            for (id, _, recipient) in partial.due(at(second)) {
                assert_eq!((recipient.as_str(), partial.due(at(second)).len()), ("a@x", 0));
                partial.retried(id, (second < 150).then_some(&DeliveryError::retry("451")), at(second));
                attempts.push(second);
            }
        }
        assert_eq!(attempts, [1, 3, 7, 15, 31, 63, 123, 183]);
        assert_eq!((counts(&partial), status(&partial).receivers.remove(0).failing), ((0, 9, 1), None));
    }

    #[test]
    fn no_firing_page_follows_the_resolved_page() {
        let mut partial = Partial::default();
        partial.delivered(&page(Kind::Firing, "i"), &[deferred("a@x"), deferred("b@x")], at(0));
        partial.delivered(&page(Kind::Firing, "other"), &[deferred("a@x")], at(0));
        partial.delivered(&page(Kind::Resolved, "i"), &[deferred("b@x")], at(0));
        let mut round = || {
            let due = partial.due(at(1));
            due.iter().for_each(|(id, ..)| partial.retried(*id, None, at(1)));
            due.iter()
                .map(|(_, page, to)| format!("{to} {} {}", page.kind, page.incident))
                .collect::<Vec<_>>()
        };
        assert_eq!(round(), ["b@x firing i", "a@x firing other"]);
        assert_eq!(round(), ["b@x resolved i"]);
        assert!(round().is_empty());
    }

    #[test]
    fn retries_are_limited_in_number_and_age() {
        let mut partial = Partial::default();
        for _ in 0..WAITING_MAX + DEAD_MAX + 1 {
            partial.delivered(&page(Kind::Firing, "i"), &[deferred("a@x")], at(0));
        }
        partial.delivered(&page(Kind::Firing, "i"), &[deferred("b@x")], at(0));
        partial.delivered(&page(Kind::Test, "t"), &[deferred("c@x")], at(0));
        assert_eq!((counts(&partial), status(&partial).dead.len()), ((101, 203, 101), DEAD_MAX));
        for (id, ..) in partial.due(at(86_400)) {
            partial.retried(id, Some(&DeliveryError::retry("451")), at(86_400));
        }
        assert_eq!(counts(&partial), (99, 205, 103));
    }
}
