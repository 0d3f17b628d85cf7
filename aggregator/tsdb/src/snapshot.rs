//! A point-in-time view of the store's files, which can be read slowly while the store keeps running.
//!
//! ```text
//!   dictionary, checkpoint, WAL    opened immediately, read up to their length then: a later seal deletes them
//!   blocks, indexes                opened on demand: they are immutable, and only retention deletes them
//! ```
//!
//! It is taken while sealing and WAL writes are paused. Each WAL file starts with ledgers of durable data, all of which
//! is in the snapshot, so a copy never claims more than it contains. A slow reader holds only a few open files. A
//! failure to open a file is reported when it is read, and not retried, because the file may have grown by then.

use crate::block::boundaries;
use crate::block::meta::BlockMeta;
use crate::block::store::BlockStore;
use quorate_common::disk::{Disk, Opened};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A consistent set of the store's files.
#[derive(Default)]
pub struct Snapshot {
    /// The files, dictionary first, so that even a partial copy can identify its series.
    pub files: Vec<SnapshotFile>,
}

/// One file of a snapshot.
pub struct SnapshotFile {
    /// File name, without a directory.
    pub name: String,
    /// Length in bytes. For a sealed file, an estimate until `begin` is called.
    pub bytes: u64,
    source: Source,
}

enum Source {
    Open(Box<dyn Opened>),
    Closed(io::ErrorKind),
    /// Holding the block keeps compaction from deleting it.
    Sealed {
        disk: Arc<dyn Disk>,
        path: PathBuf,
        _block: Arc<BlockMeta>,
    },
}

impl Snapshot {
    /// Opens the `written` files and lists the blocks. Neither may change during the call.
    pub fn take(blocks: &BlockStore, written: &[PathBuf]) -> Snapshot {
        let disk = &blocks.disk;
        let open = |path: &PathBuf| {
            let opened = disk.open(path).and_then(|opened| Ok((opened.bytes()?, Source::Open(opened))));
            let (bytes, source) = opened.unwrap_or_else(|error| (0, Source::Closed(error.kind())));
            SnapshotFile { name: name(path), bytes, source }
        };

        let boundaries =
            Some(blocks.directory.join(boundaries::NAME)).filter(|path| disk.length(path).is_ok());
        let mut files: Vec<SnapshotFile> = written.iter().chain(&boundaries).map(open).collect();
        for volume in blocks.all() {
            let sealed = |path: &Path, bytes| {
                let source =
                    Source::Sealed { disk: disk.clone(), path: path.to_owned(), _block: volume.clone() };
                SnapshotFile { name: name(path), bytes, source }
            };
            // Retention deletes the block before its index, so read the index first.
            files.extend(volume.index.iter().map(|index| sealed(index, volume.index_bytes)));
            files.push(sealed(&volume.path, volume.bytes));
        }
        Snapshot { files }
    }
}

impl SnapshotFile {
    /// Opens the file. Returns false if retention has deleted it.
    ///
    /// # Errors
    /// Disk I/O failed.
    pub fn begin(&mut self) -> io::Result<bool> {
        let (disk, path) = match &self.source {
            Source::Open(_) => return Ok(true),
            Source::Closed(kind) => return Err((*kind).into()),
            Source::Sealed { disk, path, .. } => (disk, path),
        };
        match disk.open(path) {
            Ok(opened) => {
                self.bytes = opened.bytes()?;
                self.source = Source::Open(opened);
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reads a range of the file. Blocks.
    ///
    /// # Errors
    /// Disk I/O failed, or `begin` was not called.
    pub fn read(&self, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        match &self.source {
            Source::Open(opened) => opened.read_part(at, bytes),
            Source::Closed(_) | Source::Sealed { .. } => Err(io::Error::other("the file is not open")),
        }
    }
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
