//! Derives key host statistics from series: on the agent from the flight recorder, on the aggregator from history.
//!
//! ```text
//!   recent series ─► rates and levels ─► one value per second and statistic ─► Evidence
//! ```

use crate::catalog::{self, MetricDef};
use crate::model::evidence::{Curve, Evidence, Mount, Vital};
use crate::model::label::Labels;
use crate::model::series::SeriesSpec;
use crate::model::session::RecordedSeries;
use crate::model::time::WallTime;
use std::collections::{BTreeMap, HashSet};

/// The metrics that the statistics are derived from.
const SOURCES: &[&MetricDef] = &[
    &catalog::CPU_SECONDS,
    &catalog::PRESSURE_CPU_WAITING,
    &catalog::LOAD1,
    &catalog::MEMORY_MEM_TOTAL,
    &catalog::MEMORY_MEM_AVAILABLE,
    &catalog::PRESSURE_MEMORY_WAITING,
    &catalog::VMSTAT_PSWPIN,
    &catalog::VMSTAT_PSWPOUT,
    &catalog::VMSTAT_OOM_KILL,
    &catalog::DISK_IO_TIME,
    &catalog::PRESSURE_IO_WAITING,
    &catalog::DISK_READ_BYTES,
    &catalog::DISK_WRITTEN_BYTES,
    &catalog::NETWORK_RECEIVE_BYTES,
    &catalog::NETWORK_TRANSMIT_BYTES,
    &catalog::NETWORK_SPEED,
    &catalog::NETWORK_STACKED,
    &catalog::NETWORK_RECEIVE_DROP,
    &catalog::NETWORK_TRANSMIT_DROP,
    &catalog::NETWORK_RECEIVE_ERRS,
    &catalog::NETWORK_TRANSMIT_ERRS,
    &catalog::NETSTAT_TCP_OUT_SEGS,
    &catalog::NETSTAT_TCP_RETRANS_SEGS,
    &catalog::FILESYSTEM_SIZE,
    &catalog::FILESYSTEM_FREE,
    &catalog::FILESYSTEM_AVAIL,
    &catalog::FILESYSTEM_READONLY,
    &catalog::FILESYSTEM_DEVICE_ERROR,
    &catalog::FILESYSTEM_FORCED_READONLY,
    &catalog::FILESYSTEM_INACCESSIBLE,
    &catalog::FILESYSTEM_DUPLICATE,
];

/// The metrics for the size of the ZFS cache, and for its minimum.
pub const ARC_METRICS: [&str; 2] = [catalog::ZFS_ARC_SIZE.name, catalog::ZFS_ARC_C_MIN.name];

/// Filesystems fuller than this are reported.
const FULL_PERCENT: f64 = 80.0;
/// Maximum filesystems reported, fullest first.
const MOUNTS_MAX: usize = 16;

/// Whether a series is an input to the statistics. Only idle CPU modes are read, since a host can have hundreds of
/// CPUs.
pub fn is_source(spec: &SeriesSpec) -> bool {
    let name = &*spec.metric.name;
    let is_of_use = |labels: &Labels| match labels.get("mode") {
        Some(mode) => matches!(mode, "idle" | "iowait"),
        None => labels.get("device") != Some("lo"),
    };
    (SOURCES.iter().any(|def| def.name == name) || ARC_METRICS.contains(&name)) && is_of_use(&spec.labels)
}

/// Available memory, including what the ZFS cache (ARC) holds above its minimum size, which the kernel counts as used.
///
/// A container can see the ARC of its host, so one that does not fit into the used memory is ignored.
pub fn available_memory(total: f64, available: f64, arc_and_minimum: Option<(f64, f64)>) -> f64 {
    let with_arc = arc_and_minimum.map(|(size, minimum)| available + (size - minimum).max(0.0));
    with_arc.filter(|with_arc| *with_arc < total).unwrap_or(available).min(total)
}

/// Builds evidence from series: memory, filesystems, and the last `seconds` of every statistic.
pub fn evidence(series: &[RecordedSeries], seconds: usize) -> Evidence {
    let host = Host(series);
    let at = series.iter().filter_map(|one| one.samples.last()).map(|(at, _)| *at).max().unwrap_or_default();
    let last = |def| host.level(def).pop_last().map(|(_, value)| value);
    let memory = last(&catalog::MEMORY_MEM_TOTAL);
    let available = host.available_memory().pop_last().map(|(_, value)| value);

    let curves = Vital::ALL
        .iter()
        .map(|vital| Curve { vital: *vital, values: second_by_second(&host.line(*vital), at, seconds) });
    Evidence {
        at,
        memory_bytes: memory.map(|bytes| bytes as u64),
        memory_used_bytes: memory.zip(available).map(|(all, available)| (all - available).max(0.0) as u64),
        mounts: host.mounts(),
        curves: curves.filter(|curve| curve.values.iter().any(Option::is_some)).collect(),
        ..Evidence::default()
    }
}

/// Values by timestamp.
type Line = BTreeMap<WallTime, f64>;

/// The increase between consecutive samples, and the seconds between them.
fn growth(series: &RecordedSeries) -> impl Iterator<Item = (WallTime, f64, f64)> {
    series.samples.windows(2).filter_map(|pair| {
        let [(from, before), (to, after)] = pair else { return None };
        let seconds = to.0.saturating_sub(from.0) as f64 / 1e9;
        // Skip counter resets.
        (seconds > 0.0 && after >= before).then(|| (*to, after - before, seconds))
    })
}

/// The per-second rate of a series.
pub fn rates(series: &RecordedSeries) -> impl Iterator<Item = (WallTime, f64)> {
    growth(series).map(|(at, grown, seconds)| (at, grown / seconds))
}

fn fold(values: impl Iterator<Item = (WallTime, f64)>, add: fn(f64, f64) -> f64) -> Line {
    let mut line = Line::new();
    for (at, value) in values {
        line.entry(at).and_modify(|old| *old = add(*old, value)).or_insert(value);
    }
    line
}

fn sum(values: impl Iterator<Item = (WallTime, f64)>) -> Line {
    fold(values, |a, b| a + b)
}

fn map(line: Line, change: impl Fn(f64) -> f64) -> Line {
    line.into_iter().map(|(at, value)| (at, change(value))).collect()
}

/// Combines two lines at the timestamps that both have.
fn join(left: &Line, right: &Line, both: impl Fn(f64, f64) -> Option<f64>) -> Line {
    let pairs = left.iter().filter_map(|(at, value)| Some((*at, *value, *right.get(at)?)));
    pairs.filter_map(|(at, left, right)| Some((at, both(left, right)?))).collect()
}

fn percent(line: Line) -> Line {
    map(line, |share| (100.0 * share).clamp(0.0, 100.0))
}

/// The series of one host.
struct Host<'a>(&'a [RecordedSeries]);

impl<'a> Host<'a> {
    fn all(&self, def: &MetricDef) -> impl Iterator<Item = &'a RecordedSeries> {
        let name = def.name;
        self.0.iter().filter(move |one| *one.spec.metric.name == *name)
    }

    fn level(&self, def: &MetricDef) -> Line {
        sum(self.all(def).flat_map(|one| one.samples.iter().copied()))
    }

    fn rate(&self, def: &MetricDef) -> Line {
        sum(self.all(def).flat_map(rates))
    }

    /// The highest rate among a metric's series at each timestamp.
    fn highest(&self, def: &MetricDef) -> Line {
        fold(self.all(def).flat_map(rates), f64::max)
    }

    /// The increase between consecutive samples, summed over these metrics.
    fn count(&self, defs: &[&MetricDef]) -> Line {
        let all = defs.iter().flat_map(|def| self.all(def));
        sum(all.flat_map(growth).map(|(at, grown, _)| (at, grown)))
    }

    fn line(&self, vital: Vital) -> Line {
        match vital {
            Vital::CpuBusy => self.processors(),
            Vital::CpuWaiting => percent(self.rate(&catalog::PRESSURE_CPU_WAITING)),
            Vital::Load => self.level(&catalog::LOAD1),
            Vital::MemoryUsed => {
                let all = self.level(&catalog::MEMORY_MEM_TOTAL);
                let left = self.available_memory();
                percent(join(&all, &left, |all, left| (all > 0.0).then(|| 1.0 - left / all)))
            }
            Vital::MemoryWaiting => percent(self.rate(&catalog::PRESSURE_MEMORY_WAITING)),
            Vital::Swapped => {
                let both = [&catalog::VMSTAT_PSWPIN, &catalog::VMSTAT_PSWPOUT];
                sum(both.into_iter().flat_map(|def| self.all(def)).flat_map(rates))
            }
            Vital::Killed => self.count(&[&catalog::VMSTAT_OOM_KILL]),
            Vital::DiskBusy => percent(self.highest(&catalog::DISK_IO_TIME)),
            Vital::DiskWaiting => percent(self.rate(&catalog::PRESSURE_IO_WAITING)),
            Vital::DiskRead => self.highest(&catalog::DISK_READ_BYTES),
            Vital::DiskWritten => self.highest(&catalog::DISK_WRITTEN_BYTES),
            Vital::Received => self.traffic(&catalog::NETWORK_RECEIVE_BYTES),
            Vital::Sent => self.traffic(&catalog::NETWORK_TRANSMIT_BYTES),
            Vital::NetworkBusy => self.interfaces(),
            Vital::Dropped => self.count(&[&catalog::NETWORK_RECEIVE_DROP, &catalog::NETWORK_TRANSMIT_DROP]),
            Vital::Broken => self.count(&[&catalog::NETWORK_RECEIVE_ERRS, &catalog::NETWORK_TRANSMIT_ERRS]),
            Vital::Resent => {
                let sent = self.rate(&catalog::NETSTAT_TCP_OUT_SEGS);
                let again = self.rate(&catalog::NETSTAT_TCP_RETRANS_SEGS);
                percent(join(&again, &sent, |again, sent| (sent > 0.0).then(|| again / sent)))
            }
        }
    }

    fn available_memory(&self) -> Line {
        let total = self.level(&catalog::MEMORY_MEM_TOTAL);
        let [size, minimum] = ARC_METRICS.map(|name| {
            let named = self.0.iter().filter(|one| *one.spec.metric.name == *name);
            sum(named.flat_map(|one| one.samples.iter().copied()))
        });

        // The ARC is sampled less often than memory.
        let near =
            |line: &Line, at| line.range(..=at).next_back().or(line.first_key_value()).map(|(_, it)| *it);
        let corrected =
            self.level(&catalog::MEMORY_MEM_AVAILABLE).into_iter().filter_map(|(at, available)| {
                Some((
                    at,
                    available_memory(*total.get(&at)?, available, near(&size, at).zip(near(&minimum, at))),
                ))
            });
        corrected.collect()
    }

    /// The rate of a counter, summed over the interfaces that are not stacked on others.
    fn traffic(&self, def: &MetricDef) -> Line {
        let stacked: HashSet<&Labels> =
            self.all(&catalog::NETWORK_STACKED).map(|one| &one.spec.labels).collect();
        sum(self.all(def).filter(|one| !stacked.contains(&one.spec.labels)).flat_map(rates))
    }

    fn processors(&self) -> Line {
        let is_idle = |one: &&RecordedSeries| one.spec.labels.get("mode") == Some("idle");
        let count = self.all(&catalog::CPU_SECONDS).filter(is_idle).count().max(1) as f64;
        percent(map(self.rate(&catalog::CPU_SECONDS), |unused| 1.0 - unused / count))
    }

    /// The busiest direction of the busiest interface whose speed is known.
    fn interfaces(&self) -> Line {
        let device = |one: &RecordedSeries| one.spec.labels.get("device").map(str::to_owned);
        let speeds = self.all(&catalog::NETWORK_SPEED);
        let speeds = speeds.filter_map(|one| Some((device(one)?, one.samples.last()?.1)));
        let speeds: BTreeMap<String, f64> = speeds.filter(|(_, speed)| *speed > 0.0).collect();
        let both = [&catalog::NETWORK_RECEIVE_BYTES, &catalog::NETWORK_TRANSMIT_BYTES];
        let shares = both.into_iter().flat_map(|def| self.all(def)).filter_map(|one| {
            let speed = *speeds.get(&device(one)?)?;
            Some(rates(one).map(move |(at, rate)| (at, rate / speed)))
        });
        percent(fold(shares.flatten(), f64::max))
    }

    /// Filesystems that are nearly full, failing or forced read-only, the fullest first. Deliberately read-only mounts
    /// and those that the agent may not reach are not faults.
    fn mounts(&self) -> Vec<Mount> {
        let mut mounts: BTreeMap<&str, Mount> = BTreeMap::new();
        for one in [&catalog::FILESYSTEM_READONLY, &catalog::FILESYSTEM_DEVICE_ERROR]
            .into_iter()
            .flat_map(|def| self.all(def))
        {
            let Some(path) = one.spec.labels.get("mountpoint") else { continue };
            if mounts.contains_key(path) {
                continue;
            }

            let last = |def| {
                let same = |one: &&RecordedSeries| one.spec.labels.get("mountpoint") == Some(path);
                self.all(def).find(same)?.samples.last().map(|(_, value)| *value)
            };
            let mount = Mount {
                path: path.to_owned(),
                used_percent: used(
                    last(&catalog::FILESYSTEM_SIZE),
                    last(&catalog::FILESYSTEM_FREE),
                    last(&catalog::FILESYSTEM_AVAIL),
                ),
                is_read_only: last(&catalog::FILESYSTEM_READONLY) == Some(1.0),
                is_failing: last(&catalog::FILESYSTEM_DEVICE_ERROR) == Some(1.0),
            };
            let is_deliberate = mount.is_read_only && last(&catalog::FILESYSTEM_FORCED_READONLY) != Some(1.0);

            let is_inaccessible = mount.is_failing && last(&catalog::FILESYSTEM_INACCESSIBLE) == Some(1.0);
            if !is_deliberate && !is_inaccessible && last(&catalog::FILESYSTEM_DUPLICATE).is_none() {
                mounts.insert(path, mount);
            }
        }

        let is_full = |mount: &Mount| mount.used_percent.is_some_and(|used| used >= FULL_PERCENT);
        let mut mounts: Vec<Mount> =
            mounts.into_values().filter(|it| it.is_read_only || it.is_failing || is_full(it)).collect();
        let fullness = |mount: &Mount| mount.used_percent.unwrap_or(0.0);
        mounts.sort_by(|a, b| fullness(b).total_cmp(&fullness(a)));
        mounts.truncate(MOUNTS_MAX);
        mounts
    }
}

/// Usage as `df` computes it: used space over used plus available, excluding space reserved for root.
fn used(size: Option<f64>, free: Option<f64>, available: Option<f64>) -> Option<f64> {
    let used = size? - free?;
    let all = used + available?;
    (all > 0.0).then(|| short(100.0 * used / all))
}

/// One value for each of the last seconds.
fn second_by_second(line: &Line, at: WallTime, seconds: usize) -> Vec<Option<f64>> {
    let mut values = vec![None; seconds];
    for (time, value) in line {
        // Rounds are some milliseconds early or late.
        let ago = at.0.saturating_sub(time.0).saturating_add(500_000_000).div_euclid(1_000_000_000);
        let place = usize::try_from(ago).ok().and_then(|ago| seconds.checked_sub(ago + 1));
        if let Some(slot) = place.and_then(|place| values.get_mut(place)) {
            *slot = Some(short(*value));
        }
    }
    values
}

/// Rounds a value to a readable precision.
pub fn short(value: f64) -> f64 {
    if value.abs() >= 1000.0 { value.round() } else { (value * 100.0).round() / 100.0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::series::{CellForm, Metric};

    /// One a second, the last at second 100.
    fn series(def: &MetricDef, labels: &[(&str, &str)], values: &[f64]) -> RecordedSeries {
        let metric = Metric { name: def.name.into(), kind: def.kind, form: CellForm::Float };
        let labels = Labels::new(labels.iter().copied()).unwrap();
        let first = 101 - values.len() as i64;
        let samples = (first..).zip(values).map(|(s, value)| (WallTime(s * 1_000_000_000), *value));
        RecordedSeries { spec: SeriesSpec { metric, labels }, samples: samples.collect() }
    }

    fn check(series: &[RecordedSeries], vital: Vital, expect: &[Option<f64>]) {
        let evidence = evidence(series, expect.len());
        let curve = evidence.curves.iter().find(|curve| curve.vital == vital);
        assert_eq!(curve.map_or(&[][..], |curve| &curve.values), expect, "{vital}");
    }

    #[test]
    fn derives_statistics_from_series() {
        let cpu = |cpu, mode, values: &[f64]| {
            series(&catalog::CPU_SECONDS, &[("cpu", cpu), ("mode", mode)], values)
        };
        let busy = [cpu("0", "idle", &[5.0, 6.0, 6.0]), cpu("1", "idle", &[5.0, 5.5, 5.5])];
        check(&busy, Vital::CpuBusy, &[None, Some(25.0), Some(100.0)]);
        let memory = [
            series(&catalog::MEMORY_MEM_TOTAL, &[], &[200.0]),
            series(&catalog::MEMORY_MEM_AVAILABLE, &[], &[50.0]),
        ];
        check(&memory, Vital::MemoryUsed, &[Some(75.0)]);
        let disk = |device, values: &[f64]| series(&catalog::DISK_IO_TIME, &[("device", device)], values);
        check(&[disk("a", &[0.0, 0.9]), disk("b", &[0.0, 0.1])], Vital::DiskBusy, &[Some(90.0)]);
        let killed = series(&catalog::VMSTAT_OOM_KILL, &[], &[7.0, 7.0, 9.0]);
        check(&[killed], Vital::Killed, &[None, Some(0.0), Some(2.0)]);
        let anew = series(&catalog::PRESSURE_IO_WAITING, &[], &[7.0, 0.1, 0.6]);
        check(&[anew], Vital::DiskWaiting, &[None, None, Some(50.0)]);
        let eth = |def, values: &[f64]| series(def, &[("device", "eth0")], values);
        let wire = [
            eth(&catalog::NETWORK_SPEED, &[1000.0]),
            eth(&catalog::NETWORK_RECEIVE_BYTES, &[0.0, 100.0]),
            eth(&catalog::NETWORK_TRANSMIT_BYTES, &[0.0, 900.0]),
        ];
        check(&wire, Vital::NetworkBusy, &[Some(90.0)]);
        check(&wire, Vital::Resent, &[]);
    }

    #[test]
    fn counts_each_resource_once() {
        let memory = |arc| {
            [
                series(&catalog::MEMORY_MEM_TOTAL, &[], &[200.0]),
                series(&catalog::MEMORY_MEM_AVAILABLE, &[], &[50.0]),
                series(&catalog::ZFS_ARC_SIZE, &[], &[arc]),
                series(&catalog::ZFS_ARC_C_MIN, &[], &[10.0]),
            ]
        };
        for (arc, used) in [(110.0, 25.0), (5.0, 75.0), (900.0, 75.0)] {
            check(&memory(arc), Vital::MemoryUsed, &[Some(used)]);
        }
        let received = |device| series(&catalog::NETWORK_RECEIVE_BYTES, &[("device", device)], &[0.0, 7.0]);
        let stacked = series(&catalog::NETWORK_STACKED, &[("device", "bond0")], &[1.0]);
        check(&[received("eth0"), received("bond0"), stacked], Vital::Received, &[Some(7.0)]);
    }

    #[test]
    fn late_rounds_keep_their_own_second() {
        let at = WallTime(100_000_000_000);
        let line = [(98_004_000_000, 1.0), (98_999_000_000, 2.0), (100_000_000_000, 3.0)];
        let line = line.into_iter().map(|(at, value)| (WallTime(at), value)).collect();
        assert_eq!(second_by_second(&line, at, 4), [None, Some(1.0), Some(2.0), Some(3.0)]);
        assert_eq!(second_by_second(&line, at, 1), [Some(3.0)]);
    }

    #[test]
    fn reports_problem_mounts() {
        let mount = |path, kind, (size, free, read_only): (f64, f64, f64)| {
            let labels = [("mountpoint", path), ("fstype", kind)];
            [
                series(&catalog::FILESYSTEM_SIZE, &labels, &[size]),
                series(&catalog::FILESYSTEM_FREE, &labels, &[free]),
                series(&catalog::FILESYSTEM_AVAIL, &labels, &[free]),
                series(&catalog::FILESYSTEM_READONLY, &labels, &[read_only]),
            ]
        };
        let all = [
            mount("/", "ext4", (100.0, 90.0, 0.0)),
            mount("/ro", "ext4", (100.0, 90.0, 1.0)),
            mount("/full", "ext4", (100.0, 3.0, 0.0)),
            mount("/image", "ext4", (100.0, 0.0, 1.0)),
            mount("/snap", "squashfs", (100.0, 0.0, 1.0)),
        ];
        let mut all = all.concat();
        all.push(series(&catalog::FILESYSTEM_DEVICE_ERROR, &[("mountpoint", "/dead")], &[1.0]));
        all.push(series(&catalog::FILESYSTEM_FORCED_READONLY, &[("mountpoint", "/ro")], &[1.0]));
        for def in [&catalog::FILESYSTEM_DEVICE_ERROR, &catalog::FILESYSTEM_INACCESSIBLE] {
            all.push(series(def, &[("mountpoint", "/private")], &[1.0]));
        }
        let lines: Vec<String> = evidence(&all, 1)
            .mounts
            .iter()
            .map(|it| format!("{} {:?} {} {}", it.path, it.used_percent, it.is_read_only, it.is_failing))
            .collect();
        assert_eq!(
            lines,
            ["/full Some(97.0) false false", "/ro Some(10.0) true false", "/dead None false true"]
        );
    }

    #[test]
    fn selects_only_source_series() {
        let spec = |def, labels: &[(&str, &str)]| series(def, labels, &[]).spec;
        assert!(is_source(&spec(&catalog::CPU_SECONDS, &[("mode", "idle")])));
        assert!(!is_source(&spec(&catalog::CPU_SECONDS, &[("mode", "user")])));
        assert!(!is_source(&spec(&catalog::NETWORK_RECEIVE_BYTES, &[("device", "lo")])));
        assert!(is_source(&spec(&catalog::LOAD1, &[])) && !is_source(&spec(&catalog::LOAD5, &[])));
    }
}
