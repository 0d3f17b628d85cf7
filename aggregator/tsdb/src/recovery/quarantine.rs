//! Keeps copies of corrupt files for inspection, up to a size limit. The store only adds files; operators remove them.

use crate::recovery::salvage::salvage;
use quorate_common::disk::Disk;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Subdirectory of the history directory.
pub(crate) const QUARANTINE: &str = "quarantine";
/// Size limit. Applies only to files whose readable data is already stored elsewhere.
const BYTES_MAX: u64 = if cfg!(test) { 1 << 20 } else { 256 << 20 };

/// The quarantine directory.
pub(crate) struct Quarantine {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
}

impl Quarantine {
    /// The quarantine of a history directory.
    pub(crate) fn new(disk: Arc<dyn Disk>, history: &Path) -> Quarantine {
        Quarantine { disk, directory: history.join(QUARANTINE) }
    }

    /// Names and sizes of all quarantined files.
    pub(crate) fn files(&self) -> Vec<(String, u64)> {
        let names = self.disk.list(&self.directory).unwrap_or_default();
        let entry = |name: OsString| {
            let bytes = self.disk.length(&self.directory.join(&name)).unwrap_or_default();
            (name.to_string_lossy().into_owned(), bytes)
        };
        names.into_iter().map(entry).collect()
    }

    /// Stores a copy of a file.
    ///
    /// # Errors
    /// Disk I/O failed, so the original is the only copy.
    pub(crate) fn put(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
        self.disk.write_atomic(&self.directory.join(name), content)
    }

    /// Copies the readable part of an obsolete corrupt file. Returns whether the original may be deleted: false if the
    /// copy failed, true if it succeeded or the quarantine is full.
    pub(crate) fn take(&self, path: &Path) -> bool {
        let file = path.display();
        let salvaged = salvage(&*self.disk, path);
        let held: u64 = self.files().iter().map(|(_, bytes)| bytes).sum();

        if salvaged.content.is_empty() {
            tracing::error!(class = "failure", %file, "corrupt history file is unreadable; left in place");
            return false;
        }

        if held.saturating_add(salvaged.content.len() as u64) > BYTES_MAX {
            tracing::error!(class = "failure", %file, "`quarantine` is full; deleting corrupt history file");
            return true;
        }

        let copied = self.put(path, &salvaged.content);
        match &copied {
            Ok(()) => tracing::warn!(%file, "moved corrupt history file to `quarantine`"),
            Err(error) => {
                tracing::error!(class = "failure", %file, %error, "failed to quarantine a history file");
            }
        }
        copied.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::disk::{Fault, MemoryDisk, Operation};

    #[test]
    fn copies_corrupt_files_until_full() {
        let disk = MemoryDisk::default();
        let quarantine = Quarantine::new(Arc::new(disk.clone()), Path::new("d"));
        let write = |name: &str, bytes: usize| {
            let path = Path::new("d").join(name);
            disk.write_atomic(&path, &vec![1; bytes]).unwrap();
            path
        };
        let small = write("small", 5);
        disk.fail(Fault { operation: Operation::Write, after: 0, error: io::ErrorKind::StorageFull });
        assert!(!quarantine.take(&small), "it is the only one");
        assert!(quarantine.take(&small));
        assert!(!quarantine.take(Path::new("d/absent")));
        assert!(quarantine.take(&write("large", BYTES_MAX as usize)), "there is no room, and it goes");
        assert_eq!(quarantine.files(), [("small".to_owned(), 5)]);
    }
}
