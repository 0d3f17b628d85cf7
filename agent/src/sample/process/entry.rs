//! One entry of the process table: its last reading, and conversion to metric units.

use super::group::{Level, Reading, Usage};
use super::stat::{Io, Stat};
use super::watch::Watch;
use quorate_common::model::time::BootTime;
use rustix::fd::OwnedFd;

/// One process as last read.
pub(super) struct Process {
    pub pid: u32,
    /// The kernel's name for it, made printable.
    pub name: Box<str>,
    pub group: Box<str>,
    pub stat: Stat,
    pub io: Traffic,
    /// Ticks used between the last two rounds; all of them if it began since then.
    pub ticks_in_round: u64,
    /// The last open descriptor count, if readable.
    pub descriptors: Option<u64>,
    /// Its descriptor limit.
    pub descriptors_max: Option<u64>,
    /// Whether it began, or got another name or parent, in the last round.
    pub has_changed: bool,
    raw_name: Box<[u8]>,
    /// Its files, while they are kept open.
    pub stat_file: Option<OwnedFd>,
    pub io_file: Option<OwnedFd>,
    /// The round in which it was last seen; 0 before its first reading.
    pub round: u64,
}

/// The state of a process's I/O counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Traffic {
    /// Not tried yet.
    Unread,
    /// The agent lacks permission.
    Denied,
    /// As last read.
    Known(Io),
}

/// Converts the kernel's units.
#[derive(Clone, Copy, Debug)]
pub(super) struct Units {
    pub ticks_per_second: u64,
    pub page_bytes: u64,
}

impl Units {
    /// The units of the running kernel.
    pub(crate) fn of_kernel() -> Units {
        Units {
            ticks_per_second: rustix::param::clock_ticks_per_second().max(1),
            page_bytes: rustix::param::page_size() as u64,
        }
    }

    /// Converts ticks to centiseconds.
    pub(crate) fn centis(self, ticks: u64) -> u64 {
        ticks.saturating_mul(100) / self.ticks_per_second
    }

    /// Ticks since boot at a moment.
    pub(crate) fn ticks(self, at: BootTime) -> u64 {
        (at.0 / 1_000_000).saturating_mul(self.ticks_per_second) / 1000
    }
}

impl Process {
    /// Creates an entry without a reading.
    pub(crate) fn new(pid: u32) -> Process {
        Process {
            pid,
            name: "".into(),
            group: "".into(),
            stat: Stat::default(),
            io: Traffic::Unread,
            ticks_in_round: 0,
            descriptors: None,
            descriptors_max: None,
            has_changed: true,
            raw_name: Box::default(),
            stat_file: None,
            io_file: None,
            round: 0,
        }
    }

    /// Applies a reading. Returns whether it is the first, or the process used CPU time since the last.
    pub(crate) fn update(&mut self, name: &[u8], stat: Stat, last: Option<u64>, watch: &Watch) -> bool {
        let is_new = self.round == 0 || self.stat.start_ticks != stat.start_ticks;
        if is_new {
            self.io = Traffic::Unread;
        }

        self.has_changed = is_new || *self.raw_name != *name || self.stat.parent != stat.parent;
        if self.has_changed {
            self.raw_name = name.into();
            self.name = printable(name).into();
            self.group = watch.group_of(&self.name).unwrap_or(group_name(&self.name, stat.is_kernel)).into();
        }

        let ticks = |stat: &Stat| stat.user_ticks.saturating_add(stat.system_ticks);
        self.ticks_in_round = match is_new {
            false => ticks(&stat).saturating_sub(ticks(&self.stat)),
            true if last.is_some_and(|last| stat.start_ticks >= last) => ticks(&stat),
            // It is unknown how much of its usage predates this round.
            true => 0,
        };

        self.stat = stat;
        is_new || self.ticks_in_round > 0
    }

    /// The reading to pass to the groups.
    pub(crate) fn reading(&self, units: Units) -> Reading<'_> {
        let stat = &self.stat;
        let start_centis = units.centis(self.stat.start_ticks);

        let (io, with_io) = match self.io {
            Traffic::Known(io) => (io, 1),
            Traffic::Unread | Traffic::Denied => (Io::default(), 0),
        };
        let usage = Usage {
            user_centis: units.centis(stat.user_ticks),
            system_centis: units.centis(stat.system_ticks),
            read_bytes: io.read_bytes,
            write_bytes: io.write_bytes,
            minor_faults: stat.minor_faults,
            major_faults: stat.major_faults,
        };

        let mut level = Level {
            processes: 1,
            threads: stat.threads,
            resident_bytes: stat.resident_pages.saturating_mul(units.page_bytes),
            virtual_bytes: stat.virtual_bytes,
            oldest_centis: Some(start_centis),
            states: [0; 5],
            with_io,
            descriptors: self.descriptors.unwrap_or(0),
            with_descriptors: u64::from(self.descriptors.is_some()),
            fullest: self.fullness(),
        };

        level.states[state_index(stat.state)] = 1;
        Reading { pid: self.pid, start_centis, group: &self.group, usage, level }
    }

    /// Open descriptors as a share of how many it may open, in ten-thousandths.
    fn fullness(&self) -> Option<u64> {
        Some(self.descriptors?.saturating_mul(10_000) / self.descriptors_max?.max(1))
    }
}

fn state_index(letter: u8) -> usize {
    match letter {
        b'R' => 0,
        b'S' => 1,
        b'D' => 2,
        b'Z' => 3,
        _ => 4,
    }
}

/// A program can set any name, and control characters would corrupt output.
fn printable(name: &[u8]) -> String {
    let text = String::from_utf8_lossy(name);
    let clean: String = text.chars().map(|c| if c.is_control() { '?' } else { c }).collect();
    if clean.is_empty() { "unnamed".to_owned() } else { clean }
}

/// Kernel threads have instance suffixes (`kworker/0:1`, `ksoftirqd/7`), so they are grouped by prefix.
fn group_name(name: &str, is_kernel: bool) -> &str {
    match name.split_once('/') {
        Some((family, _)) if is_kernel && !family.is_empty() => family,
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernel_threads_are_one_group_for_each_kind() {
        for (name, is_kernel, expect) in [
            ("kworker/0:1-events", true, "kworker"),
            ("kthreadd", true, "kthreadd"),
            ("/x", true, "/x"),
            ("a/b", false, "a/b"),
        ] {
            assert_eq!(group_name(name, is_kernel), expect);
        }
    }
}
