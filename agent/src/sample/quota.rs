//! Keeps the host's series within the aggregator's quota, leaving out the least important devices first.
//!
//! The aggregator admits series in the order of registration, so on its own it would drop whatever is collected last.
//!
//! ```text
//!   new series ─► held ─── room, or outranks another ──► registered
//!                   ▲                                        │
//!                   └──────────── outranked ─────────────────┘
//! ```

use super::round::{SeriesTable, SlotMap};
use quorate_common::catalog;
use quorate_common::model::series::SeriesSpec;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The aggregator's default quota, assumed until the first session.
pub(super) const DEFAULT_QUOTA: u32 = 20_000;
/// Labels that name a device, whose series are kept or left out together.
const DEVICE_LABELS: [&str; 5] = ["mountpoint", "device", "cpu", "groupname", "chip"];

/// How important a series is, the most important first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    /// Host-wide series, such as memory, and the root filesystem.
    Essential,
    /// CPU time.
    Cpu,
    /// Local filesystems, physical interfaces, RAID arrays and bonds.
    Primary,
    /// Physical disks, of which a SAN can present thousands.
    Disk,
    /// Everything else.
    #[default]
    Normal,
    /// Logical volumes, ZFS datasets, network mounts, VLANs and the like.
    Stacked,
    /// Other per-CPU series.
    Detail,
    /// The interfaces and volumes of containers and virtual machines.
    Guest,
}

/// The quota as last announced by the aggregator; unlimited by default. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct HostQuota(Arc<AtomicU32>);

/// Applies a [`HostQuota`] to the series table.
#[derive(Debug, Default)]
pub(super) struct Limiter {
    pub quota: HostQuota,
    /// The quota in force, which changes only between ticks.
    limit: usize,
    /// The inputs and results of the last selection.
    room: usize,
    registered: usize,
    omitted: usize,
}

impl Default for HostQuota {
    fn default() -> HostQuota {
        HostQuota(Arc::new(AtomicU32::new(u32::MAX)))
    }
}

impl HostQuota {
    /// Takes effect at the next tick.
    pub(crate) fn set(&self, series_max: u32) {
        self.0.store(series_max, Ordering::Relaxed);
    }
}

impl Limiter {
    /// Picks up a new quota. Returns whether more series than it allows were registered. The aggregator has then
    /// refused arbitrary ones, and admits them only if they are registered again.
    pub(crate) fn refresh(&mut self) -> bool {
        let limit = self.quota.0.load(Ordering::Relaxed) as usize;
        std::mem::replace(&mut self.limit, limit) != limit && self.registered > limit
    }

    /// Registers the most important series of `maps`, each with its group, that fit beside `reserved` others. Returns
    /// how many are left out.
    pub(crate) fn apply(
        &mut self,
        table: &mut SeriesTable,
        maps: &mut [(u32, &mut SlotMap)],
        reserved: usize,
    ) -> usize {
        let room = self.limit.saturating_sub(reserved);
        let changed = maps.iter_mut().map(|(_, map)| usize::from(map.take_changed())).sum::<usize>();
        if std::mem::replace(&mut self.room, room) == room && changed == 0 {
            return self.omitted;
        }

        let total: usize = maps.iter().map(|(_, map)| map.series().count()).sum();
        let omitted = if total <= room {
            for (group, map) in maps.iter_mut() {
                table.release_all(*group, map);
            }
            0
        } else {
            select(table, maps, room)
        };

        if omitted > 0 && self.omitted == 0 {
            tracing::warn!(
                class = "action",
                omitted,
                limit = self.limit,
                "over the series quota: exclude devices in `[sample]`, or raise `limits.agent.series_per_node_max`"
            );
        }

        self.registered = reserved + total - omitted;
        self.omitted = omitted;
        omitted
    }
}

/// Registers whole devices in order of priority while they fit, and holds the rest. Returns how many series are held.
fn select(table: &mut SeriesTable, maps: &mut [(u32, &mut SlotMap)], room: usize) -> usize {
    let mut ranked = Vec::new();
    for (at, (_, map)) in maps.iter().enumerate() {
        // Among equals, registered devices stay, so that a new one does not displace them.
        ranked.extend(map.series().map(|(local, spec, given)| {
            ((priority(spec, given), map.is_held(local), device_hash(spec)), at, local)
        }));
    }

    ranked.sort_unstable();
    let kept = ranked.get(room).map_or(ranked.len(), |first| ranked.partition_point(|one| one.0 < first.0));
    for &(_, at, local) in &ranked[kept..] {
        table.hold(maps[at].1, local);
    }

    for &(_, at, local) in &ranked[..kept] {
        let (group, map) = &mut maps[at];
        table.release(*group, map, local);
    }
    ranked.len() - kept
}

/// The priority that the collector gave, or else one that follows from the series.
fn priority(spec: &SeriesSpec, given: Priority) -> Priority {
    let name = &*spec.metric.name;
    let has = |label| spec.labels.get(label).is_some();
    if given != Priority::Normal {
        given
    } else if spec.labels.is_empty() {
        Priority::Essential
    } else if name == catalog::CPU_SECONDS.name {
        Priority::Cpu
    } else if name.starts_with("node_md_") || name.starts_with("node_bonding_") {
        Priority::Primary
    } else if has("dataset") {
        Priority::Stacked
    } else if has("cpu") {
        Priority::Detail
    } else {
        Priority::Normal
    }
}

fn device_hash(spec: &SeriesSpec) -> u64 {
    let mut hasher = DefaultHasher::new();
    match DEVICE_LABELS.iter().find_map(|label| spec.labels.get(label)) {
        Some(device) => device.hash(&mut hasher),
        None => (&spec.metric.name, &spec.labels).hash(&mut hasher),
    }
    hasher.finish()
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::super::golden::{AT, Tree};
    use super::super::{Collection, Config, Due, Round, Setup, collectors_at};
    use quorate_common::clock::SystemClock;
    use std::collections::BTreeMap;
    use std::sync::Arc;

    struct Host {
        tree: Tree,
        collection: Collection,
        series: BTreeMap<u32, String>,
    }

    impl Host {
        fn new() -> Host {
            let tree = Tree::empty();
            tree.write("proc/stat", "cpu0 1 1 1 1\ncpu1 1 1 1 1\n");
            tree.write("proc/meminfo", "MemTotal: 8 kB\n");
            tree.write("proc/1/mounts", "/dev/sda1 / ext4 rw 0 0\n");
            let config = Config { deadline_ms: 60_000, ..Config::default() };
            let mut collectors = collectors_at(&config, tree.root());
            collectors
                .retain(|one| ["cpu", "memory", "network", "diskstats", "filesystem"].contains(&one.name()));
            let setup =
                Setup { collectors, interval_ms: 1000, deadline_ms: 60_000, clock: Arc::new(SystemClock) };
            Host { tree, collection: Collection::new(setup).unwrap(), series: BTreeMap::new() }
        }

        fn round(&mut self, quota: u32, veths: usize, disks: &[&str]) -> Round {
            let names = (0..veths).map(|n| format!("veth{n}")).chain(["eth0".to_owned()]);
            let lines: String = names.map(|name| format!("{name}:{}\n", " 1".repeat(16))).collect();
            self.tree.write("proc/net/dev", &format!("Inter-|\n face |\n{lines}"));
            let lines: String = disks.iter().map(|name| format!("8 0 {name}{}\n", " 1".repeat(17))).collect();
            self.tree.write("proc/diskstats", &lines);
            self.collection.limiter.quota.set(quota);
            let round = self.collection.round(AT, 1000, Due::All);
            round.retired.iter().for_each(|slot| assert!(self.series.remove(slot).is_some()));
            for new in &round.registered {
                self.series.insert(new.slot, format!("{}{}", new.spec.metric.name, new.spec.labels));
            }
            assert!(self.series.len() <= quota as usize, "{}", self.series.len());
            round
        }

        fn count(&self, part: &str) -> usize {
            self.series.values().filter(|series| series.contains(part)).count()
        }

        fn values(&self, round: &Round, start: &str) -> Vec<i64> {
            let found = self.series.iter().filter(|(_, series)| series.starts_with(start));
            found.map(|(slot, _)| round.cells[*slot as usize]).collect()
        }

        /// Checks that everything except veths is complete, and returns how many of those have series.
        fn check(&self, round: &Round, veths: usize) -> usize {
            let parts = ["cpu=", "MemTotal", "\"eth0\"", "\"sda\"", "mountpoint=\"/\""];
            assert_eq!(parts.map(|part| self.count(part)), [8, 1, 16, 18, 7]);
            let kept = self.values(round, "node_network_receive_bytes_total{device=\"veth");
            assert!(kept.iter().all(|cell| *cell == 1), "{kept:?}");
            assert_eq!(self.count("\"veth"), kept.len() * 17, "only whole devices");
            let omitted = self.values(round, super::catalog::SERIES_OMITTED.name);
            assert_eq!(omitted, [(veths - kept.len()) as i64 * 17]);
            kept.len()
        }
    }

    #[test]
    fn guest_interfaces_give_way_and_come_back() {
        let mut host = Host::new();
        let round = host.round(500, 100, &["sda"]);
        let kept = host.check(&round, 100);
        assert!(kept > 20 && host.series.len() > 500 - 17, "the quota is used");

        let round = host.round(500, 110, &["sda"]);
        assert_eq!((round.registered.len(), round.retired.len()), (0, 0), "new veths displace nothing");

        let round = host.round(500, 110, &["sda", "sdb"]);
        assert!(host.check(&round, 110) < kept && host.count("\"sdb\"") == 18, "a new disk does");

        let round = host.round(5000, 110, &["sda"]);
        assert_eq!((host.check(&round, 110), round.retired.len()), (110, 18));

        let before = host.series.len();
        let round = host.round(200, 110, &["sda"]);
        assert!(host.check(&round, 110) < 10);
        assert_eq!(round.retired.len(), before, "all are registered again after a lower quota");

        let round = host.round(200, 3, &["sda"]);
        assert_eq!(host.check(&round, 3), 3);
    }
}
