//! Reads the figures whose locks are held during I/O. While the disk hangs, they keep their last values.

use super::Engine;
use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;

/// Together they outlast an ordinary commit.
const ATTEMPTS: u32 = 50;
const PAUSE: Duration = Duration::from_millis(2);

#[derive(Clone, Default)]
pub(crate) struct Usage {
    pub wal_bytes: u64,
    pub scratch_bytes: u64,
    pub verified: u64,
    pub quarantined: Vec<(String, u64)>,
    /// Files that were corrupt at the start and are still in place.
    pub damaged: HashSet<PathBuf>,
}

impl Engine {
    /// Refreshes the figures whose locks are free, and returns all of them.
    pub(crate) fn usage(&self) -> Usage {
        let wal = lock_soon(&self.writer)
            .map(|writer| (writer.bytes(), writer.quarantined(), writer.damaged.clone()));

        let scratch_bytes = lock_soon(&self.scratch).map(|scratch| scratch.bytes());
        let verified = lock_soon(&self.verify).map(|verify| verify.verified);
        let mut last = self.last_usage.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((bytes, quarantined, damaged)) = wal {
            last.damaged = damaged;
            last.wal_bytes = bytes;
            last.quarantined = quarantined;
        }

        last.scratch_bytes = scratch_bytes.unwrap_or(last.scratch_bytes);
        last.verified = verified.unwrap_or(last.verified);
        last.clone()
    }
}

#[allow(clippy::disallowed_methods, reason = "the standard mutex has no lock with a timeout")]
fn lock_soon<T>(mutex: &Mutex<T>) -> Option<MutexGuard<'_, T>> {
    for _ in 0..ATTEMPTS {
        match mutex.try_lock() {
            Ok(guard) => return Some(guard),
            Err(TryLockError::Poisoned(poisoned)) => return Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => std::thread::sleep(PAUSE),
        }
    }
    None
}
