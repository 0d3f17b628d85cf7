//! A consistent set of the store's files, which can be read slowly while the store keeps running.
//!
//! The checkpoint and the WAL files are opened at once, because sealing replaces them. Blocks are opened on demand;
//! retention does not delete one that a backup still needs.

use crate::block::Block;
use crate::layout::CHECKPOINT;
use crate::shared::Shared;
use quorate_common::disk::{Disk, Opened};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// One file of a backup.
pub struct BackupFile {
    /// File name, without a directory.
    pub name: String,
    /// Length in bytes.
    pub bytes: u64,
    source: Source,
}

enum Source {
    Open(Box<dyn Opened>),
    Block { disk: Arc<dyn Disk>, path: PathBuf, _pinned: Arc<Block> },
}

impl BackupFile {
    /// Reads a range of the file. Blocks.
    pub fn read(&self, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        match &self.source {
            Source::Open(file) => file.read_part(at, bytes),
            Source::Block { disk, path, .. } => disk.read_part(path, at, bytes),
        }
    }
}

pub(crate) fn files(shared: &Shared) -> io::Result<Vec<BackupFile>> {
    let _files = shared.lock_files();
    let (blocks, wal, resets) = {
        let state = shared.state();
        if let Some(failure) = &state.open_failure {
            return Err(io::Error::other(failure.clone()));
        }
        (state.blocks.clone(), state.wal.clone(), state.resets.clone())
    };

    let open = |path: &Path, bytes: Option<u64>| {
        let file = shared.disk.open(path)?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(BackupFile { name, bytes: bytes.map_or_else(|| file.bytes(), Ok)?, source: Source::Open(file) })
    };
    let checkpoint: io::Result<BackupFile> = open(&shared.directory.join(CHECKPOINT), None);
    let checkpoint = Some(checkpoint)
        .filter(|opened| !matches!(opened, Err(error) if error.kind() == io::ErrorKind::NotFound));
    let wal = wal.values().filter(|file| file.bytes > 0).map(|file| open(&file.path, Some(file.bytes)));

    let blocks = blocks.iter().map(|block| {
        let name = block.name.file_name();
        let source = Source::Block {
            disk: shared.disk.clone(),
            path: shared.directory.join(&name),
            _pinned: block.clone(),
        };
        Ok(BackupFile { name, bytes: block.bytes, source })
    });

    // A deleted one must not cost the backup its lines.
    let resets = resets
        .iter()
        .map(|reset| open(&shared.directory.join(reset.file_name()), None))
        .filter(Result::is_ok);
    checkpoint.into_iter().chain(resets).chain(wal).chain(blocks).collect()
}
