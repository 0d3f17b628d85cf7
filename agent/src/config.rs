//! The agent's configuration.

#[doc(hidden)]
pub use crate::compat::configuration::Config;

use crate::{evidence, recorder, sample, spool};
use quorate_common::config::{ConfigError, Problem};
use quorate_common::error::chain;
use quorate_common::telemetry;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// `agent.toml`.
#[derive(Clone, Debug, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct AgentConfig {
    /// Directory for the certificate, key, epoch and spool.
    pub state_dir: PathBuf,
    /// Aggregator addresses as `host:port`. If empty, those received at enrolment are used.
    pub aggregators: Vec<String>,
    /// Collectors and sampling intervals.
    pub sample: sample::Config,
    /// Where the host's filesystems are mounted, for an agent in a container.
    pub path: sample::HostPaths,
    /// CPU and memory budget of the agent.
    pub budget: sample::BudgetConfig,
    /// The flight recorder: recent full-rate samples, held in memory.
    pub recorder: recorder::Config,
    /// Evidence collected from this host for an alert.
    pub evidence: evidence::Config,
    /// A loopback listener for OTLP metrics and component reports.
    pub receiver: quorate_receiver::ReceiverConfig,
    /// Buffering of samples that are not yet acknowledged.
    pub spool: spool::Config,
    /// Service checks that this agent runs, as `[[check]]` sections; see `docs/reference/checks.md`.
    pub check: Vec<quorate_probe::CheckConfig>,
    /// The services of this host, as `[instance.NAME]` sections; see `docs/reference/instances.md`.
    pub instance: BTreeMap<String, crate::discover::InstanceConfig>,
    /// URLs and scripts that must pass before this node stops, as `[gate.NAME]` sections; see
    /// `docs/reference/checks.md`.
    pub gate: BTreeMap<String, crate::gate::GateConfig>,
    /// Limits on the checks that the aggregator assigns to this agent.
    pub remote_checks: crate::check::RemoteConfig,
    /// Scraping of Prometheus, OpenMetrics and JSON endpoints.
    pub scrape: quorate_scrape::Config,
    /// The textfile collector.
    pub textfile: quorate_scrape::textfile::Config,
    /// Collection of log files, the journal and Docker logs; see `docs/reference/log-collection.md`.
    pub logs: quorate_tail::LogsConfig,
    /// The agent's own log.
    pub log: telemetry::Config,
    /// The socket of the container runtime; see `docs/reference/containers.md`.
    pub containers: crate::containers::Config,
    /// The dependency map; see `docs/reference/map.md`.
    pub map: MapConfig,
    /// Changes of units, packages and files; see `docs/guides/events.md`.
    pub changes: ChangesConfig,
    /// What would keep the host from coming back; see `docs/reference/upkeep.md`.
    pub obstacles: ObstaclesConfig,
}

/// The section `[obstacles]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ObstaclesConfig {
    /// The IDs of obstacles that do not block a stop, such as `mount:/mnt/*`. A `*` stands for any text.
    pub ignore: Vec<String>,
}

/// The section `[map]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct MapConfig {
    /// Whether the agent reports the addresses that services listen on and connect to.
    pub enabled: bool,
    /// Whether the agent reports only its own instances, for trials with several agents on one host.
    pub instances_only: bool,
}

impl Default for MapConfig {
    fn default() -> Self {
        MapConfig { enabled: true, instances_only: false }
    }
}

/// The section `[changes]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ChangesConfig {
    /// Whether the agent reports changes as events. It never sends the contents of a file.
    pub enabled: bool,
}

impl Default for ChangesConfig {
    fn default() -> Self {
        ChangesConfig { enabled: true }
    }
}

impl AgentConfig {
    /// Gives the logs of each instance its labels, and adds its journal.
    pub(crate) fn link_instances(&mut self) {
        self.containers.saved =
            self.instance.values().map(|it| it.container.clone()).filter(|it| !it.is_empty()).collect();
        let in_units = self.instance.values().filter(|it| !it.container.is_empty() && !it.unit.is_empty());
        self.containers.units = in_units.map(|it| (it.container.clone(), it.unit.clone())).collect();

        for (name, instance) in &self.instance {
            let sources = self.logs.file.iter_mut().filter(|it| it.labels.get("service") == Some(name));
            let kind = if instance.kind.is_empty() { "application" } else { instance.kind.as_str() };
            for source in sources {
                source.labels.entry("kind".to_owned()).or_insert_with(|| kind.to_owned());
            }
            for origin in [&instance.unit, &instance.container] {
                if instance.journal && !origin.is_empty() {
                    self.logs.add_journal_of(origin, name, kind);
                }
            }
        }
    }

    /// What is wrong with the instances.
    pub(crate) fn instance_errors(&self) -> Vec<String> {
        self.instance.iter().filter_map(|(name, instance)| instance.check(name).err()).collect()
    }

    /// What is wrong with the gates.
    pub(crate) fn gate_errors(&self) -> Vec<String> {
        crate::gate::errors(&self.gate)
    }

    /// Reads the files that checks and gates name. At run time, a missing one fails only its check or gate.
    pub(crate) fn verify_files(&self) -> Result<(), ConfigError> {
        let mut problems =
            crate::check::verify_files(&self.check).err().map(|it| it.problems).unwrap_or_default();
        for (name, gate) in &self.gate {
            if let Err(error) = gate.check(name).verify_files() {
                let message = format!("gate `{}`: {}", error.check, error.message);
                problems.push(Problem { place: "agent configuration".to_owned(), message });
            }
        }
        if problems.is_empty() { Ok(()) } else { Err(ConfigError { problems }) }
    }

    /// What is wrong with `[logs]`.
    pub(crate) fn log_errors(&self) -> Vec<String> {
        let mut errors = Vec::new();
        if self.logs.otlp.enabled && !self.receiver.enabled {
            errors.push(
                "`logs.otlp` is enabled, but nothing listens: set `receiver.enabled = true`".to_owned(),
            );
        }
        errors.extend(quorate_tail::Settings::from_config(&self.logs).err().map(|error| chain(&error)));
        errors
    }
}

impl Default for AgentConfig {
    fn default() -> Self {
        AgentConfig {
            state_dir: PathBuf::from("/var/lib/quorate-agent"),
            aggregators: Vec::new(),
            sample: sample::Config::default(),
            path: sample::HostPaths::default(),
            budget: sample::BudgetConfig::default(),
            recorder: recorder::Config::default(),
            evidence: evidence::Config::default(),
            receiver: quorate_receiver::ReceiverConfig::default(),
            spool: spool::Config::default(),
            check: Vec::new(),
            instance: BTreeMap::new(),
            gate: BTreeMap::new(),
            remote_checks: crate::check::RemoteConfig::default(),
            scrape: quorate_scrape::Config::default(),
            textfile: quorate_scrape::textfile::Config::default(),
            logs: quorate_tail::LogsConfig::default(),
            log: telemetry::Config::default(),
            containers: crate::containers::Config::default(),
            map: MapConfig::default(),
            changes: ChangesConfig::default(),
            obstacles: ObstaclesConfig::default(),
        }
    }
}

/// The flags that override `[path]`, named as in node_exporter.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct PathFlags {
    /// Mount point of the host's /proc [default: /proc].
    #[arg(long = "path.procfs", value_name = "DIR")]
    procfs: Option<PathBuf>,
    /// Mount point of the host's /sys [default: /sys].
    #[arg(long = "path.sysfs", value_name = "DIR")]
    sysfs: Option<PathBuf>,
    /// Mount point of the host's root filesystem [default: /].
    #[arg(long = "path.rootfs", value_name = "DIR")]
    rootfs: Option<PathBuf>,
}

impl PathFlags {
    /// Overrides the paths whose flag was given.
    pub(crate) fn apply(&self, paths: &mut sample::HostPaths) {
        let sample::HostPaths { procfs, sysfs, rootfs } = paths;
        for (flag, path) in [(&self.procfs, procfs), (&self.sysfs, sysfs), (&self.rootfs, rootfs)] {
            if let Some(flag) = flag {
                path.clone_from(flag);
            }
        }
    }
}
