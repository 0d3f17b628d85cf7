//! Opens the sample and log stores before the listeners start, and closes them after they stop.

pub(crate) mod clock;
pub(crate) mod copier;
pub(crate) mod database;
pub(crate) mod export;
pub(crate) mod integrity;
pub(crate) mod log_export;
pub(crate) mod log_takeover;
pub(crate) mod logs;
pub(crate) mod manifest;
pub(crate) mod recover;
pub(crate) mod remote_read;
pub(crate) mod reserve;
pub(crate) mod state;

use crate::config::AggregatorConfig;
use quorate_common::clock::{Clock, SlewedClock};
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::rng::{Rng, SystemRng};
use quorate_ingest::samples::{Intake, InternalWriter};
use quorate_logstore::LogStore;
use quorate_tsdb::db::{Db, Report, Running, StoreError};
use std::path::Path;
use std::sync::Arc;
use tokio::sync::watch;

/// The aggregator's own clock, used for all timestamps.
pub(crate) type OwnClock = Arc<SlewedClock<Arc<dyn Clock>>>;

/// How far history can be ahead of the last time that the registry recorded.
const UNRECORDED_NS: i64 = 10_000_000_000;

/// The stores and their threads.
pub(crate) struct History {
    /// The sample store.
    pub store: Arc<Db>,
    /// The log store.
    pub logs: Arc<LogStore>,
    running: Running,
}

impl History {
    /// Opens the stores and starts their threads. Advances the clock to the newest stored time.
    pub(crate) async fn open(
        directory: &Path,
        config: &AggregatorConfig,
        clock: OwnClock,
        last: Option<WallTime>,
    ) -> Result<History, Failure> {
        let directory = directory.to_owned();
        let of_store = clock.clone();
        let history = config.history;
        let state_dir = config.state_dir.clone();
        let manifest = Arc::new(blocking(move || manifest::Manifest::load(&state_dir)).await?);
        manifest.watch();

        let disk = manifest.clone();
        let open = move || {
            let dice: [Box<dyn Rng>; 2] = [Box::new(SystemRng), Box::new(SystemRng)];
            let opened = Db::open_locked(disk.clone(), &directory, history, of_store, dice);
            opened.inspect(|_| disk.adopt_blocks()).map_err(|error| match error {
                // The data was written by a newer version, so restarting would not help.
                StoreError::Later { .. } => Failure::configuration(&error),
                _ => Failure::failed(&error),
            })
        };
        let (store, report) = blocking(open).await??;
        log_recovery(&report);

        if !report.damaged.is_empty() || !report.quarantined.is_empty() || store.has_lost_series() {
            quorate_common::damaged::mark(&config.state_dir.join("history"));
        }

        let store = Arc::new(store);
        let running = Running::begin(store.clone()).map_err(|error| Failure::failed(&error))?;

        // Anything later is the end of a window that was sealed early, before a clock reset.
        if last.is_none_or(|last| report.newest.0 <= last.0.saturating_add(UNRECORDED_NS)) {
            clock.reach(report.newest);
        }

        let logs = super::storage::logs::open(manifest, config, clock).await?;
        Ok(History { store, logs, running })
    }

    /// Keeps a registry that is new, or older than the store, from giving a new node another node's history.
    pub(crate) async fn protect_node_ids(&self, registry: &quorate_identity::registry::Registry) {
        if let Some(last) = self.store.last_node()
            && let Err(error) = registry.skip_node_ids(last).await
        {
            tracing::warn!(class = "failure", %error, "failed to skip the IDs of nodes with history");
        }
    }

    /// The admission of samples that do not come from agents, and the writer of the aggregator's own series.
    pub(crate) fn writers(
        &self,
        health: watch::Receiver<Arc<Snapshot>>,
    ) -> Result<(Arc<Intake>, InternalWriter), Failure> {
        let intake = Arc::new(Intake::new(self.store.clone()));
        let writer =
            InternalWriter::begin(intake.clone(), health).map_err(|error| Failure::failed(&error))?;
        Ok((intake, writer))
    }

    /// Flushes pending samples and stops the threads.
    pub(crate) async fn close(self) {
        // A panic has already been logged by its thread.
        blocking(move || self.running.stop()).await.ok();
        blocking(move || self.logs.close()).await.ok();
    }
}

/// Runs disk I/O off the async runtime.
pub(crate) async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    tokio::task::spawn_blocking(call).await.map_err(|error| Failure::failed(&error))
}

fn log_recovery(report: &Report) {
    let Report { files, frames, torn_bytes, damaged, lost, quarantined, newest: _ } = report;
    tracing::info!(files, frames, torn_bytes, "history opened");

    for (file, bytes) in damaged {
        tracing::error!(class = "failure", file, bytes, "WAL file is corrupt");
    }

    for (node, frames) in lost {
        tracing::error!(
            class = "failure",
            node = node.0,
            frames,
            "frames after the corruption are unreadable"
        );
    }

    for file in quarantined {
        tracing::error!(class = "failure", file, "moved an unreadable history file to `quarantine`");
    }
}
