//! Follows when each alert's current failure began. Pure: time is an argument.
//!
//! One alert spans several failures if it flaps, or fails again within its cooldown or while it is acknowledged. Its own
//! times are those of the first, and its history is written only after the page has been drafted.

use quorate_alerting::Alert;
use quorate_alerting::state::Damping;
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;
use std::collections::HashMap;
use std::sync::Arc;

/// By then a transition is in the alert's history.
const COMMIT_NS: i64 = 1_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Over,
    /// It is failing, which has not been notified.
    Starting,
    Firing,
    /// Until this time, if there is one.
    Acknowledged(Option<WallTime>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    phase: Phase,
    /// When a further failure of the alert was first seen.
    pub seen: Option<WallTime>,
    /// When that began, unless only the history can tell.
    pub since: Option<WallTime>,
}

#[derive(Default)]
pub(crate) struct Failures(HashMap<Arc<str>, Failure>);

impl Failures {
    pub(crate) fn update(
        &mut self,
        alerts: &[Arc<Alert>],
        damped: &HashMap<Arc<str>, Damping>,
        now: WallTime,
    ) {
        let next = |alert: &Arc<Alert>| {
            let phase = match damped.get(&alert.id) {
                _ if alert.resolved.is_some() => Phase::Over,
                Some(Damping::Recovered) => Phase::Over,
                Some(Damping::Recurring(_)) => Phase::Starting,
                _ if alert.fired.is_none() => Phase::Starting,
                _ if alert.state == AlertState::Acknowledged => {
                    Phase::Acknowledged(alert.ack.as_ref().and_then(|ack| ack.until))
                }
                _ => Phase::Firing,
            };
            let known = self.0.get(&alert.id).copied().unwrap_or(Failure { phase, seen: None, since: None });

            // After a restart, the start of a withheld failure is in no history.
            let is_withheld = phase == Phase::Starting && alert.fired.is_some() && known.since.is_none();
            let pending_ns = alert.fired.map_or(0, |fired| fired.0 - alert.since.0);
            let (seen, since) = match (known.phase, phase) {
                (_, Phase::Over) => (None, None),
                _ if is_withheld => (Some(now), Some(now)),
                (Phase::Over, Phase::Firing) => (Some(now), Some(WallTime(now.0 - pending_ns))),
                (Phase::Over, _) | (Phase::Firing | Phase::Acknowledged(_), Phase::Starting) => {
                    (Some(now), Some(now))
                }
                // An acknowledgement that expires leaves the failure the same.
                (Phase::Acknowledged(until), Phase::Firing)
                    if until.is_none_or(|end| end.0 > now.0 + COMMIT_NS) =>
                {
                    (Some(now), None)
                }
                _ => (known.seen, known.since),
            };

            (alert.id.clone(), Failure { phase, seen, since })
        };
        self.0 = alerts.iter().map(next).collect();
    }

    /// An alert's current failure, if it has one that can be dated by now.
    pub(crate) fn get(&self, id: &str, now: WallTime) -> Option<Failure> {
        let is_dated =
            |it: &Failure| it.since.is_some() || it.seen.is_none_or(|seen| now.0 - seen.0 >= COMMIT_NS);
        self.0.get(id).copied().filter(|it| it.phase != Phase::Over && is_dated(it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;
    use quorate_common::model::alert::Ending;

    const SECOND: i64 = 1_000_000_000;

    /// Plays one state every 100 s, for an alert with `for` of 10 s. Returns the start of a further failure after each.
    fn play(states: &str) -> Vec<Option<i64>> {
        let mut failures = Failures::default();
        let step = |(number, state): (usize, &str)| {
            let now = WallTime(100 * SECOND * number as i64);
            let resolved = (state == "resolved").then_some((now, Ending::Recovered));
            let alert =
                Alert { since: WallTime(-10 * SECOND), fired: Some(WallTime(0)), resolved, ..alert("n1") };
            let damping = match state {
                "recovered" => Some(Damping::Recovered),
                "recurring" => Some(Damping::Recurring(now)),
                _ => None,
            };
            let id = alert.id.clone();
            failures.update(
                &[Arc::new(alert)],
                &damping.map(|it| (id.clone(), it)).into_iter().collect(),
                now,
            );
            failures.get(&id, now)?.since.map(|since| since.0 / SECOND)
        };
        states.split(' ').enumerate().map(step).collect()
    }

    #[test]
    fn further_failure_is_dated_once() {
        assert_eq!(play("firing resolved firing firing"), [None, None, Some(190), Some(190)]);
        assert_eq!(play("recurring recurring"), [Some(0), Some(0)]);
        let flapping = play("firing recovered recurring recurring firing recovered recurring");
        assert_eq!(flapping, [None, None, Some(200), Some(200), Some(200), None, Some(600)]);
    }

    #[test]
    fn acknowledgement_that_ends_early_is_a_further_failure() {
        for (until, seen) in [(Some(WallTime(0)), None), (None, Some(WallTime(0)))] {
            let firing = Arc::new(Alert { fired: Some(WallTime(-SECOND)), ..alert("n1") });
            let before = Failure { phase: Phase::Acknowledged(until), seen: None, since: None };
            let mut failures = Failures(HashMap::from([(firing.id.clone(), before)]));
            failures.update(std::slice::from_ref(&firing), &HashMap::new(), WallTime(0));
            assert_eq!(failures.get(&firing.id, WallTime(0)).is_some(), seen.is_none());
            assert_eq!(failures.get(&firing.id, WallTime(SECOND)).unwrap().seen, seen);
        }
    }
}
