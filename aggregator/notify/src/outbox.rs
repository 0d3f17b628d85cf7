//! The outbox: undelivered pages, in one queue per receiver. Pure: the time is an argument, and the caller reports the
//! outcome of each attempt.
//!
//! ```text
//!              ┌──────── retry with exponential backoff ─────────┐
//!              ↓                                                 │ failed
//!   added ─► waiting ─► in flight, one per receiver ─────────────┤
//!              ↑                    │ delivered                  │ permanently, for a day, or the receiver is failing:
//!              │                    ↓                            ↓
//!              └── its fallback   removed           fallback? ── no ─► dead letter, stored for inspection
//! ```
//!
//! Pages of one incident stay in order; those of other incidents overtake one that failed. Pages beyond a receiver's
//! rate limit are folded (`fold.rs`), and `priority.rs` decides what goes first.

mod fold;
mod priority;

pub(super) use fold::Folding;

use crate::delivery_log::DeliveryEvent;
use crate::dirty_map::DirtyMap;
use crate::page::{Kind, Page};
use crate::receiver::{Class, Code, DeliveryError};
use crate::timers::later;
use quorate_common::model::alert::Severity;
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// How long a page is retried.
const LIFE: Duration = Duration::from_secs(86_400);
/// After this many consecutive failures a receiver counts as failing: pages go to its fallback, and a self-alert fires.
pub const REFUSALS_MAX: u32 = 3;
/// Backoff limits, per page and per receiver.
const PAGE_WAIT_MAX: Duration = Duration::from_secs(300);
const RECEIVER_WAIT_MAX: Duration = Duration::from_secs(30);
/// The longest `Retry-After` that is honoured.
const ASKED_MAX: Duration = Duration::from_secs(3600);
/// A receiver that asks for a longer backoff counts as failing at once.
const PATIENCE: Duration = Duration::from_secs(60);
/// The rate limit's window.
const MINUTE: Duration = Duration::from_secs(60);
/// How long a page waits for the disk before it is sent from memory.
const DISK_WAIT: Duration = Duration::from_secs(2);
/// Alerts listed in a page; the rest are only counted. High, because programs need every alert. Receivers for humans
/// show fewer.
pub const LISTED_MAX: usize = 10_000;
/// Dead letters to retain; the oldest are dropped first.
const DEAD_MAX: usize = 1_000;

/// A page in the outbox.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct QueuedPage {
    /// The page to send.
    pub page: Page,
    /// Keys of all its routed alerts, including unlisted ones.
    pub cases: Vec<Arc<str>>,
    /// Delivery attempts so far.
    pub attempts: u32,
    /// Earliest time of the next attempt.
    pub not_before: WallTime,
    /// An attempt had an unknown outcome.
    pub may_have_arrived: bool,
    /// Why it was given up.
    pub dead: Option<Arc<str>>,
    /// Whether it is on disk.
    #[serde(skip)]
    pub is_kept: bool,
}

/// A receiver's delivery state. In memory only.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Queue {
    in_flight: Option<u64>,
    refusals: u32,
    /// Whether any page was delivered since startup. Until then the receiver's health is unknown.
    has_taken: bool,
    not_before: WallTime,
    /// When the last attempts were, and the clusters whose critical alerts they announced.
    tried: VecDeque<(WallTime, BTreeSet<String>)>,
    /// The last delivery error.
    pub error: Arc<str>,
    /// Pages delivered.
    pub taken: u64,
    /// Failed attempts, by response code.
    pub refused: BTreeMap<Code, u64>,
    /// Pages that were given up.
    pub dead: u64,
}

/// What happens to a page after a failed attempt.
#[derive(Clone, Debug, PartialEq)]
pub enum FailureOutcome {
    /// It is retried.
    Waits,
    /// It moved to the fallback. Holds the page as addressed to the previous receiver.
    Moved(QueuedPage),
    /// It was given up.
    Dead(QueuedPage),
}

/// All queued pages, and the state of each receiver's queue.
#[derive(Clone, Debug, Default)]
pub struct Outbox {
    /// By number, in order of creation.
    pub letters: DirtyMap<u64, QueuedPage>,
    queues: BTreeMap<Arc<str>, Queue>,
}

impl FailureOutcome {
    /// The matching delivery log event.
    pub fn event(&self) -> DeliveryEvent {
        match self {
            FailureOutcome::Waits => DeliveryEvent::Refused,
            FailureOutcome::Moved(_) => DeliveryEvent::Moved,
            FailureOutcome::Dead(_) => DeliveryEvent::Dead,
        }
    }

    #[doc(hidden)]
    pub fn deed(&self) -> DeliveryEvent {
        self.event()
    }
}

impl Queue {
    /// Records a failed attempt, and delays the next one.
    fn back_off(&mut self, refused: &DeliveryError, now: WallTime) {
        self.in_flight = None;
        *self.refused.entry(refused.text.code).or_default() += 1;
        self.error = refused.text.as_str().into();
        self.refusals = self.refusals.saturating_add(1);

        let asked = match refused.class {
            Class::Retry { after } => after.map(|after| after.min(ASKED_MAX)),
            Class::Permanent => None,
        };
        // A permanent error or a long backoff marks the receiver as failing at once.
        if refused.class == Class::Permanent || asked.is_some_and(|asked| asked > PATIENCE) {
            self.refusals = self.refusals.max(REFUSALS_MAX);
        }

        self.not_before = later(now, asked.unwrap_or_else(|| doubled(self.refusals, RECEIVER_WAIT_MAX)));
    }

    /// Whether the receiver is failing. `None` if that is undecided, or if no attempt was made for an hour after the
    /// backoff ended.
    pub fn is_failing(&self, now: WallTime) -> Option<bool> {
        let is_known = later(self.not_before, ASKED_MAX) > now;
        match self.refusals {
            0 => self.has_taken.then_some(false),
            refusals => (is_known && refusals >= REFUSALS_MAX).then_some(true),
        }
    }

    /// How many pages it may get now.
    fn room(&self, most: usize, now: WallTime) -> usize {
        let recent = self.tried.iter().filter(|(at, _)| later(*at, MINUTE) > now).count();
        most.saturating_sub(recent)
    }
}

impl QueuedPage {
    /// Wraps a page that has not been attempted yet.
    pub fn new(page: Page, cases: Vec<Arc<str>>) -> QueuedPage {
        let not_before = page.at;
        QueuedPage {
            page,
            cases,
            attempts: 0,
            not_before,
            may_have_arrived: false,
            dead: None,
            is_kept: false,
        }
    }

    /// Whether the page reports firing alerts.
    pub fn reports_firing(&self) -> bool {
        matches!(self.page.kind, Kind::Firing | Kind::Reminder | Kind::Escalation)
    }

    #[doc(hidden)]
    pub fn tells(&self) -> bool {
        self.reports_firing()
    }

    /// Readdresses the page to the fallback. Returns it as it was before.
    fn pass_on(&mut self, fallback: &Arc<str>, now: WallTime) -> QueuedPage {
        let before = self.clone();
        let receiver = std::mem::replace(&mut self.page.receiver, fallback.clone());
        self.page.instead_of.get_or_insert(receiver);
        // `may_have_arrived` is not reset: the page may have reached the fallback before a crash.
        self.attempts = 0;
        self.not_before = now;
        // The stored row names the previous receiver, so a crash would lose the record of this delivery.
        self.is_kept = false;
        before
    }

    fn is_fresh(&self) -> bool {
        self.attempts == 0 && !self.may_have_arrived && self.page.instead_of.is_none()
    }

    fn severity(&self) -> Severity {
        self.page.alerts.iter().map(|alert| alert.severity).max().unwrap_or(Severity::Info)
    }
}

impl Outbox {
    /// Ends the waits that are longer than any backoff, because the system time was set back.
    pub(crate) fn end_future_waits(&mut self, now: WallTime) {
        let held =
            self.letters.all().iter().filter(|(_, queued)| queued.not_before > later(now, PAGE_WAIT_MAX));
        let numbers: Vec<u64> = held.map(|(number, _)| *number).collect();
        for number in numbers {
            if let Some(queued) = self.letters.change(&number) {
                queued.not_before = now;
            }
        }

        for queue in self.queues.values_mut() {
            queue.tried.retain(|(at, _)| *at <= later(now, MINUTE));
            if queue.not_before > later(now, ASKED_MAX) {
                queue.not_before = now;
            }
        }
    }

    /// Restores the outbox from disk. Any waiting page may have been in flight when the process stopped.
    pub fn read(pages: impl IntoIterator<Item = (u64, QueuedPage)>) -> Outbox {
        let pages = pages.into_iter().map(|(number, queued)| {
            let may_have_arrived = queued.may_have_arrived || queued.dead.is_none();
            (number, QueuedPage { may_have_arrived, is_kept: true, ..queued })
        });
        Outbox { letters: DirtyMap::read(pages), queues: BTreeMap::new() }
    }

    /// The pages that have not been given up.
    pub fn waiting(&self) -> impl Iterator<Item = (&u64, &QueuedPage)> + Clone {
        self.letters.all().iter().filter(|(_, queued)| queued.dead.is_none())
    }

    /// Keys of the routed alerts that a waiting page reports as firing.
    pub fn cases(&self) -> BTreeSet<Arc<str>> {
        self.waiting()
            .filter(|(_, queued)| queued.reports_firing())
            .flat_map(|(_, queued)| queued.cases.clone())
            .collect()
    }

    /// For each of [`Outbox::cases`], the receivers of those pages.
    pub(crate) fn receivers_by_case(&self) -> HashMap<Arc<str>, HashSet<Arc<str>>> {
        let mut all: HashMap<_, HashSet<_>> = HashMap::new();
        for (_, QueuedPage { cases, page, .. }) in
            self.waiting().filter(|(_, queued)| queued.reports_firing())
        {
            for key in cases {
                all.entry(key.clone()).or_default().extend([page.receiver.clone()]);
            }
        }
        all
    }

    /// Queues by receiver.
    pub fn queues(&self) -> &BTreeMap<Arc<str>, Queue> {
        &self.queues
    }

    /// Numbers of the pages in flight.
    pub fn in_flight(&self) -> impl Iterator<Item = u64> {
        self.queues.values().filter_map(|queue| queue.in_flight)
    }

    /// Marks these pages as stored, unless they changed since.
    pub fn kept<'a>(&mut self, numbers: impl Iterator<Item = &'a u64>) {
        for number in numbers {
            if let Some(queued) = self.letters.kept(number) {
                queued.is_kept = true;
            }
        }
    }

    /// Ends a receiver's backoff and its run of failures.
    pub(crate) fn forget_failures(&mut self, receiver: &str) {
        if let Some(queue) = self.queues.get_mut(receiver) {
            queue.refusals = 0;
            queue.has_taken = false;
            queue.not_before = WallTime::default();
        }
    }

    fn queue(&mut self, receiver: &Arc<str>) -> &mut Queue {
        self.queues.entry(receiver.clone()).or_default()
    }

    /// Marks a page as in flight.
    pub fn leave(&mut self, number: u64, now: WallTime) {
        let Some(queued) = self.letters.get(&number) else { return };
        let receiver = queued.page.receiver.clone();
        let clusters = queued.urgent_clusters().map(str::to_owned).collect();
        let queue = self.queue(&receiver);
        queue.in_flight = Some(number);
        queue.tried.push_back((now, clusters));
        while queue.tried.front().is_some_and(|(at, _)| later(*at, MINUTE) <= now) {
            queue.tried.pop_front();
        }
    }

    /// Records a successful delivery and removes the page.
    pub fn taken(&mut self, number: u64) -> Option<QueuedPage> {
        let queued = self.letters.remove(&number)?;
        let queue = self.queue(&queued.page.receiver);
        queue.in_flight = None;
        queue.refusals = 0;
        queue.has_taken = true;
        queue.taken += 1;
        Some(queued)
    }

    /// Records a failed attempt. `fallback` is the receiver that the page may move to.
    pub fn refused(
        &mut self,
        number: u64,
        refused: &DeliveryError,
        fallback: Option<&Arc<str>>,
        now: WallTime,
    ) -> Option<FailureOutcome> {
        let receiver = self.letters.get(&number)?.page.receiver.clone();
        let queue = self.queue(&receiver);
        queue.back_off(refused, now);
        let is_failing = queue.refusals >= REFUSALS_MAX;

        let queued = self.letters.change(&number)?;
        queued.attempts = queued.attempts.saturating_add(1);
        queued.may_have_arrived |= refused.may_have_arrived;
        queued.not_before = later(now, doubled(queued.attempts, PAGE_WAIT_MAX));

        let is_hopeless = refused.class == Class::Permanent || later(queued.page.at, LIFE) <= now;
        if (is_hopeless || is_failing)
            && let Some(fallback) = fallback
        {
            return Some(FailureOutcome::Moved(queued.pass_on(fallback, now)));
        }
        if !is_hopeless {
            return Some(FailureOutcome::Waits);
        }

        let before = queued.clone();
        if queued.page.kind == Kind::Test {
            // Another test page follows within a minute, so this one is not kept as a dead letter.
            self.letters.remove(&number);
            return Some(FailureOutcome::Dead(before));
        }

        queued.dead = Some(refused.text.as_str().into());
        self.queue(&receiver).dead += 1;
        self.bury();
        Some(FailureOutcome::Dead(before))
    }

    /// The pages whose receiver asked for a long backoff.
    pub fn stranded(&self, now: WallTime) -> Vec<u64> {
        let is_away = |receiver: &Arc<str>| {
            self.queues.get(receiver).is_some_and(|queue| queue.not_before > later(now, PATIENCE))
        };
        let stranded = self.waiting().filter(|(_, queued)| is_away(&queued.page.receiver));
        stranded.map(|(number, _)| *number).collect()
    }

    /// Moves a waiting page to the fallback. Returns it as it was before.
    pub fn pass_on(&mut self, number: u64, fallback: &Arc<str>, now: WallTime) -> Option<QueuedPage> {
        Some(self.letters.change(&number)?.pass_on(fallback, now))
    }

    /// Keeps the newest dead letters only.
    fn bury(&mut self) {
        let dead = self.letters.all().iter().filter(|(_, queued)| queued.dead.is_some());
        let dead: Vec<u64> = dead.map(|(number, _)| *number).collect();
        let extra = dead.len().saturating_sub(DEAD_MAX);
        for number in dead.iter().take(extra) {
            drop(self.letters.remove(number));
        }
    }
}

/// Exponential backoff, starting at one second.
fn doubled(refusals: u32, most: Duration) -> Duration {
    Duration::from_secs(1 << refusals.saturating_sub(1).min(16)).min(most)
}

#[cfg(test)]
mod tests;
