//! Reads the units from systemd, on a thread that can wait for the bus longer than a sampling round can.

use super::crash_loop::{CrashLoop, Phase};
use super::exits::Exits;
use super::transitions::{Reading, Transitions};
use crate::sample::selection::Selector;
use crate::sample::{ChangeFeed, Config};
use quorate_common::model::label::Labels;
use quorate_common::model::time::Now;
use quorate_probe::dbus::{Bus, BusError, MANAGER_PATH, Property, Unit, unit_path};
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// The states that have series, as in node_exporter.
pub(super) const STATES: [&str; 5] = ["active", "activating", "deactivating", "inactive", "failed"];
/// Unit types that node_exporter leaves out by default.
const EXCLUDED_TYPES: [&str; 5] = ["automount", "device", "mount", "scope", "slice"];
/// Longer than `systemctl daemon-reload` blocks systemd.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Shorter than the default `RestartSec`.
const WATCH_INTERVAL: Duration = Duration::from_millis(90);
/// The most services that are watched between two polls.
const WATCHED_MAX: usize = 4;
/// From when a start or stop is a finding.
const STUCK_S: u64 = 60;
/// The uptime from which a new start without a stop is a restart, even of a service that has a trigger.
const STEADY_S: u64 = 60;
/// How long an OOM kill is a finding.
const OOM_KILL_S: u64 = 360;
/// The state of a service between two runs, and the start of its variants.
pub(super) const AUTO_RESTART: &str = "auto-restart";

/// The result of one poll.
pub(super) struct Snapshot {
    pub is_running: bool,
    /// All units in each of [`STATES`].
    pub counts: [usize; 5],
    pub units: Vec<UnitState>,
    pub omitted: usize,
}

/// A selected unit.
#[derive(Clone, Default)]
pub(super) struct UnitState {
    /// `name`.
    pub name: Labels,
    /// `name` and `type`.
    pub name_and_type: Labels,
    pub state: String,
    pub restarts: Option<u64>,
    pub last_trigger_us: Option<u64>,
    /// When an active service became so. A oneshot service has none, because its runs are not restarts.
    pub start_us: Option<u64>,
    crash_loop: CrashLoop,
    /// systemd keeps the result until the next reload or start.
    has_failed_reload: bool,
    /// How long a service has been starting or stopping.
    changing_s: Option<u64>,
    /// The start of the first of its attempts to start or stop.
    changing_since_s: Option<u64>,
    oom_killed_at_s: Option<u64>,
    /// With cgroup v1, systemd reports an OOM kill as any other signal.
    killed_at_s: Option<u64>,
    /// Whether a socket, timer or path of its name is active.
    has_trigger: bool,
    is_steady: bool,
    /// Its recent start is routine, so the aggregator records no event.
    is_on_demand: bool,
}

impl UnitState {
    pub(super) fn findings(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let all = [
            ("unit_crash_loop", self.crash_loop.crashes()),
            ("unit_stuck", self.changing_s.filter(|seconds| *seconds >= STUCK_S)),
            ("unit_oom_killed", self.oom_killed_at_s.map(|_| 1)),
            ("unit_reload_failed", self.has_failed_reload.then_some(1)),
            ("unit_on_demand", self.is_on_demand.then_some(1)),
            ("unit_killed", self.killed_at_s.map(|_| 1)),
        ];
        all.into_iter().filter_map(|(finding, value)| Some((finding, value?)))
    }
}

/// The polling thread, which answers each request once and exits when this is dropped.
pub(super) struct Poller {
    pub requests: mpsc::Sender<Now>,
    pub results: Receiver<Result<Snapshot, BusError>>,
}

impl Poller {
    pub(crate) fn start(
        socket: PathBuf,
        config: watch::Receiver<Config>,
        changes: ChangeFeed,
    ) -> std::io::Result<Poller> {
        let (requests, mut requested) = mpsc::channel(1);
        let (answers, results) = sync_channel(1);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let run = move || {
            let mut selector = Selector::new(config, Config::units);
            let exits = Exits::default();

            // It ends with the runtime.
            drop(runtime.spawn(exits.clone().listen(socket.clone())));
            let mut transitions = Transitions::new(changes, exits);
            let mut next: Option<Now> = None;
            while let Some(now) = next.or_else(|| runtime.block_on(requested.recv())) {
                let polled = async {
                    let bus = async {
                        poll(&mut Bus::connect(&socket).await?, &mut selector, &mut transitions, now).await
                    };
                    let timeout = || BusError::Io(std::io::ErrorKind::TimedOut.into());
                    tokio::time::timeout(TIMEOUT, bus).await.unwrap_or_else(|_| Err(timeout()))
                };
                if answers.send(runtime.block_on(polled)).is_err() {
                    return;
                }
                next = runtime.block_on(watch_results(&socket, &mut selector, &mut requested));
            }
        };

        drop(std::thread::Builder::new().name("sample-systemd".into()).spawn(run)?);
        Ok(Poller { requests, results })
    }
}

/// Looks for the results of services that keep restarting. Returns the next request, if that arrives meanwhile.
async fn watch_results(
    socket: &Path,
    selector: &mut Selector<UnitState>,
    requested: &mut mpsc::Receiver<Now>,
) -> Option<Now> {
    let mut watched = Vec::new();
    for (name, unit) in &mut selector.admitted {
        // A getty restarts without a pause after each logout.
        unit.crash_loop.wants_result &= watched.len() < WATCHED_MAX && !name.contains("getty");
        if unit.crash_loop.wants_result {
            watched.push((unit_path(name), &mut unit.crash_loop));
        }
    }

    if watched.is_empty() {
        return None;
    }

    let mut bus = tokio::time::timeout(TIMEOUT, Bus::connect(socket)).await.ok()?.ok()?;
    while !watched.is_empty() {
        for (path, crash_loop) in &mut watched {
            if let Some(is_clean) = tokio::time::timeout(TIMEOUT, ended_cleanly(&mut bus, path)).await.ok()? {
                crash_loop.ended(is_clean);
            }
        }
        watched.retain(|(_, crash_loop)| crash_loop.wants_result);
        if let Ok(next) = tokio::time::timeout(WATCH_INTERVAL, requested.recv()).await {
            return next;
        }
    }
    None
}

/// `None` unless the service is between two runs.
async fn ended_cleanly(bus: &mut Bus, path: &str) -> Option<bool> {
    let state = (path, "Unit", "SubState");
    let is_waiting = |value: &Property| value.text().is_some_and(|text| text.starts_with(AUTO_RESTART));
    bus.properties(&[state]).await.ok()?.pop()?.filter(is_waiting)?;
    // The state is read again, because the next start resets the result.
    let mut values = bus.properties(&[(path, "Service", "Result"), state]).await.ok()?;
    values.pop()?.filter(is_waiting)?;
    Some(values.pop()??.text()? == "success")
}

async fn poll(
    bus: &mut Bus,
    selector: &mut Selector<UnitState>,
    transitions: &mut Transitions,
    now: Now,
) -> Result<Snapshot, BusError> {
    let mut all = bus.list_units().await?;
    let counts = STATES.map(|state| all.iter().filter(|unit| unit.active_state == state).count());
    let unloaded = transitions.unloaded(&all);
    all.retain(|unit| unit.load_state == "loaded");
    // At the limit, failed units matter most and inactive ones least.
    all.sort_by_key(|unit| (unit.active_state != "failed", unit.active_state == "inactive"));
    let listed = all.iter().map(|unit| (unit.name.as_str(), !EXCLUDED_TYPES.contains(&kind(unit))));
    let omitted = selector.update(now.boot, listed, |_| UnitState::default());

    let triggers = all
        .iter()
        .filter(|it| it.active_state == "active" && matches!(kind(it), "socket" | "timer" | "path"));
    let triggered: HashSet<&str> = triggers.filter_map(|it| Some(it.name.rsplit_once('.')?.0)).collect();
    for (name, known) in &mut selector.admitted {
        known.has_trigger = name.strip_suffix(".service").is_some_and(|stem| triggered.contains(stem));
    }

    // Most units stay inactive, and their properties are not read again.
    let is_idle =
        |unit: &Unit, known: &UnitState| unit.active_state == "inactive" && known.state == "inactive";
    all.retain(|unit| selector.admitted.get(&unit.name).is_some_and(|known| !is_idle(unit, known)));
    let mut wanted = vec![(MANAGER_PATH, "Manager", "SystemState")];
    for unit in &all {
        wanted
            .extend(properties(unit).iter().map(|(interface, name)| (unit.path.as_str(), *interface, *name)));
    }
    let mut values = bus.properties(&wanted).await?.into_iter();
    let system = values.next().flatten();
    let system = system.as_ref().and_then(Property::text).unwrap_or_default();
    let is_running = system == "running";
    for unit in &all {
        let values: Vec<Option<Property>> = values.by_ref().take(properties(unit).len()).collect();
        if let Some(known) = selector.admitted.get_mut(&unit.name) {
            update(known, unit, &values, now);
            if let Some(reading) = reading(known, unit, &values) {
                transitions.update(&unit.name, &reading);
            }
        }
    }
    let rotated_us = selector.admitted.get("logrotate.timer").and_then(|timer| timer.last_trigger_us);
    transitions.finish(&unloaded, system, rotated_us, now.wall);
    let units = selector.admitted.values().filter(|unit| !unit.name.is_empty()).cloned().collect();
    Ok(Snapshot { is_running, counts, units, omitted })
}

fn kind(unit: &Unit) -> &str {
    unit.name.rsplit('.').next().unwrap_or_default()
}

/// The interfaces and names of the properties to read.
fn properties(unit: &Unit) -> &'static [(&'static str, &'static str)] {
    match kind(unit) {
        "service" if matches!(&*unit.active_state, "activating" | "deactivating" | "failed") => &[
            ("Service", "Type"),
            ("Service", "NRestarts"),
            ("Service", "Restart"),
            ("Service", "Result"),
            ("Unit", "SubState"),
            ("Unit", "StateChangeTimestamp"),
            ("Unit", "ActiveExitTimestamp"),
            ("Unit", "InactiveExitTimestamp"),
            ("Service", "ExecMainStartTimestamp"),
        ],
        "service" if unit.active_state == "inactive" => &[
            ("Service", "Type"),
            ("Service", "NRestarts"),
            ("Service", "Restart"),
            ("Unit", "ActiveExitTimestamp"),
        ],
        "service" => &[
            ("Service", "Type"),
            ("Service", "NRestarts"),
            ("Service", "Restart"),
            ("Unit", "ActiveEnterTimestamp"),
            ("Service", "ReloadResult"),
            ("Unit", "StateChangeTimestamp"),
        ],
        "mount" => &[("Mount", "Type")],
        "timer" => &[("Timer", "LastTriggerUSec")],
        _ => &[],
    }
}

/// `None` for jobs, and for units that are not services.
fn reading<'a>(known: &UnitState, unit: &'a Unit, values: &'a [Option<Property>]) -> Option<Reading<'a>> {
    let text = |name: &str| property(unit, values, name).and_then(Property::text).unwrap_or_default();
    let number = |name: &str| property(unit, values, name).and_then(Property::number).unwrap_or(0);
    let is_waiting = text("SubState").starts_with(AUTO_RESTART);

    // The wait for a restart also counts as leaving the inactive state.
    let activated_us = if is_waiting { 0 } else { number("InactiveExitTimestamp") };
    (kind(unit) == "service" && text("Type") != "oneshot").then(|| Reading {
        state: if is_waiting { AUTO_RESTART } else { unit.active_state.as_str() },
        result: text("Result"),
        started_us: activated_us.max(number("ExecMainStartTimestamp")).max(number("ActiveEnterTimestamp")),
        ended_us: number("ActiveExitTimestamp"),
        changed_us: number("StateChangeTimestamp"),
        restarts: number("NRestarts"),
        is_looping: known.crash_loop.crashes().is_some(),
        has_failed_reload: known.has_failed_reload,
        may_idle: (known.has_trigger || text("Type") == "dbus") && text("Restart") != "always",
    })
}

fn property<'a>(unit: &Unit, values: &'a [Option<Property>], name: &str) -> Option<&'a Property> {
    values.get(properties(unit).iter().position(|one| one.1 == name)?)?.as_ref()
}

fn update(known: &mut UnitState, unit: &Unit, values: &[Option<Property>], now: Now) {
    let value = |name: &str| property(unit, values, name);
    let name = ("name", unit.name.as_str());
    let unit_type = value("Type").and_then(Property::text).unwrap_or_default();
    if known.name.is_empty() || known.name_and_type.get("type").unwrap_or_default() != unit_type {
        let labels = Labels::new([name]).ok().zip(Labels::new([name, ("type", unit_type)]).ok());
        (known.name, known.name_and_type) = labels.unwrap_or_default();
    }
    known.state.clone_from(&unit.active_state);
    known.restarts = value("NRestarts").and_then(Property::number);
    known.last_trigger_us = value("LastTriggerUSec").and_then(Property::number);
    let is_running = matches!(&*unit.active_state, "active" | "reloading") && unit_type != "oneshot";
    known.start_us =
        value("ActiveEnterTimestamp").and_then(Property::number).filter(|us| is_running && *us > 0);

    let text = |name: &str| value(name).and_then(Property::text).unwrap_or_default();
    known.has_failed_reload = is_running && !matches!(text("ReloadResult"), "" | "success");
    let seconds = |name: &str| value(name).and_then(Property::number).map(|us| us / 1_000_000);
    let age_s = |at_s: u64| (now.wall.as_millis() as u64 / 1_000).saturating_sub(at_s);
    let phase = match (&*unit.active_state, text("SubState").starts_with(AUTO_RESTART)) {
        (_, true) if text("Result") == "success" => Phase::Finished,
        (_, true) => Phase::Crashed,
        ("failed", _) => Phase::Failed,
        ("inactive", _) => Phase::Stopped,
        _ => seconds("ActiveEnterTimestamp").map(age_s).map_or(Phase::Changing, Phase::Running),
    };
    let is_down = matches!(phase, Phase::Stopped | Phase::Failed);
    known.is_steady = !is_down && (known.is_steady || matches!(phase, Phase::Running(STEADY_S..)));
    let may_idle = (known.has_trigger || unit_type == "dbus") && text("Restart") != "always";
    known.is_on_demand = may_idle && !is_down && !known.is_steady;
    // A job may run for long, and may wait long for its retry.
    let is_job = unit_type == "oneshot";
    if let Some(total) = known.restarts.filter(|total| !is_job || *total > 0 || phase != Phase::Crashed) {
        known.crash_loop.restarts_only_on_failure =
            matches!(text("Restart"), "on-failure" | "on-abnormal" | "on-abort" | "on-watchdog");
        let total = if text("Restart") == "on-success" { 0 } else { total };
        known.crash_loop.update(phase, total, now.boot.0 / 1_000_000_000);
    }
    let changed_s = seconds("StateChangeTimestamp");
    let may_take_long = is_job || text("SubState") == "start-pre" || unit.name == "rc-local.service";
    let is_changing = phase == Phase::Changing || phase == Phase::Crashed && text("Result") == "timeout";
    known.changing_since_s =
        if is_changing && !may_take_long { known.changing_since_s.or(changed_s) } else { None };
    known.changing_s = known.changing_since_s.map(age_s);
    for (result, last_s) in [("oom-kill", &mut known.oom_killed_at_s), ("signal", &mut known.killed_at_s)] {
        let killed_s = if text("Result") == result { changed_s.or(*last_s) } else { *last_s };
        *last_s = killed_s.filter(|at_s| phase != Phase::Stopped && age_s(*at_s) < OOM_KILL_S);
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::golden::AT;
    use super::*;

    #[test]
    fn only_a_start_from_idle_is_on_demand() {
        let mut known = UnitState { has_trigger: true, ..UnitState::default() };
        let polls = [("active", 3), ("active", 90), ("active", 3), ("inactive", 9), ("active", 3)];
        let found = polls.map(|(state, up_s)| {
            let [name, load_state, active_state, path] = ["a.service", "loaded", state, ""].map(String::from);
            let start = Property::Number((AT.wall.as_millis() as u64 - up_s * 1_000) * 1_000);
            update(
                &mut known,
                &Unit { name, load_state, active_state, path },
                &[None, None, None, Some(start)],
                AT,
            );
            known.is_on_demand
        });
        assert_eq!(found, [true, false, false, false, true]);
    }
}
