//! Keeps two streams of a node from writing to the same lane at once.
//!
//! The store and the latest values address series by the indices of one stream. A replaced stream may still have
//! messages queued on another thread, and its registrations would shift the new stream's values to other series.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// One node's locks. Each is held for one message, so a wait is short.
#[derive(Debug, Default)]
pub(crate) struct Fence {
    /// The number of the newest session.
    session: AtomicU64,
    live: Mutex<()>,
    backfill: Mutex<()>,
}

impl Fence {
    /// Shuts out all other sessions. Never blocks.
    pub(crate) fn advance(&self, session: u64) {
        self.session.store(session, Ordering::SeqCst);
    }

    /// Locks the live lane; `None` if this session has been superseded.
    pub(crate) fn live(&self, session: u64) -> Option<MutexGuard<'_, ()>> {
        let guard = self.live.lock().unwrap_or_else(PoisonError::into_inner);
        (self.session.load(Ordering::SeqCst) == session).then_some(guard)
    }

    /// Locks the backfill lane. Pieces are self-contained, so any stream may send one.
    pub(crate) fn backfill(&self) -> MutexGuard<'_, ()> {
        self.backfill.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
