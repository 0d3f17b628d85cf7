//! One seed's dispatcher and receivers, and the rule that they must satisfy.

mod steps;

use super::super::rig::store;
use super::super::{at, silence};
use super::settings::{Answer, Both, Name, Source};
use crate::dispatcher::{Dispatcher, StoredNotifyState, undefined};
use crate::mute::MuteInputs;
use crate::muted_by;
use crate::page::{Kind, Page};
use crate::receiver::{DeliveryError, Receipt};
use crate::routing::RoutingConfig;
use crate::self_alerts;
use quorate_alerting::Alert;
use quorate_alerting::engine::AlertSnapshot;
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::WallTime;
use quorate_common::rng::SeededRng;
use quorate_promql::LabelSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What a backup holds.
#[derive(Clone, Default)]
struct Database {
    stored: Source,
    /// The firing alerts, by node.
    alerts: BTreeMap<Name, Arc<Alert>>,
    silenced: BTreeSet<Name>,
    in_maintenance: BTreeSet<Name>,
    notifications: StoredNotifyState,
}

/// A receiver, and the ID, start and severity of an alert.
type Delivery = (Arc<str>, Arc<str>, Option<WallTime>, Severity);

#[derive(Clone)]
pub(super) struct World {
    rng: SeededRng,
    second: i64,
    /// The configuration files of a pair. The first is the leader's.
    files: [Source; 2],
    database: Database,
    backup: Database,
    routing: Arc<RoutingConfig>,
    pager: Dispatcher,
    /// The attempts under way. Their answers come from the URLs that they began with.
    attempts: Vec<(u64, Page, Option<Answer>)>,
    /// The alerts that receivers have accepted, with the keys of the notifications that were not for a fallback.
    delivered: BTreeMap<Delivery, BTreeSet<Arc<str>>>,
    /// The alerts of which a receiver last heard that they had resolved.
    resolved: BTreeSet<(Arc<str>, LabelSet)>,
    /// When the last restore was, after which notifications may be repeated.
    restored: WallTime,
    /// The node that was just removed while it was in maintenance.
    forgotten: Option<Name>,
    violation: Option<String>,
}

impl World {
    pub(super) fn new(seed: u64) -> World {
        World {
            rng: SeededRng::new(seed),
            second: 0,
            files: Default::default(),
            database: Database::default(),
            backup: Database::default(),
            routing: Arc::default(),
            pager: Dispatcher::new(StoredNotifyState::default(), Arc::default(), at(0)),
            attempts: Vec::new(),
            delivered: BTreeMap::new(),
            resolved: BTreeSet::new(),
            restored: WallTime(0),
            forgotten: None,
            violation: None,
        }
    }

    /// The world after the longest backoff, but before any reminder.
    pub(super) fn settled(mut self) -> World {
        for seconds in [[2; 12], [30; 12]].concat() {
            self.tick(seconds);
        }

        self.flush();
        self.write();
        self.flush();
        if self.pager.take().is_some() {
            self.violation = Some("the dispatcher writes in every turn".to_owned());
        }
        self
    }

    /// The rule for every change of settings.
    pub(super) fn check(&self) -> Result<(), String> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let settings = self.settings();
        let works = |name: &Name| settings.answer(name) == Some(Answer::Accepts);

        let muted_by = muted_by::find(&self.pager, at(self.second));
        for (node, alert) in &self.database.alerts {
            let audience = settings.audience(alert.labels.get("team"));
            if alert.state == AlertState::Acknowledged || self.is_known(alert) {
                continue;
            }
            if !self.is_muted(node) && audience.iter().any(works) {
                return Err(format!("nobody has the alert of {node}, which {audience:?} should get"));
            }

            let mut waiting = self.pager.parts().1.waiting().flat_map(|(_, queued)| &queued.page.alerts);
            let is_retried = waiting.any(|it| it.id == alert.id);
            if !muted_by.contains_key(*node) && (self.is_muted(node) || !is_retried) {
                return Err(format!("nothing shows that nobody has the alert of {node}"));
            }
        }

        let cases = self.pager.parts().0.cases.all().values().filter(|case| !case.is_over());
        let own: Vec<&Alert> =
            cases.map(|case| &*case.alert).filter(|it| self_alerts::about(it).is_some()).collect();
        let broken = settings.broken_routes();
        for alert in &own {
            let is_gone = match alert.labels.get("alertname") {
                "ReceiverFailing" => settings.answer(alert.labels.get("receiver")).is_none(),
                _ => !broken.contains(&alert.labels.get("name")),
            };
            if is_gone {
                return Err(format!("{} is about something that is gone", alert.labels));
            }
        }

        let all_work = settings.receivers().iter().all(works) && !settings.receivers().is_empty();
        for route in broken {
            let alert = own.iter().find(|alert| alert.labels.get("name") == route);
            if all_work && !alert.is_some_and(|alert| self.is_known(alert)) {
                return Err(format!("nobody was told that route {route} is broken"));
            }
        }
        Ok(())
    }

    fn is_muted(&self, node: &str) -> bool {
        self.database.silenced.contains(node)
            || self.database.in_maintenance.contains(node)
            || self.forgotten == Some(node)
    }

    /// Whether a receiver that still exists has accepted an alert.
    fn is_known(&self, alert: &Alert) -> bool {
        let has_it = |name: &Name| {
            self.delivered.contains_key(&((*name).into(), alert.id.clone(), alert.fired, alert.severity))
        };
        self.settings().receivers().iter().any(has_it)
    }

    fn settings(&self) -> Both<'_> {
        Both { file: &self.files[0], stored: &self.database.stored }
    }

    fn apply_settings(&mut self) {
        self.routing = self.settings().routing();
        self.pager.set_terms(self.routing.clone(), at(self.second));
    }

    /// Loses the memory and the attempts under way.
    fn start(&mut self) -> String {
        self.attempts.clear();
        self.routing = self.settings().routing();
        self.pager =
            Dispatcher::new(self.database.notifications.clone(), self.routing.clone(), at(self.second));
        format!("{:?}", self.files[0])
    }

    fn tick(&mut self, seconds: i64) {
        self.second += seconds;
        let now = at(self.second);

        // A receiver that is removed and added again is a new one, for which nothing is a repeat.
        for ((receiver, ..), keys) in &mut self.delivered {
            if !self.routing.receivers.contains_key(receiver) {
                keys.clear();
            }
        }

        for (number, page, answer) in std::mem::take(&mut self.attempts) {
            let result = self.deliver(&page, answer);
            self.pager.answer(number, result, now);
        }

        let known: BTreeSet<u64> = self.pager.parts().1.waiting().map(|(number, _)| *number).collect();
        self.flush();
        self.check_new_pages(&known);
        self.write();

        for (number, page) in self.pager.send(now) {
            let answer = self.settings().answer(&page.receiver);
            self.attempts.push((number, page, answer));
        }
    }

    fn flush(&mut self) {
        let now = at(self.second);
        let alerts = self.database.alerts.values().cloned().collect();
        self.pager.follow_engine(&AlertSnapshot::new(alerts, Arc::default(), false), now);
        self.pager.advance(&self.mutes(), now);
    }

    fn mutes(&self) -> MuteInputs {
        let silences = self.database.silenced.iter().map(|node| silence(node, 0)).collect();
        let nodes = self.database.in_maintenance.iter().map(|node| Arc::from(*node)).collect();
        MuteInputs { silences, nodes: Arc::new(nodes) }
    }

    fn check_new_pages(&mut self, known: &BTreeSet<u64>) {
        let waiting = self.pager.parts().1.waiting();
        let new = waiting.filter(|(number, queued)| !known.contains(number) && queued.reports_firing());
        let mut nodes = new.flat_map(|(_, queued)| &queued.page.alerts).map(|alert| alert.labels.get("node"));
        if let Some(node) = nodes.find(|node| self.is_muted(node)) {
            self.violation = Some(format!("the muted alert of {node} was notified"));
        }
    }

    fn write(&mut self) {
        let Some(batch) = self.pager.take() else { return };
        let disk = &mut self.database.notifications;
        disk.seq = batch.seq;
        store(&mut disk.incidents, &batch.incidents);
        store(&mut disk.cases, &batch.cases);
        store(&mut disk.letters, &batch.letters);
        self.pager.settle(true);
    }

    fn deliver(&mut self, page: &Page, answer: Option<Answer>) -> Result<Receipt, DeliveryError> {
        match answer.ok_or_else(|| undefined(&page.receiver))? {
            Answer::Unavailable => return Err(DeliveryError::retry("503")),
            Answer::Rejects => return Err(DeliveryError::permanent("404")),
            Answer::Accepts => {}
        }
        if page.kind == Kind::Resolved {
            let ended = page.alerts.iter().filter(|alert| alert.resolved.is_some());
            self.resolved.extend(ended.map(|alert| (page.receiver.clone(), alert.labels.clone())));
        }
        if !matches!(page.kind, Kind::Firing | Kind::Reminder) {
            return Ok(Receipt::default());
        }

        // A page also lists the alerts of its incident that the receiver knows.
        let mut is_repeat = page.instead_of.is_none();
        for alert in &page.alerts {
            let delivery = (page.receiver.clone(), alert.id.clone(), alert.fired, alert.severity);
            let is_self_alert = self_alerts::about(alert).is_some() && alert.since > self.restored;
            let keys = self.delivered.entry(delivery).or_default();
            let is_news = self.resolved.remove(&(page.receiver.clone(), alert.labels.clone()));

            is_repeat &= is_self_alert && !is_news && !keys.is_empty() && !keys.contains(&page.key);
            if page.instead_of.is_none() {
                keys.insert(page.key.clone());
            }
        }

        if is_repeat {
            self.violation = Some(format!("{} got {} twice", page.receiver, page.alerts[0].labels));
        }
        Ok(Receipt::default())
    }
}
