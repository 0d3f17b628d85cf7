//! The disk reserve: a file that is deleted when the disk fills, so that the writes needed to free space can proceed:
//! sealing, ledger checkpoints and dictionary rewrites.
//!
//! ```text
//!   missing ──room for two──→ held ──the disk is full──→ spent
//!                              ↑                           │  only writes that free space are allowed,
//!                              └───────room for two────────┘  until there is room for one
//! ```

use quorate_common::disk::Disk;
use quorate_common::rng::Rng;
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The name of the reserve file.
pub const NAME: &str = "reserve";
/// Write size when filling the file.
const PART_BYTES: usize = 1 << 20;

/// The state of the disk reserve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReserveState {
    /// Not yet created, for lack of space.
    Missing,
    /// Present on disk.
    Held,
    /// Released because the disk filled up.
    Spent,
}

/// The reserve file and its state.
pub(crate) struct Reserve {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    size: u64,
    state: AtomicU8,
    /// Serializes creation and release.
    turn: Mutex<()>,
}

impl Reserve {
    /// Adopts a directory's existing reserve, or creates one if there is space.
    pub(crate) fn new(disk: Arc<dyn Disk>, directory: &Path, size: u64, rng: &mut dyn Rng) -> Reserve {
        let path = directory.join(NAME);
        let turn = Mutex::default();
        let reserve = Reserve { disk, path, size, state: AtomicU8::new(code(ReserveState::Missing)), turn };
        if reserve.disk.length(&reserve.path).is_ok_and(|bytes| bytes == size) {
            reserve.put(ReserveState::Held);
        } else {
            // A file of the wrong size may be left from an interrupted write.
            reserve.disk.remove(&reserve.path).ok();
            reserve.take(rng);
        }
        reserve
    }

    /// The current state.
    pub(crate) fn state(&self) -> ReserveState {
        match self.state.load(Ordering::Relaxed) {
            1 => ReserveState::Held,
            2 => ReserveState::Spent,
            _ => ReserveState::Missing,
        }
    }

    /// Its disk usage.
    pub(crate) fn bytes(&self) -> u64 {
        if self.state() == ReserveState::Held { self.size } else { 0 }
    }

    /// Releases the reserve, if held.
    pub(crate) fn give_back(&self) {
        let _turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        if self.state() != ReserveState::Held {
            return;
        }
        match self.disk.remove(&self.path) {
            Ok(()) => {
                self.put(ReserveState::Spent);
                tracing::error!(class = "failure", "the disk is full; released the reserved space");
            }
            Err(error) => tracing::error!(class = "failure", %error, "failed to release the reserve"),
        }
    }

    /// Creates the reserve if it is absent and twice its size is free.
    pub(crate) fn take(&self, rng: &mut dyn Rng) {
        let _turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        if self.state() == ReserveState::Held || !self.has_room(2) {
            return;
        }

        match self.fill(rng) {
            Ok(()) => {
                if self.state() == ReserveState::Spent {
                    tracing::info!("disk space is available again; restored the reserve");
                }
                self.put(ReserveState::Held);
            }
            Err(_) => drop(self.disk.remove(&self.path)),
        }
    }

    /// Whether writes that free no space are allowed.
    pub(crate) fn lets_write(&self) -> bool {
        self.state() != ReserveState::Spent || self.has_room(1)
    }

    fn has_room(&self, times: u64) -> bool {
        let directory = self.path.parent().unwrap_or(&self.path);
        self.disk.free(directory).is_ok_and(|bytes| bytes >= self.size.saturating_mul(times))
    }

    /// Writes random bytes, so that the file system allocates real blocks.
    fn fill(&self, rng: &mut dyn Rng) -> io::Result<()> {
        let mut left = usize::try_from(self.size).unwrap_or(usize::MAX);
        let mut part = vec![0; left.min(PART_BYTES)];
        rng.fill(&mut part);
        while left > 0 {
            let part = part.get(..left.min(PART_BYTES)).unwrap_or_default();
            self.disk.append(&self.path, part)?;
            left -= part.len();
        }
        self.disk.sync(&self.path)
    }

    fn put(&self, state: ReserveState) {
        self.state.store(code(state), Ordering::Relaxed);
    }
}

const fn code(state: ReserveState) -> u8 {
    match state {
        ReserveState::Missing => 0,
        ReserveState::Held => 1,
        ReserveState::Spent => 2,
    }
}

/// Whether an error was caused by a full disk or an exceeded quota.
pub(crate) fn is_full(error: &(dyn Error + 'static)) -> bool {
    let is_here = error.downcast_ref::<io::Error>().is_some_and(|error| {
        matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    });
    is_here || error.source().is_some_and(is_full)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::SealError;
    use quorate_common::disk::{Fault, MemoryDisk, Operation};
    use quorate_common::rng::SeededRng;

    const SIZE: u64 = 3 << 19;

    fn reserve(disk: &MemoryDisk) -> Reserve {
        Reserve::new(Arc::new(disk.clone()), Path::new("d"), SIZE, &mut SeededRng::new(1))
    }

    fn length(disk: &MemoryDisk) -> u64 {
        disk.length(Path::new("d/reserve")).unwrap_or_default()
    }

    #[test]
    fn is_created_released_and_recreated() {
        let disk = MemoryDisk::default();
        let held = reserve(&disk);
        assert_eq!((held.state(), held.bytes(), length(&disk)), (ReserveState::Held, SIZE, SIZE));
        disk.cut_power(&mut SeededRng::new(1));
        assert_eq!((reserve(&disk).state(), length(&disk)), (ReserveState::Held, SIZE));
        disk.limit(Some(SIZE));
        held.give_back();
        held.give_back();
        assert_eq!((held.state(), held.bytes(), length(&disk)), (ReserveState::Spent, 0, 0));
        assert!(held.lets_write(), "there is room for one");
        disk.append(Path::new("d/x"), &[1]).unwrap();
        assert!(!held.lets_write());
        held.take(&mut SeededRng::new(1));
        assert_eq!((held.state(), length(&disk)), (ReserveState::Spent, 0));
        disk.limit(Some(2 * SIZE + 1));
        held.take(&mut SeededRng::new(1));
        assert_eq!((held.state(), length(&disk)), (ReserveState::Held, SIZE));
    }

    #[test]
    fn missing_reserve_does_not_block_writes() {
        let disk = MemoryDisk::default();
        disk.limit(Some(2 * SIZE - 1));
        let missing = reserve(&disk);
        assert_eq!((missing.state(), missing.lets_write(), length(&disk)), (ReserveState::Missing, true, 0));
        disk.limit(None);
        for (operation, after) in [(Operation::Write, 1), (Operation::Sync, 0)] {
            disk.fail(Fault { operation, after, error: io::ErrorKind::Other });
            missing.take(&mut SeededRng::new(1));
            assert_eq!((missing.state(), length(&disk)), (ReserveState::Missing, 0), "whole or not at all");
        }
        disk.append(Path::new("d/reserve"), &[1]).unwrap();
        assert_eq!((reserve(&disk).state(), length(&disk)), (ReserveState::Held, SIZE), "half of one goes");
    }

    #[test]
    fn distinguishes_full_disk_from_other_errors() {
        let failed = |kind: io::ErrorKind| SealError::Read(kind.into());
        assert!(
            is_full(&failed(io::ErrorKind::StorageFull)) && is_full(&failed(io::ErrorKind::QuotaExceeded))
        );
        assert!(!is_full(&failed(io::ErrorKind::Other)));
    }
}
