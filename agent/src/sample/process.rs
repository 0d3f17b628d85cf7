//! The process collector: series per program, and the full process table on request.
//!
//! A PID is never a label, since every restart would create a series. The table with PIDs is served from the last round
//! and is not stored.

mod descriptor;
mod entry;
mod group;
mod listing;
mod loop_file;
mod stat;
mod supervised;
mod table;
mod unattributed;
mod user;
mod watch;

pub(super) use self::watch::Watch;

use self::group::{Group, Groups};
use self::loop_file::LoopFile;
use self::supervised::Supervised;
use self::table::Table;
use self::unattributed::Unattributed;
use super::config::ProcessConfig;
use super::error::SampleError;
use super::keyed::Keyed;
use super::memory;
use super::reader::attribute;
use super::text::cell;
use super::transient::TransientSeries;
use super::{Sampler, Sink, Slot};
use crate::sample::HostPaths;
use entry::{Process as One, Traffic};
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::process::ProcessRow;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use quorate_servers::program::Program;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::Path;

/// Reads `/proc/PID`.
pub(super) struct Process {
    root: HostPaths,
    interval_ms: u32,
    table: Table,
    groups: Groups,
    unattributed: Unattributed,
    host: Host,
    supervised: Supervised,
    loop_file: Option<LoopFile>,
    findings: TransientSeries,
    series: Keyed<Series>,
    memory_bytes: Option<u64>,
    /// Wall clock at boot, in milliseconds. Updated when the clock is set, but not for jitter.
    boot_wall_ms: i64,
    last: Option<Now>,
    /// Between the last two rounds.
    elapsed_seconds: f64,
}

/// The series of one group.
struct Series {
    /// In the order of [`SERIES`].
    always: Vec<Slot>,
    /// I/O series, registered once any process's counters are readable, because 0 would be misleading.
    io: Option<[Slot; 2]>,
    /// Open descriptors, registered once any count is readable.
    descriptors: Option<Slot>,
    /// The worst descriptor ratio, registered once any is known.
    fullest: Option<Slot>,
}

/// Host-wide series, registered when first known.
#[derive(Default)]
struct Host {
    unattributed: Option<Slot>,
    unread: Option<Slot>,
}

/// The series of every group: the metric, and its label in addition to the group name.
const SERIES: [(&MetricDef, Option<(&str, &str)>); 14] = [
    (&catalog::GROUP_NUM_PROCS, None),
    (&catalog::GROUP_NUM_THREADS, None),
    (&catalog::GROUP_CPU_SECONDS, Some(("mode", "user"))),
    (&catalog::GROUP_CPU_SECONDS, Some(("mode", "system"))),
    (&catalog::GROUP_MEMORY, Some(("memtype", "resident"))),
    (&catalog::GROUP_MEMORY, Some(("memtype", "virtual"))),
    (&catalog::GROUP_MAJOR_FAULTS, None),
    (&catalog::GROUP_MINOR_FAULTS, None),
    (&catalog::GROUP_OLDEST_START, None),
    (&catalog::GROUP_STATES, Some(("state", "Running"))),
    (&catalog::GROUP_STATES, Some(("state", "Sleeping"))),
    (&catalog::GROUP_STATES, Some(("state", "Waiting"))),
    (&catalog::GROUP_STATES, Some(("state", "Zombie"))),
    (&catalog::GROUP_STATES, Some(("state", "Other"))),
];
const KIB: u64 = 1024;
/// Any user can start processes under any number of names.
const FINDINGS_MAX: usize = 100;

impl Process {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32, config: &ProcessConfig) -> Process {
        Process {
            root: root.clone(),
            interval_ms,
            table: Table::new(root, config),
            groups: Groups::new(config.clone()),
            unattributed: Unattributed::new(root, config.whole_life),
            host: Host::default(),
            supervised: Supervised::default(),
            loop_file: None,
            findings: TransientSeries::default(),
            series: Keyed::default(),
            memory_bytes: memory::total_bytes(root).ok(),
            boot_wall_ms: 0,
            last: None,
            elapsed_seconds: 0.0,
        }
    }

    /// Keeps its crash loops in the state directory, if there is one.
    pub(crate) fn stored(mut self, state_dir: Option<&Path>) -> Process {
        if let Some(state_dir) = state_dir {
            let boot_id = attribute(&self.root.join("proc/sys/kernel/random/boot_id"));
            let (file, loops) = LoopFile::open(state_dir, boot_id.unwrap_or_default());
            self.supervised.restore(loops);
            self.loop_file = Some(file);
        }
        self
    }

    fn keep_time(&mut self, now: Now) {
        let boot_wall_ms = now.wall.as_millis() - cell(now.boot.0 / 1_000_000);
        if boot_wall_ms.abs_diff(self.boot_wall_ms) > 1000 {
            self.boot_wall_ms = boot_wall_ms;
        }
        self.elapsed_seconds = self.last.map_or(0.0, |last| now.boot.since(last.boot).as_secs_f64());
        self.last = Some(now);
    }

    fn report_findings(&mut self, now: Now, out: &mut Sink) {
        let processes = self.table.processes();
        let units = self.table.units();

        let command = |pid: u32| {
            let line =
                attribute(&self.root.join(format!("proc/{pid}/cmdline"))).filter(|it| !it.is_empty())?;
            Some(BuildHasherDefault::<DefaultHasher>::default().hash_one(line))
        };

        self.supervised.update(
            processes.as_slice(),
            units.ticks_per_second,
            now.boot.0 / 1_000_000_000,
            command,
        );

        let loops = self.supervised.loops();
        if let Some(file) = &mut self.loop_file {
            file.save(&loops);
        }

        let open_files = processes.filter_map(|one| {
            let percent = descriptor::usage(one.descriptors, one.descriptors_max)?;
            let is_normal = percent < 100.0 && Program::of(&one.name).is_some_and(|it| it.fills_open_files);
            (!is_normal).then_some(("open_files", &*one.name, percent))
        });

        let loops = loops.iter().flat_map(|it| {
            let findings = it
                .program
                .is_failing
                .then_some("process_crash_loop")
                .into_iter()
                .chain(["process_restarting"]);
            findings.map(move |finding| (finding, &*it.name, f64::from(it.program.ends)))
        });

        let mut worst: BTreeMap<(&str, &str), f64> = BTreeMap::new();
        for (finding, name, value) in open_files.chain(loops) {
            let known = worst.entry((finding, name)).or_default();
            *known = known.max(value);
        }

        for ((finding, name), value) in worst.into_iter().take(FINDINGS_MAX) {
            self.findings.finding(finding, name, value, out);
        }

        self.findings.finish(out);
    }

    fn row(&self, one: &One, users: &user::Users) -> ProcessRow {
        let units = self.table.units();
        let reading = one.reading(units);

        let percent =
            |part: f64, whole: f64| if whole > 0.0 { (part / whole * 10_000.0).round() / 100.0 } else { 0.0 };
        let io = match one.io {
            Traffic::Known(io) => Some(io),
            Traffic::Unread | Traffic::Denied => None,
        };

        let memory_bytes = reading.level.resident_bytes;
        ProcessRow {
            pid: one.pid,
            parent_pid: one.stat.parent,
            name: one.name.to_string(),
            group: one.group.to_string(),
            user: users.of_process(self.table.root(), one.pid),
            state: char::from(one.stat.state).to_string(),
            cpu_percent: percent(units.centis(one.ticks_in_round) as f64 / 100.0, self.elapsed_seconds),
            cpu_seconds: (reading.usage.user_centis + reading.usage.system_centis) as f64 / 100.0,
            memory_bytes,
            memory_percent: percent(memory_bytes as f64, self.memory_bytes.unwrap_or(0) as f64),
            threads: u32::try_from(one.stat.threads).unwrap_or(u32::MAX),
            started_unix_seconds: (self.boot_wall_ms + cell(reading.start_centis * 10)) as f64 / 1000.0,
            read_bytes: io.map(|io| io.read_bytes),
            written_bytes: io.map(|io| io.write_bytes),
        }
    }
}

impl Sampler for Process {
    fn name(&self) -> &'static str {
        "process"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::Process
    }

    fn sample(&mut self, now: Now, out: &mut Sink) -> Result<(), SampleError> {
        let units = self.table.units();

        // Read before the processes; the next round corrects for their usage in between.
        let busy = self.unattributed.busy_centis(units.ticks_per_second);
        self.table.refresh(now.boot, self.unattributed.forks())?;
        self.keep_time(now);
        self.groups.round(now.boot.0 / 1_000_000, self.table.processes().map(|one| one.reading(units)));

        for (name, group) in self.groups.series() {
            let series = self.series.entry(name.as_bytes(), || Series::begin(name, out))?;
            series.set(name, group, self.boot_wall_ms, out)?;
        }

        self.series.finish(|series| series.end(out));
        self.report_findings(now, out);

        // Without the host total there is nothing to compare with; the `cpu` collector reports the error.
        if let Ok(busy) = busy {
            let centis = self.unattributed.advance(busy, self.groups.attributed_centis());
            set_late(&mut self.host.unattributed, &catalog::UNATTRIBUTED_CPU_SECONDS, cell(centis), out);
        }

        set_late(&mut self.host.unread, &catalog::PROCESSES_UNREAD, cell(self.table.unread()), out);
        Ok(())
    }

    /// All processes of the last round, by PID.
    fn process_table(&self) -> Option<Vec<ProcessRow>> {
        let users = user::Users::load(&self.root);
        Some(self.table.processes().map(|one| self.row(one, &users)).collect())
    }
}

impl Series {
    fn begin(name: &str, out: &mut Sink) -> Result<Series, SampleError> {
        let mut always = Vec::with_capacity(SERIES.len());
        for (def, label) in SERIES {
            let labels = Labels::new([("groupname", name)].into_iter().chain(label))?;
            always.push(out.slot(def, labels));
        }
        Ok(Series { always, io: None, descriptors: None, fullest: None })
    }

    fn set(
        &mut self,
        name: &str,
        group: &Group,
        boot_wall_ms: i64,
        out: &mut Sink,
    ) -> Result<(), SampleError> {
        let usage = &group.usage;
        let level = &group.level;
        let started = |centis: u64| (boot_wall_ms + cell(centis.saturating_mul(10))).div_euclid(1000);
        let [running, sleeping, waiting, zombie, other] = level.states.map(cell);
        let cells: [i64; SERIES.len()] = [
            cell(level.processes),
            cell(level.threads),
            cell(usage.user_centis),
            cell(usage.system_centis),
            cell(level.resident_bytes / KIB),
            cell(level.virtual_bytes / KIB),
            cell(usage.major_faults),
            cell(usage.minor_faults),
            level.oldest_centis.map_or(0, started),
            running,
            sleeping,
            waiting,
            zombie,
            other,
        ];

        for (slot, cell) in self.always.iter().zip(cells) {
            out.set(*slot, cell);
        }

        let labels = || Labels::new([("groupname", name)]);
        if level.with_io > 0 && self.io.is_none() {
            let [read, write] = [&catalog::GROUP_READ_BYTES, &catalog::GROUP_WRITE_BYTES];
            self.io = Some([out.slot(read, labels()?), out.slot(write, labels()?)]);
        }

        if let Some([read, write]) = self.io {
            out.set(read, cell(usage.read_bytes));
            out.set(write, cell(usage.write_bytes));
        }

        if level.with_descriptors > 0 && self.descriptors.is_none() {
            self.descriptors = Some(out.slot(&catalog::GROUP_OPEN_FILES, labels()?));
        }
        if level.fullest.is_some() && self.fullest.is_none() {
            self.fullest = Some(out.slot(&catalog::GROUP_WORST_FILES, labels()?));
        }

        let late = [(self.descriptors, level.descriptors), (self.fullest, level.fullest.unwrap_or(0))];
        for (slot, value) in late {
            if let Some(slot) = slot {
                out.set(slot, cell(value));
            }
        }
        Ok(())
    }

    fn end(self, out: &mut Sink) {
        let late = self.io.into_iter().flatten().chain(self.descriptors).chain(self.fullest);
        for slot in self.always.into_iter().chain(late) {
            out.retire(slot);
        }
    }
}

/// Sets a series without labels, registering it on first use.
fn set_late(slot: &mut Option<Slot>, def: &'static MetricDef, cell: i64, out: &mut Sink) {
    let slot = *slot.get_or_insert_with(|| out.slot(def, Labels::default()));
    out.set(slot, cell);
}

#[cfg(test)]
mod tests {
    use super::super::golden::{AT, Board, Tree, show};
    use super::*;
    use std::time::Duration;

    fn write(tree: &Tree, pid: u32, name: &str, start: u64, ticks: u64) {
        let text = format!("{pid} ({name}) S 1 0 0 0 -1 0 5 0 1 0 {ticks} 7 0 0 20 0 3 0 {start} 8192 2 0\n");
        tree.write(&format!("proc/{pid}/stat"), &text);
        tree.write(&format!("proc/{pid}/io"), &format!("read_bytes: {ticks}\nwrite_bytes: 4096\n"));
    }

    fn after(seconds: u64) -> Now {
        let wall = quorate_common::model::time::WallTime(AT.wall.0 + seconds as i64 * 1_000_000_000);
        Now { boot: AT.boot + Duration::from_secs(seconds), wall }
    }

    #[test]
    fn series_and_table_of_a_small_host() {
        let (tree, mut sink) = (Tree::empty(), Board::default());
        tree.write("proc/meminfo", "MemTotal: 32 kB\n");
        tree.write("etc/passwd", "root:x:0:0::/:/bin/sh\n");
        let config = ProcessConfig { enter_life_ms: 1000, ..ProcessConfig::default() };
        let mut process = Process::new(tree.root(), 1000, &config);
        write(&tree, 7, "db", 1500, 100);
        process.sample(after(0), &mut sink.sink).unwrap();
        assert!(show(&mut sink).contains("namedprocess_namegroup_num_procs{groupname=\"other\"} 1\n"));
        write(&tree, 7, "db", 1500, 150);
        process.sample(after(1), &mut sink.sink).unwrap();
        let text = show(&mut sink);
        for line in [
            "cpu_seconds_total{groupname=\"db\",mode=\"user\"} 0.5",
            "memory_bytes{groupname=\"db\",memtype=\"resident\"} 8192",
            "num_threads{groupname=\"db\"} 3",
            "states{groupname=\"db\",state=\"Sleeping\"} 1",
            "read_bytes_total{groupname=\"db\"} 50",
            "num_procs{groupname=\"other\"} 0",
            "oldest_start_time_seconds{groupname=\"db\"} 1795202015",
        ] {
            assert!(text.contains(&format!("namedprocess_namegroup_{line}\n")), "{line} in\n{text}");
        }
        assert!(!text.contains("pid"));

        let row = process.process_table().unwrap().remove(0);
        let known = (row.pid, row.name.as_str(), row.group.as_str(), row.state.as_str(), row.parent_pid);
        assert_eq!(known, (7, "db", "db", "S", 1));
        assert_eq!((row.cpu_percent, row.cpu_seconds), (50.0, 1.57));
        assert_eq!((row.memory_bytes, row.memory_percent), (8192, 25.0));
        assert_eq!((row.threads, row.started_unix_seconds), (3, 1_795_202_015.125));
        assert_eq!((row.read_bytes, row.written_bytes), (Some(150), Some(4096)));
        assert!(!row.user.is_empty());

        std::fs::remove_dir_all(tree.root().join("proc/7")).unwrap();
        process.sample(after(302), &mut sink.sink).unwrap();
        assert!(!show(&mut sink).contains("\"db\""));
        assert_eq!(process.process_table().unwrap(), []);
    }

    #[test]
    fn states_are_named_in_one_order() {
        let named: Vec<&str> = SERIES
            .iter()
            .filter_map(|(_, label)| *label)
            .filter(|(key, _)| *key == "state")
            .map(|(_, word)| word)
            .collect();
        assert_eq!(named, group::STATES);
        assert_eq!(Groups::new(ProcessConfig::default()).series().next().unwrap().0, group::OTHER);
    }
}
