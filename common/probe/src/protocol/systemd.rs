//! Checks that a systemd unit is active.

use super::{Failure, Run, excerpt};
use crate::dbus::{Bus, BusError, Property, SYSTEM_BUS, unit_path};
use crate::report::reason;
use quorate_common::error::chain;
use serde::{Deserialize, Serialize};

/// The D-Bus interfaces of the unit types. In lower case, they are the suffixes of unit names.
const TYPES: [&str; 11] = [
    "Service",
    "Socket",
    "Target",
    "Device",
    "Mount",
    "Automount",
    "Swap",
    "Timer",
    "Path",
    "Slice",
    "Scope",
];
/// Not a state of systemd: a service waits for its restart after a successful run.
const BETWEEN_RUNS: &str = "between-runs";
/// A service whose runs are shorter does no work, whatever its exit status.
const RUN_MICROSECONDS_MIN: u64 = 2_000_000;
const STATES: [&str; 6] = ["active", "activating", "deactivating", "inactive", "failed", BETWEEN_RUNS];
const NAME_BYTES_MAX: usize = 255;

/// Options for `systemd` endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SystemdOptions {
    /// The states that pass; `active` if empty.
    pub states: Vec<String>,
}

pub(crate) struct SystemdProbe {
    unit: String,
    interface: &'static str,
    states: Vec<String>,
}

impl SystemdProbe {
    /// `name` is the URL after `systemd:` or `systemd://`.
    pub(crate) fn new(name: &str, options: &SystemdOptions) -> Result<SystemdProbe, String> {
        let (unit, interface) = unit_name(name)
            .ok_or("expected the name of one unit, such as systemd:nginx or systemd:getty@tty1.service")?;
        if let Some(state) = options.states.iter().find(|state| !STATES.contains(&state.as_str())) {
            return Err(format!(
                "`systemd.states`: `{}` is not one of {}",
                excerpt(state.as_bytes()),
                STATES.join(", ")
            ));
        }
        let states = if options.states.is_empty() { vec!["active".into()] } else { options.states.clone() };
        Ok(SystemdProbe { unit, interface, states })
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        let path = unit_path(&self.unit);
        let wanted = [
            ("Unit", "LoadState"),
            ("Unit", "ActiveState"),
            ("Unit", "SubState"),
            (self.interface, "Result"),
        ];
        let wanted = wanted.map(|(interface, name)| (path.as_str(), interface, name));

        let mut bus = Bus::connect(&run.paths.rootfs.join(SYSTEM_BUS)).await.map_err(bus_failure)?;
        let values = bus.properties(&wanted).await.map_err(bus_failure)?;
        let status = [0, 1, 2, 3].map(|at| values[at].as_ref().and_then(Property::text).unwrap_or_default());
        if !self.is_between_runs(status) {
            return self.evaluate(status);
        }

        let wanted = ["ExecMainStartTimestampMonotonic", "ExecMainExitTimestampMonotonic"];
        let wanted = wanted.map(|name| (path.as_str(), self.interface, name));
        let times = bus.properties(&wanted).await.map_err(bus_failure)?;
        self.evaluate_last_run([0, 1].map(|at| times[at].as_ref().and_then(Property::number).unwrap_or(0)))
    }

    /// Whether only the length of the last run decides.
    fn is_between_runs(&self, status: [&str; 4]) -> bool {
        matches!(status, [_, "activating", "auto-restart" | "auto-restart-queued", "success"])
            && self.states.iter().any(|state| state == BETWEEN_RUNS)
            && self.evaluate(status).is_err()
    }

    fn evaluate_last_run(&self, [start, exit]: [u64; 2]) -> Result<(), Failure> {
        // Without an exit after the start, the next run has just begun.
        let Some(length @ 0..RUN_MICROSECONDS_MIN) = exit.checked_sub(start) else { return Ok(()) };
        let message =
            format!("{} is activating (auto-restart) after a run of only {} ms", self.unit, length / 1000);
        Err(Failure::new(reason::UNIT_STATE, message))
    }

    fn evaluate(&self, [load, state, sub_state, result]: [&str; 4]) -> Result<(), Failure> {
        let unit = &self.unit;
        // A unit whose file was deleted can still be running.
        if matches!(load, "not-found" | "") && matches!(state, "inactive" | "") {
            return Err(Failure::new(reason::UNIT_NOT_FOUND, format!("{unit} does not exist")));
        }
        let counts_as = if matches!(state, "reloading" | "refreshing") { "active" } else { state };
        if self.states.iter().any(|accepted| accepted == counts_as) {
            return Ok(());
        }
        let result = if result.is_empty() { String::new() } else { format!(", result {result}") };
        let load = if load == "loaded" { String::new() } else { format!(", unit file {load}") };
        Err(Failure::new(reason::UNIT_STATE, format!("{unit} is {state} ({sub_state}){result}{load}")))
    }
}

/// The full name and the interface of a unit. As for `systemctl`, `.service` is the default suffix.
pub(crate) fn unit_name(name: &str) -> Option<(String, &'static str)> {
    let typed = TYPES.into_iter().find(|kind| name.ends_with(&format!(".{}", kind.to_lowercase())));
    let unit = if typed.is_some() { name.to_owned() } else { format!("{name}.service") };
    let stem = unit.rsplit_once('.').map_or("", |(stem, _)| stem);
    let is_plain = stem.bytes().all(|b| b.is_ascii_alphanumeric() || b":-_.\\@".contains(&b));
    let is_valid = !stem.is_empty() && !stem.ends_with('@') && is_plain && unit.len() <= NAME_BYTES_MAX;
    is_valid.then(|| (unit, typed.unwrap_or("Service")))
}

/// An error of the bus says nothing about the unit.
fn bus_failure(error: BusError) -> Failure {
    Failure::new(reason::UNSUPPORTED, format!("failed to query systemd: {}", chain(&error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(name: &str, states: &[&str]) -> Result<SystemdProbe, String> {
        SystemdProbe::new(
            name,
            &SystemdOptions { states: states.iter().map(|state| (*state).into()).collect() },
        )
    }

    #[test]
    fn completes_and_validates_unit_names() {
        for (name, unit) in
            [("php8.2-fpm", "php8.2-fpm.service"), ("pg@15", "pg@15.service"), ("-.mount", "-.mount")]
        {
            assert_eq!(probe(name, &[]).unwrap().unit, unit);
        }
        for name in ["", ".service", "getty@", "a b", "a/b", "nginx*", &"a".repeat(250)] {
            assert!(probe(name, &[]).is_err(), "{name}");
        }
        assert!(
            probe("a", &["running"])
                .err()
                .unwrap()
                .starts_with("`systemd.states`: `running` is not one of active")
        );
        assert_eq!(unit_path("1a@2.b"), "/org/freedesktop/systemd1/unit/_31a_402_2eb");
    }

    #[test]
    fn passes_between_successful_runs_only_if_asked_and_they_last() {
        let waiting = |result: &'static str| ["loaded", "activating", "auto-restart", result];
        assert!(!probe("db", &[]).unwrap().is_between_runs(waiting("success")));
        let worker = probe("db", &["active", "between-runs"]).unwrap();
        assert!(worker.is_between_runs(waiting("success")) && !worker.is_between_runs(waiting("exit-code")));
        for (times, passes) in
            [([5, 2_000_005], true), ([5, 2_000_004], false), ([5, 0], true), ([0, 0], false)]
        {
            assert_eq!(worker.evaluate_last_run(times).is_ok(), passes, "{times:?}");
        }
    }

    #[test]
    fn explains_each_state() {
        let check = |states: &[&str], values: [&str; 4], expect: &str| {
            let failure = probe("db", states).unwrap().evaluate(values).err();
            assert_eq!(failure.map(|failure| failure.message).unwrap_or_default(), expect);
        };
        check(&[], ["loaded", "reloading", "reload", "success"], "");
        check(&[], ["not-found", "active", "running", "success"], "");
        check(&["inactive"], ["loaded", "inactive", "dead", "success"], "");
        check(&["inactive"], ["not-found", "inactive", "dead", "success"], "db.service does not exist");
        check(&[], ["masked", "inactive", "dead", ""], "db.service is inactive (dead), unit file masked");
        let looping = ["loaded", "activating", "auto-restart", "oom-kill"];
        check(&[], looping, "db.service is activating (auto-restart), result oom-kill");
    }
}
