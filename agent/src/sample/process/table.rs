//! The process table, read from `/proc` each round, with a bounded number of files held open.
//!
//! Each round reads `stat` once per process, and `io` only if the process used CPU time, since an idle process does no
//! I/O. A descriptor of an exited process fails with ESRCH even if the PID was reused.

use super::super::config::ProcessConfig;
use super::super::error::SampleError;
use super::descriptor;
use super::entry::{Process, Traffic, Units};
use super::listing::Listing;
use super::stat;
use super::watch::Watch;
use crate::sample::HostPaths;
use quorate_common::model::time::BootTime;
use rustix::fd::OwnedFd;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use std::path::{Path, PathBuf};

/// A `stat` file is about 350 bytes, so this allows for four times as many columns.
const FILE_BYTES: usize = 2048;
/// Descriptors are counted once per this many rounds, for a tenth of the processes each round.
const COUNT_ROUNDS: u64 = 10;
/// Their limit rarely changes.
const LIMIT_ROUNDS: u64 = 600;
/// For a process that has many descriptors, and may be at a limit that has changed.
const BUSY_LIMIT_ROUNDS: u64 = 30;
/// Rounds that are at least this many seconds apart all count descriptors.
const SLOW_ROUND_S: u64 = 5;

/// All processes of the last round.
pub(super) struct Table {
    root: PathBuf,
    listing: Listing,
    file: Vec<u8>,
    /// By PID.
    processes: Vec<Process>,
    descriptors: Budget,
    units: Units,
    watch: Watch,
    round: u64,
    is_slow_round: bool,
    /// When the last round was, in ticks since boot; `None` before the first.
    last_ticks: Option<u64>,
    /// Readings skipped because they could not be parsed.
    unread: u64,
}

#[derive(Debug)]
struct Budget {
    open: usize,
    most: usize,
}

impl Table {
    /// Creates an empty table for `root`/proc.
    pub(crate) fn new(root: &HostPaths, config: &ProcessConfig) -> Table {
        // Leave half of the agent's descriptor limit for other uses.
        let allowed = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        let half = allowed.map_or(usize::MAX, |most| usize::try_from(most / 2).unwrap_or(usize::MAX));
        Table {
            root: root.procfs.clone(),
            listing: Listing::new(root),
            file: vec![0; FILE_BYTES],
            processes: Vec::new(),
            descriptors: Budget { open: 0, most: config.descriptors_max.min(half) },
            units: Units::of_kernel(),
            // Invalid entries were already rejected with the configuration.
            watch: Watch::parse(&config.watch).unwrap_or_default(),
            round: 0,
            is_slow_round: false,
            last_ticks: None,
            unread: 0,
        }
    }

    /// Reads all processes. `forks` is the `processes` counter of `/proc/stat`, if known.
    ///
    /// # Errors
    /// `/proc` cannot be listed, or no process could be parsed. A process that exits meanwhile or is not readable is
    /// skipped. One that cannot be parsed is skipped and counted.
    pub(crate) fn refresh(&mut self, now: BootTime, forks: Option<u64>) -> Result<(), SampleError> {
        self.round += 1;
        let elapsed = self.last_ticks.map_or(0, |last| self.units.ticks(now).saturating_sub(last));
        self.is_slow_round = elapsed >= SLOW_ROUND_S * self.units.ticks_per_second;
        self.listing.refresh(forks).map_err(|error| SampleError::read(&self.root, error))?;
        self.follow_listing();

        let mut processes = std::mem::take(&mut self.processes);
        let mut some = false;
        let mut problem = None;
        processes.retain_mut(|process| {
            let exists = match self.read_stat(process) {
                Ok(exists) => {
                    some = true;
                    exists
                }
                Err(error) => {
                    self.unread += 1;
                    problem.get_or_insert(error);
                    false
                }
            };
            if !exists {
                self.descriptors.close(process);
            }
            exists
        });

        self.processes = processes;
        self.last_ticks = Some(self.units.ticks(now));
        match problem {
            Some(problem) if !some => Err(problem),
            _ => Ok(()),
        }
    }

    /// The processes of the last round, by PID.
    pub(crate) fn processes(&self) -> std::slice::Iter<'_, Process> {
        self.processes.iter()
    }

    /// Total readings skipped because they could not be parsed.
    pub(crate) fn unread(&self) -> u64 {
        self.unread
    }

    /// The kernel's units.
    pub(crate) fn units(&self) -> Units {
        self.units
    }

    /// The `/proc` directory.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Removes the entries that are no longer listed, and adds empty ones for new PIDs.
    fn follow_listing(&mut self) {
        if self.listing.pids().eq(self.processes.iter().map(|process| process.pid)) {
            return;
        }

        let mut pids: Vec<u32> = self.listing.pids().collect();
        pids.sort_unstable();

        let mut listed = pids.into_iter().peekable();
        let mut new = Vec::new();
        self.processes.retain_mut(|process| {
            new.extend(std::iter::from_fn(|| listed.next_if(|pid| *pid < process.pid)));
            let is_listed = listed.next_if_eq(&process.pid).is_some();
            if !is_listed {
                self.descriptors.close(process);
            }
            is_listed
        });

        self.processes.extend(new.into_iter().chain(listed).map(Process::new));

        // The stable sort merges the two sorted runs.
        self.processes.sort_by_key(|process| process.pid);
    }

    /// Reads `stat` and returns whether the process exists.
    fn read_stat(&mut self, process: &mut Process) -> Result<bool, SampleError> {
        let mut read = self.contents(&mut process.stat_file, process.pid, "stat");
        if process.stat_file.is_some() && read == Err(Errno::SRCH) {
            // The process has exited, and its PID may have been reused.
            self.descriptors.close(process);
            *process = Process::new(process.pid);
            read = self.contents(&mut process.stat_file, process.pid, "stat");
        }

        let Ok(length) = read else { return Ok(false) };

        // Build the path only on failure, so that an unchanged process needs no allocation.
        let bytes = &self.file[..length];
        let parsed = stat::parse(Path::new(""), bytes);
        let (name, stat) = parsed.or_else(|_| stat::parse(&self.path(process.pid, "stat"), bytes))?;
        let has_run = process.update(name, stat, self.last_ticks, &self.watch);
        let is_new = process.round == 0;
        process.round = self.round;

        // On a malformed file, keep the previous values: the process still exists.
        if has_run && process.io != Traffic::Denied && self.read_io(process).is_err() {
            self.unread += 1;
        }

        self.count_descriptors(process, is_new);
        Ok(true)
    }

    /// Skips kernel threads, which have no descriptors. A new process is counted immediately.
    fn count_descriptors(&self, process: &mut Process, is_new: bool) {
        let turn = if self.is_slow_round { 0 } else { self.round.wrapping_add(u64::from(process.pid)) };
        let Some(directory) = self.listing.directory() else { return };

        if process.stat.is_kernel || !(is_new || turn.is_multiple_of(COUNT_ROUNDS)) {
            return;
        }

        process.descriptors = descriptor::open_count(directory, process.pid);
        let is_busy = process.descriptors >= Some(descriptor::LIMIT_MIN)
            || descriptor::usage(process.descriptors, process.descriptors_max).is_some();
        let rounds = if is_busy { BUSY_LIMIT_ROUNDS } else { LIMIT_ROUNDS };

        let is_limit_due = process.descriptors_max.is_none() || turn.is_multiple_of(rounds);
        // Defer the limit for a new process, which may be short-lived.
        if is_limit_due && !is_new {
            process.descriptors_max = descriptor::most(directory, process.pid);
        }
    }

    fn read_io(&mut self, process: &mut Process) -> Result<(), SampleError> {
        match self.contents(&mut process.io_file, process.pid, "io") {
            Ok(length) => {
                let bytes = &self.file[..length];
                let parsed = stat::parse_io(Path::new(""), bytes);
                let io = parsed.or_else(|_| stat::parse_io(&self.path(process.pid, "io"), bytes))?;
                process.io = Traffic::Known(io);
            }
            Err(Errno::ACCESS | Errno::PERM) => process.io = Traffic::Denied,
            // It has just exited, or the kernel lacks this file. Keep the previous values.
            Err(_) => self.descriptors.open -= usize::from(process.io_file.take().is_some()),
        }
        Ok(())
    }

    fn path(&self, pid: u32, file: &str) -> PathBuf {
        self.root.join(pid.to_string()).join(file)
    }

    /// Reads a file of a process into the buffer, and keeps it open if the budget allows.
    fn contents(&mut self, kept: &mut Option<OwnedFd>, pid: u32, file: &str) -> Result<usize, Errno> {
        if let Some(descriptor) = kept {
            return read_from(descriptor, &mut self.file);
        }

        let Some(directory) = self.listing.directory() else { return Err(Errno::BADF) };
        let mut path = [0u8; 24];
        let flags = OFlags::RDONLY | OFlags::CLOEXEC;
        let descriptor = rustix::fs::openat(directory, relative(&mut path, pid, file), flags, Mode::empty())?;
        let length = read_from(&descriptor, &mut self.file)?;

        if self.descriptors.open < self.descriptors.most {
            self.descriptors.open += 1;
            *kept = Some(descriptor);
        }
        Ok(length)
    }
}

/// One read returns the whole file. It is empty if the process is exiting.
fn read_from(descriptor: &OwnedFd, buffer: &mut [u8]) -> Result<usize, Errno> {
    match rustix::io::pread(descriptor, buffer, 0)? {
        0 => Err(Errno::SRCH),
        length => Ok(length),
    }
}

/// `PID/file`, without an allocation.
fn relative<'a>(buffer: &'a mut [u8; 24], pid: u32, file: &str) -> &'a str {
    use std::io::Write;
    let mut rest = &mut buffer[..];
    // A number has at most ten digits, and the files are called `stat` and `io`.
    write!(rest, "{pid}/{file}").ok();
    let length = 24 - rest.len();
    std::str::from_utf8(&buffer[..length]).unwrap_or_default()
}

impl Budget {
    fn close(&mut self, process: &mut Process) {
        for file in [&mut process.stat_file, &mut process.io_file] {
            self.open -= usize::from(file.take().is_some());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::golden::Tree;
    use super::super::stat::Io;
    use super::*;

    fn write(tree: &Tree, pid: u32, name: &str, start: u64, ticks: u64) {
        let text = format!("{pid} ({name}) S 1 0 0 0 -1 0 5 0 1 0 {ticks} 0 0 0 20 0 3 0 {start} 8192 2 0\n");
        tree.write(&format!("proc/{pid}/stat"), &text);
        tree.write(&format!("proc/{pid}/io"), &format!("read_bytes: {ticks}\nwrite_bytes: 0\n"));
    }

    fn at(seconds: u64) -> BootTime {
        BootTime(seconds * 1_000_000_000)
    }

    fn names(table: &Table) -> Vec<String> {
        let mut names: Vec<String> =
            table.processes().map(|one| format!("{} {} {}", one.pid, one.name, one.ticks_in_round)).collect();
        names.sort();
        names
    }

    #[test]
    fn follows_processes_within_its_budget() {
        for descriptors_max in [0, 3, 100] {
            let tree = Tree::empty();
            let config = ProcessConfig { descriptors_max, ..ProcessConfig::default() };
            let mut table = Table::new(tree.root(), &config);
            tree.write("proc/version", "not a process");
            tree.write("proc/99999999999/stat", "nor this");
            write(&tree, 1, "init", 1, 10);
            write(&tree, 20, "a b)", 100, 10);
            table.refresh(at(1), None).unwrap();
            assert_eq!(names(&table), ["1 init 0", "20 a b) 0"]);
            assert_eq!(table.descriptors.open, descriptors_max.min(4));

            write(&tree, 1, "init", 1, 15);
            write(&tree, 20, "x\ty", 200, 1);
            table.refresh(at(2), None).unwrap();
            assert_eq!(names(&table), ["1 init 5", "20 x?y 1"]);
            let first = table.processes().find(|one| one.pid == 1).unwrap();
            assert_eq!(first.io, Traffic::Known(Io { read_bytes: 15, write_bytes: 0 }));

            std::fs::remove_dir_all(tree.root().join("proc/20")).unwrap();
            table.refresh(at(2), None).unwrap();
            assert_eq!(names(&table), ["1 init 0"]);
            // Which of the two had the descriptors depends on the order of the directory.
            assert!((descriptors_max.min(1)..=descriptors_max.min(2)).contains(&table.descriptors.open));
        }
    }

    #[test]
    fn keeps_readings_when_pids_appear_between_them() {
        let tree = Tree::empty();
        let mut table = Table::new(tree.root(), &ProcessConfig::default());
        [10, 20, 30].into_iter().for_each(|pid| write(&tree, pid, "old", 1, 10));
        table.refresh(at(1), None).unwrap();
        std::fs::remove_dir_all(tree.root().join("proc/20")).unwrap();
        [10, 30].into_iter().for_each(|pid| write(&tree, pid, "old", 1, 13));
        [40, 5, 25, 15].into_iter().for_each(|pid| write(&tree, pid, "new", 150, 7));
        table.refresh(at(2), None).unwrap();
        let found: Vec<_> = table.processes().map(|one| (one.pid, one.ticks_in_round)).collect();
        assert_eq!(found, [(5, 7), (10, 3), (15, 7), (25, 7), (30, 3), (40, 7)]);
        assert_eq!(table.descriptors.open, 12);
    }

    #[test]
    fn failures_name_the_file() {
        let tree = Tree::empty();
        let mut nowhere =
            Table::new(&HostPaths::below(Path::new("/does/not/exist")), &ProcessConfig::default());
        assert_eq!(
            nowhere.refresh(at(1), None).unwrap_err().to_string(),
            "failed to read `/does/not/exist/proc`"
        );
        let mut table = Table::new(tree.root(), &ProcessConfig::default());
        tree.write("proc/5/stat", "5 (x) S 1 garbage");
        let error = table.refresh(at(2), None).unwrap_err().to_string().replace(&tree.display(), "");
        assert_eq!(error, "failed to parse `/proc/5/stat` line 1: `flags` is missing");
        write(&tree, 5, "x", 1, 1);
        tree.write("proc/6/stat", "6 (y) S 1 garbage");
        table.refresh(at(3), None).unwrap();
        assert_eq!((names(&table), table.unread()), (vec!["5 x 0".to_owned()], 2));
        tree.write("proc/5/io", "nonsense");
        write(&tree, 6, "y", 1, 1);
        tree.write("proc/5/stat", "5 (x) S 1 0 0 0 -1 0 5 0 1 0 4 0 0 0 20 0 3 0 1 8192 2 0");
        table.refresh(at(4), None).unwrap();
        assert_eq!((names(&table), table.unread()), (vec!["5 x 3".to_owned(), "6 y 0".to_owned()], 3));
    }

    #[test]
    fn lists_own_process() {
        let mut table = Table::new(&HostPaths::default(), &ProcessConfig::default());
        for _ in 0..2 {
            table.refresh(at(2), None).unwrap();
            let own = table.processes().find(|one| one.pid == std::process::id()).unwrap();
            assert!(own.stat.threads >= 1 && own.stat.resident_pages > 0 && own.io != Traffic::Unread);
        }
    }

    #[test]
    fn an_ended_process_is_noticed() {
        let mut child =
            std::process::Command::new("cat").stdin(std::process::Stdio::piped()).spawn().unwrap();
        let mut table = Table::new(&HostPaths::default(), &ProcessConfig::default());
        table.refresh(at(2), None).unwrap();
        assert!(table.processes().any(|one| one.pid == child.id()));
        drop(child.stdin.take());
        child.wait().unwrap();
        table.refresh(at(2), None).unwrap();
        assert!(!table.processes().any(|one| one.pid == child.id()));
    }
}
