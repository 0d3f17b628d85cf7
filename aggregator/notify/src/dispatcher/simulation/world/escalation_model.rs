//! A minimal reference model of escalation.

use super::{ALERTS, ROUND_MS, World};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::WallTime;

/// The delays of the two steps.
const STEPS_MS: [i64; 2] = [12_000, 15_000];

impl World {
    /// Advances the reference model.
    pub(super) fn wait_for_steps(&mut self) {
        for number in 0..ALERTS {
            let is_silenced = self.is_silenced(number, self.now);
            let truth = &mut self.alerts[number];
            let Some(fired) = truth.alert.fired.map(WallTime::as_millis) else { continue };
            if truth.alert.state == AlertState::Resolved || truth.alert.severity < Severity::Critical {
                truth.chain = None;
                continue;
            }
            let is_wanted = truth.alert.state == AlertState::Firing && !is_silenced;
            let Some((steps, since)) = &mut truth.chain else {
                truth.chain = is_wanted.then_some((0, self.now));
                continue;
            };
            if !is_wanted {
                *since = self.now + ROUND_MS;
            } else if STEPS_MS.get(*steps).is_some_and(|wait| self.now - *since >= *wait) {
                (*steps, *since) = (*steps + 1, self.now);
                self.expected.insert(((number, fired), u32::try_from(*steps).unwrap()), self.now);
            }
        }
    }

    /// Checks that every step came within one iteration of its due time.
    pub(super) fn verify_steps(&self) -> Result<(), String> {
        let recent = self.now - 2 * ROUND_MS;
        for (step, expected) in self.expected.iter().filter(|(_, at)| **at < recent) {
            match self.steps.get(step) {
                Some(at) if (at - expected).abs() <= ROUND_MS => {}
                other => return Err(format!("step {step:?} at {other:?}, expected {expected}")),
            }
        }
        match self.steps.iter().find(|(step, at)| **at < recent && !self.expected.contains_key(step)) {
            Some(step) => Err(format!("a step that should not be: {step:?}")),
            None => Ok(()),
        }
    }
}
