//! The clock check of `doctor`. It neither migrates nor writes the registry.

use super::verdict::AHEAD_MS_MIN;
use crate::app::runtime;
use crate::config::AggregatorConfig;
use quorate_common::model::time::WallTime;
use quorate_common::terminal::finding::Finding;
use quorate_db::{self as db, Pool};
use quorate_identity::init::StatePaths;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{Connection, SqliteConnection};
use std::path::Path;
use std::time::Duration;

const READ_WITHIN: Duration = Duration::from_secs(3);
const LAST_TIME: &str = "SELECT at_ms FROM ran";

/// A failure if the internal clock is ahead. Other checks report a registry that cannot be read.
pub(crate) fn finding(config: &AggregatorConfig, dir: &Path, now: WallTime) -> Option<Finding> {
    let read = async { tokio::time::timeout(READ_WITHIN, last_ms(config, dir)).await.ok().flatten() };
    let last_ms =
        runtime().ok()?.block_on(read).filter(|last_ms| *last_ms > now.as_millis() + AHEAD_MS_MIN)?;
    let last = WallTime(last_ms.saturating_mul(1_000_000));
    let text = format!("the aggregator ran until {last}, but the system time is {now}");
    let advice = "correct the system time; if it is right, stop the aggregator and run `quorate-aggregator reset-clock`";
    Some(Finding::failed("clock", text).advise(advice))
}

async fn last_ms(config: &AggregatorConfig, dir: &Path) -> Option<i64> {
    if let Some(postgres) = config.postgres().ok()? {
        let pool = Pool::for_postgres(&postgres, 1).await;
        let last_ms = db::query_scalar::<i64>(LAST_TIME).fetch_one(&pool).await;
        pool.close().await;
        return last_ms.ok();
    }

    let file = StatePaths::below(dir).registry;

    // SQLite deletes the WAL of an empty database, and creates a missing one unless the database is immutable.
    let has_wal = file.metadata().ok()?.len() > 0 && file.with_extension("db-wal").is_file();
    let options = SqliteConnectOptions::new().filename(&file).read_only(true).immutable(!has_wal);
    let mut connection = SqliteConnection::connect_with(&options).await.ok()?;
    let last_ms = sqlx::query_scalar::<_, i64>(LAST_TIME).fetch_one(&mut connection).await;
    connection.close().await.ok();
    last_ms.ok()
}
