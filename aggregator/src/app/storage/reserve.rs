//! Reserves the disk space that the databases need when the disk is full.

use quorate_common::error::chain;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_db::Pool;
use quorate_identity::init::StatePaths;
use quorate_identity::sqlite;
use quorate_tsdb::db::RESERVE_FILE;
use sqlx::SqlitePool;
use std::time::Duration;

const REFILL_EVERY: Duration = Duration::from_secs(10);

/// Prepares both databases before anything else opens them.
pub(crate) async fn pin(paths: &StatePaths) -> Result<(), Failure> {
    for file in [&paths.registry, &paths.alerts] {
        let is_short = !sqlite::has_wal_reserve(file) && !sqlite::has_room(file);
        // Alerting matters more than history, which agents spool meanwhile.
        if is_short && std::fs::remove_file(paths.history.join(RESERVE_FILE)).is_ok() {
            tracing::warn!(
                class = "action",
                "the disk is full: released history's reserved space for the databases"
            );
        }
        let failed = |error| Failure::Failed(format!("failed to open `{}`: {error}", file.display()));
        sqlite::pin(file).await.map_err(failed)?;
    }
    Ok(())
}

/// The writing connections of the pinned databases. With PostgreSQL there are none.
pub(crate) struct Reserves(Vec<SqlitePool>);

impl Reserves {
    /// Fills the reserves now, and keeps them filled until shutdown.
    pub(crate) async fn begin(pools: [&Pool; 2], shutdown: &Shutdown) -> Reserves {
        let files = pools.into_iter().filter(|pool| pool.postgres().is_none());
        let pools: Vec<SqlitePool> = files.map(|pool| pool.sqlite().clone()).collect();
        let reserves = Reserves(pools.clone());
        let stop = shutdown.clone();
        reserves.refill().await;
        shutdown.spawn("database reserves", async move {
            while tokio::time::timeout(REFILL_EVERY, stop.asked()).await.is_err() {
                reserves.refill().await;
            }
        });
        Reserves(pools)
    }

    /// Completes the database files from their WALs, as closing them would.
    pub(crate) async fn checkpoint(self) {
        for pool in &self.0 {
            if let Err(error) = sqlx::query("PRAGMA wal_checkpoint").execute(pool).await {
                tracing::warn!(error = chain(&error), "failed to checkpoint a database");
            }
        }
    }

    async fn refill(&self) {
        for pool in &self.0 {
            if let Err(error) = sqlite::reserve(pool).await {
                tracing::warn!(
                    class = "failure",
                    error = chain(&error),
                    "failed to reserve space in a database"
                );
            }
        }
    }
}
