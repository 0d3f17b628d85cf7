//! The background threads of a persistent store: commit, seal and delete, compact and roll up. They only wait, call the engine
//! and log failures.

use crate::db::Db;
use crate::engine::{Engine, SealError};
use crate::wal::buffer::{COMMIT_EVERY, COMMIT_WITHIN};
use quorate_common::error::chain;
use std::io;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Interval between maintenance runs.
const KEEP_UP_EVERY: Duration = Duration::from_secs(1);
/// Nice value of the maintenance threads.
const BEHIND: i32 = 10;
/// Backoff after a failed commit.
const PAUSE: Duration = Duration::from_secs(1);

/// Handle to the background threads. [`Running::stop`] commits buffered records and ends them.
pub struct Running {
    store: Arc<Db>,
    is_over: Arc<StopFlag>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct StopFlag {
    is_over: Mutex<bool>,
    changed: Condvar,
}

impl Running {
    /// Starts the threads. An in-memory store needs none.
    ///
    /// # Errors
    /// A thread could not be spawned.
    pub fn begin(store: Arc<Db>) -> io::Result<Running> {
        let mut running = Running { store, is_over: Arc::default(), threads: Vec::new() };
        if running.store.engine.is_some() {
            running.spawn("store-commit", commit)?;
            running.spawn("store-seal", keep_up)?;
            running.spawn("store-roll", roll_up)?;
        }
        Ok(running)
    }

    fn spawn(&mut self, name: &str, work: fn(&Db, &Engine, &StopFlag)) -> io::Result<()> {
        let store = self.store.clone();
        let over = self.is_over.clone();
        let run = move || {
            quorate_common::telemetry::exit_on_panic();
            if let Some(engine) = &store.engine {
                work(&store, engine, &over);
            }
        };
        self.threads.push(thread::Builder::new().name(name.to_owned()).spawn(run)?);
        Ok(())
    }

    /// Stops the threads. Blocks until all buffered records are committed or have failed.
    pub fn stop(self) {
        *self.is_over.is_over.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.is_over.changed.notify_all();

        if let Some(engine) = &self.store.engine {
            engine.log.end();
        }

        for thread in self.threads {
            // A panic was reported where it happened.
            thread.join().ok();
        }

        // A remote write may be committing on its own thread.
        if let Some(engine) = &self.store.engine {
            drop(engine.writer());
        }
    }
}

impl StopFlag {
    /// Waits up to `least`. Returns true if the store is stopping.
    fn wait(&self, least: Duration) -> bool {
        let is_over = self.is_over.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = self.changed.wait_timeout_while(is_over, least, |is_over| !*is_over);
        *waited.unwrap_or_else(PoisonError::into_inner).0
    }
}

fn commit(store: &Db, engine: &Engine, over: &StopFlag) {
    while engine.log.wait() {
        engine.log.linger(COMMIT_EVERY, COMMIT_WITHIN);
        if engine.commit(&store.nodes).is_err() && over.wait(PAUSE) {
            return;
        }
    }
}

fn keep_up(store: &Db, engine: &Engine, over: &StopFlag) {
    every_second(over, "failed to seal history", || {
        let now = engine.clock.now();
        let errors = engine.tidy(&store.nodes, now, engine.seal_due(&store.nodes, now));
        engine.verify(now.boot);
        errors
    });
}

fn roll_up(store: &Db, engine: &Engine, over: &StopFlag) {
    every_second(over, "failed to compact or roll up history", || {
        let compacted = engine.compact(engine.clock.now());
        [compacted, engine.roll_up(&store.nodes, engine.clock.now())]
            .into_iter()
            .filter_map(Result::err)
            .collect()
    });
}

/// Runs `work` periodically at low priority, and logs when it starts failing.
fn every_second(over: &StopFlag, failure: &str, mut work: impl FnMut() -> Vec<SealError>) {
    // If this fails, maintenance only competes more with other threads.
    rustix::process::setpriority_process(None, BEHIND).ok();
    let mut is_failing = false;
    while !over.wait(KEEP_UP_EVERY) {
        let errors = work();
        if over.wait(Duration::ZERO) {
            return;
        }
        if !is_failing {
            for error in &errors {
                tracing::error!(class = "failure", error = chain(error), "{failure}");
            }
        }
        is_failing = !errors.is_empty();
    }
}
