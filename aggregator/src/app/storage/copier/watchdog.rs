//! Raises `StateDamaged` while an open database is deleted or replaced, or its copy keeps failing.
//!
//! SQLite goes on writing to a deleted file without an error. No marker file is used, because the disk may be full.

use quorate_common::catalog;
use quorate_common::clock::Clock;
use quorate_common::model::label::Labels;
use quorate_ingest::samples::{InternalBatch, InternalWriter, Value};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

const EVERY: Duration = Duration::from_secs(15);
/// A failed copy is retried every minute.
const FAILURES_MAX: u32 = 10;

/// Writes the series of one database until it is cancelled.
pub(super) async fn run(
    source: &'static str,
    file: PathBuf,
    failures: Arc<AtomicU32>,
    writer: InternalWriter,
    clock: Arc<dyn Clock>,
) {
    let Ok(open) = tokio::task::spawn_blocking(move || Arc::new(OpenDatabase::new(&file))).await else {
        return std::future::pending().await;
    };
    loop {
        let open = open.clone();
        let failures = failures.load(Relaxed);
        let fault = tokio::task::spawn_blocking(move || open.fault(failures)).await.unwrap_or_default();
        let value = |labels| Value { metric: catalog::STATE_FILE_DAMAGED.name.into(), labels, value: 1.0 };
        let values = fault.into_iter().map(value).collect();
        writer.keep(InternalBatch { source: source.into(), at: clock.now().wall, values });
        tokio::time::sleep(EVERY).await;
    }
}

struct OpenDatabase {
    name: String,
    /// The database and its WAL. They stay open, so no other file can get their inodes.
    inodes: Vec<(u64, PathBuf)>,
}

impl OpenDatabase {
    fn new(file: &Path) -> OpenDatabase {
        let paths = [file.to_owned(), file.with_extension("db-wal")].into_iter();
        let inodes = paths.filter_map(|path| Some((path.metadata().ok()?.ino(), path))).collect();
        OpenDatabase { name: file.file_name().unwrap_or_default().to_string_lossy().into_owned(), inodes }
    }

    fn fault(&self, failures: u32) -> Option<Labels> {
        let is_deleted = self.inodes.iter().any(|(inode, path)| {
            path.metadata()
                .map_or_else(|error| error.kind() == ErrorKind::NotFound, |now| now.ino() != *inode)
        });
        let cause = if is_deleted { "deleted" } else { (failures > FAILURES_MAX).then_some("not_copied")? };
        Labels::new([("cause", cause), ("file", self.name.as_str())]).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn reports_a_failing_copy_and_a_deleted_or_replaced_file() {
        let names = ["alerts.db", "alerts.db-wal"];
        for name in names {
            let dir = tempfile::tempdir().unwrap();
            let _held = names.map(|name| fs::File::create(dir.path().join(name)).unwrap());
            let open = OpenDatabase::new(&dir.path().join("alerts.db"));
            fs::write(dir.path().join(name), "written in place").unwrap();
            assert!(open.fault(FAILURES_MAX).is_none());
            assert_eq!(open.fault(FAILURES_MAX + 1).unwrap().get("cause"), Some("not_copied"));
            fs::remove_file(dir.path().join(name)).unwrap();
            assert_eq!(open.fault(0).unwrap().get("file"), Some("alerts.db"));
            fs::write(dir.path().join(name), "").unwrap();
            assert_eq!(open.fault(0).unwrap().get("cause"), Some("deleted"));
        }
    }
}
