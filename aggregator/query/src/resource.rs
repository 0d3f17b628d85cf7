//! A node's resource usage. A resource without data is absent, never 0.

use crate::selector::Selector;
use crate::series::{Found, Source, latest, recent};
use promql_parser::label::Matchers;
use quorate_common::catalog;
use quorate_common::host_stats::{ARC_METRICS, available_memory};
use quorate_common::model::node::Member;
use quorate_common::model::resource::{ResourceType, ResourceUsage};
use quorate_common::model::time::WallTime;
use quorate_promql::Selection;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

/// The window for rates.
const RATE_SPAN: Duration = Duration::from_secs(15);
/// Has two samples at the longest sampling interval, a minute, even if one is late.
const SLOW_RATE_SPAN: Duration = Duration::from_secs(180);
/// A total needs every series. The node's quota bounds them.
const SERIES_MAX: usize = usize::MAX;

/// The usage of every resource of a node that has data.
pub fn usage(source: Source<'_>, member: &Member) -> Vec<ResourceUsage> {
    let one = Source { members: std::slice::from_ref(member), ..source };
    [cpu(one), memory(one), disk(one), network(one)]
        .into_iter()
        .flatten()
        .map(|used| ResourceUsage {
            resource_type: used.resource_type,
            node: member.name.clone(),
            usage_percent: used.total.filter(|total| *total > 0.0).map(|total| 100.0 * used.used / total),
            total_available: used.total,
            current_used: Some(used.used),
            timestamp: used.at,
        })
        .collect()
}

struct Used {
    resource_type: ResourceType,
    used: f64,
    total: Option<f64>,
    at: WallTime,
}

/// Busy CPUs out of all CPUs.
fn cpu(source: Source<'_>) -> Option<Used> {
    let mut series = rates(source, catalog::CPU_SECONDS.name);

    // A CPU whose idle time was reset would look busy.
    let idle = series.iter().filter(|(found, _)| found.label("mode") == "idle");
    let processors: HashSet<String> = idle.map(|(found, _)| found.label("cpu").to_owned()).collect();
    series.retain(|(found, _)| processors.contains(found.label("cpu")));
    let total: f64 = series.iter().map(|(_, rate)| rate).sum();

    let idle: f64 = series
        .iter()
        .filter(|(found, _)| matches!(found.label("mode"), "idle" | "iowait"))
        .map(|(_, rate)| rate)
        .sum();

    let processors = processors.len();
    let at = newest(&series)?;

    if total <= 0.0 {
        return None;
    }

    let used = ((total - idle) / total).clamp(0.0, 1.0) * processors as f64;
    Some(Used { resource_type: ResourceType::Cpu, used, total: Some(processors as f64), at })
}

/// The bytes of memory in use and in total, and when they were sampled.
pub fn memory_bytes(source: Source<'_>) -> Option<(f64, f64, WallTime)> {
    let value = |metric: &str| current(source, metric).first()?.samples.last().copied();
    let total = value(catalog::MEMORY_MEM_TOTAL.name)?;
    let available = value(catalog::MEMORY_MEM_AVAILABLE.name)?;
    let arc = value(ARC_METRICS[0]).and_then(|size| Some((size.value, value(ARC_METRICS[1])?.value)));
    Some((total.value - available_memory(total.value, available.value, arc), total.value, total.at))
}

fn memory(source: Source<'_>) -> Option<Used> {
    let (used, total, at) = memory_bytes(source)?;
    Some(Used { resource_type: ResourceType::Memory, used, total: Some(total), at })
}

fn disk(source: Source<'_>) -> Option<Used> {
    let all = [&catalog::FILESYSTEM_SIZE, &catalog::FILESYSTEM_FREE, &catalog::FILESYSTEM_AVAIL];
    let all = all.map(|def| current(source, def.name));
    let mut space = DiskSpace::default();
    let mut at = None;
    for (column, series) in all.iter().enumerate() {
        for (found, sample) in series.iter().filter_map(|found| Some((found, found.samples.last()?))) {
            space.set(|name| found.label(name), column, sample.value);
            at = at.max(Some(sample.at));
        }
    }
    let (used, total) = space.used_and_total()?;
    Some(Used { resource_type: ResourceType::Disk, used, total: Some(total), at: at? })
}

/// Bytes per second in both directions, on all interfaces except loopback and stacked ones. The capacity is unknown.
fn network(source: Source<'_>) -> Option<Used> {
    let names = [catalog::NETWORK_RECEIVE_BYTES.name, catalog::NETWORK_TRANSMIT_BYTES.name];
    let mut series: Vec<(Found<'_>, f64)> = names.into_iter().flat_map(|name| rates(source, name)).collect();
    // Over the span of the rates, which includes interfaces that have just gone.
    let oldest = series.iter().filter_map(|(found, _)| Some(found.samples.first()?.at)).min()?;
    let span = Duration::from_nanos(source.now.0.abs_diff(oldest.0)).max(RATE_SPAN);
    let stacked = recent(source, &named(catalog::NETWORK_STACKED.name), span, SERIES_MAX);
    let skipped: HashSet<&str> =
        stacked.series.iter().map(|found| found.label("device")).chain(["lo"]).collect();
    series.retain(|(found, _)| !skipped.contains(found.label("device")));
    let at = newest(&series)?;
    let used = series.iter().map(|(_, rate)| rate).sum();
    Some(Used { resource_type: ResourceType::Network, used, total: None, at })
}

/// Identifies the filesystem behind a mount, so that bind mounts count once. Names such as `tmpfs` are shared by
/// unrelated filesystems; those are identified by their mount point.
pub fn filesystem_key<'a>(device: &'a str, mountpoint: &'a str) -> &'a str {
    if device.contains('/') { device } else { mountpoint }
}

/// Adds up the mounts of one node, counting the space of each disk once.
#[derive(Default)]
pub struct DiskSpace<'a> {
    /// Size, free and available bytes, by device, mount point and type.
    mounts: BTreeMap<[&'a str; 3], [Option<f64>; 3]>,
}

impl<'a> DiskSpace<'a> {
    /// Sets a mount's size (`column` 0), free bytes (1) or available bytes (2).
    pub fn set(&mut self, label: impl Fn(&'static str) -> &'a str, column: usize, bytes: f64) {
        let mount = self.mounts.entry(["device", "mountpoint", "fstype"].map(label)).or_default();
        if let Some(place) = mount.get_mut(column) {
            *place = Some(bytes);
        }
    }

    /// The used and total bytes of the root filesystem and local disks, or of all mounts if there is neither. As `df`
    /// counts, the total is used plus available space, and excludes space reserved for root.
    pub fn used_and_total(&self) -> Option<(f64, f64)> {
        let complete = self.mounts.iter().filter_map(|(mount, [size, free, available])| {
            Some((*mount, [(*size)?, (*free)?, (*available)?]))
        });
        let (local, others): (Vec<_>, Vec<_>) = complete.partition(|(mount, _)| is_local(*mount));
        let mut mounts = if local.is_empty() { others } else { local };

        // A directory with a project quota reports less than its whole filesystem.
        mounts.sort_by(|(_, a), (_, b)| b[0].total_cmp(&a[0]));
        let mut seen = HashSet::new();
        let mut used = 0.0;
        let mut available_by_pool = HashMap::new();
        for &([device, mountpoint, fstype], [size, free, available]) in &mounts {
            let filesystem = if fstype == "zfs" { device } else { filesystem_key(device, mountpoint) };
            if seen.insert(filesystem) {
                used += (size - free).max(0.0);
                // A ZFS dataset reports its own data, and the free space of its pool.
                let pool =
                    if fstype == "zfs" { device.split('/').next().unwrap_or(device) } else { filesystem };
                let most = available_by_pool.entry(pool).or_insert(0.0);
                *most = available.min(size).max(*most);
            }
        }

        (!mounts.is_empty()).then(|| (used, used + available_by_pool.values().sum::<f64>()))
    }
}

/// Leaves out memory, other machines, images, snapshots, and views of other filesystems such as mergerfs.
fn is_local([device, mountpoint, fstype]: [&str; 3]) -> bool {
    let is_disk = device
        .strip_prefix("/dev/")
        .is_some_and(|name| !["fuse", "loop", "sr", "zram"].iter().any(|prefix| name.starts_with(prefix)));
    let is_zfs_dataset = fstype == "zfs" && !device.contains('@');
    is_disk || is_zfs_dataset || mountpoint == "/"
}

fn current<'a>(source: Source<'a>, metric: &str) -> Vec<Found<'a>> {
    latest(source, &named(metric), SERIES_MAX).series
}

/// Selects a metric without running the parser, which would cost more than the read.
fn named(metric: &str) -> Selector {
    Selection { name: Some(metric.to_owned()), matchers: Matchers::empty().into() }.into()
}

/// The per-second rate of each series of a counter, skipping those that decreased.
pub(super) fn rates<'a>(source: Source<'a>, metric: &str) -> Vec<(Found<'a>, f64)> {
    let selector = named(metric);
    let mut series = recent(source, &selector, RATE_SPAN, SERIES_MAX).series;
    if series.iter().all(|found| found.samples.len() < 2) {
        series = recent(source, &selector, SLOW_RATE_SPAN, SERIES_MAX).series;
        series.retain_mut(|found| keep_last_two(found, source.now));
    }

    series
        .into_iter()
        .filter_map(|found| {
            let first = found.samples.first()?;
            let last = found.samples.last()?;
            let seconds = (last.at.0 - first.at.0) as f64 / 1e9;
            let growth = last.value - first.value;
            (seconds > 0.0 && growth >= 0.0).then(|| (found, growth / seconds))
        })
        .collect()
}

/// Reduces a series to its last two samples, and returns whether the next one is not overdue.
fn keep_last_two(found: &mut Found<'_>, now: WallTime) -> bool {
    found.samples.drain(..found.samples.len().saturating_sub(2));
    let [before, last] = found.samples[..] else { return false };
    let interval = Duration::from_nanos(last.at.0.abs_diff(before.at.0));
    Duration::from_nanos(now.0.abs_diff(last.at.0)) < interval + RATE_SPAN
}

fn newest(series: &[(Found<'_>, f64)]) -> Option<WallTime> {
    series.iter().filter_map(|(found, _)| Some(found.samples.last()?.at)).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::label::Labels;
    use quorate_common::model::node::{MemberRole, NodeId};
    use quorate_common::model::series::{CellForm, Metric, SeriesClass, SeriesSpec, Window};
    use quorate_tsdb::db::Db;
    use quorate_tsdb::latest::Live;
    use quorate_tsdb::{Append, Column, NewColumns, UnframedSample};

    fn member() -> Member {
        let (name, cluster, role) = ("n1".parse().unwrap(), "c".into(), MemberRole::Voter);
        Member { id: NodeId(1), name, cluster, role, zone: None, weight: 1, maintenance: None, barred: None }
    }

    #[test]
    fn has_rates_at_every_sampling_interval_until_a_sample_is_overdue() {
        let second = |second: i64| WallTime(second * 1_000_000_000);
        for interval_s in [1, 10, 15, 30, 45, 60] {
            let (store, live, member) = (Db::default(), Live::default(), member());
            for (def, labels, rate) in [
                (&catalog::CPU_SECONDS, [("cpu", "0"), ("mode", "idle")], 0.25),
                (&catalog::CPU_SECONDS, [("cpu", "0"), ("mode", "user")], 0.75),
                (&catalog::NETWORK_RECEIVE_BYTES, [("device", "eth0"), ("kind", "a")], 8.0),
                (&catalog::NETWORK_RECEIVE_BYTES, [("device", "bond0"), ("kind", "a")], 8.0),
                (&catalog::NETWORK_STACKED, [("device", "bond0"), ("kind", "a")], 0.0),
            ] {
                let spec = quorate_tsdb::owner::series(def.name.into(), Labels::new(labels).unwrap());
                let id = store.intern(member.id, &spec);
                let sample = |at: i64| quorate_tsdb::Sample { at: second(at), value: rate * at as f64 };
                let samples =
                    (720..=900).step_by(interval_s).map(|at| UnframedSample { id, sample: sample(at) });
                store.put(member.id, SeriesClass::System, &samples.collect::<Vec<_>>());
            }
            let used = |age: i64| {
                let members = std::slice::from_ref(&member);
                let source = Source { members, live: &live, store: &store, now: second(900 + age) };
                usage(source, &member).iter().filter_map(|it| it.current_used).collect::<Vec<_>>()
            };
            for age in 0..=interval_s as i64 {
                assert_eq!(used(age), [0.75, 8.0], "{age} s after a sample, every {interval_s} s");
            }
            assert_eq!(used(interval_s as i64 + 16), [0.0; 0], "every {interval_s} s");
        }
    }

    #[test]
    fn counts_each_device_once() {
        let (store, live, now) = (Db::default(), Live::default(), WallTime(1_000_000_000_000));
        let member = member();
        let (mut columns, mut cells) = (Vec::new(), Vec::new());
        for (device, mountpoint, size) in
            [("/dev/a", "/", 1_000), ("/dev/a", "/bind", 1_000), ("tmpfs", "/run", 10), ("tmpfs", "/tmp", 10)]
        {
            for (def, cell) in [
                (&catalog::FILESYSTEM_SIZE, size),
                (&catalog::FILESYSTEM_FREE, size / 2),
                (&catalog::FILESYSTEM_AVAIL, size / 2),
            ] {
                let metric = Metric { name: def.name.into(), kind: def.kind, form: CellForm::COUNT };
                let labels = Labels::new([("device", device), ("mountpoint", mountpoint)]).unwrap();
                let id = Some(store.intern(member.id, &SeriesSpec { metric, labels }));
                cells.push((columns.len() as u32, cell));
                columns.push(Column { id, form: CellForm::COUNT, group: 0 });
            }
        }
        let row = live.row(member.id, &member.name);
        row.begin();
        let (window, class) = (Window::Short, SeriesClass::System);
        row.register(&NewColumns { group: 0, window, class, first: 0, columns }, &|_| None);
        row.apply(now, &[0], &cells);
        let source = Source { members: std::slice::from_ref(&member), live: &live, store: &store, now };
        let disk = disk(source).unwrap();
        assert_eq!((disk.used, disk.total), (500.0, Some(1_000.0)));
    }

    /// Each line has a device, mount point, type, size, and free and available space.
    fn check(mounts: &str, expect: Option<(f64, f64)>) {
        let mut space = DiskSpace::default();
        for line in mounts.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let label =
                |name| words[["device", "mountpoint", "fstype"].iter().position(|it| *it == name).unwrap()];
            words[3..]
                .iter()
                .enumerate()
                .for_each(|(column, it)| space.set(label, column, it.parse().unwrap()));
        }
        assert_eq!(space.used_and_total(), expect, "{mounts}");
    }

    #[test]
    fn counts_the_space_of_each_disk_once() {
        let pool = "tank /tank zfs 61 60 60
            tank /bind zfs 61 60 60
            tank/a /a zfs 90 60 60
            tank/quota /q zfs 14 5 5
            tank/a@old /a/.zfs/snapshot/old zfs 30 0 0";
        check(pool, Some((40.0, 100.0)));
        check(&format!("{pool}\nfast/b /b zfs 10 9 9"), Some((41.0, 110.0)));
        let layers = "/dev/a /data xfs 100 50 40
            /dev/a /a-project xfs 10 1 1
            nas:/x /x nfs4 900 900 900
            /data:/more /pool fuse.mergerfs 100 50 40
            /dev/loop0 /image ext4 7 0 0
            /dev/b /vanishing ext4 70";
        check(layers, Some((50.0, 90.0)));
        check("nas:/root / nfs 10 4 4\ntmpfs /run tmpfs 5 5 5", Some((6.0, 10.0)));
        check("tmpfs /run tmpfs 5 5 5\ntmpfs /tmp tmpfs 5 1 1", Some((4.0, 10.0)));
        check("/dev/a / ext4 10 20 30", Some((0.0, 10.0)));
        check("", None);
    }
}
