//! Calls `statvfs` on network mounts from a pool of threads, with one call per mount at a time.
//!
//! A thread that hangs in the kernel cannot be killed. It is left until the call returns, even if its mount is gone,
//! and the mount is not queried meanwhile. One server gets only part of the pool, so a dead one does not block the
//! others. Threads exit when the queue is empty.
//!
//! ```text
//!   queued ──→ running ── result in time ──→ reported
//!                 └────── timeout ──→ overdue ──→ result before the next round, reported in it; otherwise discarded
//! ```

use std::collections::{HashMap, HashSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The number of values per filesystem.
pub(super) const CELLS: usize = 6;
/// A filesystem's values, in the order of their metrics.
pub(super) type Cells = [i64; CELLS];
/// Maximum concurrent calls, in total and per server.
pub(super) const WORKERS_MAX: usize = 256;
pub(super) const WORKERS_PER_SERVER_MAX: usize = 64;
/// Each thread makes one system call; the smallest stack that is safe is enough.
const STACK_BYTES: usize = 128 << 10;

/// Why a mount has no values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The agent may not reach the mount point. This says nothing about the filesystem.
    Inaccessible,
    /// The call failed or did not return in time.
    Failed,
}

/// The result of `statvfs` on one mount.
pub(super) type Answer = Result<Cells, Failure>;

/// Queries a filesystem's usage.
pub(super) trait Statvfs: Send + Sync {
    /// Returns its values. May block forever.
    fn ask(&self, place: &Path) -> Answer;
}

/// One mount to query.
#[derive(Clone)]
pub(super) struct Call {
    pub key: Vec<u8>,
    pub server: Vec<u8>,
    pub place: PathBuf,
}

/// The pool. Clones share it.
#[derive(Clone)]
pub(super) struct Workers {
    kernel: Arc<dyn Statvfs>,
    shared: Arc<(Mutex<State>, Condvar)>,
}

#[derive(Default)]
struct State {
    queue: VecDeque<Call>,
    /// The mounts of all running calls, and of those that started in this round.
    running: HashSet<Vec<u8>>,
    awaited: HashSet<Vec<u8>>,
    /// Those that missed the last round. A mount that is merely slow answers before the next one.
    overdue: HashSet<Vec<u8>>,
    running_by_server: HashMap<Vec<u8>, usize>,
    answers: HashMap<Vec<u8>, Answer>,
}

impl Workers {
    /// Creates a pool without threads.
    pub(crate) fn new(kernel: Arc<dyn Statvfs>) -> Workers {
        Workers { kernel, shared: Arc::default() }
    }

    /// Starts a round of calls, except on mounts whose previous call is still running.
    pub(crate) fn start(&self, calls: impl Iterator<Item = Call>) {
        let mut state = self.state();
        let queue = calls.filter(|call| !state.running.contains(&call.key)).collect();
        state.queue = queue;
        state.overdue.clear();
        drop(state);

        // Threads take further calls from the queue, so quick mounts need only a few.
        loop {
            let Some(call) = self.state().take() else { return };
            let pool = self.clone();
            let first = call.clone();
            let thread = std::thread::Builder::new().name("network-mount".into()).stack_size(STACK_BYTES);
            // Never joined: it may hang in the kernel.
            if let Err(error) = thread.spawn(move || pool.work(first)) {
                tracing::warn!(%error, place = %call.place.display(), "failed to start a thread for a network mount");
                return self.state().complete(call, Err(Failure::Failed));
            }
        }
    }

    /// Ends the round, and returns the results by mount that arrive within `patience`.
    pub(crate) fn finish(&self, patience: Duration) -> HashMap<Vec<u8>, Answer> {
        let waited =
            self.shared.1.wait_timeout_while(self.state(), patience, |state| !state.awaited.is_empty());
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.queue.clear();
        state.overdue = std::mem::take(&mut state.awaited);
        std::mem::take(&mut state.answers)
    }

    /// How many calls are running.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.state().running.len()
    }

    fn work(&self, first: Call) {
        let mut next = Some(first);
        while let Some(call) = next {
            let answer = self.kernel.ask(&call.place);
            let mut state = self.state();
            state.complete(call, answer);
            next = state.take();
            if state.awaited.is_empty() {
                self.shared.1.notify_one();
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// The next call that the limits allow, which then counts as running.
    fn take(&mut self) -> Option<Call> {
        let has_room = |call: &Call| {
            self.running_by_server.get(&call.server).is_none_or(|it| *it < WORKERS_PER_SERVER_MAX)
        };
        if self.running.len() >= WORKERS_MAX {
            return None;
        }
        let at = self.queue.iter().position(has_room)?;
        let call = self.queue.remove(at)?;
        *self.running_by_server.entry(call.server.clone()).or_default() += 1;
        self.running.insert(call.key.clone());
        self.awaited.insert(call.key.clone());
        Some(call)
    }

    fn complete(&mut self, call: Call, answer: Answer) {
        if let Some(count) = self.running_by_server.remove(&call.server).filter(|count| *count > 1) {
            self.running_by_server.insert(call.server, count - 1);
        }
        self.running.remove(&call.key);
        if self.awaited.remove(&call.key) || self.overdue.remove(&call.key) {
            self.answers.insert(call.key, answer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// systemd counts threads as tasks. Without a spare one for DNS, the agent runs but never connects.
    #[test]
    fn systemd_unit_allows_every_thread() {
        // A reload starts new collectors while the threads of the old ones may still hang.
        let collectors = crate::sample::collectors(&crate::sample::Config::default(), Path::new("/")).len();
        let sampling = 2 * (WORKERS_MAX + collectors);
        // The resolver's limit, then the main, scheduler and config threads and tokio's blocking pool.
        let others = 256 + 16;
        let unit = include_str!("../../../../deploy/systemd/quorate-agent.service");
        let tasks_max: usize =
            unit.lines().find_map(|line| line.strip_prefix("TasksMax=")).unwrap().parse().unwrap();
        assert!(tasks_max >= sampling + others, "TasksMax={tasks_max}, need {}", sampling + others);
    }
}
