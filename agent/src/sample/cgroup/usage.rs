//! Reads the files of one cgroup, in version 1 or 2.
//!
//! Controllers are optional and a cgroup can vanish at any time, so a file that is missing or malformed only leaves
//! its own values out.

use crate::sample::reader::read_in;
use crate::sample::text::digits;
use rustix::fd::OwnedFd;
use rustix::fs::{Mode, OFlags};
use std::path::{Path, PathBuf};

/// Version 1 shows "no limit" as the largest multiple of the page size.
const UNLIMITED_MIN: u64 = 1 << 62;

/// Where the cgroups are mounted.
pub(super) struct Hierarchy {
    root: PathBuf,
    is_unified: bool,
}

/// The values of one cgroup, in seconds, bytes and counts. A limit of 0 means none.
#[derive(Default)]
pub(super) struct Usage {
    pub cpu: Option<f64>,
    pub cpu_user: Option<f64>,
    pub cpu_system: Option<f64>,
    pub quota: Option<Quota>,
    pub memory: Option<u64>,
    pub memory_limit: Option<u64>,
    pub inactive_file: Option<u64>,
    pub rss: Option<u64>,
    pub cache: Option<u64>,
    pub swap: Option<u64>,
    /// The share of the last 10 seconds in which all its tasks waited for memory.
    pub memory_stall_percent: Option<f64>,
    pub oom_kills: Option<u64>,
    pub threads: Option<u64>,
    pub threads_max: Option<u64>,
    pub devices: Vec<DeviceIo>,
}

/// A CPU quota and its effect.
pub(super) struct Quota {
    pub quota_us: u64,
    pub period_us: Option<u64>,
    pub periods: Option<u64>,
    pub throttled_periods: Option<u64>,
    pub throttled: Option<f64>,
}

/// I/O on one device.
pub(super) struct DeviceIo {
    /// `major:minor`.
    pub number: String,
    /// Bytes read, bytes written, reads and writes.
    pub counters: [u64; 4],
}

impl Hierarchy {
    /// Detects the version at `root`. In systemd's hybrid layout the controllers are in version 1.
    pub(crate) fn at(root: &Path) -> Hierarchy {
        let is_unified = root.join("cgroup.controllers").try_exists().unwrap_or(false);
        Hierarchy { root: root.to_owned(), is_unified }
    }

    /// The directories to list. In version 1, systemd creates a unit's cgroup only for the controllers that it uses.
    pub(crate) fn roots(&self) -> Vec<PathBuf> {
        match self.is_unified {
            true => vec![self.root.clone()],
            false => ["cpuacct", "memory", "pids"].map(|name| self.root.join(name)).into(),
        }
    }

    /// Reads the cgroup `id`.
    pub(crate) fn usage(&self, id: &str, buffer: &mut Vec<u8>) -> Usage {
        let mut files = Files { root: &self.root, id: id.trim_start_matches('/'), directory: None, buffer };
        let mut usage = if self.is_unified { version_2(&mut files) } else { version_1(&mut files) };
        usage.threads = files.number("pids.current");
        usage.threads_max = files.limit("pids.max");
        usage.devices.retain(|device| device.counters != [0; 4]);
        usage
    }
}

fn version_2(files: &mut Files<'_>) -> Usage {
    files.enter("");
    let keys = ["usage_usec", "user_usec", "system_usec", "nr_periods", "nr_throttled", "throttled_usec"];
    let [cpu, user, system, periods, throttled_periods, throttled] = files.keyed("cpu.stat", keys);
    let (quota_us, period_us) = {
        let mut max = words(files.read("cpu.max")).map(digits);
        (max.next().flatten(), max.next().flatten())
    };

    let throttled = seconds(throttled, 1e6);
    let [rss, cache, inactive_file] = files.keyed("memory.stat", ["anon", "file", "inactive_file"]);
    let [oom_kills] = files.keyed("memory.events", ["oom_kill"]);
    let memory_stall_percent = lines(files.read("memory.pressure")).find_map(|line| {
        str::from_utf8(words(line.strip_prefix(b"full avg10=")?).next()?).ok()?.parse().ok()
    });
    Usage {
        cpu: seconds(cpu, 1e6),
        cpu_user: seconds(user, 1e6),
        cpu_system: seconds(system, 1e6),
        quota: quota_us.map(|quota_us| Quota { quota_us, period_us, periods, throttled_periods, throttled }),
        // The root has no `memory.current`.
        memory: files.number("memory.current").or_else(|| rss?.checked_add(cache?)),
        memory_limit: files.limit("memory.max"),
        inactive_file,
        rss,
        cache,
        swap: files.number("memory.swap.current"),
        oom_kills,
        memory_stall_percent,
        devices: lines(files.read("io.stat")).filter_map(io_stat).collect(),
        ..Usage::default()
    }
}

/// Parses `8:0 rbytes=1 wbytes=2 rios=3 wios=4 …`.
fn io_stat(line: &[u8]) -> Option<DeviceIo> {
    // A device without counters can lack its line break, so the counters belong to the last device on the line.
    let number = words(line).take_while(|word| !word.contains(&b'=')).last()?;
    let counter = |key: &str| words(line).find_map(|word| digits(word.strip_prefix(key.as_bytes())?));
    let counters = [counter("rbytes=")?, counter("wbytes=")?, counter("rios=")?, counter("wios=")?];
    Some(DeviceIo { number: String::from_utf8_lossy(number).into_owned(), counters })
}

/// Leaves `files` in the `pids` controller.
fn version_1(files: &mut Files<'_>) -> Usage {
    let mut usage = Usage::default();
    files.enter("cpuacct");
    usage.cpu = seconds(files.number("cpuacct.usage"), 1e9);
    let ticks = rustix::param::clock_ticks_per_second() as f64;
    [usage.cpu_user, usage.cpu_system] =
        files.keyed("cpuacct.stat", ["user", "system"]).map(|value| seconds(value, ticks));

    files.enter("cpu");
    usage.quota = files.number("cpu.cfs_quota_us").map(|quota_us| {
        let [periods, throttled_periods, ns] =
            files.keyed("cpu.stat", ["nr_periods", "nr_throttled", "throttled_time"]);
        let period_us = files.number("cpu.cfs_period_us");
        Quota { quota_us, period_us, periods, throttled_periods, throttled: seconds(ns, 1e9) }
    });

    files.enter("memory");
    usage.memory = files.number("memory.usage_in_bytes");
    usage.memory_limit = files.limit("memory.limit_in_bytes");
    [usage.rss, usage.cache, usage.swap, usage.inactive_file] =
        files.keyed("memory.stat", ["total_rss", "total_cache", "total_swap", "total_inactive_file"]);
    [usage.oom_kills] = files.keyed("memory.oom_control", ["oom_kill"]);

    files.enter("blkio");
    blkio(files.read("blkio.throttle.io_service_bytes_recursive"), 0, &mut usage.devices);
    blkio(files.read("blkio.throttle.io_serviced_recursive"), 2, &mut usage.devices);
    files.enter("pids");
    usage
}

/// Parses lines such as `8:0 Read 512` into the two counters from `first`.
fn blkio(text: &[u8], first: usize, devices: &mut Vec<DeviceIo>) {
    for mut words in lines(text).map(words) {
        let (Some(number), Some(kind), Some(value)) =
            (words.next(), words.next(), words.next().and_then(digits))
        else {
            continue;
        };

        let Some(at) = [&b"Read"[..], b"Write"].iter().position(|known| *known == kind) else { continue };
        let number = String::from_utf8_lossy(number);
        if !devices.iter().any(|device| device.number == number) {
            devices.push(DeviceIo { number: number.to_string(), counters: [0; 4] });
        }

        let same = devices.iter_mut().filter(|device| device.number == number);
        for device in same {
            device.counters[first + at] = value;
        }
    }
}

/// The files of one cgroup.
struct Files<'a> {
    root: &'a Path,
    id: &'a str,
    directory: Option<OwnedFd>,
    buffer: &'a mut Vec<u8>,
}

impl Files<'_> {
    /// Opens the cgroup's directory below one controller.
    fn enter(&mut self, controller: &str) {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        self.directory =
            rustix::fs::open(self.root.join(controller).join(self.id), flags, Mode::empty()).ok();
    }

    fn read(&mut self, name: &str) -> &[u8] {
        match &self.directory {
            Some(directory) => read_in(directory, name, self.buffer).unwrap_or_default(),
            None => &[],
        }
    }

    fn number(&mut self, name: &str) -> Option<u64> {
        digits(self.read(name).trim_ascii())
    }

    fn limit(&mut self, name: &str) -> Option<u64> {
        match self.read(name).trim_ascii() {
            b"max" => Some(0),
            text => digits(text).map(|limit| if limit < UNLIMITED_MIN { limit } else { 0 }),
        }
    }

    /// Values from a file of `key value` lines.
    fn keyed<const N: usize>(&mut self, name: &str, keys: [&str; N]) -> [Option<u64>; N] {
        let mut values = [None; N];
        for mut words in lines(self.read(name)).map(words) {
            if let Some(at) = words.next().and_then(|word| keys.iter().position(|key| key.as_bytes() == word))
            {
                values[at] = words.next().and_then(digits);
            }
        }
        values
    }
}

fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|b| *b == b'\n')
}

fn words(line: &[u8]) -> impl Iterator<Item = &[u8]> {
    line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty())
}

fn seconds(count: Option<u64>, per_second: f64) -> Option<f64> {
    count.map(|count| count as f64 / per_second)
}
