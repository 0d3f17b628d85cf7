//! How the SQLite databases are opened, and the space reserved inside them for a full disk.
//!
//! The reserve consists of free pages in the database and a write-ahead log (WAL) that is never deleted. SQLite
//! overwrites both in place, so the space is never offered to other processes.

use quorate_common::disk::{Disk, SystemDisk};
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqliteSynchronous};
use sqlx::{ConnectOptions, Connection, SqliteConnection, SqlitePool};
use std::path::Path;
use std::time::Duration;

/// The size of the free pages, and the least size of the WAL.
const RESERVE_BYTES: u32 = 6 << 20;
const SQLITE_FULL: &str = "13";

/// Options for a connection that writes.
pub fn options(file: &Path) -> SqliteConnectOptions {
    SqliteConnectOptions::new()
        .filename(file)
        .create_if_missing(true)
        .foreign_keys(true)
        .journal_mode(SqliteJournalMode::Wal)
        .synchronous(SqliteSynchronous::Full)
        .busy_timeout(Duration::from_secs(5))
        // Wrapping at 1 MiB leaves most of the reserved WAL for a large transaction.
        .pragma("wal_autocheckpoint", "256")
        // The temporary directory is often on the same disk.
        .pragma("temp_store", "MEMORY")
}

/// Holds a database open until the process exits, because closing the last connection deletes the WAL. Must be the
/// process's first connection to it: later ones share its WAL index.
pub async fn pin(file: &Path) -> sqlx::Result<()> {
    let connection = match attach(file, "unix").await {
        // SQLite recreates the index file at every start. This VFS keeps the index in memory instead.
        Err(_) if !has_room(file) => {
            let connection = attach(file, "unix-excl").await?;
            tracing::warn!(
                class = "action",
                file = %file.display(),
                "the disk is full: other processes cannot open this database until the next restart"
            );
            connection
        }
        attached => attached?,
    };

    std::mem::forget(connection);
    Ok(())
}

/// Refills the reserve if it is running low and the disk has room.
pub async fn reserve(pool: &SqlitePool) -> sqlx::Result<()> {
    let options = pool.connect_options();
    let mut connection = pool.acquire().await?;
    let file = options.get_filename();
    let release = "DROP TABLE IF EXISTS reserve";

    // A crash may have left the table behind.
    sqlx::query(release).execute(&mut *connection).await?;
    let free = "SELECT freelist_count * page_size FROM pragma_freelist_count, pragma_page_size";
    let free: i64 = sqlx::query_scalar(free).fetch_one(&mut *connection).await?;
    let is_low = free < i64::from(RESERVE_BYTES / 6 * 5) || !has_wal_reserve(file);
    if is_low && has_room(file) {
        // Separate transactions: pages that are freed before their commit may never be written.
        let fill = sqlx::query("CREATE TABLE reserve AS SELECT zeroblob($1) AS bytes");
        fill.bind(RESERVE_BYTES).execute(&mut *connection).await?;
        sqlx::query(release).execute(&mut *connection).await?;
    }
    Ok(())
}

/// Whether the WAL of a database has its reserved size.
pub fn has_wal_reserve(file: &Path) -> bool {
    let mut wal = file.as_os_str().to_owned();
    wal.push("-wal");
    std::fs::metadata(wal).is_ok_and(|wal| wal.len() >= RESERVE_BYTES.into())
}

/// Whether a reserve fits on the disk, with a margin: pages that fit only in the WAL would block checkpoints.
pub fn has_room(file: &Path) -> bool {
    SystemDisk.free(file.parent().unwrap_or(file)).unwrap_or(u64::MAX) >= 3 * u64::from(RESERVE_BYTES)
}

/// Whether an error means that the disk is full and the reserve used up.
pub fn is_full(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == SQLITE_FULL)
}

/// Connects and reads, which opens the WAL and its index.
async fn attach(file: &Path, vfs: &'static str) -> sqlx::Result<SqliteConnection> {
    // Without pragmas, so that a failure leaves a connection whose closing can be awaited.
    let mut connection =
        SqliteConnectOptions::new().filename(file).create_if_missing(true).vfs(vfs).connect().await?;
    let read = sqlx::raw_sql("PRAGMA journal_mode = WAL; SELECT COUNT(*) FROM sqlite_schema");
    match read.execute(&mut connection).await {
        Ok(_) => Ok(connection),
        Err(error) => connection.close().await.and(Err(error)),
    }
}
