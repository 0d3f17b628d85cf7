//! The most processes that a check has counted for five minutes. One scan cannot tell a worker from its twin.
//!
//! A file keeps the number across restarts, and deleting the file resets it. A failing disk never fails the check.

use quorate_common::atomic_file;
use quorate_common::model::time::BootTime;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::JoinHandle;

/// Longer than old and new workers overlap in a deployment.
const LEARN_AFTER: Duration = Duration::from_secs(300);
const DISK_WAIT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct UsualCount {
    pub path: Option<PathBuf>,
    count: u32,
    /// At index `n`: since when there have been more than `n` processes.
    since: Vec<BootTime>,
    is_saved: bool,
    has_warned: bool,
    /// It can outlive a run, so that a hung disk holds only one thread.
    merging: Option<JoinHandle<io::Result<Option<u32>>>>,
}

impl UsualCount {
    /// Takes the count of a scan, and returns the usual one.
    pub(super) async fn update(&mut self, found: u32, now: BootTime) -> u32 {
        self.since.resize(found as usize, now);
        let steady = self.since.partition_point(|it| now.since(*it) >= LEARN_AFTER) as u32;
        self.count = self.count.max(steady);
        let (count, is_saved) = (self.count, self.is_saved);
        let Some(path) = self.path.clone() else { return count };
        let start = move || tokio::task::spawn_blocking(move || merge(&path, count, is_saved));
        let merging = self.merging.get_or_insert_with(start);
        let Ok(merged) = tokio::time::timeout(DISK_WAIT, merging).await else { return count };
        self.merging = None;
        match merged.unwrap_or_else(|error| Err(io::Error::other(error))) {
            Ok(Some(saved)) => (self.count, self.is_saved) = (count.max(saved), true),
            Ok(None) if is_saved => (self.count, self.is_saved) = (steady, false),
            Err(error) if !self.has_warned => {
                self.has_warned = true;
                tracing::warn!(class = "failure", path = ?self.path, %error, "failed to save a process count");
            }
            _ => {}
        }
        self.count
    }
}

/// Raises the file's number to `count`, and returns it. `None` if the file was deleted, or is not needed yet.
fn merge(path: &Path, count: u32, is_saved: bool) -> io::Result<Option<u32>> {
    let saved: u32 = match std::fs::read(path) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).trim().parse().unwrap_or(0),
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        Err(_) if is_saved || count == 0 => return Ok(None),
        Err(_) => 0,
    };
    if count > saved {
        path.parent().map_or(Ok(()), atomic_file::create_directory)?;
        atomic_file::replace(path, count.to_string().as_bytes(), atomic_file::PRIVATE)?;
    }
    Ok(Some(count.max(saved)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each scan is a second, a count and the expected usual count.
    async fn check(usual: &mut UsualCount, scans: &[(u64, u32, u32)]) {
        for &(at_s, found, expect) in scans {
            let now = BootTime(at_s * 1_000_000_000);
            let mut count = usual.update(found, now).await;
            while usual.merging.is_some() {
                count = usual.update(found, now).await;
            }
            assert_eq!(count, expect, "{at_s}");
        }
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
