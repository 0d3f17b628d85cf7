//! Asks systemd which units have failed, and which of the running ones a boot would not start.
//!
//! A unit starts at boot if a chain of dependencies and triggers leads to it from the default target, from a device
//! or from a service that starts on demand. Being enabled is neither necessary nor sufficient.

use super::{boot_obstacle, obstacle};
use crate::discover::read_text;
use crate::sample::HostPaths;
use quorate_common::error::chain;
use quorate_probe::dbus::{Bus, BusError, SYSTEM_BUS, unit_path};
use quorate_probe::upkeep::Obstacle;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

/// Less than the aggregator waits for a report.
const TIMEOUT: Duration = Duration::from_secs(3);
const PROPERTIES: &[&str] = &[
    "Names",
    "SubState",
    "UnitFileState",
    "FragmentPath",
    "TriggeredBy",
    "WantedBy",
    "RequiredBy",
    "BoundBy",
    "UpheldBy",
];
/// Keeps the report within the limit of a record.
const FAILED_MAX: usize = 100;
/// Logins and single commands.
const PASSING: &[&str] = &["run-", "getty@", "container-shell@", "dbus-:", "quorate-guard-"];

#[derive(Default)]
pub(super) struct Units {
    pub obstacles: Vec<Obstacle>,
    /// Services and mounts that have failed or wait for a restart.
    pub failed: BTreeSet<String>,
    /// The mount points of the units that start at boot and do not come from fstab.
    pub boot_mounts: Vec<String>,
}

/// Properties by name. A string is a list of one.
#[derive(Default)]
pub(super) struct Unit(pub BTreeMap<&'static str, Vec<String>>);

/// The services and mounts that are not inactive, and all units that lead to them.
pub(super) type Graph = BTreeMap<String, Unit>;

pub(super) fn read(paths: &HostPaths) -> Units {
    let query = || -> Result<Graph, BusError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let answer = runtime.block_on(async { tokio::time::timeout(TIMEOUT, read_graph(paths)).await });
        answer.map_err(io::Error::from)?
    };

    // The caller's thread may already drive a runtime.
    let cause = match std::thread::scope(|scope| scope.spawn(query).join()) {
        Ok(Ok(graph)) => return evaluate(&graph, paths),
        Ok(Err(error)) => chain(&error),
        Err(_) => "the query panicked".to_owned(),
    };
    let problem = format!("its units cannot be read ({cause})");
    let unread = obstacle("systemd:unread".to_owned(), problem, "give the agent a running system bus");

    // No proof of return may rest on an empty list.
    Units { obstacles: vec![unread], failed: ["dbus.service".to_owned()].into(), ..Units::default() }
}

async fn read_graph(paths: &HostPaths) -> Result<Graph, BusError> {
    let mut bus = Bus::connect(&paths.join(SYSTEM_BUS)).await?;
    let mut listed = bus.list_units().await?;
    listed.retain(|unit| match unit.active_state.as_str() {
        "inactive" => false,
        // Containers' mounts come by the hundred.
        "active" if unit.name.ends_with(".mount") => has_mount_file(&unit.name, paths),
        _ => is_service_or_mount(&unit.name),
    });

    let mut pending: Vec<String> = listed.into_iter().map(|unit| unit.name).collect();
    let mut graph = Graph::new();
    while let Some(name) = pending.pop() {
        if let Entry::Vacant(entry) = graph.entry(name) {
            let unit = read_unit(&mut bus, entry.key()).await?;
            pending.extend(unit.starters().cloned());
            entry.insert(unit);
        }
    }

    // A target has this name only once something has asked for it.
    let ids = bus.texts(&[(&unit_path("default.target"), "Unit", "Id")]).await?;
    for id in ids.concat() {
        graph.entry(id).or_default().0.insert("Names", vec!["default.target".to_owned()]);
    }
    Ok(graph)
}

async fn read_unit(bus: &mut Bus, name: &str) -> Result<Unit, BusError> {
    let path = unit_path(name);
    let mut wanted: Vec<_> = PROPERTIES.iter().map(|property| (path.as_str(), "Unit", *property)).collect();
    if name.ends_with(".service") {
        wanted.push((&path, "Service", "BusName"));
    } else if name.ends_with(".mount") {
        wanted.extend([(path.as_str(), "Mount", "Where"), (path.as_str(), "Unit", "SourcePath")]);
    }

    let values = bus.texts(&wanted).await?;
    Ok(Unit(wanted.iter().map(|(_, _, property)| *property).zip(values).collect()))
}

fn has_mount_file(name: &str, paths: &HostPaths) -> bool {
    let directories = ["etc/systemd/system", "usr/lib/systemd/system", "run/systemd/generator.late"];
    directories.iter().any(|directory| paths.join(format!("{directory}/{name}")).is_file())
}

fn is_service_or_mount(name: &str) -> bool {
    name.ends_with(".service") || name.ends_with(".mount")
}

pub(super) fn evaluate(graph: &Graph, paths: &HostPaths) -> Units {
    let mut units = Units::default();
    for (name, unit) in graph.iter().filter(|(name, _)| is_service_or_mount(name)) {
        let state = unit.text("SubState");
        let has_failed = state == "failed" || state.contains("auto-restart");
        let is_passing = PASSING.iter().any(|prefix| name.starts_with(prefix));
        if has_failed && !is_passing && units.failed.len() < FAILED_MAX {
            units.failed.insert(name.clone());
        }

        let starts = || starts_at_boot(name, graph, paths);
        // A unit from fstab outlives its entry until systemd reloads.
        if state == "mounted" && unit.text("SourcePath") != "/etc/fstab" && starts() {
            units.boot_mounts.push(unit.text("Where").to_owned());
        }

        // A firewall or a tunnel is in effect without a process.
        let is_running = state == "running" || state == "exited" && unit.text("UnitFileState") == "disabled";
        if is_running && !is_passing && !starts() {
            let problem = format!("{name} is running, but nothing starts it at boot");
            units.obstacles.push(boot_obstacle(format!("unit:{name}"), problem, &unit.fix(name)));
        }
    }
    units
}

fn starts_at_boot(name: &str, graph: &Graph, paths: &HostPaths) -> bool {
    let mut seen = BTreeSet::new();
    let mut pending = vec![name];
    while let Some(name) = pending.pop() {
        let Some(unit) = graph.get(name) else { continue };
        let file_state = unit.text("UnitFileState");
        if !seen.insert(name) || ["masked", "transient"].contains(&file_state) {
            continue;
        }

        let is_default = unit.list("Names").iter().any(|alias| alias == "default.target");
        if is_default
            || name.ends_with(".device")
            || name.ends_with(".service") && unit.starts_on_demand(paths)
        {
            return true;
        }

        for starter in unit.starters() {
            let runtime_link = paths.join(format!("run/systemd/system/{starter}.wants")).join(name);
            if file_state == "enabled" || !runtime_link.is_symlink() {
                pending.push(starter);
            }
        }
    }
    false
}

impl Unit {
    fn list(&self, property: &str) -> &[String] {
        self.0.get(property).map_or(&[], Vec::as_slice)
    }

    fn text(&self, property: &str) -> &str {
        self.list(property).first().map_or("", String::as_str)
    }

    /// The units whose start starts this one.
    fn starters(&self) -> impl Iterator<Item = &String> {
        self.0.iter().filter(|(property, _)| property.ends_with("By")).flat_map(|(_, names)| names)
    }

    /// A package's unit that cannot be enabled is started by a program, such as logind or udev.
    fn starts_on_demand(&self, paths: &HostPaths) -> bool {
        if !["running", "exited"].contains(&self.text("SubState")) {
            return false;
        }

        let is_packaged = ["/usr/lib/", "/lib/"].iter().any(|it| self.text("FragmentPath").starts_with(it));
        if is_packaged && self.text("UnitFileState") == "static" && self.list("TriggeredBy").is_empty() {
            return true;
        }

        let file = format!("usr/share/dbus-1/system-services/{}.service", self.text("BusName"));
        let activation = read_text(&paths.join(file));
        self.list("Names").iter().any(|name| activation.contains(&format!("SystemdService={name}")))
    }

    fn fix(&self, name: &str) -> String {
        match (self.text("UnitFileState"), self.starters().next()) {
            ("masked", _) => format!("run `systemctl unmask {name}`"),
            ("enabled" | "static", Some(starter)) => format!("run `systemctl enable {starter}`"),
            ("static", None) => format!("run `systemctl add-wants multi-user.target {name}`"),
            ("transient" | "", _) => "give it a unit file and enable it".to_owned(),
            _ => format!("run `systemctl enable {name}`"),
        }
    }
}
