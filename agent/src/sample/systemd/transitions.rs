//! Finds the stops, failures and reloads of services by comparing polls. The first poll is the baseline.

use super::exits::Exits;
use super::poll::AUTO_RESTART;
use crate::sample::{ChangeFeed, Transition};
use quorate_common::model::time::WallTime;
use quorate_probe::dbus::Unit;
use std::collections::{HashMap, HashSet};

/// A failure within this time is a failed start.
const START_US: u64 = 10_000_000;
/// How long after its timer logrotate may reload a service.
const ROTATION_NS: i64 = 120_000_000_000;
/// The starts of the names of units that come and go with commands and logins.
const SESSION_UNITS: &[&str] = &["run-", "user@", "getty@", "serial-getty@", "sshd@"];

/// A service at one poll. An unknown time is 0.
#[derive(Clone, Copy, Default)]
pub(super) struct Reading<'a> {
    pub state: &'a str,
    pub result: &'a str,
    pub started_us: u64,
    /// When it last ceased to be active.
    pub ended_us: u64,
    /// A reload advances it, and `daemon-reload` does not.
    pub changed_us: u64,
    pub restarts: u64,
    pub is_looping: bool,
    pub has_failed_reload: bool,
    pub may_idle: bool,
}

#[derive(Default)]
struct History {
    /// Whether becoming inactive would be a stop.
    can_stop: bool,
    changed_us: u64,
    restarts: u64,
    /// Whether the current loop of failed starts was reported.
    is_failing: bool,
}

#[derive(Default)]
pub(super) struct Transitions {
    feed: ChangeFeed,
    units: HashMap<String, History>,
    found: Vec<Transition>,
    polled: Option<WallTime>,
    exits: Exits,
}

impl Transitions {
    pub(super) fn new(feed: ChangeFeed, exits: Exits) -> Transitions {
        Transitions { feed, exits, ..Transitions::default() }
    }

    /// The known services that have ended and are not read any more. systemd unloads one that is not enabled.
    pub(super) fn unloaded(&self, all: &[Unit]) -> Vec<String> {
        let present = all.iter().filter(|it| it.load_state == "loaded" || it.active_state != "inactive");
        let present: HashSet<&str> = present.map(|unit| unit.name.as_str()).collect();
        self.units.keys().filter(|name| !present.contains(name.as_str())).cloned().collect()
    }

    pub(super) fn update(&mut self, unit: &str, reading: &Reading<'_>) {
        let is_known = self.units.contains_key(unit);
        if !is_known {
            self.exits.follow(unit);
        }

        let history = self.units.entry(unit.to_owned()).or_default();
        let mut reading = *reading;
        if reading.state == "inactive" && reading.ended_us == 0 {
            reading.ended_us = self.exits.after(unit, history.changed_us).unwrap_or(0);
        }

        let Some(((kind, result, at_us), polled)) = history.update(&reading).zip(self.polled) else { return };

        // A unit is admitted one poll after it appears. One that a new selection admits has older times.
        if is_known || wall(at_us + 3 * START_US) > polled {
            self.found.push(Transition {
                kind,
                unit: unit.to_owned(),
                result: result.to_owned(),
                at: if at_us == 0 { polled } else { wall(at_us) },
                needs_instance: SESSION_UNITS.iter().any(|start| unit.starts_with(start)),
                is_rotation: false,
            });
        }
    }

    /// Ends a poll. `system` is the state of systemd, and `rotated_us` the last start of logrotate.
    pub(super) fn finish(
        &mut self,
        unloaded: &[String],
        system: &str,
        rotated_us: Option<u64>,
        now: WallTime,
    ) {
        let polled = self.polled.replace(now).unwrap_or(now);
        for unit in unloaded {
            if let Some(history) = self.units.remove(unit).filter(|history| history.can_stop) {
                // Without a signal, the earliest possible time keeps the stop before its effects.
                let at = self.exits.after(unit, history.changed_us).map_or(polled, wall);
                self.found.push(Transition {
                    kind: "stop",
                    unit: unit.clone(),
                    at,
                    needs_instance: true,
                    ..Transition::default()
                });
            }
            self.exits.forget(unit);
        }

        if system == "stopping" {
            self.found.clear();
        }
        for mut found in self.found.drain(..) {
            found.needs_instance |= matches!(system, "initializing" | "starting");
            found.is_rotation = found.kind == "reload"
                && found.result.is_empty()
                && rotated_us.is_some_and(|us| (0..ROTATION_NS).contains(&(found.at.0 - wall(us).0)));
            self.feed.push(found);
        }
    }
}

impl History {
    /// The kind, result and time of a transition.
    fn update<'a>(&mut self, now: &Reading<'a>) -> Option<(&'static str, &'a str, u64)> {
        if !matches!(now.state, "active" | "inactive" | "failed" | AUTO_RESTART) {
            return None;
        }

        let has_changed = std::mem::replace(&mut self.changed_us, now.changed_us) != now.changed_us;
        let restarts = now.restarts.saturating_sub(std::mem::replace(&mut self.restarts, now.restarts));
        let could_stop = self.can_stop;
        self.can_stop = matches!(now.state, "active" | AUTO_RESTART) && !now.may_idle;

        // A loop ends with a run that outlasts a poll, or with a manual start, which resets the count.
        self.is_failing &= match now.state {
            "active" => has_changed && now.restarts > 0,
            state => state == AUTO_RESTART || restarts > 0,
        };

        match now.state {
            "inactive" => could_stop.then_some(("stop", "", now.ended_us)),
            _ if !has_changed || now.result == "success" => None,
            // A fast loop is rarely seen between two runs.
            "active" if now.is_looping && restarts > 1 => self.fail_start("", 0),
            "active" => {
                let result = if now.has_failed_reload { "failed" } else { "" };
                (now.started_us > 0 && now.changed_us > now.started_us).then_some((
                    "reload",
                    result,
                    now.changed_us,
                ))
            }
            _ if now.started_us > 0 && now.ended_us.saturating_sub(now.started_us) > START_US => {
                Some(("exit", now.result, now.ended_us))
            }
            _ => self.fail_start(now.result, now.changed_us),
        }
    }

    fn fail_start<'a>(&mut self, result: &'a str, at_us: u64) -> Option<(&'static str, &'a str, u64)> {
        (!std::mem::replace(&mut self.is_failing, true)).then_some(("start_failed", result, at_us))
    }
}

fn wall(us: u64) -> WallTime {
    WallTime(i64::try_from(us.saturating_mul(1_000)).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(state: &str, started_s: u64, changed_s: u64, restarts: u64) -> Reading<'_> {
        let changed_us = changed_s * 1_000_000;
        let result = if state.ends_with("active") { "" } else { "signal" };
        Reading {
            state,
            result,
            started_us: started_s * 1_000_000,
            ended_us: changed_us,
            changed_us,
            restarts,
            ..Reading::default()
        }
    }

    /// The unit ran before the polls, and is unloaded after them.
    #[track_caller]
    fn check(system: &str, polls: &[Reading<'_>], expected: &[&str]) {
        let mut transitions = Transitions::default();
        for poll in [reading("active", 1, 5, 0)].iter().chain(polls) {
            transitions.update("a.service", poll);
            transitions.finish(&[], system, None, wall(99_000_000));
        }
        transitions.finish(&transitions.unloaded(&[]), system, None, wall(114_000_000));
        let found: Vec<String> = transitions
            .feed
            .take()
            .0
            .iter()
            .map(|it| format!("{} {}", it.kind, it.at.as_secs_f64()))
            .collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn reports_each_transition_once() {
        let stop = [reading("deactivating", 1, 50, 0), reading("inactive", 0, 50, 0)];
        check("running", &stop, &["stop 50"]);
        check("stopping", &stop, &[]);
        check("running", &[Reading { may_idle: true, ..reading("active", 40, 40, 0) }, stop[1]], &[]);
        check("running", &[reading("active", 1, 50, 0); 2], &["reload 50", "stop 99"]);
        check("degraded", &[reading("failed", 1, 50, 0); 2], &["exit 50"]);
        let looping =
            [reading(AUTO_RESTART, 49, 50, 0), reading("active", 60, 60, 1), reading("failed", 70, 71, 2)];
        check("running", &looping, &["start_failed 50"]);
    }

    #[test]
    fn unloaded_unit_stopped_at_its_signal_unless_that_is_of_an_earlier_run() {
        for (signal_s, is_loaded_again, expected_s) in [(101, false, 101), (90, true, 90), (4, false, 99)] {
            let mut transitions = Transitions::default();
            transitions.update("a.service", &reading("active", 5, 5, 0));
            transitions.finish(&[], "running", None, wall(99_000_000));
            transitions.exits.record("/org/freedesktop/systemd1/unit/a_2eservice", signal_s * 1_000_000);
            transitions.exits.record("/org/freedesktop/systemd1/unit/b_2eservice", 113_000_000);
            if is_loaded_again {
                transitions.exits.record("/org/freedesktop/systemd1/unit/a_2eservice", 0);
                transitions.update("a.service", &reading("inactive", 0, 0, 0));
            }
            transitions.finish(&["a.service".to_owned()], "running", None, wall(114_000_000));
            let times: Vec<WallTime> = transitions.feed.take().0.iter().map(|it| it.at).collect();
            assert_eq!(times, [wall(expected_s * 1_000_000)]);
        }
    }
}
