//! Finds what is due on this host, and what would keep it from coming back. Everything here blocks.
//!
//! ```text
//!   root's service ─► Inspection ─► a file with what only root can see ─┐
//!   the agent ─► what any user can see ─────────────────────────────────┴─► Due, obstacles
//! ```

mod command;
mod due;
mod packages;
mod reboot;
mod root_report;
mod servers;
mod storage;
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests;
mod units;
mod updates;

pub(crate) use due::{DueReader, due_series};
pub(crate) use packages::is_package_manager_busy;
pub(crate) use updates::UpdateCounter;

use crate::config::AgentConfig;
use crate::edges::ClientLog;
use crate::sample::ContainerNames;
use crate::serving::Reader;
use packages::BrokenPackages;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use quorate_probe::host_services::HostServices;
use quorate_probe::upkeep::{Due, Obstacle};
use quorate_servers::discovery::host::matches_glob;
use root_report::RootReport;
use servers::ConfigTests;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// One is enough to block a stop. Later ones appear as the first are fixed.
const OBSTACLES_MAX: usize = 16;

/// What root has found.
pub(crate) struct Inspection {
    pub obstacles: Vec<Obstacle>,
    /// Without the counts of packages.
    pub due: Due,
    pub tests: ConfigTests,
    report: RootReport,
}

/// Passes what only root can see to the agent.
pub(crate) fn publish(config: &AgentConfig, counter: &mut UpdateCounter) -> std::io::Result<()> {
    let updates = counter.count(config, SystemClock.now());
    RootReport { updates, ..inspect(config).report }.write(&config.path)
}

/// Reads the host as root.
pub(crate) fn inspect(config: &AgentConfig) -> Inspection {
    read_host(config, false)
}

/// Also tests the servers' configurations. That loads included files, which any user may own, so it is only for a turn
/// or an administrator's command.
pub(crate) fn inspect_and_test(config: &AgentConfig) -> Inspection {
    read_host(config, true)
}

fn read_host(config: &AgentConfig, runs_tests: bool) -> Inspection {
    let paths = &config.path;
    let mut due = reboot::signs(paths);
    due.outdated_services = reboot::outdated_services(paths);

    let mut report = RootReport { outdated_services: due.outdated_services.clone(), ..RootReport::default() };
    let mut tests = ConfigTests::default();
    let mut findings = Findings::default();
    if !config.map.instances_only {
        let (reader, _) = read_services(config);
        if runs_tests {
            tests = servers::test_configurations(reader.census(), config);
        }

        report.obstacles.extend(servers::needing_person(reader.census()));
        report.obstacles.extend(servers::without_restart_policy(&reader));
        report.obstacles.extend(storage::locked_disks(paths));
        findings.read(config, &reader, [tests.failures.as_slice(), &report.obstacles].concat());
    }
    Inspection { obstacles: findings.obstacles, due, tests, report }
}

/// The kind and the listeners of each recognised member of a cluster.
pub(crate) fn local_members(config: &AgentConfig) -> Vec<(String, Vec<SocketAddr>)> {
    let (_, report) = read_services(config);
    let members = report.services.into_iter().filter(|service| !service.member_of.is_empty());
    members.map(|member| (member.member_of, member.listeners.into_iter().collect())).collect()
}

/// The latest answer to whether the host would come back.
#[derive(Default)]
pub(crate) struct Findings {
    pub obstacles: Vec<Obstacle>,
    pub failed_units: BTreeSet<String>,
    packages: BrokenPackages,
}

impl Findings {
    /// Reads the host as the agent. `reader` has just read its services.
    pub(crate) fn refresh(&mut self, config: &AgentConfig, reader: &Reader, now: WallTime) {
        if config.map.instances_only {
            *self = Findings::default();
            return;
        }

        let mut found = match RootReport::read(&config.path, now) {
            Some(of_root) => of_root.obstacles,
            // The agent would only suspect a server whose configuration root has read.
            None => servers::needing_person(reader.census()),
        };
        found.extend(servers::without_restart_policy(reader));
        found.extend(storage::locked_disks(&config.path));
        self.read(config, reader, found);
    }

    /// Adds the obstacles that any user can see to `found`.
    fn read(&mut self, config: &AgentConfig, reader: &Reader, mut found: Vec<Obstacle>) {
        let paths = &config.path;
        let mut units = units::Units::default();
        if paths.join("run/systemd/system").is_dir() {
            units = units::read(paths);
            found.extend(servers::started_by_hand(reader));
        }

        found.extend(units.obstacles);
        found.extend(storage::obstacles(paths, &units.boot_mounts));
        found.extend(self.packages.obstacle(paths));

        let mut ids = BTreeSet::new();
        found.retain(|obstacle| !is_ignored(&obstacle.id, config) && ids.insert(obstacle.id.clone()));
        found.sort_by_key(|obstacle| obstacle.needs_reboot);
        found.truncate(OBSTACLES_MAX);

        self.obstacles = found;
        self.failed_units = units.failed;
    }
}

fn read_services(config: &AgentConfig) -> (Reader, HostServices) {
    let mut reader = Reader::new(ContainerNames::default(), ClientLog::default());
    let reading = reader.read(config, &BTreeMap::new(), SystemClock.now().wall);
    (reader, reading.report)
}

/// An ID is not a path, so `*` also stands for slashes.
fn is_ignored(id: &str, config: &AgentConfig) -> bool {
    let flat = |text: &str| text.replace('/', "\0");
    config.obstacles.ignore.iter().any(|pattern| matches_glob(&flat(pattern), &flat(id)))
}

/// An obstacle to any restart.
fn obstacle(id: String, problem: String, fix: &str) -> Obstacle {
    let mut obstacle = Obstacle::default();
    obstacle.id = id;
    obstacle.problem = problem;
    obstacle.fix = fix.to_owned();
    obstacle
}

/// An obstacle only to a reboot.
fn boot_obstacle(id: String, problem: String, fix: &str) -> Obstacle {
    let mut obstacle = obstacle(id, problem, fix);
    obstacle.needs_reboot = true;
    obstacle
}
