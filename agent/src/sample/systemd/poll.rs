//! Reads the units from systemd, on a thread that can wait for the bus longer than a sampling round can.

use crate::sample::Config;
use crate::sample::selection::Selector;
use quorate_common::model::label::Labels;
use quorate_common::model::time::BootTime;
use quorate_probe::dbus::{Bus, BusError, MANAGER_PATH, Property, Unit};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;
use tokio::sync::watch;

/// The states that have series, as in node_exporter.
pub(super) const STATES: [&str; 5] = ["active", "activating", "deactivating", "inactive", "failed"];
/// Unit types that node_exporter leaves out by default.
const EXCLUDED_TYPES: [&str; 5] = ["automount", "device", "mount", "scope", "slice"];
/// Longer than `systemctl daemon-reload` blocks systemd.
const TIMEOUT: Duration = Duration::from_secs(10);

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
}

/// The polling thread, which answers each request once and exits when this is dropped.
pub(super) struct Poller {
    pub requests: SyncSender<BootTime>,
    pub results: Receiver<Result<Snapshot, BusError>>,
}

impl Poller {
    pub(crate) fn start(socket: PathBuf, config: watch::Receiver<Config>) -> std::io::Result<Poller> {
        let ((requests, requested), (answers, results)) = (sync_channel(1), sync_channel(1));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let run = move || {
            let mut selector = Selector::new(config, Config::units);
            for now in requested {
                let polled = async {
                    let bus = async { poll(&mut Bus::connect(&socket).await?, &mut selector, now).await };
                    let timeout = || BusError::Io(std::io::ErrorKind::TimedOut.into());
                    tokio::time::timeout(TIMEOUT, bus).await.unwrap_or_else(|_| Err(timeout()))
                };
                if answers.send(runtime.block_on(polled)).is_err() {
                    return;
                }
            }
        };
        drop(std::thread::Builder::new().name("sample-systemd".into()).spawn(run)?);
        Ok(Poller { requests, results })
    }
}

async fn poll(
    bus: &mut Bus,
    selector: &mut Selector<UnitState>,
    now: BootTime,
) -> Result<Snapshot, BusError> {
    let mut all = bus.list_units().await?;
    let counts = STATES.map(|state| all.iter().filter(|unit| unit.active_state == state).count());
    all.retain(|unit| unit.load_state == "loaded");
    // At the limit, failed units matter most and inactive ones least.
    all.sort_by_key(|unit| (unit.active_state != "failed", unit.active_state == "inactive"));
    let listed = all.iter().map(|unit| (unit.name.as_str(), !EXCLUDED_TYPES.contains(&kind(unit))));
    let omitted = selector.update(now, listed, |_| UnitState::default());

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
    let is_running = values.next().flatten().is_some_and(|state| state.text() == Some("running"));
    for unit in &all {
        let values: Vec<Option<Property>> = values.by_ref().take(properties(unit).len()).collect();
        if let Some(known) = selector.admitted.get_mut(&unit.name) {
            update(known, unit, &values);
        }
    }
    let units = selector.admitted.values().filter(|unit| !unit.name.is_empty()).cloned().collect();
    Ok(Snapshot { is_running, counts, units, omitted })
}

fn kind(unit: &Unit) -> &str {
    unit.name.rsplit('.').next().unwrap_or_default()
}

/// The interfaces and names of the properties to read.
fn properties(unit: &Unit) -> &'static [(&'static str, &'static str)] {
    match kind(unit) {
        "service" => &[("Service", "Type"), ("Service", "NRestarts"), ("Unit", "ActiveEnterTimestamp")],
        "mount" => &[("Mount", "Type")],
        "timer" => &[("Timer", "LastTriggerUSec")],
        _ => &[],
    }
}

fn update(known: &mut UnitState, unit: &Unit, values: &[Option<Property>]) {
    let value = |name: &str| values.get(properties(unit).iter().position(|one| one.1 == name)?)?.as_ref();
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
}
