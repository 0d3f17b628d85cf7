//! Where the automatic copies of the SQLite databases are, and how a change outdates the registry's.
//!
//! If `copies/registry.db` exists, it has every deliberate change, so recovery from it revives no revoked access. Such a
//! change increments `user_version` and renames the copy while it holds the write lock, before it commits.

use quorate_common::atomic_file;
use quorate_db::{self as db, Transaction};
use std::io;
use std::path::{Path, PathBuf};

/// The directory of a database's copies.
pub fn directory(database: &Path) -> PathBuf {
    database.with_file_name("copies")
}

/// The copy that may replace a database.
pub fn current(database: &Path) -> PathBuf {
    directory(database).join(database.file_name().unwrap_or_default())
}

/// The copy that lacks a change, until there is a new one.
pub fn outdated(database: &Path) -> PathBuf {
    current(database).with_extension("outdated.db")
}

/// Marks a transaction as a deliberate change. A copy that cannot be removed does not prevent a revocation.
pub(crate) async fn outdate(change: &mut Transaction, database: &Path) -> sqlx::Result<()> {
    let version = db::query_scalar::<i64>("PRAGMA user_version").fetch_one(&mut *change).await?;
    db::query(format!("PRAGMA user_version = {}", version + 1)).execute(&mut *change).await?;
    let from = current(database);
    let to = outdated(database);
    let rename = move || atomic_file::rename(&from, &to).or_else(|_| std::fs::remove_file(&from));
    let renamed = tokio::task::spawn_blocking(rename).await.map_err(io::Error::other)?;
    if let Some(error) = renamed.err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
        let copy = current(database);
        tracing::error!(class = "failure", file = %copy.display(), %error, "failed to remove an outdated copy: delete it");
    }
    Ok(())
}
