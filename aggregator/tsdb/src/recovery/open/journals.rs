//! Reads, syncs and replays the dictionary, the checkpoints and the WAL at startup.

use super::{StoreError, failed};
use crate::recovery::replay::Replay;
use crate::recovery::replay::shard::Share;
use crate::recovery::salvage::{Salvaged, salvage};
use crate::series::dictionary::interner::Pool;
use crate::wal::buffer::FileNumber;
use crate::window::Span;
use quorate_common::disk::Disk;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

/// Maximum replay shards. Each reads every record header, so more would not help on a large machine.
const PARTS_MAX: usize = 8;
/// Smaller files are replayed by one thread.
const ALONE_BYTES_MAX: usize = 1 << 20;

/// A journal to replay.
pub(crate) struct File {
    pub name: String,
    pub path: PathBuf,
    pub salt: u64,
    /// Its window and number, if its frames are wanted.
    pub place: Option<(Span, FileNumber)>,
}

/// Replays the dictionary. The second copy is read only if the first is damaged or differs in length.
pub(crate) fn read_names(
    disk: &dyn Disk,
    [first, second]: &[Vec<File>; 2],
    pool: &Arc<Pool>,
) -> Result<Replay, StoreError> {
    let mut replay = Replay::new(Share::ALL, pool.clone());
    first.iter().try_for_each(|file| read(disk, file, std::slice::from_mut(&mut replay)))?;
    let is_whole = replay.report.damaged.is_empty() && replay.report.torn_bytes == 0;
    if is_whole && length(disk, first) == length(disk, second) {
        // The first copy is synced, so this sync may fail.
        for file in second {
            drop(disk.sync(&file.path));
        }
    } else {
        second.iter().try_for_each(|file| read(disk, file, std::slice::from_mut(&mut replay)))?;
    }
    Ok(replay)
}

/// Replays the other journals in shards.
pub(crate) fn read_logs(
    disk: &dyn Disk,
    files: &[File],
    pool: &Arc<Pool>,
) -> Result<Vec<Replay>, StoreError> {
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get());
    let mut parts: Vec<Replay> =
        Share::split(cores.min(PARTS_MAX)).map(|share| Replay::new(share, pool.clone())).collect();
    files.iter().try_for_each(|file| read(disk, file, &mut parts))?;
    Ok(parts)
}

/// Reads a file once and passes it to every shard.
fn read(disk: &dyn Disk, file: &File, parts: &mut [Replay]) -> Result<(), StoreError> {
    let read = salvage(disk, &file.path);
    keep(disk, &file.path, &read)?;

    if read.missing > 0
        && let Some(part) = parts.first_mut()
    {
        part.report.damaged.push((file.name.clone(), read.missing));
        if read.content.is_empty() {
            part.unread.insert(file.path.clone());
        }
    }

    let content = Arc::new(read.content);
    let take = |part: &mut Replay| part.read(&file.name, &content, file.salt, file.place);
    if content.len() < ALONE_BYTES_MAX {
        parts.iter_mut().for_each(take);
    } else {
        thread::scope(|scope| {
            for part in parts.iter_mut() {
                scope.spawn(move || take(part));
            }
        });
    }
    Ok(())
}

fn length(disk: &dyn Disk, files: &[File]) -> u64 {
    files.iter().map(|file| disk.length(&file.path).unwrap_or_default()).sum()
}

/// Syncs a file, or rewrites it if that fails, because agents discard acknowledged frames. A partly unreadable file is
/// not rewritten, since a later read may recover more.
pub(crate) fn keep(disk: &dyn Disk, path: &Path, read: &Salvaged) -> Result<(), StoreError> {
    match disk.sync(path) {
        Err(_) if read.is_whole => disk.write_atomic(path, &read.content),
        _ => Ok(()),
    }
    .map_err(|error| failed("sync", path, error))
}
