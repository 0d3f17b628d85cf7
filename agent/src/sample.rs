//! Sampling: reads host metrics from the kernel as rows of cells.
//!
//! Each collector has its own file and an entry in one explicit list. A value that it cannot parse costs only that
//! value, and a file that the system lacks is logged once and is not a failure. This module knows nothing of the wire
//! or thresholds.
//!
//! Names and values match node_exporter's, which `tests/features/compare` verifies.
//! `docs/reference/hosts.md` lists the differences.
//!
//! ```text
//!   clock ─tick→ schedule ─due→ collectors ─cells→ series table ─→ Round ─→ encode
//!                   ↑ commands       │ may block: own thread, one call at a time
//! ```

mod application;
mod budget;
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux has units"))]
mod change_feed;
mod collect;
mod config;
mod container_names;
mod error;
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "partly used only by the Linux collectors"))]
mod filter;
mod host;
#[cfg(target_os = "linux")]
mod keyed;
mod paths;
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "partly used only by the Linux collectors"))]
mod quota;
mod rate;
mod round;
mod round_log;
mod runner;
mod schedule;
#[cfg(target_os = "linux")]
mod selection;
mod self_series;
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "partly used only by the Linux collectors"))]
mod sink;
#[cfg(target_os = "linux")]
mod text;
mod ticker;
#[cfg(target_os = "linux")]
mod transient;

#[cfg(target_os = "linux")]
mod cgroup;
#[cfg(target_os = "linux")]
mod conntrack;
#[cfg(target_os = "linux")]
mod cpu;
#[cfg(target_os = "linux")]
mod cpufreq;
#[cfg(target_os = "linux")]
mod diskstats;
#[cfg(target_os = "linux")]
mod dmi;
#[cfg(target_os = "linux")]
mod entropy;
#[cfg(target_os = "linux")]
mod filefd;
#[cfg(target_os = "linux")]
mod filesystem;
#[cfg(target_os = "linux")]
mod hwmon;
#[cfg(target_os = "linux")]
mod interface;
#[cfg(target_os = "linux")]
mod labelled;
#[cfg(target_os = "linux")]
mod limits;
#[cfg(target_os = "linux")]
mod load;
#[cfg(target_os = "linux")]
mod memory;
#[cfg(target_os = "linux")]
mod netclass;
#[cfg(target_os = "linux")]
mod netstat;
#[cfg(target_os = "linux")]
mod network;
#[cfg(target_os = "linux")]
mod os;
#[cfg(target_os = "linux")]
mod pressure;
#[cfg(target_os = "linux")]
mod process;
#[cfg(target_os = "linux")]
mod reader;
#[cfg(target_os = "linux")]
mod scalar;
#[cfg(target_os = "linux")]
mod sockstat;
#[cfg(target_os = "linux")]
mod softnet;
#[cfg(target_os = "linux")]
mod subsystem;
#[cfg(target_os = "linux")]
mod systemd;
#[cfg(target_os = "linux")]
mod uptime;
#[cfg(target_os = "linux")]
mod vmstat;

#[cfg(test)]
#[cfg(target_os = "linux")]
mod golden;

#[doc(hidden)]
pub use crate::compat::sample_aliases::*;

pub(crate) use application::{GROUP_SERIES_MAX, Inbox};
pub use budget::{BudgetConfig, Share};
#[cfg(target_os = "linux")]
pub(crate) use cgroup::list_cgroups;
pub(crate) use change_feed::{ChangeFeed, Transition};
pub use collect::{Collection, Due, Setup};
pub use config::{CgroupConfig, Config, ConfigError, ProcessConfig, SystemdConfig};
pub(crate) use container_names::ContainerNames;
pub use error::{CommandError, SampleError, StartError};
#[cfg(target_os = "linux")]
pub use filesystem::is_remote;
pub(crate) use filter::mount_filter;
pub use filter::{DiskstatsConfig, FilesystemConfig, NetworkConfig};
pub(crate) use host::hostname;
pub use host::{host_facts, host_facts_at};
pub(crate) use paths::Directories;
pub use paths::{HostPathError, HostPaths};
pub use rate::RateError;
pub use round::{GroupInfo, Moment, NewSeries, Round, Tap};
pub(crate) use schedule::start_in;
pub use schedule::{Outlet, Sampling, start, start_at};
pub use sink::{Sink, Slot};

use quorate_common::model::process::ProcessRow;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use std::path::Path;
#[cfg(target_os = "linux")]
use std::time::Duration;
use tokio::sync::watch;

/// Whether a filesystem is served by another machine or process.
#[cfg(not(target_os = "linux"))]
pub fn is_remote(_kind: &str) -> bool {
    false
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn list_cgroups(
    _root: &Path,
    _paths: &HostPaths,
    _names: &ContainerNames,
) -> (Vec<String>, std::collections::BTreeMap<String, String>) {
    Default::default()
}

/// A collector of one subject's metrics.
pub trait Sampler: Send {
    /// Its name, as in `node_scrape_collector_success{collector}`.
    fn name(&self) -> &'static str;

    /// How often it runs.
    fn interval_ms(&self) -> u32;

    /// The retention class of its series.
    fn class(&self) -> SeriesClass;

    /// Whether a call can hang, as on a dead network mount; such a collector gets a thread of its own.
    fn may_block(&self) -> bool {
        false
    }

    /// Reads its subject and sets the cells of its series.
    ///
    /// # Errors
    /// A source could not be read or parsed. Cells already set are then discarded.
    fn sample(&mut self, now: Now, out: &mut Sink) -> Result<(), SampleError>;

    /// The processes of the last round; `None` except for the process collector.
    fn process_table(&self) -> Option<Vec<ProcessRow>> {
        None
    }
}

/// All enabled collectors for this system. `root` contains `proc` and `sys`.
pub fn collectors(config: &Config, root: &Path) -> Vec<Box<dyn Sampler>> {
    collectors_at(config, &HostPaths::below(root))
}

/// All enabled collectors, reading the host's files at `root`.
pub(crate) fn collectors_at(config: &Config, root: &HostPaths) -> Vec<Box<dyn Sampler>> {
    reloadable_collectors(
        &watch::channel(config.clone()).1,
        root,
        &ContainerNames::default(),
        &ChangeFeed::default(),
        None,
    )
}

/// As [`collectors_at`]. The selection of devices, cgroups and units follows `current`.
#[cfg(target_os = "linux")]
fn reloadable_collectors(
    current: &watch::Receiver<Config>,
    root: &HostPaths,
    containers: &ContainerNames,
    changes: &ChangeFeed,
    state_dir: Option<&Path>,
) -> Vec<Box<dyn Sampler>> {
    let config = current.borrow().clone();
    let every = |ms: u32| ms.max(config.interval_ms);
    let tick = config.interval_ms;

    // Enough for a healthy network, while leaving time for the rest of the collector.
    let patience = Duration::from_millis(u64::from(config.deadline_ms) / 2);
    let all: Vec<Box<dyn Sampler>> = vec![
        Box::new(cpu::Cpu::new(root, tick)),
        Box::new(memory::Memory::new(root, tick)),
        Box::new(load::Load::new(root, tick)),
        Box::new(uptime::Time::new(tick)),
        Box::new(network::Network::new(root, tick).filtered(current)),
        Box::new(diskstats::Diskstats::new(root, tick).filtered(current)),
        Box::new(vmstat::new(root, tick)),
        Box::new(netstat::new(root, tick)),
        Box::new(sockstat::new(root, tick)),
        Box::new(softnet::Softnet::new(root, tick)),
        Box::new(pressure::new(root, tick)),
        Box::new(filefd::new(root, tick)),
        Box::new(process::Process::new(root, tick, &config.process).stored(state_dir)),
        Box::new(conntrack::new(root, every(10_000))),
        Box::new(entropy::new(root, every(10_000))),
        Box::new(hwmon::Hwmon::new(root, every(10_000))),
        Box::new(filesystem::Filesystem::new(root, every(10_000), patience).filtered(current)),
        Box::new(netclass::Netclass::new(root, every(30_000)).filtered(current)),
        Box::new(cpufreq::Cpufreq::new(root, every(30_000))),
        Box::new(uptime::Uname::new(root, every(30_000))),
        Box::new(os::Os::new(root, every(60_000))),
        Box::new(dmi::Dmi::new(root, every(60_000))),
        Box::new(cgroup::Cgroups::new(root, every(15_000), current.clone()).named(containers)),
        Box::new(systemd::Systemd::new(root, every(15_000), patience, current.clone(), changes.clone())),
        Box::new(limits::Limits::new(root, every(15_000))),
    ];

    let all = all.into_iter().chain(subsystem::all(root, tick));
    all.filter(|one| !config.disabled.iter().any(|name| name == one.name())).collect()
}

/// The collectors of a system that is not Linux, through sysinfo.
#[cfg(not(target_os = "linux"))]
fn reloadable_collectors(
    current: &watch::Receiver<Config>,
    _root: &HostPaths,
    _containers: &ContainerNames,
    _changes: &ChangeFeed,
    _state_dir: Option<&Path>,
) -> Vec<Box<dyn Sampler>> {
    host::portable(&current.borrow())
}
