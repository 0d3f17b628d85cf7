//! The resource usage of many nodes, computed from their latest values.
//!
//! Decoding stored samples is too slow for a whole fleet, so CPU usage is the growth of its counters since the previous
//! reading. Only a few nodes without a previous reading fall back to storage; the others get CPU usage at the next one.

use super::Rest;
use quorate_common::catalog;
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::resource::ResourceType;
use quorate_query::resource::{memory_bytes, usage};
use quorate_query::selector::Selector;
use quorate_query::series::{Found, Source, latest};
use serde::Serialize;
use std::collections::HashMap;

/// Maximum number of nodes per reading whose CPU usage comes from storage.
const STORAGE_READS_MAX: usize = 50;

/// Resource usage, in percent. A value without current data is absent.
#[derive(Clone, Default, Serialize, utoipa::ToSchema)]
pub(crate) struct NodeUsage {
    /// Usage of all CPUs.
    #[serde(skip_serializing_if = "Option::is_none")]
    cpu_percent: Option<f64>,
    /// Memory in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    memory_percent: Option<f64>,
    /// Usage of the fullest writable file system, as `df` counts it.
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_percent: Option<f64>,
    /// The mount point of that file system.
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_mountpoint: Option<String>,
}

/// One node's usage, and the counters that the next reading compares with.
pub(crate) struct Reading {
    pub usage: NodeUsage,
    cpu: Option<CpuSeconds>,
}

/// Readings by node.
pub(crate) type Readings = HashMap<NodeId, Reading>;

/// The sums of a node's CPU counters.
#[derive(Clone, Copy, PartialEq)]
struct CpuSeconds {
    series: usize,
    idle: f64,
    total: f64,
}

/// Reads the usage of `members`. May block.
pub(crate) fn read<'a>(
    rest: &Rest,
    members: impl Iterator<Item = &'a Member>,
    previous: &Readings,
) -> Readings {
    let parse = |name: &str| Selector::parse(name).ok();
    let cpu = parse(catalog::CPU_SECONDS.name);

    let disk = [
        catalog::FILESYSTEM_SIZE.name,
        catalog::FILESYSTEM_FREE.name,
        catalog::FILESYSTEM_AVAIL.name,
        catalog::FILESYSTEM_READONLY.name,
    ]
    .map(parse);

    let now = rest.clock.now().wall;
    let mut storage_reads = 0..STORAGE_READS_MAX;
    let reading = |member: &Member| {
        let members = std::slice::from_ref(member);
        let source = Source { members, live: &rest.live, store: &*rest.store, now };
        let cpu = CpuSeconds::sum(&current(source, cpu.as_ref()));
        let cpu_percent = cpu.and_then(|cpu| {
            let percent = previous.get(&member.id).and_then(|previous| previous.cpu_percent_until(cpu));
            percent.or_else(|| storage_reads.next().and_then(|_| stored_cpu_percent(source, member)))
        });

        let memory_percent = memory_bytes(source).and_then(|(used, total, _)| rounded(100.0 * used / total));
        let disks = disk.each_ref().map(|selector| by_mountpoint(source, selector.as_ref()));
        let (disk_percent, disk_mountpoint) = fullest(&disks).unzip();
        (
            member.id,
            Reading { usage: NodeUsage { cpu_percent, memory_percent, disk_percent, disk_mountpoint }, cpu },
        )
    };

    members.map(reading).collect()
}

impl Reading {
    /// CPU usage since this reading. It stays the same if the node has not been sampled again.
    fn cpu_percent_until(&self, now: CpuSeconds) -> Option<f64> {
        if self.cpu == Some(now) { self.usage.cpu_percent } else { now.percent_since(self.cpu?) }
    }
}

impl CpuSeconds {
    fn sum(series: &[Found<'_>]) -> Option<CpuSeconds> {
        let idle = series.iter().filter(|found| matches!(found.label("mode"), "idle" | "iowait"));
        let idle = idle.filter_map(value).sum();
        let total = series.iter().filter_map(value).sum();
        (!series.is_empty()).then_some(CpuSeconds { series: series.len(), idle, total })
    }

    fn percent_since(self, before: CpuSeconds) -> Option<f64> {
        let idle = self.idle - before.idle;
        let total = self.total - before.total;
        let is_comparable = self.series == before.series && total > 0.0;
        // The kernel's iowait counter can decrease.
        if is_comparable { rounded((100.0 * (total - idle) / total).clamp(0.0, 100.0)) } else { None }
    }
}

fn stored_cpu_percent(source: Source<'_>, member: &Member) -> Option<f64> {
    rounded(usage(source, member).iter().find(|it| it.resource_type == ResourceType::Cpu)?.usage_percent?)
}

/// The node's series limit bounds the result.
fn current<'a>(source: Source<'a>, selector: Option<&Selector>) -> Vec<Found<'a>> {
    selector.map(|selector| latest(source, selector, usize::MAX).series).unwrap_or_default()
}

fn value(found: &Found<'_>) -> Option<f64> {
    found.samples.last().map(|sample| sample.value)
}

fn by_mountpoint(source: Source<'_>, selector: Option<&Selector>) -> HashMap<String, f64> {
    let series = current(source, selector);
    series.iter().filter_map(|it| Some((it.label("mountpoint").to_owned(), value(it)?))).collect()
}

/// The usage and mount point of the fullest file system. Like the `DiskUsageHigh` rule, it skips read-only ones, which
/// cannot fill up. Among bind mounts, the shortest path wins.
fn fullest([size, free, available, read_only]: &[HashMap<String, f64>; 4]) -> Option<(f64, String)> {
    let writable = size.iter().filter(|(path, _)| read_only.get(*path).is_none_or(|flag| *flag < 1.0));
    let percents = writable.filter_map(|(path, size)| {
        let used = (size - free.get(path)?).max(0.0);
        Some((rounded(100.0 * used / (used + available.get(path)?))?, path))
    });
    let fullest = percents.max_by(|(a, x), (b, y)| a.total_cmp(b).then((y.len(), y).cmp(&(x.len(), x))));
    fullest.map(|(percent, path)| (percent, path.clone()))
}

/// Two decimals keep the response small.
fn rounded(percent: f64) -> Option<f64> {
    percent.is_finite().then(|| (percent * 100.0).round() / 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row has the size, free bytes, available bytes and read-only flag.
    fn check(rows: &[(&str, [f64; 4])], expect: Option<(f64, &str)>) {
        let column = |at: usize| rows.iter().map(|(path, row)| ((*path).to_owned(), row[at])).collect();
        let expect = expect.map(|(percent, path)| (percent, path.to_owned()));
        assert_eq!(fullest(&std::array::from_fn(column)), expect, "{rows:?}");
    }

    #[test]
    fn cpu_percent_needs_comparable_counters() {
        let before = CpuSeconds { series: 8, idle: 100.0, total: 200.0 };
        for (series, idle, total, expect) in [
            (8, 103.0, 204.0, Some(25.0)),
            (8, 100.0, 204.0, Some(100.0)),
            (8, 100.0, 200.0, None),
            // A reboot, and a CPU that came online.
            (8, 1.0, 2.0, None),
            (16, 903.0, 1204.0, None),
        ] {
            assert_eq!(CpuSeconds { series, idle, total }.percent_since(before), expect, "{idle} {total}");
        }
    }

    #[test]
    fn finds_fullest_writable_filesystem() {
        let (large, small) = ([1000.0, 900.0, 900.0, 0.0], [10.0, 2.0, 1.0, 0.0]);
        check(&[("/", large), ("/var", small)], Some((88.89, "/var")));
        check(&[("/", large), ("/snap/core", [10.0, 0.0, 0.0, 1.0])], Some((10.0, "/")));
        check(&[("/etc/hosts", large), ("/", large), ("/home", large)], Some((10.0, "/")));
        check(&[("/empty", [0.0; 4])], None);
        check(&[], None);
    }
}
