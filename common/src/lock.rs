//! An exclusive lock on a state directory. A second process gets an error that names the holder.
//!
//! The kernel releases the lock when its holder exits for any reason, so there is nothing to clean up. Locking works on
//! a full or read-only disk, though the holder's PID may then go unrecorded.

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Holds the lock until dropped.
#[derive(Debug)]
pub struct StateLock {
    _file: File,
}

/// Why the directory could not be locked.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process holds it.
    #[error("`{}` is in use by process {holder}", dir.display())]
    Held {
        /// The directory.
        dir: PathBuf,
        /// The holder's PID, from the lock file.
        holder: String,
    },
    /// The lock file cannot be used.
    #[error("failed to lock `{}`", .0.display())]
    File(PathBuf, #[source] std::io::Error),
}

impl StateLock {
    /// Locks the directory, or reports which process holds it.
    pub fn take(dir: &Path) -> Result<StateLock, LockError> {
        let path = dir.join("lock");
        let failed = |error| LockError::File(path.clone(), error);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false).mode(0o600);

        let mut file = match options.open(&path) {
            Err(error) if error.kind() == ErrorKind::ReadOnlyFilesystem => File::open(&path),
            opened => opened,
        }
        .map_err(failed)?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(Errno::WOULDBLOCK) => {
                let mut holder = String::new();
                file.take(20).read_to_string(&mut holder).map_err(failed)?;
                return Err(LockError::Held { dir: dir.to_owned(), holder: holder.trim().to_owned() });
            }
            Err(error) => return Err(failed(error.into())),
        }

        // Overwrite in place, which needs no new block.
        let holder = format!("{}\n", std::process::id());
        file.write_all(holder.as_bytes()).and_then(|()| file.set_len(holder.len() as u64)).ok();
        Ok(StateLock { _file: file })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_exclusive_and_released_on_drop() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("lock"), "an earlier holder\n").unwrap();
        let first = StateLock::take(dir.path()).unwrap();
        let error = StateLock::take(dir.path()).unwrap_err().to_string();
        assert_eq!(error, format!("`{}` is in use by process {}", dir.path().display(), std::process::id()));
        drop(first);
        StateLock::take(dir.path()).unwrap();
    }

    #[test]
    fn error_names_missing_directory() {
        let error = StateLock::take(Path::new("/nowhere/at/all")).unwrap_err().to_string();
        assert_eq!(error, "failed to lock `/nowhere/at/all/lock`");
    }
}
