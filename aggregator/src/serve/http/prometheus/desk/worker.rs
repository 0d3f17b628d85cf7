//! Threads for queries. One that had to step back behind the others ends after its query: a priority that was given
//! up does not come back without rights that we do not have.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A thread without work ends after this long.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// Work; says whether its thread can do more.
pub type Job = Box<dyn FnOnce() -> bool + Send>;

/// All threads. As many as there is work at once, which is for those to limit who bring it. A clone is the same.
#[derive(Clone, Default)]
pub struct Workers(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    came: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    /// Threads that wait and have not been called.
    idle: usize,
}

impl Workers {
    /// Does work on a thread.
    ///
    /// # Errors
    /// The kernel gives no thread.
    pub fn run(&self, job: Job) -> io::Result<()> {
        let mut state = self.0.state();
        if state.idle > 0 {
            state.idle -= 1;
            state.jobs.push_back(job);
            // Whoever wakes would find the lock taken, and fall asleep once more.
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
    fn a_thread_goes_on_unless_it_stepped_back() {
        let workers = Workers::default();
        let (done, threads) = mpsc::sync_channel(1);
        let run = |can_go_on: bool| -> ThreadId {
            let done = done.clone();
            workers.run(Box::new(move || done.send(current().id()).map(|()| can_go_on).unwrap())).unwrap();
            threads.recv().unwrap()
        };
        // Whoever is done says so before his thread waits again.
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
