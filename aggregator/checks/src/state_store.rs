//! Writes heartbeats and open problems to the registry. Evaluation never waits for it, and a failed write is retried.

use crate::storage;
use quorate_common::error::chain;
use quorate_identity::registry::Registry;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::task::JoinHandle;

/// The entries that are not written yet. Clones share them.
#[derive(Clone)]
pub(crate) struct StateStore {
    registry: Registry,
    /// JSON by name; `None` removes the entry.
    unwritten: Arc<Mutex<BTreeMap<String, Option<String>>>>,
    /// Held during a write, so that an older value cannot overtake a newer one. True while writes fail.
    is_failing: Arc<tokio::sync::Mutex<bool>>,
}

impl StateStore {
    pub(crate) fn new(registry: Registry) -> StateStore {
        StateStore { registry, unwritten: Arc::default(), is_failing: Arc::default() }
    }

    /// Queues a new value, or the removal of an entry.
    pub(crate) fn set(&self, name: String, value: Option<&impl Serialize>) {
        self.unwritten().insert(name, value.and_then(|value| serde_json::to_string(value).ok()));
    }

    /// Starts a write unless there is nothing to write or one is running.
    pub(crate) fn poll(&self) {
        if !self.unwritten().is_empty() && self.is_failing.try_lock().is_ok() {
            drop(self.flush());
        }
    }

    /// Writes everything that is queued, also if the caller stops waiting.
    pub(crate) fn flush(&self) -> JoinHandle<()> {
        let store = self.clone();
        tokio::spawn(async move {
            let mut is_failing = store.is_failing.lock().await;
            let batch = std::mem::take(&mut *store.unwritten());
            if batch.is_empty() {
                return;
            }

            let entries: Vec<_> = batch.iter().map(|(name, value)| (&**name, value.as_deref())).collect();
            let written = storage::write_service_state(&store.registry, &entries).await;
            let was_failing = std::mem::replace(&mut *is_failing, written.is_err());
            let Err(error) = written else { return };
            if !was_failing {
                tracing::error!(
                    class = "failure",
                    error = chain(&error),
                    "failed to store the state of services"
                );
            }

            let mut unwritten = store.unwritten();
            for (name, value) in batch {
                unwritten.entry(name).or_insert(value);
            }
        })
    }

    fn unwritten(&self) -> MutexGuard<'_, BTreeMap<String, Option<String>>> {
        self.unwritten.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
