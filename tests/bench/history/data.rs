//! Generates seeded host metrics: 83 series per node, one sample a second.
//!
//! The distributions follow `tests/data/host-1h.qrec`. A node's load drifts towards a target that changes every few
//! minutes, and drives its CPU, network, disk and memory series. One node in ten reboots once, which resets its counters.

use anyhow::Context;
use quorate_common::catalog;
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesSpec;

const CPUS: usize = 8;
const MODES: [&str; 8] = ["user", "nice", "system", "idle", "iowait", "irq", "softirq", "steal"];
const LOAD: [&str; 4] = ["node_load1", "node_load5", "node_load15", "node_procs_running"];
const MEMORY: [&str; 5] = [
    "node_memory_MemTotal_bytes",
    "node_memory_MemFree_bytes",
    "node_memory_MemAvailable_bytes",
    "node_memory_Cached_bytes",
    "node_memory_Buffers_bytes",
];
const NETWORK: [&str; 4] = [
    "node_network_receive_bytes_total",
    "node_network_receive_packets_total",
    "node_network_transmit_bytes_total",
    "node_network_transmit_packets_total",
];
const DISK: [&str; 5] = [
    "node_disk_reads_completed_total",
    "node_disk_read_bytes_total",
    "node_disk_writes_completed_total",
    "node_disk_written_bytes_total",
    "node_disk_io_time_seconds_total",
];
const CPU_SERIES: usize = CPUS * MODES.len() + 1;
/// Series per node.
pub const SERIES: usize = CPU_SERIES + LOAD.len() + MEMORY.len() + NETWORK.len() + DISK.len();
const MEMORY_KIB: i64 = 32 << 20;
/// The kernel's decay factors of the three load averages, per five seconds.
const DECAY: [f64; 3] = [1884.0 / 2048.0, 2014.0 / 2048.0, 2037.0 / 2048.0];

/// How the samples reach Quorate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Source {
    /// Remote write. Timestamps are exactly a second apart, because Prometheus aligns them.
    Remote,
    /// Agent frames. Timestamps are up to 2 ms late.
    Agents,
}

impl Source {
    /// Its name in figures and directories.
    pub fn name(self) -> &'static str {
        match self {
            Source::Remote => "remote",
            Source::Agents => "agents",
        }
    }
}

/// The size and time range of the data.
#[derive(Clone, Copy, Debug)]
pub struct Dataset {
    pub source: Source,
    pub nodes: usize,
    pub seconds: i64,
    /// The end, in seconds since the Unix epoch.
    pub end_s: i64,
}

impl Dataset {
    /// The start, in seconds since the Unix epoch.
    pub fn start_s(&self) -> i64 {
        self.end_s - self.seconds
    }

    /// The total number of samples.
    pub fn samples(&self) -> u64 {
        (self.nodes * SERIES) as u64 * self.seconds.cast_unsigned()
    }

    /// A generator for each node.
    pub fn generators(&self) -> Vec<Generator> {
        (0..self.nodes).map(|node| Generator::new(self, node)).collect()
    }
}

/// A node's series by collector, in the order of [`Generator::tick`].
pub fn collectors() -> anyhow::Result<Vec<Vec<SeriesSpec>>> {
    let spec = |name: &str, labels: &[(&str, &str)]| {
        let known = catalog::find(name).with_context(|| format!("{name} is not in the catalog"))?;
        anyhow::Ok(SeriesSpec { metric: known.metric(), labels: Labels::new(labels.iter().copied())? })
    };
    let each = |names: &[&str], labels: &[(&str, &str)]| {
        names.iter().map(|name| spec(name, labels)).collect::<anyhow::Result<Vec<_>>>()
    };
    let mut cpu = Vec::new();
    for number in 0..CPUS {
        for mode in MODES {
            cpu.push(spec("node_cpu_seconds_total", &[("cpu", &number.to_string()), ("mode", mode)])?);
        }
    }
    cpu.push(spec("node_context_switches_total", &[])?);
    let (network, disk) = (each(&NETWORK, &[("device", "eth0")]), each(&DISK, &[("device", "vda")]));
    [Ok(cpu), each(&LOAD, &[]), each(&MEMORY, &[]), network, disk].into_iter().collect()
}

/// splitmix64, inlined here because a run draws billions of numbers.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number in `0..limit`.
    fn below(&mut self, limit: i64) -> i64 {
        ((self.next() >> 32).cast_signed() * limit) >> 32
    }

    /// A number from half of `mean` to one and a half times it.
    fn around(&mut self, mean: i64) -> i64 {
        mean / 2 + self.below(mean + 1)
    }

    /// A number in `1..=limit` with a probability of `percent`, and otherwise 0.
    fn sometimes(&mut self, percent: i64, limit: i64) -> i64 {
        if self.below(100) < percent { 1 + self.below(limit) } else { 0 }
    }
}

/// One node's samples, in time order.
pub struct Generator {
    random: Random,
    /// The next timestamp, without jitter.
    next_ms: i64,
    has_jitter: bool,
    tick: i64,
    reboot: Option<i64>,
    /// CPU use and its target, in hundredths of a percent.
    level: i64,
    target: i64,
    averages: [f64; 3],
    anonymous_kib: i64,
    cells: [i64; SERIES],
}

impl Generator {
    fn new(dataset: &Dataset, node: usize) -> Generator {
        let mut random = Random(Random(node as u64).next());
        // Counters start from some weeks of uptime. `irq` stays at 0, as on most virtual machines.
        let mut cells: [i64; SERIES] = std::array::from_fn(|_| random.below(50_000_000));
        cells[..CPU_SERIES].iter_mut().skip(5).step_by(MODES.len()).for_each(|irq| *irq = 0);
        let memory = [MEMORY_KIB, 0, 0, 12 << 20, 200 << 10];
        cells[CPU_SERIES + LOAD.len()..][..MEMORY.len()].copy_from_slice(&memory);
        // Query windows start at multiples of five seconds. Servers disagree about a reset at the start of a window.
        let reboot = (node % 10 == 3).then(|| random.below(dataset.seconds / 5) * 5 + 2);
        Generator {
            // Each node has its own phase, and no sample falls on a whole second.
            next_ms: dataset.start_s() * 1_000 + 1 + random.below(990),
            random,
            has_jitter: dataset.source == Source::Agents,
            tick: 0,
            reboot,
            level: 1_000,
            target: 1_000,
            averages: [0.8; 3],
            anonymous_kib: 6 << 20,
            cells,
        }
    }

    /// The next timestamp in milliseconds, and the cell of each series.
    pub fn tick(&mut self) -> (i64, &[i64; SERIES]) {
        if self.reboot == Some(self.tick) {
            self.cells[..CPU_SERIES].fill(0);
            self.cells[SERIES - NETWORK.len() - DISK.len()..].fill(0);
        }
        if self.random.below(300) == 0 {
            // Mostly light, sometimes busy.
            self.target = 200 + self.random.below(80) * self.random.below(80);
        }
        self.level += (self.target - self.level) / 16;
        self.cpu();
        self.load();
        self.memory();
        self.devices();
        let jitter_ms = self.random.sometimes(40, 2);
        let at_ms = self.next_ms + if self.has_jitter { jitter_ms } else { 0 };
        (self.tick, self.next_ms) = (self.tick + 1, self.next_ms + 1_000);
        (at_ms, &self.cells)
    }

    fn cpu(&mut self) {
        let (random, percent) = (&mut self.random, self.level / 100);
        for modes in self.cells[..CPU_SERIES].chunks_exact_mut(MODES.len()) {
            let (user, system) = (random.around(percent * 3 / 4), random.around(percent / 4));
            let (iowait, softirq) = (random.sometimes(8, 3), random.sometimes(10, 1));
            let (nice, steal) = (random.sometimes(1, 4), random.sometimes(5, 1));
            let idle = (100 - user - system - iowait - softirq - nice - steal).max(0);
            add(modes, [user, nice, system, idle, iowait, 0, softirq, steal]);
        }
        self.cells[CPU_SERIES - 1] += random.around(400 + self.level);
    }

    fn load(&mut self) {
        let running = (self.random.around(self.level * CPUS as i64) + self.random.below(10_000)) / 10_000;
        let cells = &mut self.cells[CPU_SERIES..];
        if self.tick % 5 == 0 {
            for ((average, decay), cell) in self.averages.iter_mut().zip(DECAY).zip(&mut *cells) {
                *average = *average * decay + running as f64 * (1.0 - decay);
                *cell = (*average * 100.0) as i64;
            }
        }
        cells[DECAY.len()] = running + 1;
    }

    /// Memory changes in pages of 4 KiB.
    fn memory(&mut self) {
        let mut change = |percent, pages: i64| match self.random.sometimes(percent, 2 * pages - 1) {
            0 => 0,
            drawn => (drawn - pages) * 4,
        };
        self.anonymous_kib += change(70, self.level / 2);
        let cells = &mut self.cells[CPU_SERIES + LOAD.len()..];
        let (cached, buffers) = (cells[3] + change(60, 200), cells[4] + change(30, 8));
        let free = MEMORY_KIB - self.anonymous_kib - cached - buffers;
        cells[1..MEMORY.len()].copy_from_slice(&[free, free + cached, cached, buffers]);
    }

    fn devices(&mut self) {
        let random = &mut self.random;
        let (received, sent) = (random.around(self.level / 8), random.around(self.level / 10));
        let (reads, writes) = (random.sometimes(35, self.level / 40), random.sometimes(35, self.level / 20));
        let network = [random.around(received * 600), received, random.around(sent * 900), sent];
        // Whole pages, in sectors of 512 bytes.
        let (read, written) = (random.around(reads * 4) * 8, random.around(writes * 8) * 8);
        let disk = [reads, read, writes, written, random.around((reads + writes) / 8) * 4];
        add(&mut self.cells[SERIES - DISK.len() - NETWORK.len()..], network);
        add(&mut self.cells[SERIES - DISK.len()..], disk);
    }
}

fn add<const N: usize>(counters: &mut [i64], increases: [i64; N]) {
    counters.iter_mut().zip(increases).for_each(|(counter, increase)| *counter += increase);
}
