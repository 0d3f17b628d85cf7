//! One worker thread per network mount, with one `statvfs` call at a time.
//!
//! A thread that hangs in the kernel cannot be killed. It is left until the call returns, even if its mount is gone,
//! and is then reused. So a mount never has more than one thread.
//!
//! ```text
//!           call           result in time
//!   idle ─────────→ called ──────────────→ idle
//!                     │ timeout
//!                     └──→ overdue ──late result, discarded──→ idle
//! ```

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

/// The number of values per filesystem.
pub(super) const CELLS: usize = 6;
/// A filesystem's values, in the order of their metrics.
pub(super) type Cells = [i64; CELLS];
/// Maximum network mounts queried; the rest are reported as errors.
pub(super) const WORKERS_MAX: usize = 256;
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

/// The workers of all network mounts.
pub(super) struct Workers {
    kernel: Arc<dyn Statvfs>,
    by_mount: BTreeMap<Vec<u8>, Worker>,
    is_full: bool,
}

struct Worker {
    calls: SyncSender<()>,
    answers: Receiver<Answer>,
    state: State,
    is_mounted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Idle,
    Called,
    Overdue,
}

impl Workers {
    /// Creates an empty set of workers.
    pub fn new(kernel: Arc<dyn Statvfs>) -> Workers {
        Workers { kernel, by_mount: BTreeMap::new(), is_full: false }
    }

    /// Starts a call on the mount's worker, unless its previous call is still running.
    pub fn call(&mut self, key: Vec<u8>, place: &Path) {
        if !self.by_mount.contains_key(&key) {
            if self.by_mount.len() >= WORKERS_MAX {
                if !std::mem::replace(&mut self.is_full, true) {
                    tracing::warn!(limit = WORKERS_MAX, "too many network mounts, skipping the rest");
                }
                return;
            }
            match Worker::start(Arc::clone(&self.kernel), place) {
                Ok(worker) => drop(self.by_mount.insert(key.clone(), worker)),
                Err(error) => {
                    tracing::warn!(%error, place = %place.display(), "failed to start a thread for a network mount")
                }
            }
        }
        if let Some(worker) = self.by_mount.get_mut(&key) {
            worker.call();
        }
    }

    /// Waits for a mount's result; `None` on timeout. `patience` is shared by all mounts, because their calls run
    /// concurrently.
    pub fn wait(&mut self, key: &[u8], patience: &mut Duration) -> Option<Answer> {
        let worker = self.by_mount.get_mut(key).filter(|worker| worker.state == State::Called)?;
        match worker.answers.recv_timeout(*patience) {
            Ok(answer) => {
                worker.state = State::Idle;
                Some(answer)
            }
            Err(_) => {
                worker.state = State::Overdue;
                *patience = Duration::ZERO;
                None
            }
        }
    }

    /// How many threads there are.
    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.by_mount.len()
    }

    /// Ends the round. Workers of removed mounts exit once their call returns.
    pub fn finish(&mut self) {
        for worker in self.by_mount.values_mut() {
            worker.take_late_answer();
        }
        self.by_mount.retain(|_, worker| {
            std::mem::replace(&mut worker.is_mounted, false) || worker.state != State::Idle
        });
    }
}

impl Worker {
    fn start(kernel: Arc<dyn Statvfs>, place: &Path) -> std::io::Result<Worker> {
        let (calls, called) = sync_channel::<()>(1);
        let (answered, answers) = sync_channel(1);
        let place = place.to_owned();
        let run = move || {
            while called.recv().is_ok() {
                if answered.send(kernel.ask(&place)).is_err() {
                    break;
                }
            }
        };
        // Never joined: it may hang in the kernel, and exits when its channel closes.
        drop(std::thread::Builder::new().name("network-mount".into()).stack_size(STACK_BYTES).spawn(run)?);
        Ok(Worker { calls, answers, state: State::Idle, is_mounted: false })
    }

    fn call(&mut self) {
        self.is_mounted = true;
        self.take_late_answer();
        if self.state == State::Idle && self.calls.try_send(()).is_ok() {
            self.state = State::Called;
        }
    }

    /// Discards a result from an earlier round.
    fn take_late_answer(&mut self) {
        if self.state == State::Overdue && self.answers.try_recv().is_ok() {
            self.state = State::Idle;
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
