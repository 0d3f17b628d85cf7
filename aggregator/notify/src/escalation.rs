//! Records escalations for the alert history and for status subscribers.

use crate::incidents::{Draft, Incidents};
use crate::page::Kind;
use crate::routing::RoutingConfig;
use quorate_alerting::escalation::Escalation;
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// How many recent escalations the status lists.
const SHOWN_MAX: usize = 100;

/// The unwritten escalations, and the most recent ones.
#[derive(Clone, Debug, Default)]
pub struct Escalations {
    waiting: Vec<Escalation>,
    newest: VecDeque<Escalation>,
}

impl Escalations {
    /// Records the escalations among these drafts.
    pub fn note(
        &mut self,
        drafts: &[Draft],
        (incidents, terms): (&Incidents, &RoutingConfig),
        now: WallTime,
    ) {
        let mut found: BTreeMap<(Arc<str>, i64), Escalation> = BTreeMap::new();
        for draft in drafts.iter().filter(|draft| draft.kind == Kind::Escalation) {
            for case in draft.cases.iter().filter_map(|key| incidents.cases.get(key)) {
                let begin = || Escalation {
                    alert: case.alert.id.clone(),
                    node: case.alert.labels.get("node").into(),
                    at: now,
                    level: u32::try_from(draft.count).unwrap_or(u32::MAX),
                    to: Default::default(),
                    reason: reason(draft, &case.incident, incidents, terms),
                };
                let one = found.entry((case.alert.id.clone(), draft.count)).or_insert_with(begin);
                one.to.insert(draft.receiver.clone());
            }
        }

        self.newest.extend(found.values().cloned());
        self.newest.drain(..self.newest.len().saturating_sub(SHOWN_MAX));
        self.waiting.extend(found.into_values());
    }

    /// The most recent escalations since startup, oldest first.
    pub fn newest(&self) -> &VecDeque<Escalation> {
        &self.newest
    }

    /// Takes the unwritten escalations.
    pub fn take(&mut self) -> Vec<Escalation> {
        std::mem::take(&mut self.waiting)
    }

    /// Puts escalations back after a failed write.
    pub fn again(&mut self, all: &[Escalation]) {
        self.waiting.splice(..0, all.iter().cloned());
    }
}

fn reason(draft: &Draft, incident: &Arc<str>, incidents: &Incidents, terms: &RoutingConfig) -> Arc<str> {
    let route = incidents.incidents.get(incident).and_then(|incident| terms.route(&incident.route));
    let step = usize::try_from(draft.count).ok().and_then(|step| route?.steps.get(step.checked_sub(1)?));
    match step {
        Some(step) => format!("no acknowledgment after {}", Period::from_secs(step.after.as_secs())).into(),
        None => "no acknowledgment".into(),
    }
}
