//! Sampling configuration and validation.

use super::filter::{self, DiskstatsConfig, FilesystemConfig, NetworkConfig};
use quorate_common::config::nearest;
use quorate_common::model::session::RATE_INTERVAL_MS;
use regex::Regex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How this host is sampled.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Sampling interval, 100 to 60,000.
    pub interval_ms: u32,
    /// Timeout for each collector, 10 to 10,000. A slower collector counts as failed.
    pub deadline_ms: u32,
    /// Intervals of individual collectors by name, 100 to 60,000; rounded up to the next tick.
    pub intervals_ms: BTreeMap<String, u32>,
    /// Names of collectors to disable.
    pub disabled: Vec<String>,
    /// How processes are grouped.
    pub process: ProcessConfig,
    /// Which disks have series. A reload applies changes.
    pub diskstats: DiskstatsConfig,
    /// Which network interfaces have series. A reload applies changes.
    pub network: NetworkConfig,
    /// Which mounts have series. A reload applies changes.
    pub filesystem: FilesystemConfig,
    /// Which cgroups have series. A reload applies changes.
    pub cgroup: CgroupConfig,
    /// Which systemd units have series. A reload applies changes.
    pub systemd: SystemdConfig,
}

/// Which cgroups have series.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct CgroupConfig {
    /// Regular expression for the whole path, such as `/system.slice/.+`. If empty: containers, pods, virtual machines,
    /// system services and slices.
    pub include: String,
    /// Regular expression for the whole path of cgroups to leave out.
    pub exclude: String,
    /// Maximum cgroups with series, 0 to 800.
    pub cgroups_max: usize,
}

/// Which systemd units have series.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct SystemdConfig {
    /// Regular expression for the whole name, such as `.+[.]service`. If empty: all units except automounts, devices,
    /// mounts, scopes and slices.
    pub include: String,
    /// Regular expression for the whole name of units to leave out.
    pub exclude: String,
    /// Maximum units with series, 0 to 2500.
    pub units_max: usize,
}

/// What the two sections have in common.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Selection {
    section: &'static str,
    include: String,
    exclude: String,
    pub limit: usize,
}

impl Selection {
    /// The anchored `include` and `exclude` patterns; `None` if empty.
    pub(crate) fn patterns(&self) -> Result<[Option<Regex>; 2], PatternError> {
        let compile = |key: &str, pattern: &str| {
            let anchored = || quorate_regexp::compile(pattern, quorate_regexp::Usage::Match);
            (!pattern.is_empty())
                .then(anchored)
                .transpose()
                .map_err(|why| PatternError { field: format!("{}.{key}", self.section), why })
        };
        Ok([compile("include", &self.include)?, compile("exclude", &self.exclude)?])
    }
}

/// When a process group gets its own series. All other groups are summed as `other`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProcessConfig {
    /// Number of top groups by each of CPU, memory, disk I/O and open descriptors, 0 to 1000.
    pub top: usize,
    /// Programs that always have series, even when not running; at most 100. `postgres` matches a program name, and
    /// `java:.*kafka.*` groups all programs whose whole name matches the pattern under `java`. Only the kernel's
    /// process name (at most 15 bytes) is matched, not the command line.
    pub watch: Vec<String>,
    /// A group gets its own series after existing for this long.
    pub enter_life_ms: u32,
    /// A group gets its own series after being a top group for this long.
    pub enter_top_ms: u32,
    /// A group's series end after it has had no processes for this long.
    pub leave_ms: u32,
    /// Maximum groups with their own series, excluding `other`, 0 to 2000.
    pub groups_max: usize,
    /// Maximum `/proc` files held open. Files of further processes are reopened each round.
    pub descriptors_max: usize,
    /// Counts a process's usage from before it was first seen. Only for `--once`: otherwise an agent restart would
    /// count it twice.
    #[serde(skip)]
    pub whole_life: bool,
}

impl Default for Config {
    fn default() -> Config {
        let process = ProcessConfig::default();
        Config {
            interval_ms: 1000,
            deadline_ms: 500,
            intervals_ms: BTreeMap::new(),
            disabled: Vec::new(),
            process,
            diskstats: DiskstatsConfig::default(),
            network: NetworkConfig::default(),
            filesystem: FilesystemConfig::default(),
            cgroup: CgroupConfig::default(),
            systemd: SystemdConfig::default(),
        }
    }
}

impl Default for CgroupConfig {
    fn default() -> CgroupConfig {
        CgroupConfig { include: String::new(), exclude: String::new(), cgroups_max: 500 }
    }
}

impl Default for SystemdConfig {
    fn default() -> SystemdConfig {
        SystemdConfig { include: String::new(), exclude: String::new(), units_max: 1000 }
    }
}

impl Default for ProcessConfig {
    fn default() -> ProcessConfig {
        ProcessConfig {
            top: 20,
            watch: Vec::new(),
            enter_life_ms: 30_000,
            enter_top_ms: 10_000,
            leave_ms: 300_000,
            groups_max: 200,
            descriptors_max: 4096,
            whole_life: false,
        }
    }
}

/// Names of all collectors, for `disabled`.
const NAMES: &[&str] = &[
    "cpu",
    "memory",
    "load",
    "time",
    "network",
    "diskstats",
    "vmstat",
    "netstat",
    "sockstat",
    "softnet",
    "pressure",
    "filefd",
    "process",
    "conntrack",
    "entropy",
    "hwmon",
    "filesystem",
    "netclass",
    "cpufreq",
    "uname",
    "os",
    "dmi",
    "cgroup",
    "systemd",
    "limits",
    "mdadm",
    "zfs",
    "btrfs",
    "xfs",
    "nfs",
    "nfsd",
    "nvme",
    "tapestats",
    "fibrechannel",
    "infiniband",
    "bonding",
    "arp",
    "udp_queues",
    "ipvs",
    "schedstat",
    "timex",
    "edac",
    "thermal_zone",
    "powersupplyclass",
    "rapl",
    "watchdog",
    "selinux",
];

/// Why a configuration is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A number outside its range.
    #[error("`{field}` is {value}, expected {min} to {max}")]
    Range {
        /// The field's name.
        field: &'static str,
        /// The given value.
        value: u64,
        /// The minimum.
        min: u64,
        /// The maximum.
        max: u64,
    },
    /// An interval outside its range.
    #[error("`intervals_ms.{name}` is {value}, expected 100 to 60000")]
    Interval {
        /// The collector.
        name: String,
        /// The given value.
        value: u32,
    },
    /// An interval for an unknown collector.
    #[error("`intervals_ms` names `{name}`, {}", known(name))]
    Unknown {
        /// The unknown name.
        name: String,
    },
    /// An invalid watch entry.
    #[error("`process.watch`: `{entry}` {why}")]
    Watch {
        /// The entry.
        entry: String,
        /// The reason.
        why: String,
    },
    /// An unknown collector.
    #[error("`disabled` names `{name}`, expected one of {}", NAMES.join(", "))]
    Collector {
        /// The unknown name.
        name: String,
    },
}

/// An invalid `include` or `exclude` pattern.
#[derive(Debug, thiserror::Error)]
#[error("`sample.{field}` is not a regular expression: {why}")]
pub(crate) struct PatternError {
    pub(super) field: String,
    pub(super) why: String,
}

impl Config {
    /// Validates the patterns. A collector ignores a section with an invalid one.
    pub(crate) fn check_patterns(&self) -> Result<(), PatternError> {
        filter::check(self)?;
        [self.cgroups(), self.units()].iter().try_for_each(|selection| selection.patterns().map(drop))
    }

    /// Whether the two differ in more than a reload applies.
    pub(crate) fn needs_restart(&self, new: &Config) -> bool {
        let Config { diskstats, network, filesystem, cgroup, systemd, .. } = new.clone();
        *new != Config { diskstats, network, filesystem, cgroup, systemd, ..self.clone() }
    }

    pub(super) fn cgroups(&self) -> Selection {
        let CgroupConfig { include, exclude, cgroups_max: limit } = self.cgroup.clone();
        Selection { section: "cgroup", include, exclude, limit }
    }

    pub(super) fn units(&self) -> Selection {
        let SystemdConfig { include, exclude, units_max: limit } = self.systemd.clone();
        Selection { section: "systemd", include, exclude, limit }
    }

    /// Validates the configuration.
    ///
    /// # Errors
    ///
    /// The first invalid field.
    pub fn check(&self) -> Result<(), ConfigError> {
        range("interval_ms", u64::from(self.interval_ms), 100, 60_000)?;
        range("deadline_ms", u64::from(self.deadline_ms), 10, 10_000)?;
        range("process.top", self.process.top as u64, 0, 1000)?;
        range("process.groups_max", self.process.groups_max as u64, 0, 2000)?;
        range("process.descriptors_max", self.process.descriptors_max as u64, 0, 1 << 20)?;

        // At these limits, a collector's series still fit in one frame.
        range("cgroup.cgroups_max", self.cgroups().limit as u64, 0, 800)?;
        range("systemd.units_max", self.units().limit as u64, 0, 2500)?;
        self.intervals_ms.iter().try_for_each(|(name, value)| interval(name, *value))?;
        #[cfg(target_os = "linux")]
        super::process::Watch::parse(&self.process.watch)
            .map_err(|(entry, why)| ConfigError::Watch { entry, why })?;

        match self.disabled.iter().find(|name| !NAMES.contains(&name.as_str())) {
            Some(name) => Err(ConfigError::Collector { name: name.chars().take(80).collect() }),
            None => Ok(()),
        }
    }
}

fn known(name: &str) -> String {
    match nearest(name, NAMES) {
        Some(near) => format!("did you mean `{near}`?"),
        None => format!("expected one of {}", NAMES.join(", ")),
    }
}

fn interval(name: &str, value: u32) -> Result<(), ConfigError> {
    let name_short = || name.chars().take(80).collect();
    if !NAMES.contains(&name) {
        return Err(ConfigError::Unknown { name: name_short() });
    }
    if !RATE_INTERVAL_MS.contains(&value) {
        return Err(ConfigError::Interval { name: name_short(), value });
    }
    Ok(())
}

fn range(field: &'static str, value: u64, min: u64, max: u64) -> Result<(), ConfigError> {
    if (min..=max).contains(&value) { Ok(()) } else { Err(ConfigError::Range { field, value, min, max }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(json: &str) -> String {
        match serde_json::from_str::<Config>(json) {
            Ok(config) => config.check().map_or_else(|error| error.to_string(), |()| "fine".to_owned()),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn errors_name_the_invalid_field() {
        assert_eq!(check("{}"), "fine");
        assert_eq!(check(r#"{"interval_ms":1000,"process":{"top":5},"disabled":["network"]}"#), "fine");
        assert_eq!(check(r#"{"interval_ms":1}"#), "`interval_ms` is 1, expected 100 to 60000");
        assert_eq!(check(r#"{"process":{"top":1001}}"#), "`process.top` is 1001, expected 0 to 1000");
        #[cfg(target_os = "linux")]
        assert_eq!(
            check(r#"{"process":{"watch":["a","b:("]}}"#),
            "`process.watch`: `b:(` error: unclosed group"
        );
        assert!(
            check(r#"{"disabled":["gpu"]}"#).starts_with("`disabled` names `gpu`, expected one of cpu, ")
        );
        assert_eq!(check(r#"{"intervals_ms":{"cpu":1000,"memory":10000}}"#), "fine");
        let interval = |name: &str, ms: u32| check(&format!(r#"{{"intervals_ms":{{"{name}":{ms}}}}}"#));
        assert_eq!(interval("cpu", 99), "`intervals_ms.cpu` is 99, expected 100 to 60000");
        assert_eq!(interval("memori", 1000), "`intervals_ms` names `memori`, did you mean `memory`?");
        assert!(interval("gpx", 1000).contains("expected one of cpu, "));
        assert!(check(r#"{"intervall_ms":1}"#).starts_with("unknown field `intervall_ms`"));
        assert!(check(r#"{"process":{"whole_life":true}}"#).starts_with("unknown field `whole_life`"));
    }

    #[test]
    fn rejects_invalid_selections() {
        assert_eq!(
            check(r#"{"cgroup":{"cgroups_max":801}}"#),
            "`cgroup.cgroups_max` is 801, expected 0 to 800"
        );
        let config: Config = serde_json::from_str(r#"{"systemd":{"exclude":"a)|(b"}}"#).unwrap();
        let error = config.check_patterns().unwrap_err().to_string();
        assert_eq!(error, "`sample.systemd.exclude` is not a regular expression: unopened group");
        assert!(!Config::default().needs_restart(&config));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn names_match_the_collectors() {
        let root = std::path::Path::new("/");
        let all = super::super::collectors(&Config::default(), root);
        assert_eq!(all.iter().map(|one| one.name()).collect::<Vec<_>>(), NAMES);
        let config = Config { disabled: vec!["cpu".into(), "process".into()], ..Config::default() };
        let some = super::super::collectors(&config, root);
        assert_eq!(some.len(), NAMES.len() - 2);
    }
}
