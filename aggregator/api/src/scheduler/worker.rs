//! The query thread pool. A thread whose priority was lowered exits after its query, because restoring the priority
//! needs privileges.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// An idle thread exits after this time.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// A job. Returns whether its thread can be reused.
pub(crate) type Job = Box<dyn FnOnce() -> bool + Send>;

/// An unbounded thread pool; callers limit concurrency. Clones share state.
#[derive(Clone, Default)]
pub(crate) struct Workers(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    came: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    /// Idle threads that have not been assigned a job.
    idle: usize,
}

impl Workers {
    /// Runs a job on an idle or new thread.
    ///
    /// # Errors
    /// A thread could not be spawned.
    pub(crate) fn run(&self, job: Job) -> io::Result<()> {
        let mut state = self.0.state();
        if state.idle > 0 {
            state.idle -= 1;
            state.jobs.push_back(job);
            // Unlock first, or the woken thread would block on the mutex.
            drop(state);
            self.0.came.notify_one();
            return Ok(());
        }
        drop(state);
        let shared = self.0.clone();
        std::thread::Builder::new().name("query".to_owned()).spawn(move || shared.work(job)).map(drop)
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn work(&self, mut job: Job) {
        while job() {
            let mut state = self.state();
            state.idle += 1;
            let waited = self.came.wait_timeout_while(state, IDLE_MAX, |state| state.jobs.is_empty());
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
            match state.jobs.pop_front() {
                Some(next) => job = next,
                None => {
                    state.idle -= 1;
                    return;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::thread::{ThreadId, current};

    #[test]
    fn reuses_thread_unless_deprioritized() {
        let workers = Workers::default();
        let (done, threads) = mpsc::sync_channel(1);
        let run = |can_go_on: bool| -> ThreadId {
            let done = done.clone();
            workers.run(Box::new(move || done.send(current().id()).map(|()| can_go_on).unwrap())).unwrap();
            threads.recv().unwrap()
        };
        // A job reports completion before its thread becomes idle.
        let until = |idle: usize| {
            while workers.0.state().idle != idle {
                std::thread::yield_now()
            }
        };
        let first = run(true);
        until(1);
        assert_eq!(run(false), first);
        assert_ne!(run(true), first);
        until(1);
    }
}
