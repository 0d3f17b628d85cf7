//! Invariants that are checked during the simulation.

use super::{ALERTS, LATE_MS, OURS, World, at};
use crate::dispatcher::simulation::oracle::{acked, firing, firings};
use crate::page::{Kind, Page};
use quorate_alerting::Alert;
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;
use std::sync::Arc;

/// Time allowed for receivers to catch up: the longest retry backoff plus the longest reminder interval.
const REST_MS: i64 = 200_000;
const REST_ROUND_MS: i64 = 5_000;

impl World {
    /// An alert that keeps firing, neither silenced nor acknowledged, must be notified.
    pub(super) fn owe(&mut self) {
        for number in 0..ALERTS {
            let is_silenced = self.is_silenced(number, self.now);
            let truth = &mut self.alerts[number];
            if truth.alert.state != AlertState::Firing || is_silenced {
                truth.due_from = None;
                continue;
            }
            let from = *truth.due_from.get_or_insert(self.now);
            let fired = truth.alert.fired.map_or(0, WallTime::as_millis);
            if self.now - from > 3_000 + 3 * LATE_MS {
                self.oracle.owed.insert((number, fired));
            }
        }
    }

    /// Checks the pages created in this iteration.
    pub(super) fn watch(&mut self) -> Result<(), String> {
        let (_, outbox) = self.pager.parts();
        let pages = outbox.waiting().map(|(_, queued)| &queued.page);
        let resolving = pages.clone().filter(|page| page.kind == Kind::Resolved).flat_map(firings).collect();
        let overtaken = std::mem::replace(&mut self.resolving, resolving);

        let fresh: Vec<Page> = pages.filter(|page| page.at == at(self.now)).cloned().collect();
        for page in fresh {
            for (number, fired) in firings(&page) {
                if page.kind == Kind::Escalation {
                    self.steps.insert(((number, fired), page.step), self.now);
                }
                let is_correction = matches!(page.kind, Kind::Reminder | Kind::Acknowledged)
                    && overtaken.iter().any(|(other, _)| *other == number);
                if page.kind != Kind::Resolved && !is_correction && self.is_silenced(number, self.now) {
                    return Err(format!("notified while silenced: {page:?}"));
                }
                let is_again = matches!(page.kind, Kind::Reminder | Kind::Escalation);
                if is_again && self.is_long_attended(number) {
                    return Err(format!("notified again while acknowledged: {page:?}"));
                }
            }
        }
        Ok(())
    }

    fn is_long_attended(&self, number: usize) -> bool {
        let truth = &self.alerts[number];
        let since = truth.past.last().map_or(self.now, |(since, _)| *since);
        truth.alert.state == AlertState::Acknowledged && self.now - since > 3 * LATE_MS
    }

    /// A sent page must follow from committed transitions, or be marked as not durable.
    pub(super) fn check_stored(&self, page: &Page) -> Result<(), String> {
        let is_stored = |alert: &Arc<Alert>| self.log.iter().rev().any(|one| one.alert == *alert);
        let mut alerts = page.alerts.iter().filter(|alert| firing(alert).is_some());
        if page.is_durable && !alerts.all(is_stored) {
            return Err(format!("follows from nothing that is stored: {page:?}"));
        }
        Ok(())
    }

    /// Once events stop and receivers recover, every firing alert must reach its receivers, whatever failed before.
    pub(super) fn rest(&mut self) -> Result<(), String> {
        self.mend();
        let until = self.now + REST_MS;
        while self.now < until {
            self.now += REST_ROUND_MS;
            self.round()?;
        }
        self.alerts.iter().try_for_each(|truth| self.check_known(&truth.alert))
    }

    fn check_known(&self, alert: &Alert) -> Result<(), String> {
        let Some(firing) = firing(alert) else { return Ok(()) };
        let is_known = match (alert.state, acked(alert)) {
            (AlertState::Firing, _) => {
                OURS.routes(alert).iter().all(|route| self.oracle.know(&route.receivers, firing))
                    && self.oracle.know_severity(firing, alert.severity)
            }
            (AlertState::Acknowledged, Some(at)) => self.oracle.know_ack(firing, at),
            _ => true,
        };
        if is_known { Ok(()) } else { Err(format!("a receiver missed that {firing:?} is {}", alert.state)) }
    }
}
