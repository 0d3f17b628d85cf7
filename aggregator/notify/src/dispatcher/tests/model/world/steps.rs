//! What the operator and the alerts do.

use super::super::settings::{Answer, Name, Route, Source};
use super::{World, at};
use crate::incidents::Removals;
use quorate_alerting::test_util::alert;
use quorate_alerting::{Alert, Change, Transition};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::rng::Rng;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const NODES: [Name; 3] = ["n1", "n2", "n3"];
const TEAMS: [Name; 2] = ["db", "web"];
const ANSWERS: [Answer; 4] = [Answer::Accepts, Answer::Accepts, Answer::Unavailable, Answer::Rejects];

impl World {
    /// Does one thing, and lets a little time pass. Returns its kind and details.
    pub(crate) fn step(&mut self) -> (&'static str, String) {
        let node = self.pick(&NODES);
        let (kind, detail) = match self.rng.below(27) {
            0..=4 => ("alert", self.fire_or_resolve(node)),
            5 => ("relabel", self.relabel(node)),
            6 => ("silence", toggle(&mut self.database.silenced, node)),
            7 => ("maintenance", toggle(&mut self.database.in_maintenance, node)),
            8..=10 => ("put receiver", self.put_receiver()),
            11 | 12 => ("remove receiver", self.remove_receiver()),
            13..=15 => ("put route", self.put_route()),
            16 => ("remove route", self.remove_route()),
            17..=19 => ("reload", self.reload()),
            20 => ("restart", self.start()),
            21 => {
                self.files.swap(0, 1);
                ("failover", self.start())
            }
            22 if self.rng.below(2) == 0 => {
                self.backup = self.database.clone();
                ("backup", String::new())
            }
            22 => {
                self.database = self.backup.clone();
                self.restored = at(self.second);
                ("restore", self.start())
            }
            23 => ("rise", self.change(node, Change::Fired)),
            24 => ("acknowledge", self.change(node, Change::Acknowledged)),
            25 => ("forget", self.forget(node)),
            _ => ("wait", String::new()),
        };

        let seconds = self.pick(&[1, 1, 2, 15]);
        for _ in 0..seconds {
            self.tick(1);
        }
        (kind, format!("{detail}, then {seconds} s"))
    }

    fn fire_or_resolve(&mut self, node: Name) -> String {
        let now = at(self.second);
        let (change, alert) = match self.database.alerts.remove(node) {
            Some(firing) => {
                (Change::Resolved, Alert { state: AlertState::Resolved, ..Alert::clone(&firing) })
            }
            None => {
                let severity = self.pick(&[Severity::Critical, Severity::High]);
                let mut new = Alert { severity, fired: Some(now), ..alert(node) };
                new.labels.set("team", self.pick(&TEAMS));
                self.database.alerts.insert(node, Arc::new(new.clone()));
                (Change::Fired, new)
            }
        };

        let detail = format!("{change:?} {} {}", alert.severity, alert.labels);
        self.pager.process(&[Transition {
            seq: self.pager.seq() + 1,
            at: now,
            change,
            alert: Arc::new(alert),
        }]);
        detail
    }

    /// Raises an alert to critical, or acknowledges it, or ends its acknowledgement.
    fn change(&mut self, node: Name, mut change: Change) -> String {
        let now = at(self.second);
        let Some(stored) = self.database.alerts.get_mut(node) else { return "nothing".to_owned() };
        let alert = Arc::make_mut(stored);
        match change {
            Change::Fired if alert.severity == Severity::Critical => return "nothing".to_owned(),
            Change::Fired => alert.severity = Severity::Critical,
            _ if alert.state == AlertState::Acknowledged => change = Change::Lapsed,
            _ => {}
        }
        alert.state =
            if change == Change::Acknowledged { AlertState::Acknowledged } else { AlertState::Firing };

        self.pager.process(&[Transition {
            seq: self.pager.seq() + 1,
            at: now,
            change,
            alert: stored.clone(),
        }]);
        format!("{node} {change:?}")
    }

    /// Removes a node that is in maintenance. Its alert resolves only at the next evaluation.
    fn forget(&mut self, node: Name) -> String {
        if !self.database.in_maintenance.contains(node) || !self.database.alerts.contains_key(node) {
            return "nothing".to_owned();
        }
        let exists = Arc::new(AtomicBool::new(true));
        let count = exists.clone();
        let subjects = move |alert: &Alert| usize::from(&*alert.id != node || count.load(Ordering::Relaxed));
        self.pager.set_removals(Removals::new(Box::new(subjects)));
        self.tick(1);

        exists.store(false, Ordering::Relaxed);
        self.database.in_maintenance.remove(node);
        self.forgotten = Some(node);
        self.relabel(node);
        for _ in 0..3 {
            self.tick(10);
        }

        self.fire_or_resolve(node);
        self.forgotten = None;
        self.pager.set_removals(Removals::default());
        node.to_owned()
    }

    fn relabel(&mut self, node: Name) -> String {
        let team = self.pick(&TEAMS);
        if let Some(alert) = self.database.alerts.get_mut(node) {
            Arc::make_mut(alert).labels.set("team", team);
        }
        format!("{node} {team}")
    }

    fn put_receiver(&mut self) -> String {
        let name = self.pick(&["s1", "s2", "s3"]);
        let answer = self.pick(&ANSWERS);
        self.database.stored.receivers.insert(name, answer);
        self.apply_settings();
        format!("{name} {answer:?}")
    }

    fn remove_receiver(&mut self) -> String {
        let name = self.pick(&["s1", "s2", "s3"]);
        if self.database.stored.routes.values().any(|route| route.receivers.contains(name)) {
            return format!("{name}, refused");
        }
        self.database.stored.receivers.remove(name);
        self.apply_settings();
        name.to_owned()
    }

    fn put_route(&mut self) -> String {
        let name = self.pick(&["t1", "t2"]);
        let route = self.route(self.settings().receivers());
        if route.receivers.is_empty() {
            return format!("{name}, refused");
        }
        self.database.stored.routes.insert(name, route.clone());
        self.apply_settings();
        format!("{name} {route:?}")
    }

    fn remove_route(&mut self) -> String {
        let name = self.pick(&["t1", "t2"]);
        self.database.stored.routes.remove(name);
        self.apply_settings();
        name.to_owned()
    }

    /// Writes a new file, which the standby may get too.
    fn reload(&mut self) -> String {
        let mut file = Source::default();
        for name in ["f1", "f2"] {
            if self.rng.below(3) > 0 {
                file.receivers.insert(name, self.pick(&ANSWERS));
            }
        }
        file.has_fallback = file.receivers.len() == 2 && self.rng.below(2) == 0;
        for name in ["r1", "r2"] {
            if self.rng.below(2) == 0 {
                file.routes.insert(name, self.route(file.receivers.keys().copied().collect()));
            }
        }

        if self.rng.below(2) == 0 {
            self.files[1] = file.clone();
        }
        self.files[0] = file;
        self.apply_settings();
        format!("{:?}", self.files[0])
    }

    fn route(&mut self, mut receivers: BTreeSet<Name>) -> Route {
        receivers.retain(|_| self.rng.below(2) == 0);
        Route { team: self.pick(&[None, Some(TEAMS[0]), Some(TEAMS[1])]), receivers }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len() as u64) as usize]
    }
}

fn toggle(set: &mut BTreeSet<Name>, node: Name) -> String {
    if set.remove(node) {
        return format!("{node} off");
    }
    set.insert(node);
    format!("{node} on")
}
