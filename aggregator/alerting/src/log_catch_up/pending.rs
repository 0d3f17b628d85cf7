//! Stores the time from which each rule has yet to replay, so that a restart loses no page.
//!
//! An outdated time only repeats a query, because earlier alerts are known.

use quorate_common::disk::Disk;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const FILE: &str = "late-lines.json";
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Milliseconds by rule ID.
pub(super) type Starts = BTreeMap<String, i64>;

pub(super) struct PendingFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    pub starts: Starts,
    is_failing: bool,
}

impl PendingFile {
    pub(super) fn open(disk: Arc<dyn Disk>, directory: &Path) -> PendingFile {
        let path = directory.join(FILE);
        let parse = |content: Vec<u8>| serde_json::from_slice::<Starts>(&content).map_err(io::Error::other);
        let starts = disk.read(&path, FILE_BYTES_MAX).and_then(parse).unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(class = "failure", file = FILE, %error, "failed to read the times of late log lines");
            }
            Starts::new()
        });
        PendingFile { disk, path, starts, is_failing: false }
    }

    /// Whether a restart would replay all of `starts`.
    pub(super) fn covers(&self, starts: &Starts) -> bool {
        starts
            .iter()
            .all(|(rule, start_ms)| self.starts.get(rule).is_some_and(|stored_ms| stored_ms <= start_ms))
    }

    pub(super) fn write(&mut self, starts: Starts) {
        if starts == self.starts {
            return;
        }
        let content = serde_json::to_vec(&starts).map_err(io::Error::other);
        let written = content.and_then(|content| self.disk.write_atomic(&self.path, &content));
        let was_failing = std::mem::replace(&mut self.is_failing, written.is_err());
        match written {
            Ok(()) => self.starts = starts,
            Err(_) if was_failing => {}
            Err(error) => {
                tracing::warn!(class = "failure", file = FILE, %error, "failed to store the times of late log lines");
            }
        }
    }
}
