//! CPU, memory, I/O and threads of containers, services and slices, from `/sys/fs/cgroup`, under cAdvisor's names.
//!
//! `memory.stat` can take long on a host with many cgroups, so this collector may block.

mod container;
#[cfg(test)]
mod tests;
mod tree;
mod usage;

use super::error::SampleError;
use super::reader::File;
use super::selection::Selector;
use super::transient::{Object, TransientSeries, high_usage};
use super::{Config, ContainerNames, GROUP_SERIES_MAX, HostPaths, Sampler, Sink};
use container::Runtimes;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use tokio::sync::watch;
use usage::{Hierarchy, Usage};

/// The most series of a cgroup, apart from its I/O.
const BASE_SERIES: usize = 18;
/// The metrics of one device, in the order of its counters.
const IO: [&MetricDef; 4] = [
    &catalog::CONTAINER_READ_BYTES,
    &catalog::CONTAINER_WRITE_BYTES,
    &catalog::CONTAINER_READS,
    &catalog::CONTAINER_WRITES,
];

/// The cgroups below `root`, and the names of their containers by ID. Blocks.
pub(crate) fn list_cgroups(
    root: &Path,
    paths: &HostPaths,
    names: &ContainerNames,
) -> (Vec<String>, BTreeMap<String, String>) {
    let cgroups = tree::list(&[root.to_owned()]).unwrap_or_default();
    let runtimes = Runtimes::new(paths);
    let containers = cgroups
        .iter()
        .filter_map(|path| {
            let id = tree::container_id(path)?;
            let mut labels = runtimes.labels(path)?;
            container::rename(&mut labels, path, names);
            let name = labels.get("container").or(labels.get("name"))?;
            Some((id.to_owned(), name.to_owned()))
        })
        .collect();
    (cgroups, containers)
}

/// Reads the selected cgroups.
pub(super) struct Cgroups {
    root: HostPaths,
    interval_ms: u32,
    selector: Selector<Option<Labels>>,
    series: TransientSeries,
    names: ContainerNames,
    diskstats: File,
    buffer: Vec<u8>,
}

impl Cgroups {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32, config: watch::Receiver<Config>) -> Cgroups {
        Cgroups {
            root: root.clone(),
            interval_ms,
            selector: Selector::new(config, Config::cgroups),
            series: TransientSeries::default(),
            names: ContainerNames::default(),
            diskstats: File::new(root, "proc/diskstats"),
            buffer: Vec::new(),
        }
    }

    /// Prefers these names of containers to those in the runtime's files.
    pub(crate) fn named(self, names: &ContainerNames) -> Cgroups {
        Cgroups { names: names.clone(), ..self }
    }

    /// Device paths by `major:minor`. Loop devices are left out, because each snap package adds one.
    fn devices(&mut self) -> HashMap<String, String> {
        let text = self.diskstats.read().map(|(_, text)| String::from_utf8_lossy(text)).unwrap_or_default();
        let device = |line: &str| {
            let mut words = line.split_whitespace();
            let major = words.next()?;
            let minor = words.next()?;
            let name = words.next()?;
            (!name.starts_with("loop")).then(|| (format!("{major}:{minor}"), format!("/dev/{name}")))
        };
        text.lines().filter_map(device).collect()
    }
}

impl Sampler for Cgroups {
    fn name(&self) -> &'static str {
        "cgroup"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::Other
    }

    fn may_block(&self) -> bool {
        true
    }

    fn sample(&mut self, now: Now, out: &mut Sink) -> Result<(), SampleError> {
        let hierarchy = Hierarchy::at(&self.root.join("sys/fs/cgroup"));
        let ids = tree::list(&hierarchy.roots())?;
        let devices = self.devices();
        let runtimes = Runtimes::new(&self.root);
        let listed = ids.iter().map(|id| (id.as_str(), tree::is_default(id)));
        let mut omitted = self.selector.update(now.boot, listed, |id| runtimes.labels(id));

        for (id, labels) in &mut self.selector.admitted {
            for labels in labels.iter_mut() {
                container::rename(labels, id, &self.names);
            }
        }

        let mut io_room = (GROUP_SERIES_MAX - 1).saturating_sub(self.selector.admitted.len() * BASE_SERIES);
        for id in &ids {
            let Some(Some(labels)) = self.selector.admitted.get(id) else { continue };
            let mut usage = hierarchy.usage(id, &mut self.buffer);
            for (finding, percent) in findings(id, &usage) {
                self.series.finding(finding, labels.get("name").unwrap_or(id), percent, out);
            }

            let mut series = self.series.object(labels, out);
            series.set(&catalog::CONTAINER_LAST_SEEN, (now.wall.0 / 1_000_000_000) as f64);
            set_usage(&mut series, &usage);
            usage.devices.retain(|device| devices.contains_key(&device.number));

            let Some(left) = io_room.checked_sub(usage.devices.len() * IO.len()) else {
                omitted += 1;
                continue;
            };

            io_room = left;
            for device in &usage.devices {
                for (def, value) in IO.into_iter().zip(device.counters) {
                    series.set_with(def, "device", &devices[&device.number], value as f64);
                }
            }
        }

        if !ids.is_empty() {
            self.series.object(&Labels::default(), out).set(&catalog::CGROUPS_OMITTED, omitted as f64);
        }

        self.series.finish(out);
        Ok(())
    }
}

fn findings(id: &str, usage: &Usage) -> impl Iterator<Item = (&'static str, f64)> {
    // A slice stalls whenever its only busy member does.
    let is_workload = id.ends_with(".service") || tree::container_id(id).is_some();
    let all = [
        // A hardened unit is limited to the few tasks that it always has.
        ("tasks", high_usage(usage.threads, usage.threads_max.filter(|max| *max > 4))),
        // Page cache fills any limit, and is given back on demand.
        (
            "memory",
            if is_workload || !id.starts_with("/kubepods") {
                high_usage(usage.rss, usage.memory_limit)
            } else {
                None
            },
        ),
        ("memory_stall", usage.memory_stall_percent.filter(|percent| is_workload && *percent >= 25.0)),
    ];
    all.into_iter().filter_map(|(finding, percent)| Some((finding, percent?)))
}

fn set_usage(series: &mut Object<'_>, usage: &Usage) {
    if let Some(seconds) = usage.cpu {
        series.set_with(&catalog::CONTAINER_CPU_USAGE, "cpu", "total", seconds);
    }

    let quota = usage.quota.as_ref();
    let seconds = [
        (&catalog::CONTAINER_CPU_USER, usage.cpu_user),
        (&catalog::CONTAINER_CPU_SYSTEM, usage.cpu_system),
        (&catalog::CONTAINER_CPU_THROTTLED, quota.and_then(|quota| quota.throttled)),
    ];

    let working_set = usage.memory.map(|bytes| bytes.saturating_sub(usage.inactive_file.unwrap_or(0)));
    let counts = [
        (&catalog::CONTAINER_CPU_QUOTA, quota.map(|quota| quota.quota_us)),
        (&catalog::CONTAINER_CPU_PERIOD, quota.and_then(|quota| quota.period_us)),
        (&catalog::CONTAINER_CPU_PERIODS, quota.and_then(|quota| quota.periods)),
        (&catalog::CONTAINER_CPU_THROTTLED_PERIODS, quota.and_then(|quota| quota.throttled_periods)),
        (&catalog::CONTAINER_MEMORY_USAGE, usage.memory),
        (&catalog::CONTAINER_MEMORY_WORKING_SET, working_set),
        (&catalog::CONTAINER_MEMORY_RSS, usage.rss),
        (&catalog::CONTAINER_MEMORY_CACHE, usage.cache),
        (&catalog::CONTAINER_MEMORY_SWAP, usage.swap),
        (&catalog::CONTAINER_MEMORY_LIMIT, usage.memory_limit),
        (&catalog::CONTAINER_OOM_EVENTS, usage.oom_kills),
        (&catalog::CONTAINER_THREADS, usage.threads),
        (&catalog::CONTAINER_THREADS_MAX, usage.threads_max),
    ];

    let counts = counts.map(|(def, count)| (def, count.map(|count| count as f64)));
    for (def, value) in seconds.into_iter().chain(counts) {
        if let Some(value) = value {
            series.set(def, value);
        }
    }
}
