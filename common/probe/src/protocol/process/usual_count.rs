//! The most processes that a check has counted for five minutes. One scan cannot tell a worker from its twin.
//!
//! A file keeps the number across restarts, followed by a line `START:PID` for each look-alike. Deleting the file
//! resets both. A failing disk never fails the check.

use super::workers::{ProcessId, Scan, Workers};
use quorate_common::atomic_file;
use quorate_common::model::time::BootTime;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::JoinHandle;

/// Longer than old and new workers overlap in a deployment.
const LEARN_AFTER: Duration = Duration::from_secs(300);
const DISK_WAIT: Duration = Duration::from_secs(2);

/// The count and the look-alikes.
type Record = (u32, BTreeSet<ProcessId>);

#[derive(Default)]
pub(super) struct UsualCount {
    pub path: Option<PathBuf>,
    count: u32,
    /// At index `n`: since when there have been more than `n` processes.
    since: Vec<BootTime>,
    workers: Workers,
    is_loaded: bool,
    is_saved: bool,
    has_warned: bool,
    /// It can outlive a run, so that a hung disk holds only one thread.
    merging: Option<JoinHandle<io::Result<Option<Record>>>>,
}

impl UsualCount {
    /// Returns the number of workers in a scan, and the usual one, which is at least `min`.
    pub(super) async fn update(&mut self, scan: &Scan, min: u32, now: BootTime) -> (u32, u32) {
        self.since.resize(scan.len(), now);
        let steady = self.since.partition_point(|it| now.since(*it) >= LEARN_AFTER) as u32;
        self.count = self.count.max(steady);
        self.sync(steady).await;
        let usual = self.count.max(min);
        let before = self.workers.look_alikes.clone();
        let workers = self.workers.update(scan, usual as usize) as u32;
        if self.workers.look_alikes != before && self.merging.is_none() {
            self.sync(steady).await;
        }
        (workers, usual)
    }

    async fn sync(&mut self, steady: u32) {
        let count = self.count;
        let is_saved = self.is_saved;
        let Some(path) = self.path.clone() else { return };
        let look_alikes = self.is_loaded.then(|| self.workers.look_alikes.clone());
        let start = move || tokio::task::spawn_blocking(move || merge(&path, count, look_alikes, is_saved));
        let merging = self.merging.get_or_insert_with(start);
        let Ok(merged) = tokio::time::timeout(DISK_WAIT, merging).await else { return };
        self.merging = None;

        match merged.unwrap_or_else(|error| Err(io::Error::other(error))) {
            Ok(Some((saved, look_alikes))) => {
                if !self.is_loaded && !look_alikes.is_empty() {
                    self.workers = Workers::without(look_alikes);
                }
                self.count = count.max(saved);
                self.is_saved = true;
                self.is_loaded = true;
            }
            Ok(None) if is_saved => {
                self.count = steady;
                self.is_saved = false;
                self.workers = Workers::default();
            }
            Ok(None) => self.is_loaded = true,
            Err(error) if !self.has_warned => {
                self.has_warned = true;
                tracing::warn!(class = "failure", path = ?self.path, %error, "failed to save a process count");
            }
            Err(_) => {}
        }
    }
}

/// Raises the file's number to `count`, and replaces its look-alikes if any are given. Returns its content, or `None`
/// if it was deleted or is not needed yet.
fn merge(
    path: &Path,
    count: u32,
    look_alikes: Option<BTreeSet<ProcessId>>,
    is_saved: bool,
) -> io::Result<Option<Record>> {
    let saved = match std::fs::read(path) {
        Ok(bytes) => parse(&String::from_utf8_lossy(&bytes)),
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        Err(_) if is_saved || count == 0 && look_alikes.as_ref().is_none_or(BTreeSet::is_empty) => {
            return Ok(None);
        }
        Err(_) => Record::default(),
    };
    let merged = (count.max(saved.0), look_alikes.unwrap_or_else(|| saved.1.clone()));
    if merged != saved {
        let mut lines = vec![merged.0.to_string()];
        lines.extend(merged.1.iter().map(|(start, pid)| format!("{start}:{pid}")));
        path.parent().map_or(Ok(()), atomic_file::create_directory)?;
        atomic_file::replace(path, lines.join("\n").as_bytes(), atomic_file::PRIVATE)?;
    }
    Ok(Some(merged))
}

fn parse(text: &str) -> Record {
    let id = |line: &str| -> Option<ProcessId> {
        let (start, pid) = line.split_once(':')?;
        start.parse().ok().zip(pid.parse().ok())
    };
    let mut lines = text.split_whitespace();
    (lines.next().and_then(|it| it.parse().ok()).unwrap_or(0), lines.filter_map(id).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each scan is a second, a count and the expected usual count.
    async fn check(usual: &mut UsualCount, scans: &[(u64, u32, u32)]) {
        for &(at_s, found, expect) in scans {
            let pids: Vec<u32> = (0..found).collect();
            let (workers, count) = update(usual, &pids, 0, at_s).await;
            assert_eq!((count, workers < count), (expect, found < expect), "{at_s}");
        }
    }

    /// Each process has a command of its own.
    async fn update(usual: &mut UsualCount, pids: &[u32], min: u32, at_s: u64) -> (u32, u32) {
        let scan: Scan = pids.iter().map(|&pid| ((7, pid), u64::from(pid))).collect();
        loop {
            let counts = usual.update(&scan, min, BootTime(at_s * 1_000_000_000)).await;
            if usual.merging.is_none() {
                return counts;
            }
        }
    }

    #[tokio::test]
    async fn a_look_alike_is_remembered_across_restarts_until_the_file_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        let start = || UsualCount { path: Some(path.clone()), ..UsualCount::default() };
        let mut usual = start();
        assert_eq!(update(&mut usual, &[1], 1, 0).await, (1, 1));
        assert_eq!(update(&mut usual, &[1, 2], 1, 15).await, (1, 1));
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "0\n7:2");
        for _ in 0..2 {
            usual = start();
            assert_eq!(update(&mut usual, &[2], 1, 30).await, (0, 1));
            assert_eq!(update(&mut usual, &[2], 1, 900).await, (0, 1));
        }
        std::fs::remove_file(&path).unwrap();
        assert_eq!(update(&mut usual, &[2], 1, 915).await, (1, 1));
    }

    #[tokio::test]
    async fn a_twin_is_remembered_until_its_file_is_deleted_but_an_overlap_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("counts/a");
        let start = || UsualCount { path: Some(path.clone()), ..UsualCount::default() };
        let mut usual = start();
        check(&mut usual, &[(0, 1, 0), (300, 2, 1), (599, 2, 1), (600, 1, 1)]).await;
        check(&mut usual, &[(700, 2, 1), (1_000, 3, 2), (1_001, 1, 2)]).await;
        usual = start();
        check(&mut usual, &[(0, 1, 2), (90_000, 1, 2)]).await;
        std::fs::remove_file(&path).unwrap();
        check(&mut usual, &[(90_001, 1, 1)]).await;
    }

    #[tokio::test]
    async fn learns_with_a_damaged_or_unwritable_file() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a"), [0xff_u8, 0]).unwrap();
        for name in ["a", "a/b"] {
            let mut usual = UsualCount { path: Some(dir.path().join(name)), ..UsualCount::default() };
            check(&mut usual, &[(0, 2, 0), (300, 2, 2), (301, 1, 2)]).await;
        }
    }
}
