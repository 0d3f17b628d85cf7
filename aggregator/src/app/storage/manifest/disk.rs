//! Keeps the manifest in step with the stores' writes.

use super::{Manifest, ends_in_zeros, is_journal};
use quorate_common::disk::{Disk, Opened, SystemDisk};
use std::ffi::OsString;
use std::io;
use std::path::Path;

impl Manifest {
    /// The name of a data file. A copy in quarantine is none.
    fn name_of<'a>(&self, path: &'a Path) -> Option<&'a str> {
        path.file_name()?.to_str().filter(|name| self.path(name).as_deref() == Some(path))
    }

    /// Records a durable length. After a failure the entry claims less, which is safe.
    fn raise(&self, path: &Path, bytes: u64) {
        let Some(name) = self.name_of(path) else { return };
        // A power cut can leave zeros that never were data.
        let bytes = if ends_in_zeros(path, bytes) { 0 } else { bytes };
        if self.get(name) < Some(bytes) {
            self.set(name, bytes).ok();
        }
    }

    fn prepare_to_shrink(&self, path: &Path, bytes: u64) {
        if let Some(name) = self.name_of(path) {
            self.lower(name, bytes);
        }
    }
}

impl Disk for Manifest {
    fn read(&self, path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
        SystemDisk.read(path, bytes_max)
    }

    fn read_part(&self, path: &Path, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        SystemDisk.read_part(path, at, bytes)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Opened>> {
        SystemDisk.open(path)
    }

    fn length(&self, path: &Path) -> io::Result<u64> {
        SystemDisk.length(path)
    }

    fn free(&self, directory: &Path) -> io::Result<u64> {
        SystemDisk.free(directory)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<OsString>> {
        SystemDisk.list(directory)
    }

    fn overwrite(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        SystemDisk.overwrite(path, content)
    }

    fn create_exclusive(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        SystemDisk.create_exclusive(path, content).map(|()| self.raise(path, content.len() as u64))
    }

    fn write_atomic(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.prepare_to_shrink(path, 0);
        SystemDisk.write_atomic(path, content).map(|()| self.raise(path, content.len() as u64))
    }

    fn append(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        if let Some(name) = self.name_of(path).filter(|name| is_journal(name) && self.is_lost(name, true)) {
            self.report(name, &[name]);
            // A record's checksum includes its offset, so the writer has to start a new file.
            return Err(io::Error::new(io::ErrorKind::NotFound, "the file is missing or incomplete"));
        }
        SystemDisk.append(path, content)
    }

    fn sync(&self, path: &Path) -> io::Result<()> {
        let bytes = SystemDisk.length(path)?;
        SystemDisk.sync(path).map(|()| self.raise(path, bytes))
    }

    fn sync_data(&self, path: &Path) -> io::Result<()> {
        let bytes = SystemDisk.length(path)?;
        SystemDisk.sync_data(path).map(|()| self.raise(path, bytes))
    }

    fn shorten(&self, path: &Path, bytes: u64) -> io::Result<()> {
        self.prepare_to_shrink(path, bytes);
        SystemDisk.shorten(path, bytes)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.prepare_to_shrink(path, 0);
        let removed = SystemDisk.remove(path);
        if let Some(name) = self.name_of(path)
            && !path.is_file()
        {
            self.forget(name);
        }
        removed
    }
}
