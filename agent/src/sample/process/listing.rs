//! The PIDs in `/proc`, listed again only where new processes can be.
//!
//! Listing the whole directory costs a quarter as much as reading every process. The kernel allocates PIDs in ascending
//! order and lists them in that order, so new processes follow the last PID of the previous round:
//!
//! ```text
//!   1  2  350  4505  4899 │ 7113  7153
//!   └─── kept ────┘  └─ listed again ─┘      │ is the previous round's last PID
//! ```
//!
//! That holds if the last PID advanced by exactly the number of forks. Otherwise, as after a wraparound or in another
//! PID namespace, the whole directory is listed. The PID of an exited process may stay until the next full listing.

use super::super::reader::File;
use super::super::text::{self, Line};
use crate::sample::HostPaths;
use rustix::fd::OwnedFd;
use rustix::fs::{Mode, OFlags, RawDir, SeekFrom};
use rustix::io::Errno;
use std::mem::MaybeUninit;
use std::path::PathBuf;

const LIST_BYTES: usize = 32 * 1024;
/// With `hidepid`, a process can become visible without a fork, so every tenth listing is a full one.
const PARTIAL_MAX: u32 = 9;

/// The open `/proc` directory and its PIDs.
pub(super) struct Listing {
    root: PathBuf,
    directory: Option<OwnedFd>,
    /// Other filesystems list in another order, and change without forks.
    is_procfs: bool,
    loadavg: File,
    buffer: Vec<MaybeUninit<u8>>,
    entries: Vec<Entry>,
    counters: Option<Counters>,
    /// Listings since the last full one.
    partial: u32,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    pid: u32,
    /// The directory offset at which listing continues with this PID, or the next one if it has exited.
    offset: u64,
}

/// The kernel's fork counters, read just before a listing. Both include threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Counters {
    forks: u64,
    last_pid: u64,
}

/// The part of the directory that can hold new processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Nothing,
    After(u64),
    All,
}

impl Scope {
    fn between(before: Option<Counters>, now: Option<Counters>) -> Scope {
        let (Some(before), Some(now)) = (before, now) else { return Scope::All };
        match (now.forks.checked_sub(before.forks), now.last_pid.checked_sub(before.last_pid)) {
            // Sandboxes that emulate `/proc` report constant zeros.
            _ if now.forks == 0 || now.last_pid == 0 => Scope::All,
            (Some(0), Some(0)) => Scope::Nothing,
            (Some(forks), Some(pids)) if forks == pids => Scope::After(before.last_pid),
            _ => Scope::All,
        }
    }
}

impl Listing {
    /// Creates an empty listing of `root`/proc.
    pub(crate) fn new(root: &HostPaths) -> Listing {
        Listing {
            root: root.procfs.clone(),
            directory: None,
            is_procfs: false,
            loadavg: File::new(root, "proc/loadavg"),
            buffer: vec![MaybeUninit::uninit(); LIST_BYTES],
            entries: Vec::new(),
            counters: None,
            partial: 0,
        }
    }

    /// The directory, after a successful refresh.
    pub(crate) fn directory(&self) -> Option<&OwnedFd> {
        self.directory.as_ref()
    }

    /// The listed PIDs.
    pub(crate) fn pids(&self) -> impl Iterator<Item = u32> {
        self.entries.iter().map(|entry| entry.pid)
    }

    /// Updates the PIDs. `forks` is the current `processes` counter of `/proc/stat`, if known.
    pub(crate) fn refresh(&mut self, forks: Option<u64>) -> Result<(), Errno> {
        // Both are restored only on success, so a failure leads to a full listing of a reopened directory.
        let before = self.counters.take();
        let directory = match self.directory.take() {
            Some(directory) => directory,
            None => self.open()?,
        };

        let now = if self.is_procfs { forks.and_then(|forks| self.counters_with(forks)) } else { None };
        let scope = if self.partial < PARTIAL_MAX { Scope::between(before, now) } else { Scope::All };
        self.list(&directory, scope)?;
        self.partial = if scope == Scope::All { 0 } else { self.partial + 1 };
        self.directory = Some(directory);
        self.counters = now;
        Ok(())
    }

    fn open(&mut self) -> Result<OwnedFd, Errno> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = rustix::fs::open(&self.root, flags, Mode::empty())?;
        self.is_procfs =
            rustix::fs::fstatfs(&directory).is_ok_and(|found| found.f_type == rustix::fs::PROC_SUPER_MAGIC);
        Ok(directory)
    }

    fn counters_with(&mut self, forks: u64) -> Option<Counters> {
        let (path, bytes) = self.loadavg.read().ok()?;
        let mut line = Line::whole(path, bytes);
        line.skip(4);
        Some(Counters { forks, last_pid: text::digits(line.word()?)? })
    }

    fn list(&mut self, directory: &OwnedFd, scope: Scope) -> Result<(), Errno> {
        let kept = match scope {
            Scope::Nothing => return Ok(()),
            // Resume at the last old entry: the offset after it skips the PIDs that were unused then.
            Scope::After(pid) => {
                self.entries.partition_point(|entry| u64::from(entry.pid) <= pid).saturating_sub(1)
            }
            Scope::All => 0,
        };
        let mut offset = if kept > 0 { self.entries.get(kept).map_or(0, |entry| entry.offset) } else { 0 };
        self.entries.truncate(kept);
        rustix::fs::seek(directory, SeekFrom::Start(offset))?;

        let mut entries = RawDir::new(directory, &mut self.buffer);
        while let Some(entry) = entries.next() {
            let entry = entry?;
            let pid = text::digits(entry.file_name().to_bytes()).and_then(|pid| u32::try_from(pid).ok());
            self.entries.extend(pid.map(|pid| Entry { pid, offset }));
            offset = entry.next_entry_cookie();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::golden::Tree;
    use super::*;
    use std::process::{Child, Command, Stdio};

    fn spawn() -> Child {
        Command::new("cat").stdin(Stdio::piped()).spawn().unwrap()
    }

    fn end(mut child: Child) {
        drop(child.stdin.take());
        child.wait().unwrap();
    }

    #[test]
    fn lists_everything_unless_the_counters_agree() {
        let at = |forks, last_pid| Some(Counters { forks, last_pid });
        for (before, now, expect, case) in [
            (at(900, 500), at(900, 500), Scope::Nothing, "no fork"),
            (at(900, 500), at(903, 503), Scope::After(500), "three forks"),
            (at(900, 32_767), at(903, 302), Scope::All, "wraparound"),
            (at(900, 500), at(33_370, 503), Scope::All, "a full cycle"),
            (at(900, 500), at(903, 500), Scope::All, "forks outside the agent's namespace"),
            (at(900, 500), at(900, 501), Scope::All, "a fork in progress"),
            (at(0, 7), at(0, 7), Scope::All, "emulated fork counter"),
            (at(7, 0), at(7, 0), Scope::All, "emulated last PID"),
            (None, at(900, 500), Scope::All, "first round"),
            (at(900, 500), None, Scope::All, "unreadable"),
        ] {
            assert_eq!(Scope::between(before, now), expect, "{case}");
        }
    }

    #[test]
    fn partial_listing_finds_a_process_after_one_that_exited() {
        let mut listing = Listing::new(&HostPaths::default());
        let old = spawn();
        listing.refresh(None).unwrap();
        assert!(listing.is_procfs);
        let (gone, new) = (old.id(), spawn());
        end(old);
        // The minimum differs from `gone` only after a wraparound.
        let scope = Scope::After(gone.min(new.id() - 1).into());
        let directory = listing.directory.take().unwrap();
        listing.list(&directory, scope).unwrap();
        let pids: Vec<u32> = listing.pids().collect();
        assert!(pids.is_sorted_by(|a, b| a < b), "{pids:?}");
        assert!(pids.contains(&std::process::id()) && pids.contains(&new.id()) && !pids.contains(&gone));
        end(new);
    }

    #[test]
    fn unchanged_counters_delay_only_procfs_and_at_most_nine_rounds() {
        for (is_procfs, expect) in [(false, 1), (true, PARTIAL_MAX + 1)] {
            let tree = Tree::empty();
            tree.write("proc/loadavg", "0.00 0.00 0.00 1/80 500\n");
            let mut listing = Listing::new(tree.root());
            listing.directory = Some(listing.open().unwrap());
            assert!(!listing.is_procfs);
            listing.is_procfs = is_procfs;
            listing.refresh(Some(900)).unwrap();
            tree.write("proc/7/stat", "");
            let found = (1..100).find(|_| {
                listing.refresh(Some(900)).unwrap();
                listing.pids().eq([7])
            });
            assert_eq!(found, Some(expect));
        }
    }
}
