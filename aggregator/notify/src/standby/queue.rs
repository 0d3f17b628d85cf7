//! Decides what an aggregator sends without the database. Pure: the time and the routing are arguments.

use super::{LeaderAlerts, LeaderStatus};
use crate::dispatcher::UNDATED;
use crate::incidents::digest;
use crate::mute::{MuteInputs, Mutes};
use crate::outbox::{FailureOutcome, Outbox, QueuedPage};
use crate::page::{Kind, Page};
use crate::receiver::{DeliveryError, Receipt};
use crate::routing::{Protocol, RoutingConfig};
use crate::self_alerts;
use quorate_alerting::Alert;
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The alert that a queue sends while monitoring is not working.
#[derive(Clone, Copy, Debug)]
pub(super) struct AlertKind {
    pub(super) name: &'static str,
    pub(super) severity: Severity,
    pub(super) summary: &'static str,
    pub(super) resolved_summary: &'static str,
}

impl Default for AlertKind {
    fn default() -> AlertKind {
        AlertKind {
            name: "MonitoringStopped",
            severity: Severity::Critical,
            summary: "Monitoring has stopped: no alerts are evaluated or sent",
            resolved_summary: "Monitoring has resumed",
        }
    }
}

/// The part of a [`StandbyQueue`] that survives a restart.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub(super) struct StoredQueue {
    /// The alert is firing.
    is_stopped: bool,
    /// Pages to deliver, in order.
    waiting: Vec<QueuedPage>,
    /// Resolved pages to queue once there is a leader.
    resolutions: Vec<QueuedPage>,
}

/// The pages of an aggregator that does not lead.
#[derive(Debug, Default)]
pub(super) struct StandbyQueue {
    pub(super) kind: AlertKind,
    is_stopped: bool,
    outbox: Outbox,
    resolutions: Vec<QueuedPage>,
}

impl StandbyQueue {
    /// Resumes, and adds the resolved pages that this aggregator prepared while it led.
    pub(super) fn new(stored: StoredQueue, mut prepared: Vec<QueuedPage>) -> StandbyQueue {
        let StoredQueue { is_stopped, waiting, mut resolutions } = stored;
        prepared.retain(|new| resolutions.iter().all(|known| known.page.key != new.page.key));
        resolutions.extend(prepared);
        StandbyQueue {
            kind: AlertKind::default(),
            is_stopped,
            outbox: Outbox::read((1..).zip(waiting)),
            resolutions,
        }
    }

    pub(super) fn stored(&self) -> StoredQueue {
        let waiting = self.outbox.waiting().map(|(_, queued)| queued.clone()).collect();
        StoredQueue { is_stopped: self.is_stopped, waiting, resolutions: self.resolutions.clone() }
    }

    /// Whether nothing is open or undelivered.
    pub(super) fn is_empty(&self) -> bool {
        !self.is_stopped && self.resolutions.is_empty() && self.outbox.waiting().next().is_none()
    }

    /// The pages that are not delivered yet.
    pub(super) fn waiting(&self) -> impl Iterator<Item = (u64, &Page)> {
        self.outbox.waiting().map(|(number, queued)| (*number, &queued.page))
    }

    /// Whether a prepared page waits for a leader.
    pub(super) fn has_prepared(&self) -> bool {
        self.resolutions.iter().any(|queued| !queued.cases.is_empty())
    }

    /// Queues the prepared pages, without the alerts that would be resolved while the leader has them open.
    pub(super) fn withdraw(&mut self, leader: &LeaderAlerts, routing: &RoutingConfig, now: WallTime) {
        let prepared: Vec<_> = self.resolutions.extract_if(.., |queued| !queued.cases.is_empty()).collect();
        for queued in prepared {
            match without_open(&queued, leader, routing.protocol(&queued.page.receiver)) {
                None => self.resolutions.push(queued),
                Some(page) if page.alerts.iter().all(|alert| alert.resolved.is_none()) => {}
                Some(page) => self.add_resolved(page, routing, now),
            }
        }
    }

    /// Queues the pages that are due.
    pub(super) fn advance(&mut self, leader: &LeaderStatus, routing: &RoutingConfig, now: WallTime) {
        match leader {
            LeaderStatus::Unknown => {}
            LeaderStatus::Missing { .. } if self.is_stopped => {}
            LeaderStatus::Missing { labels, description } => {
                let pages = firing_pages(&firing_alert(self.kind, labels, description, now), routing, now);
                self.is_stopped = !pages.is_empty();
                for page in pages {
                    self.add(page);
                }
            }
            LeaderStatus::Present => {
                self.is_stopped = false;
                let resumed: Vec<_> =
                    self.resolutions.extract_if(.., |queued| queued.cases.is_empty()).collect();
                for queued in resumed {
                    self.add_resolved(queued.page, routing, now);
                }
            }
        }
    }

    /// The pages to send now. The caller must report the outcome of each.
    pub(super) fn send(&mut self, routing: &RoutingConfig, now: WallTime) -> Vec<(u64, Page)> {
        self.outbox.end_future_waits(now);
        let numbers = self.outbox.next(&routing.receivers, (true, &|_| false), now);
        for number in &numbers {
            self.outbox.leave(*number, now);
        }
        let page = |number| {
            let queued = self.outbox.letters.get(&number)?;
            Some((number, Page { is_possible_duplicate: queued.may_have_arrived, ..queued.page.clone() }))
        };
        numbers.into_iter().filter_map(page).collect()
    }

    /// Records the outcome of an attempt.
    pub(super) fn answer(
        &mut self,
        number: u64,
        answer: Result<Receipt, DeliveryError>,
        routing: &RoutingConfig,
        now: WallTime,
    ) {
        let (arrived, thread) = match answer {
            Ok(receipt) => (self.outbox.taken(number), receipt.thread),
            Err(error) => {
                let receiver = self.outbox.letters.get(&number).map(|queued| &queued.page.receiver);
                let fallback = receiver.and_then(|name| routing.receivers.get(name)?.fallback.as_ref());
                match self.outbox.refused(number, &error, fallback, now) {
                    Some(FailureOutcome::Moved(queued) | FailureOutcome::Dead(queued)) => {
                        (queued.may_have_arrived.then_some(queued), None)
                    }
                    Some(FailureOutcome::Waits) | None => (None, None),
                }
            }
        };
        if let Some(firing) = arrived.filter(QueuedPage::reports_firing) {
            self.resolutions.push(QueuedPage::new(resumed(self.kind, firing.page, thread), Vec::new()));
        }
    }

    fn add_resolved(&mut self, page: Page, routing: &RoutingConfig, now: WallTime) {
        if routing.sends_resolved(&page.receiver) {
            self.add(dated(page, now));
        }
    }

    fn add(&mut self, page: Page) {
        self.outbox.add(QueuedPage::new(page, Vec::new()), usize::MAX);
    }
}

/// The page without the alerts that its receiver cannot tell from the leader's. `None` if only the database can say.
fn without_open(queued: &QueuedPage, leader: &LeaderAlerts, protocol: Protocol) -> Option<Page> {
    let mut ids = BTreeSet::new();
    for key in &queued.cases {
        let id = key.split('/').next().filter(|id| leader.open.contains_key(*id));
        // If the leader has fired the same alert itself, that opened another thread or PagerDuty incident.
        let is_by_case = matches!(protocol, Protocol::Message | Protocol::PagerDuty);
        if id.is_some() && (!is_by_case || leader.cases.as_ref()?.contains(key)) {
            ids.extend(id);
        }
    }

    let labels: BTreeSet<&LabelSet> =
        if protocol == Protocol::Alertmanager { leader.open.values().collect() } else { BTreeSet::new() };
    let mut page = queued.page.clone();
    let count = u32::try_from(ids.len()).unwrap_or(u32::MAX);
    page.alerts.retain(|alert| {
        alert.resolved.is_none() || !ids.contains(&*alert.id) && !labels.contains(&alert.labels)
    });
    page.remaining = page.remaining.saturating_add(count);
    page.unattended = page.unattended.saturating_add(count);
    Some(page)
}

fn firing_alert(kind: AlertKind, labels: &LabelSet, description: &str, now: WallTime) -> Arc<Alert> {
    let mut labels = labels.clone();
    labels.set("alertname", kind.name);
    labels.set("severity", kind.severity.as_str());
    let annotations =
        vec![("summary".into(), kind.summary.into()), ("description".into(), description.into())];
    let id = digest([&*labels.to_string(), &now.0.to_string()]);
    Arc::new(self_alerts::firing(&id, labels, kind.severity, annotations, now))
}

/// One page for each receiver of the alert's routes; none while it is muted.
fn firing_pages(alert: &Arc<Alert>, routing: &RoutingConfig, now: WallTime) -> Vec<Page> {
    if Mutes::new(routing, &MuteInputs::default(), std::iter::empty(), now).why(alert).is_some() {
        return Vec::new();
    }

    let routes = routing.routes(alert).into_iter().filter(|route| route.muted(now).is_none());
    let groups: BTreeMap<Arc<str>, LabelSet> = routes
        .flat_map(|route| route.audience(0).into_iter().map(|receiver| (receiver, route.group(alert))))
        .collect();

    let page = |(receiver, group): (Arc<str>, LabelSet)| Page {
        key: digest([&*alert.id, &*receiver]),
        incident: digest([&*alert.id]),
        kind: Kind::Firing,
        group,
        alerts: vec![alert.clone()],
        ..Page::test(&receiver, now)
    };
    groups.into_iter().map(page).collect()
}

/// The resolved page that follows a delivered firing one.
fn resumed(kind: AlertKind, firing: Page, thread: Option<Arc<str>>) -> Page {
    let resolve = |alert: &Arc<Alert>| Alert {
        state: AlertState::Resolved,
        resolved: Some((UNDATED, Ending::Recovered)),
        annotations: vec![("summary".into(), kind.resolved_summary.into())],
        value: 0.0,
        ..(**alert).clone()
    };
    let alerts = firing.alerts.iter().map(resolve).map(Arc::new).collect();
    Page { key: digest(["resolved", &*firing.key]), kind: Kind::Resolved, alerts, thread, ..firing }
}

fn dated(mut page: Page, now: WallTime) -> Page {
    for alert in &mut page.alerts {
        if let Some((UNDATED, ending)) = alert.resolved {
            Arc::make_mut(alert).resolved = Some((now, ending));
        }
    }
    Page { at: now, is_durable: true, ..page }
}

#[cfg(test)]
mod tests;
