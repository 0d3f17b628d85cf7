//! Simulated alert lifecycles and user actions.

use super::{ALERTS, LATE_MS, World, at, first_severity};
use crate::dispatcher::simulation::Mutant;
use crate::dispatcher::simulation::faults::ReceiverBehaviour;
use crate::dispatcher::simulation::oracle::firing;
use crate::silence::Silence;
use quorate_alerting::{Ack, Alert, Change, Transition};
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::rng::Rng;
use std::sync::Arc;

impl World {
    /// Fires, resolves, acknowledges and silences alerts at random.
    pub(super) fn live(&mut self) {
        for number in 0..ALERTS {
            let state = self.alerts[number].alert.state;
            let can_rise = self.alerts[number].alert.severity < Severity::Critical;
            let change = match (state, self.rng.below(36)) {
                (AlertState::Resolved, 0..2) => Change::Fired,
                (AlertState::Firing, 0) => Change::Acknowledged,
                (AlertState::Firing, 1) | (AlertState::Acknowledged, 0) => Change::Resolved,
                (AlertState::Acknowledged, 1..3) => Change::Lapsed,
                (AlertState::Firing | AlertState::Acknowledged, 3..5) if can_rise => Change::Fired,
                _ => continue,
            };
            self.happen(number, change);
        }
        if self.silence.is_none_or(|(_, until)| until < self.now - LATE_MS) && self.chance(50) {
            let length = i64::try_from(self.rng.below(24)).unwrap() * 1_000;
            self.silence = Some((self.now, self.now + length + 1_000));
        }
    }

    pub(super) fn happen(&mut self, number: usize, change: Change) {
        let now = at(self.now);
        let truth = &mut self.alerts[number];
        truth.past.push((self.now, truth.alert.state));
        let alert = &mut truth.alert;
        match change {
            Change::Fired if alert.state != AlertState::Resolved => {
                (alert.state, alert.ack, alert.severity) = (AlertState::Firing, None, Severity::Critical);
                self.met.one("rise");
            }
            Change::Fired => {
                alert.severity = first_severity(number);
                (alert.state, alert.fired) = (AlertState::Firing, Some(now));
                (alert.resolved, alert.ack) = (None, None);
            }
            Change::Resolved => {
                (alert.state, alert.resolved) = (AlertState::Resolved, Some((now, Ending::Recovered)));
            }
            Change::Acknowledged => {
                alert.state = AlertState::Acknowledged;
                alert.ack = Some(Ack {
                    by: "alice".into(),
                    message: "".into(),
                    is_auto: false,
                    at: now,
                    until: None,
                });
            }
            Change::Lapsed => (alert.state, alert.ack) = (AlertState::Firing, None),
        }
        self.uncommitted.push(Transition { seq: 0, at: now, change, alert: Arc::new(truth.alert.clone()) });
    }

    /// The alert engine also restarts from its stored state.
    pub(super) fn forget_uncommitted(&mut self) {
        for transition in std::mem::take(&mut self.uncommitted) {
            let number: usize = transition.alert.id[1..].parse().unwrap();
            let last = self.log.iter().rev().find(|kept| kept.alert.id == transition.alert.id);
            let truth = &mut self.alerts[number];
            let before = last.map(|last| (*last.alert).clone());
            let never = Alert { state: AlertState::Resolved, fired: None, ack: None, ..truth.alert.clone() };
            truth.past.push((self.now, truth.alert.state));
            truth.alert = before.unwrap_or(never);
            truth.due_from = None;
            if transition.change == Change::Fired {
                self.oracle.owed.retain(|owed| Some(*owed) != firing(&transition.alert));
            }
        }
    }

    pub(super) fn silences(&self) -> Arc<[Silence]> {
        let silence = |(from, until)| Silence {
            id: "s".into(),
            matchers: vec!["node!=n1".parse().unwrap()],
            from: at(from),
            until: at(until),
            by: "alice".into(),
            comment: "".into(),
        };
        self.silence.filter(|_| !self.is(Mutant::SilenceMissed)).into_iter().map(silence).collect()
    }

    pub(super) fn is_silenced(&self, number: usize, now: i64) -> bool {
        number.is_multiple_of(2) && self.silence.is_some_and(|(from, until)| from <= now && now < until)
    }

    /// Ends all receiver and disk faults.
    pub(super) fn mend(&mut self) {
        self.is_steady = true;
        self.silence = None;
        self.behaviours.values_mut().for_each(|behaviour| *behaviour = ReceiverBehaviour::Good);
    }

    /// Resolves all alerts.
    pub(super) fn end_all(&mut self) {
        for number in 0..ALERTS {
            if self.alerts[number].alert.state != AlertState::Resolved {
                self.happen(number, Change::Resolved);
            }
        }
    }
}
