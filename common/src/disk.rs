//! The disk behind a trait, so that tests can simulate a full disk, I/O errors and power cuts.
//!
//! All calls block, so never make them on a thread that serves the network.

mod memory;

pub use memory::{Fault, MemoryDisk, Operation};

use crate::atomic_file;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// Access to files that only this program uses. New files have mode 0600.
///
/// "Durable" means that the change survives a power cut after the call returns.
pub trait Disk: Send + Sync + 'static {
    /// The whole file. Fails with `FileTooLarge` above `bytes_max`.
    fn read(&self, path: &Path, bytes_max: u64) -> io::Result<Vec<u8>>;

    /// A part of the file. Fails with `UnexpectedEof` if the file ends before it does.
    fn read_part(&self, path: &Path, at: u64, bytes: usize) -> io::Result<Vec<u8>>;

    /// Opens the file. It stays readable even if it is deleted.
    fn open(&self, path: &Path) -> io::Result<Box<dyn Opened>>;

    /// The file's length in bytes.
    fn length(&self, path: &Path) -> io::Result<u64>;

    /// Free space available in a directory, in bytes.
    fn free(&self, directory: &Path) -> io::Result<u64>;

    /// Replaces the file atomically: a power cut leaves either the old or the new content. Durable.
    fn write_atomic(&self, path: &Path, content: &[u8]) -> io::Result<()>;

    /// Replaces the start of an existing file in place, which needs no free space except on a copy-on-write
    /// filesystem. Durable, but a power cut during the call may leave a mix of old and new content.
    fn overwrite(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut all = self.read(path, u64::MAX)?;
        all.splice(..content.len().min(all.len()), content.iter().copied());
        self.write_atomic(path, &all)
    }

    /// Creates the file; fails with `AlreadyExists` if it exists. Durable.
    fn create_exclusive(&self, path: &Path, content: &[u8]) -> io::Result<()>;

    /// Appends, creating the file if needed. Durable only after [`Disk::sync`].
    ///
    /// A failed call may have written part of the content.
    fn append(&self, path: &Path, content: &[u8]) -> io::Result<()>;

    /// Makes all appended data durable. After a failure the file's state is unknown: the kernel may have dropped
    /// unwritten pages, and a second call would succeed.
    fn sync(&self, path: &Path) -> io::Result<()>;

    /// Like [`Disk::sync`], for a file that has been synced before. It skips the directory, which saves a device flush,
    /// so it does not make earlier removals durable.
    fn sync_data(&self, path: &Path) -> io::Result<()> {
        self.sync(path)
    }

    /// Truncates the file to `bytes`, which must not exceed its length. Durable.
    fn shorten(&self, path: &Path, bytes: u64) -> io::Result<()>;

    /// The sorted file names in a directory, excluding temporary files of [`Disk::write_atomic`].
    fn list(&self, directory: &Path) -> io::Result<Vec<OsString>>;

    /// Deletes the file. It may reappear after a power cut, unless a durable call in the same directory follows.
    fn remove(&self, path: &Path) -> io::Result<()>;
}

/// A file that is open for reading.
pub trait Opened: Send + Sync + 'static {
    /// Its current length.
    fn bytes(&self) -> io::Result<u64>;

    /// A part of it. Fails with `UnexpectedEof` if the file ends before it does.
    fn read_part(&self, at: u64, bytes: usize) -> io::Result<Vec<u8>>;

    /// Reads a part only if it is entirely cached in memory. Never waits for a device.
    fn read_cached(&self, _at: u64, _bytes: usize) -> Option<Vec<u8>> {
        None
    }
}

impl Opened for File {
    #[cfg(target_os = "linux")]
    fn read_cached(&self, at: u64, bytes: usize) -> Option<Vec<u8>> {
        use rustix::io::{ReadWriteFlags, preadv2};
        let mut content = vec![0; bytes];
        let read =
            preadv2(self, &mut [io::IoSliceMut::new(&mut content)], at, ReadWriteFlags::NOWAIT).ok()?;
        (read == bytes).then_some(content)
    }

    fn bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_part(&self, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut content = vec![0; bytes];
        self.read_exact_at(&mut content, at)?;
        Ok(content)
    }
}

/// The real filesystem.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemDisk;

impl Disk for SystemDisk {
    fn read(&self, path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
        let file = File::open(path)?;
        // One extra byte detects the end without reallocating.
        let bytes = usize::try_from(file.metadata()?.len().min(bytes_max)).unwrap_or_default();
        let mut content = Vec::with_capacity(bytes + 1);
        file.take(bytes_max.saturating_add(1)).read_to_end(&mut content)?;
        fits(&content, bytes_max).map(|()| content)
    }

    fn read_part(&self, path: &Path, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        Opened::read_part(&File::open(path)?, at, bytes)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Opened>> {
        Ok(Box::new(File::open(path)?))
    }

    fn length(&self, path: &Path) -> io::Result<u64> {
        Ok(fs::metadata(path)?.len())
    }

    fn free(&self, directory: &Path) -> io::Result<u64> {
        let all = rustix::fs::statvfs(directory)?;
        Ok(all.f_bavail.saturating_mul(all.f_frsize))
    }

    fn write_atomic(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        atomic_file::replace(path, content, atomic_file::PRIVATE)
    }

    fn overwrite(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let file = OpenOptions::new().write(true).open(path)?;
        file.write_all_at(content, 0)?;
        file.sync_data()
    }

    fn create_exclusive(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        atomic_file::create(path, content, atomic_file::PRIVATE)
    }

    fn append(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        OpenOptions::new().append(true).create(true).mode(0o600).open(path)?.write_all(content)
    }

    fn sync(&self, path: &Path) -> io::Result<()> {
        self.sync_data(path)?;
        atomic_file::sync_directory_of(path)
    }

    fn sync_data(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_data()
    }

    fn shorten(&self, path: &Path, bytes: u64) -> io::Result<()> {
        let file = OpenOptions::new().write(true).open(path)?;
        file.set_len(bytes)?;
        file.sync_all()
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<OsString>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let name = entry.file_name();
            if entry.file_type()?.is_file()
                && !name.as_encoded_bytes().ends_with(atomic_file::UNFINISHED.as_bytes())
            {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }
}

fn fits(content: &[u8], bytes_max: u64) -> io::Result<()> {
    let long = content.len() as u64 > bytes_max;
    if long { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
