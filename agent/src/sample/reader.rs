//! Reads kernel files, keeping them open and reusing one buffer across rounds.
//!
//! Opening and closing a file costs more than reading it, and the reused buffer avoids allocation.

use super::error::SampleError;
use crate::sample::HostPaths;
use rustix::fd::OwnedFd;
use rustix::fs::{Mode, OFlags};
use rustix::io::{Errno, pread};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// File size limit. `/proc/stat` is 1 MiB with 4096 CPUs.
const BYTES_MAX: usize = 8 << 20;

/// One file of the kernel.
#[derive(Debug)]
pub(super) struct File {
    path: PathBuf,
    descriptor: Option<OwnedFd>,
    buffer: Vec<u8>,
    is_missing: bool,
}

impl File {
    /// Creates a handle that opens the file on first read.
    pub(crate) fn new(root: &HostPaths, path: &str) -> File {
        File { path: root.join(path), descriptor: None, buffer: Vec::new(), is_missing: false }
    }

    /// Reads the whole file.
    ///
    /// After a failure the next read reopens it, to pick up anything mounted or created since.
    pub(crate) fn read(&mut self) -> Result<(&Path, &[u8]), SampleError> {
        let descriptor = match self.descriptor.take() {
            Some(descriptor) => descriptor,
            None => open(&self.path).map_err(|error| SampleError::read(&self.path, error))?,
        };
        let length = fill(&descriptor, &mut self.buffer).map_err(|error| match error {
            Errno::FBIG => SampleError::Long { path: self.path.clone(), bytes_max: BYTES_MAX },
            error => SampleError::read(&self.path, error),
        })?;
        self.descriptor = Some(descriptor);
        Ok((&self.path, &self.buffer[..length]))
    }

    /// Reads the whole file; `None` if the system lacks it, which is logged once.
    pub(crate) fn read_if_any(&mut self) -> Result<Option<(&Path, &[u8])>, SampleError> {
        let was_missing = self.is_missing;
        match self.read().map(|(_, bytes)| bytes.len()) {
            Ok(length) => {
                self.is_missing = false;
                Ok(Some((&self.path, &self.buffer[..length])))
            }
            Err(SampleError::Read { source, .. }) if is_missing(&source) => {
                self.is_missing = true;
                if !was_missing {
                    tracing::info!(path = %self.path.display(), "not available on this system, skipping");
                }
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// The trimmed first line of a small file; `None` if it cannot be read.
///
/// For device attributes, which are numerous, read infrequently, and often missing or unreadable where they do not
/// apply.
pub(super) fn attribute(path: &Path) -> Option<String> {
    let mut buffer = [0; 4096];
    let descriptor = open(path).ok()?;
    let length = pread(&descriptor, &mut buffer[..], 0).ok()?;
    let line = buffer[..length].split(|b| *b == b'\n').next()?.trim_ascii();
    Some(String::from_utf8_lossy(line).into_owned())
}

/// Reads a whole file of an open directory into `buffer`; `None` if it cannot be read.
pub(super) fn read_in<'a>(directory: &OwnedFd, name: &str, buffer: &'a mut Vec<u8>) -> Option<&'a [u8]> {
    let descriptor =
        rustix::fs::openat(directory, name, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let length = fill(&descriptor, buffer).ok()?;
    Some(&buffer[..length])
}

/// The names in a directory, sorted; none if there is no such directory.
pub(super) fn names(directory: &Path, names_max: usize) -> Result<Vec<OsString>, SampleError> {
    let failed = |error| SampleError::read(directory, error);
    let entries = match std::fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if is_missing(&error) => return Ok(Vec::new()),
        Err(error) => return Err(failed(error)),
    };
    let named = entries.take(names_max).map(|entry| entry.map(|entry| entry.file_name()));
    let mut names = named.collect::<std::io::Result<Vec<OsString>>>().map_err(failed)?;
    names.sort_unstable();
    Ok(names)
}

/// Whether the file is absent, unsupported or disabled, as pressure can be by a kernel parameter.
pub(super) fn is_missing(error: &std::io::Error) -> bool {
    let missing = [Errno::NOENT, Errno::NOTDIR, Errno::NODEV, Errno::OPNOTSUPP];
    error.raw_os_error().is_some_and(|code| missing.iter().any(|errno| errno.raw_os_error() == code))
}

fn open(path: &Path) -> Result<OwnedFd, Errno> {
    rustix::fs::open(path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())
}

/// Reads to the end. The kernel may give less than asked for, so only 0 is the end.
fn fill(descriptor: &OwnedFd, buffer: &mut Vec<u8>) -> Result<usize, Errno> {
    let mut length = 0;
    loop {
        if length == buffer.len() {
            if length >= BYTES_MAX {
                return Err(Errno::FBIG);
            }
            buffer.resize((length * 2).max(4096), 0);
        }
        match pread(descriptor, &mut buffer[length..], length as u64) {
            Ok(0) => return Ok(length),
            Ok(read) => length += read,
            Err(Errno::INTR) => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rereads_current_contents() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x");
        let mut file = File::new(&HostPaths::below(dir.path()), "x");
        let error = file.read().unwrap_err().to_string();
        assert_eq!(error, format!("failed to read `{}`", path.display()));
        for bytes in [0, 1, 4095, 4096, 4097, 100_000, 5] {
            let text = vec![b'x'; bytes];
            std::fs::write(&path, &text).unwrap();
            assert_eq!(file.read().unwrap().1, text, "{bytes}");
        }
    }

    #[test]
    fn rejects_oversized_file() {
        let error = File::new(&HostPaths::below(Path::new("/dev")), "zero").read().unwrap_err().to_string();
        assert_eq!(error, "failed to read `/dev/zero`: more than 8388608 bytes");
    }
}
