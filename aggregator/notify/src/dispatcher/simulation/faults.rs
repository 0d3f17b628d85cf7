//! Simulated outcomes of page deliveries and batch writes.

use super::Mutant;
use crate::dirty_map::Changes;
use crate::dispatcher::{Batch, StoredNotifyState};
use crate::page::Page;
use crate::receiver::{Class, DeliveryError, Receipt};
use quorate_common::rng::{Rng, SeededRng};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A receiver's current behaviour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReceiverBehaviour {
    #[default]
    Good,
    /// Responds with a temporary error.
    Failing,
    /// Times out, whether or not the page arrived.
    Silent,
    /// Rejects every page.
    Refusing,
}

/// A page in flight.
pub(crate) struct Flight {
    pub number: u64,
    pub page: Page,
    /// When the response arrives.
    pub until: i64,
    pub arrives: bool,
    pub answer: Result<Receipt, DeliveryError>,
}

impl ReceiverBehaviour {
    pub(crate) fn any(rng: &mut SeededRng) -> ReceiverBehaviour {
        [
            ReceiverBehaviour::Good,
            ReceiverBehaviour::Good,
            ReceiverBehaviour::Failing,
            ReceiverBehaviour::Silent,
            ReceiverBehaviour::Refusing,
        ][usize::try_from(rng.below(5)).unwrap()]
    }

    /// Draws the outcome of a page that is sent now.
    pub(crate) fn meet(self, number: u64, page: Page, now: i64, rng: &mut SeededRng) -> Flight {
        let refused = |class, may_have_arrived| DeliveryError { class, may_have_arrived, text: "no".into() };
        let after = (rng.below(3) == 0).then(|| Duration::from_secs(rng.below(20)));
        let (arrives, wait, answer) = match self {
            ReceiverBehaviour::Good => (true, rng.below(2), Ok(Receipt::default())),
            ReceiverBehaviour::Failing => (false, 0, Err(refused(Class::Retry { after }, false))),
            ReceiverBehaviour::Silent => {
                (rng.below(2) == 0, 10, Err(refused(Class::Retry { after: None }, true)))
            }
            ReceiverBehaviour::Refusing => (false, 0, Err(refused(Class::Permanent, false))),
        };
        Flight { number, page, until: now + i64::try_from(wait).unwrap() * 1_000, arrives, answer }
    }
}

/// The disk.
#[derive(Default)]
pub(crate) struct Disk {
    rows: Rows,
    /// The batch in flight: when it completes, and whether it succeeds.
    pub flight: Option<(Arc<Batch>, i64, bool)>,
}

#[derive(Default)]
struct Rows {
    seq: u64,
    incidents: BTreeMap<Arc<str>, crate::incidents::Incident>,
    cases: BTreeMap<Arc<str>, crate::incidents::RoutedAlert>,
    pages: BTreeMap<u64, crate::outbox::QueuedPage>,
}

impl Disk {
    pub(crate) fn write(&mut self, batch: &Batch) {
        fn put<K: Ord + Clone, V: Clone>(rows: &mut BTreeMap<K, V>, changes: &Changes<K, V>) {
            for (key, row) in changes {
                match row {
                    Some(row) => drop(rows.insert(key.clone(), row.clone())),
                    None => drop(rows.remove(key)),
                }
            }
        }
        put(&mut self.rows.incidents, &batch.incidents);
        put(&mut self.rows.cases, &batch.cases);
        put(&mut self.rows.pages, &batch.letters);
        self.rows.seq = batch.seq;
    }

    /// Whether the stored state has everything resolved, up to this sequence number.
    pub(crate) fn is_over(&self, seq: u64) -> bool {
        let Rows { seq: last, cases, pages, .. } = &self.rows;
        *last == seq && cases.is_empty() && pages.values().all(|queued| queued.dead.is_some())
    }

    /// The state that a restart would load.
    pub(crate) fn read(&self, mutant: Option<Mutant>) -> StoredNotifyState {
        let mut kept = StoredNotifyState {
            seq: self.rows.seq,
            incidents: self.rows.incidents.clone().into_iter().collect(),
            cases: self.rows.cases.clone().into_iter().collect(),
            letters: self.rows.pages.clone().into_iter().collect(),
        };
        match mutant {
            Some(Mutant::MarkForgotten) => kept.seq = 0,
            Some(Mutant::PagesForgotten) => kept.letters.clear(),
            Some(Mutant::DeliveriesForgotten) => {
                kept.cases.iter_mut().for_each(|(_, case)| case.told.clear())
            }
            _ => {}
        }
        kept
    }
}
