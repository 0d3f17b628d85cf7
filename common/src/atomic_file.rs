//! Atomic, durable writes of small files.
//!
//! ```text
//!   replace:  write tmp → fsync tmp → rename over → fsync directory
//!   create:   O_EXCL → write → fsync → fsync directory
//! ```
//!
//! A file that must be replaceable on a full disk has a one-block reserve file beside it, which is overwritten in place
//! and then renamed.
//!
//! These calls block on fsync, so they suit start-up and enrolment, not the hot path.

use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io::{ErrorKind, Result, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Readable by its owner only.
pub const PRIVATE: u32 = 0o600;
/// Suffix of a temporary file that is being written.
pub(crate) const UNFINISHED: &str = ".tmp";
/// Suffix of a reserve file.
const RESERVE: &str = ".reserve";
/// The block size of most filesystems. Replacing a file frees as much, which leaves room for the next reserve.
const RESERVE_BYTES: usize = 4096;
/// World-readable.
pub const PUBLIC: u32 = 0o644;

/// Creates a new file. Fails, without changing it, if the file exists.
pub fn create(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    write(path, bytes, mode)?;
    sync_directory_of(path)
}

/// Writes or replaces a file atomically, using its reserve if the disk is full.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    let temporary = beside(path, UNFINISHED);

    // Remove a leftover from a crash, so that the new file gets the requested mode.
    match std::fs::remove_file(&temporary) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }

    match write(&temporary, bytes, mode) {
        Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
            // Remove any partial write.
            std::fs::remove_file(&temporary).ok();
            let reserve = beside(path, RESERVE);
            // Without a reserve, report the original disk-full error.
            write_over(&reserve, bytes, mode).map_err(|_| error)?;
            rename(&reserve, path)
        }
        written => written.and_then(|()| rename(&temporary, path)),
    }
}

/// Creates a file's reserve if it is missing, so that [`replace`] can write up to 4 KiB on a full disk.
pub fn reserve(path: &Path) -> Result<()> {
    let reserve = beside(path, RESERVE);
    if reserve.try_exists()? { Ok(()) } else { replace(&reserve, &[0; RESERVE_BYTES], PRIVATE) }
}

/// Durably renames a file within its directory.
pub fn rename(from: &Path, to: &Path) -> Result<()> {
    std::fs::rename(from, to)?;
    sync_directory_of(to)
}

/// Atomically and durably swaps two files or directories in the same directory.
#[cfg(target_os = "linux")]
pub fn exchange(one: &Path, other: &Path) -> Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?;
    sync_directory_of(one)
}

/// Unsupported: other systems have no atomic swap.
#[cfg(not(target_os = "linux"))]
pub fn exchange(_: &Path, _: &Path) -> Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}

/// Creates a directory and its parents, accessible only to the owner.
pub fn create_directory(path: &Path) -> Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync_directory_of(path)
}

fn write(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Overwrites a file in place, reusing its blocks.
fn write_over(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    let mut file = OpenOptions::new().write(true).open(path)?;
    file.set_permissions(Permissions::from_mode(mode))?;
    file.write_all(bytes)?;
    file.set_len(bytes.len() as u64)?;
    file.sync_all()
}

pub(crate) fn beside(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    PathBuf::from(name)
}

pub(crate) fn sync_directory_of(path: &Path) -> Result<()> {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => File::open(parent)?.sync_all(),
        _ => File::open(".")?.sync_all(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn create_does_not_overwrite() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        create(&path, b"one", PRIVATE).unwrap();
        let error = create(&path, b"two", PRIVATE).unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::AlreadyExists);
        assert_eq!(std::fs::read(&path).unwrap(), b"one");
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn exchange_swaps_directories() {
        let dir = tempfile::tempdir().unwrap();
        let (one, other) = (dir.path().join("one"), dir.path().join("other"));
        for path in [&one, &other] {
            create_directory(path).unwrap();
            create(&path.join("name"), path.file_name().unwrap().as_encoded_bytes(), PRIVATE).unwrap();
        }
        exchange(&one, &other).unwrap();
        assert_eq!(std::fs::read(one.join("name")).unwrap(), b"other");
        assert_eq!(std::fs::read(other.join("name")).unwrap(), b"one");
        let error = exchange(&one, &dir.path().join("absent")).unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
    }

    #[test]
    fn reserve_replaces_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        replace(&path, b"old", PRIVATE).unwrap();
        let kept = beside(&path, RESERVE);
        for _ in 0..2 {
            reserve(&path).unwrap();
            assert_eq!(std::fs::metadata(&kept).unwrap().len(), RESERVE_BYTES as u64);
        }
        // As `replace` does when there is no room.
        write_over(&kept, b"new", PUBLIC).unwrap();
        rename(&kept, &path).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"new");
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o644);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn replace_recovers_from_crash_leftover() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/state/ca.crt");
        create_directory(path.parent().unwrap()).unwrap();
        std::fs::write(beside(&path, UNFINISHED), b"half").unwrap();
        replace(&path, b"one", PUBLIC).unwrap();
        replace(&path, b"two", PRIVATE).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"two");
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(std::fs::read_dir(path.parent().unwrap()).unwrap().count(), 1);
    }
}
