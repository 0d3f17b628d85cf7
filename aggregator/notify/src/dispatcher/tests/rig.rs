//! A dispatcher stored as JSON, restarted after every second, with receivers that record what they get.

use super::at;
use crate::dirty_map::Changes;
use crate::dispatcher::{Dispatcher, StoredNotifyState};
use crate::hold::Hold;
use crate::incidents::AlertContext;
use crate::mute::MuteInputs;
use crate::page::{Kind, Page};
use crate::receiver::{Class, DeliveryError, Receipt, pagerduty};
use crate::routing::{Protocol, RoutingConfig};
use crate::test_util::terms;
use quorate_alerting::test_util::alert;
use quorate_alerting::{Ack, Alert, Change, Transition};
use quorate_common::model::alert::{AlertState, Ending, Severity};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) struct Rig {
    terms: Arc<RoutingConfig>,
    disk: StoredNotifyState,
    pager: Dispatcher,
    alerts: BTreeMap<String, Alert>,
    keys: BTreeSet<Arc<str>>,
    pages: Vec<Page>,
    pub second: i64,
    pub quiet: MuteInputs,
    pub context: AlertContext,
    /// The holds that were stored.
    pub holds: Vec<Hold>,
    /// Turn off to keep the rate limit's window, which is in memory.
    pub restarts: bool,
    /// Failing receivers, and whether their pages arrive anyway.
    pub failing: BTreeMap<&'static str, (Class, bool)>,
    /// Pages of this kind fail and are retried, while others arrive.
    pub delayed: Option<Kind>,
    /// All events that reached PagerDuty.
    pub events: Vec<Value>,
}

impl Rig {
    pub(crate) fn new(config: &str) -> Rig {
        Rig::with_terms(terms(config))
    }

    pub(crate) fn with_terms(terms: RoutingConfig) -> Rig {
        let terms = Arc::new(terms);
        Rig {
            pager: Dispatcher::new(StoredNotifyState::default(), terms.clone(), at(0)),
            terms,
            disk: StoredNotifyState::default(),
            alerts: BTreeMap::new(),
            keys: BTreeSet::new(),
            pages: Vec::new(),
            second: 0,
            quiet: MuteInputs::default(),
            context: AlertContext::default(),
            holds: Vec::new(),
            restarts: true,
            failing: BTreeMap::new(),
            delayed: None,
            events: Vec::new(),
        }
    }

    pub(crate) fn configure(&mut self, config: &str) {
        self.terms = Arc::new(terms(config));
        self.pager.set_terms(self.terms.clone(), at(self.second));
    }

    /// Fires the alert of a node, or raises its severity.
    pub(crate) fn fire(&mut self, node: &str, severity: Severity) {
        self.fire_with(node, severity, &[]);
    }

    pub(crate) fn fire_with(&mut self, node: &str, severity: Severity, labels: &[(&str, &str)]) {
        let mut alert = Alert { severity, fired: Some(at(self.second)), ..alert(node) };
        alert.labels.set("severity", severity.as_str());
        labels.iter().for_each(|(name, value)| alert.labels.set(name, value));
        self.alerts.insert(node.to_owned(), alert);
        self.change(node, Change::Fired);
    }

    /// Changes an alert's severity without a transition, as a fall does.
    pub(crate) fn fall(&mut self, node: &str, severity: Severity) {
        let alert = self.alerts.get_mut(node).unwrap();
        alert.severity = severity;
        alert.labels.set("severity", severity.as_str());
    }

    /// Ends an alert as the removal of its node does.
    pub(crate) fn remove(&mut self, node: &str) {
        let (at, state) = (at(self.second), AlertState::Resolved);
        let alert =
            Arc::new(Alert { state, resolved: Some((at, Ending::NodeGone)), ..self.alerts[node].clone() });
        self.pager.process(&[Transition { seq: self.pager.seq() + 1, at, change: Change::Resolved, alert }]);
    }

    pub(crate) fn change(&mut self, node: &str, change: Change) {
        let (now, alert) = (at(self.second), self.alerts.get_mut(node).unwrap());
        let ack = Ack { by: "alice".into(), message: "".into(), is_auto: false, at: now, until: None };
        match change {
            Change::Fired | Change::Lapsed => (alert.state, alert.ack) = (AlertState::Firing, None),
            Change::Acknowledged => (alert.state, alert.ack) = (AlertState::Acknowledged, Some(ack)),
            Change::Resolved => {
                (alert.state, alert.resolved) = (AlertState::Resolved, Some((now, Ending::Recovered)));
            }
        }
        let alert = Arc::new(alert.clone());
        self.pager.process(&[Transition { seq: self.pager.seq() + 1, at: now, change, alert }]);
    }

    /// Lets time pass, and returns the pages that were accepted.
    pub(crate) fn pages(&mut self, seconds: i64) -> Vec<Page> {
        for _ in 0..seconds {
            while self.turn() {}
            self.second += 1;
            if self.restarts {
                self.pager = Dispatcher::new(self.disk.clone(), self.terms.clone(), at(self.second));
            }
        }
        std::mem::take(&mut self.pages)
    }

    /// The same as sorted lines of kind, receiver, and `node:severity` for each alert, with `-` after a resolved one.
    pub(crate) fn run(&mut self, seconds: i64) -> Vec<String> {
        let name = |alert: &Arc<Alert>| {
            let end = if alert.resolved.is_some() { "-" } else { "" };
            format!("{}:{}{end}", alert.labels.get("node"), alert.labels.get("severity"))
        };
        let line = |page: &Page| {
            let alerts: Vec<String> = page.alerts.iter().map(name).collect();
            format!("{} {} {}", page.kind, page.receiver, alerts.join(" "))
        };
        let pages = self.pages(seconds);
        let own = pages.iter().filter(|page| !page.alerts[0].labels.get("node").is_empty());
        let mut lines: Vec<String> = own.map(line).collect();
        lines.sort();
        lines
    }

    /// The nodes of the alerts that only the templates of a page see.
    pub(crate) fn rest_of_group(&self, page: &Page) -> Vec<String> {
        self.pager.rest_of_group(page).iter().map(|alert| alert.labels.get("node").to_owned()).collect()
    }

    /// Whether anything was sent.
    fn turn(&mut self) -> bool {
        let now = at(self.second);
        self.pager.context = self.context.clone();
        self.pager.advance(&self.quiet, now);
        if let Some(batch) = self.pager.take() {
            self.disk.seq = batch.seq;
            self.holds.extend(batch.trail.entries().unwrap().iter().filter_map(|entry| entry.read()));
            store(&mut self.disk.incidents, &batch.incidents);
            store(&mut self.disk.cases, &batch.cases);
            store(&mut self.disk.letters, &batch.letters);
            self.pager.settle(true);
        }
        let sent = self.pager.send(now);
        for (number, page) in &sent {
            let answer = self.deliver(page);
            self.pager.answer(*number, answer, now);
        }
        !sent.is_empty()
    }

    fn deliver(&mut self, page: &Page) -> Result<Receipt, DeliveryError> {
        let mut failure = self.failing.get(&*page.receiver).copied();
        if self.delayed == Some(page.kind) {
            failure = Some((Class::Retry { after: None }, false));
        }

        let mut receipt = Receipt::default();
        if self.terms.protocol(&page.receiver) == Protocol::PagerDuty
            && failure.is_none_or(|(_, arrives)| arrives)
        {
            let events;
            (events, receipt) = pagerduty::events(page, "k", &crate::receiver::Links::default());
            self.events.extend(events);
        }
        if let Some((class, may_have_arrived)) = failure {
            return Err(DeliveryError { class, may_have_arrived, text: "no".into() });
        }
        assert!(self.keys.insert(page.key.clone()), "two pages have one key: {page:?}");
        self.pages.push(page.clone());
        Ok(receipt)
    }
}

pub(super) fn store<K: PartialEq + Clone, V: Serialize + DeserializeOwned>(
    rows: &mut Vec<(K, V)>,
    changes: &Changes<K, V>,
) {
    for (key, row) in changes {
        rows.retain(|(other, _)| other != key);
        let copy = |row: &V| serde_json::from_str::<V>(&serde_json::to_string(row).unwrap()).unwrap();
        rows.extend(row.iter().map(|row| (key.clone(), copy(row))));
    }
}
