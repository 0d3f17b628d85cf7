//! The delivery log: what happened to each alert and page. It is written in the same transaction as the pages, so
//! `explain` reports what was decided at the time, not what the current config would decide.
//!
//! ```text
//!   alert   routed ─► muted ─► unmuted ─► queued ──► a page
//!   page                                              └─► failed … ─► sent │ moved to fallback │ dead │ dropped
//! ```

use crate::hold::Hold;
use crate::incidents::Incidents;
use crate::mute::MuteReason;
use crate::outbox::QueuedPage;
use crate::page::Kind;
use crate::routing::RoutingConfig;
use quorate_alerting::state_history::{self, Entry};
use quorate_common::model::time::WallTime;
use quorate_common::words;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Entries that may be buffered for writing. The excess is dropped and counted.
const STEPS_MAX: usize = 100_000;

/// The text of a `Routed` entry whose route notifies nobody.
pub const NO_RECEIVERS: &str = "no receivers";

words! {
    /// A delivery log event.
    DeliveryEvent {
        /// A route matched the alert and assigned it to an incident.
        Routed = "routed",
        /// The alert was muted.
        Muted = "muted",
        #[doc(hidden)]
        Heard = "heard",
        #[doc(hidden)]
        Told = "told",
        /// The page was delivered.
        Sent = "sent",
        /// An attempt failed and will be retried.
        Refused = "refused",
        /// The page moved to the fallback receiver.
        Moved = "moved",
        /// The page was given up.
        Dead = "dead",
        /// The page became obsolete.
        Dropped = "dropped",
    }
}

impl DeliveryEvent {
    /// The alert was unmuted.
    pub const UNMUTED: DeliveryEvent = DeliveryEvent::Heard;
    /// A page about the alert was queued.
    pub const QUEUED: DeliveryEvent = DeliveryEvent::Told;
}

/// A delivery log entry for an alert or a page.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct DeliveryLogEntry {
    /// When it happened.
    #[serde(skip)]
    pub at: WallTime,
    /// What happened.
    pub deed: DeliveryEvent,
    /// The key of the page, if there is one.
    pub page: Arc<str>,
    /// The page's kind.
    pub kind: Option<Kind>,
    /// The page's receiver.
    pub receiver: Arc<str>,
    /// The key of the incident.
    pub incident: Arc<str>,
    /// The alert's route.
    pub route: Arc<str>,
    /// How many other alerts the incident or the page had.
    pub others: usize,
    /// Why the alert is or was muted.
    pub muted: Option<MuteReason>,
    /// Details, such as the receiver's response.
    pub text: Arc<str>,
}

impl DeliveryLogEntry {
    /// An entry with all other fields empty.
    fn new(at: WallTime, event: DeliveryEvent) -> DeliveryLogEntry {
        let none: Arc<str> = Arc::default();
        DeliveryLogEntry {
            at,
            deed: event,
            page: none.clone(),
            kind: None,
            receiver: none.clone(),
            incident: none.clone(),
            route: none.clone(),
            others: 0,
            muted: None,
            text: none,
        }
    }

    fn of(queued: &QueuedPage, at: WallTime, event: DeliveryEvent) -> DeliveryLogEntry {
        let page = &queued.page;
        DeliveryLogEntry {
            page: page.key.clone(),
            kind: Some(page.kind),
            receiver: page.receiver.clone(),
            incident: page.incident.clone(),
            others: queued.cases.len().saturating_sub(1),
            ..DeliveryLogEntry::new(at, event)
        }
    }
}

/// Delivery log entries that are not written yet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DeliveryLog {
    steps: Vec<(state_history::Kind, Arc<str>, DeliveryLogEntry)>,
    holds: Vec<((state_history::Kind, Arc<str>), Hold)>,
    /// The current mutes, by case key.
    muted: BTreeMap<Arc<str>, MuteReason>,
    /// Entries dropped because the buffer was full.
    pub lost: u64,
}

impl DeliveryLog {
    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.holds.is_empty()
    }

    /// Takes the unwritten entries. If the write fails, return them with [`DeliveryLog::again`].
    pub fn take(&mut self) -> DeliveryLog {
        DeliveryLog {
            steps: std::mem::take(&mut self.steps),
            holds: std::mem::take(&mut self.holds),
            muted: BTreeMap::new(),
            lost: std::mem::take(&mut self.lost),
        }
    }

    /// Puts entries back after a failed write.
    pub fn again(&mut self, other: &DeliveryLog) {
        self.lost += other.lost;
        let newer = std::mem::replace(&mut self.steps, other.steps.clone());
        for (kind, subject, step) in newer {
            self.add((kind, subject), step);
        }
        let newer = std::mem::replace(&mut self.holds, other.holds.clone());
        for (subject, hold) in newer {
            self.hold(subject, hold);
        }
    }

    /// Converts to state history entries.
    ///
    /// # Errors
    /// An entry cannot be serialized.
    pub fn entries(&self) -> Result<Vec<Entry>, serde_json::Error> {
        let steps =
            self.steps.iter().map(|(kind, subject, step)| Entry::new(step.at, (*kind, subject), step));
        let holds =
            self.holds.iter().map(|((kind, subject), hold)| Entry::new(hold.at, (*kind, subject), hold));
        steps.chain(holds).collect()
    }

    /// Records the routes of an alert that fired, or whose severity rose.
    pub fn route(&mut self, alert: &str, incidents: &Incidents, at: WallTime) {
        self.route_with(alert, incidents, &RoutingConfig::default(), at);
    }

    /// As [`DeliveryLog::route`], and marks the routes that have no receivers.
    pub(crate) fn route_with(
        &mut self,
        alert: &str,
        incidents: &Incidents,
        terms: &RoutingConfig,
        at: WallTime,
    ) {
        let prefix: Arc<str> = format!("{alert}/").into();
        let cases =
            incidents.cases.all().range(prefix.clone()..).take_while(|(key, _)| key.starts_with(&*prefix));
        let open = cases.filter(|(_, case)| !case.is_over());
        self.route_cases(open.map(|(key, _)| key), incidents, terms, at);
    }

    /// Records the routes of these cases.
    pub(crate) fn route_cases<'a>(
        &mut self,
        keys: impl Iterator<Item = &'a Arc<str>>,
        incidents: &Incidents,
        terms: &RoutingConfig,
        at: WallTime,
    ) {
        let cases: Vec<_> = keys.filter_map(|key| Some((key, incidents.cases.get(key)?))).collect();
        let mut sizes: BTreeMap<&Arc<str>, usize> =
            cases.iter().map(|(_, case)| (&case.incident, 0)).collect();
        for case in incidents.cases.all().values().filter(|case| !case.is_over()) {
            if let Some(size) = sizes.get_mut(&case.incident) {
                *size += 1;
            }
        }

        for (key, case) in cases {
            let others = sizes.get(&case.incident).map_or(0, |size| size.saturating_sub(1));
            let incident = case.incident.clone();
            let route =
                incidents.incidents.get(&incident).map_or_else(|| route_of(key), |one| one.route.clone());
            let is_dropped =
                terms.route(&route).is_some_and(|it| it.receivers.is_empty() && it.steps.is_empty());
            self.add(
                alert_of(key),
                DeliveryLogEntry {
                    incident,
                    route,
                    others,
                    text: if is_dropped { NO_RECEIVERS } else { "" }.into(),
                    ..DeliveryLogEntry::new(at, DeliveryEvent::Routed)
                },
            );
        }
    }

    /// Records which alerts were muted or unmuted since the last call.
    pub fn mute(&mut self, muted: &BTreeMap<Arc<str>, MuteReason>, at: WallTime) {
        if *muted == self.muted {
            return;
        }

        let before = std::mem::replace(&mut self.muted, muted.clone());
        for (key, why) in muted.iter().filter(|(key, why)| before.get(*key) != Some(*why)) {
            let route = route_of(key);
            let muted = Some(why.clone());
            self.add(
                alert_of(key),
                DeliveryLogEntry { route, muted, ..DeliveryLogEntry::new(at, DeliveryEvent::Muted) },
            );
        }

        for (key, why) in before.iter().filter(|(key, _)| !muted.contains_key(*key)) {
            let route = route_of(key);
            let muted = Some(why.clone());
            self.add(
                alert_of(key),
                DeliveryLogEntry { route, muted, ..DeliveryLogEntry::new(at, DeliveryEvent::UNMUTED) },
            );
        }
    }

    /// Records that alerts were queued in the page with the key `page`, whether new or folded into.
    pub fn record_queued(&mut self, queued: &QueuedPage, page: &Arc<str>) {
        let alerts: BTreeSet<&Arc<str>> = queued.cases.iter().collect();
        for key in alerts {
            let step = DeliveryLogEntry::of(queued, queued.page.at, DeliveryEvent::QUEUED);
            self.add(alert_of(key), DeliveryLogEntry { page: page.clone(), route: route_of(key), ..step });
        }
    }

    #[doc(hidden)]
    pub fn tell(&mut self, queued: &QueuedPage, page: &Arc<str>) {
        self.record_queued(queued, page)
    }

    /// Records an event for a page. Test pages are not logged.
    pub fn page(&mut self, queued: &QueuedPage, (event, text): (DeliveryEvent, &str), at: WallTime) {
        if queued.page.kind != Kind::Test {
            let subject = (state_history::Kind::Page, queued.page.key.clone());
            self.add(
                subject,
                DeliveryLogEntry { text: text.into(), ..DeliveryLogEntry::of(queued, at, event) },
            );
        }
    }

    /// Records a hold of an alert or a page.
    pub(crate) fn hold(&mut self, subject: (state_history::Kind, Arc<str>), hold: Hold) {
        if self.holds.len() < STEPS_MAX {
            self.holds.push((subject, hold));
        } else {
            self.lost += 1;
        }
    }

    fn add(&mut self, (kind, subject): (state_history::Kind, Arc<str>), step: DeliveryLogEntry) {
        if self.steps.len() < STEPS_MAX {
            self.steps.push((kind, subject, step));
        } else {
            self.lost += 1;
        }
    }
}

/// The alert of a case, from its key.
fn alert_of(case: &str) -> (state_history::Kind, Arc<str>) {
    (state_history::Kind::Alert, case.split('/').next().unwrap_or_default().into())
}

/// The route of a case, from its key: the part after the alert id and timestamp.
fn route_of(case: &str) -> Arc<str> {
    case.splitn(3, '/').nth(2).unwrap_or_default().into()
}
