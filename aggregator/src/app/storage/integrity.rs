//! Checks a SQLite database without changing it.

use quorate_db as db;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, SqliteConnection};
use std::io;
use std::path::Path;

/// Selects the number of deliberate changes of the registry.
pub(crate) const REGISTRY_VERSION: &str = "PRAGMA user_version";
/// Selects the number of the last alert transition.
pub(crate) const ALERTS_VERSION: &str = "SELECT COALESCE(MAX(seq), 0) FROM judged";
const SQLITE_CORRUPT: u32 = 11;
const SQLITE_NOTADB: u32 = 26;

/// The result of a check.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Integrity {
    /// With its version, which only increases.
    Sound(i64),
    /// Missing, empty or without tables.
    Absent,
    /// With the reason.
    Damaged(String),
    /// The check failed, as on a full disk.
    Unknown(String),
}

/// Reads all of a database. Its connection is closed on return, so the database can then be pinned.
pub(crate) async fn examine(file: &Path, version: &'static str) -> Integrity {
    // Opening an empty file would delete its WAL.
    if is_missing_or_empty(file) {
        return Integrity::Absent;
    }

    let examined = match SqliteConnectOptions::new().filename(file).read_only(true).connect().await {
        Ok(mut connection) => {
            let checked = check(&mut connection, version).await;
            connection.close().await.ok();
            checked
        }
        Err(error) => Err(error),
    };

    examined.unwrap_or_else(|error| match is_damage(&error) {
        true => Integrity::Damaged(error.to_string()),
        false => Integrity::Unknown(error.to_string()),
    })
}

/// Whether the tables that paging needs are intact in a damaged alerts database.
pub(super) async fn can_page(file: &Path) -> bool {
    let options = SqliteConnectOptions::new().filename(file).read_only(true);
    let Ok(mut connection) = options.connect().await else { return false };
    let sql = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name <> 'evidence'";
    let tables = db::query_scalar::<String>(sql).fetch_all(&mut connection).await.unwrap_or_default();

    // A start reads only the evidence of open alerts.
    let evidence = "SELECT alert, occasion, key, lines FROM alert_evidence \
                    JOIN evidence ON key = evidence JOIN alerts ON id = alert WHERE resolved_ms IS NULL";
    let mut is_intact = !tables.is_empty() && db::query(evidence).fetch_all(&mut connection).await.is_ok();
    for table in tables {
        let verdict = db::query_scalar::<String>(format!("PRAGMA quick_check('{table}')"));
        is_intact &= verdict.fetch_one(&mut connection).await.is_ok_and(|verdict| verdict == "ok");
    }

    connection.close().await.ok();
    is_intact
}

/// Whether a file is known to have no content.
pub(crate) fn is_missing_or_empty(file: &Path) -> bool {
    file.metadata().map_or_else(|error| error.kind() == io::ErrorKind::NotFound, |found| found.len() == 0)
}

/// Whether an error proves that the database's content is invalid.
pub(crate) fn is_damage(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(|error| error.code()?.parse::<u32>().ok());
    code.is_some_and(|code| matches!(code & 0xff, SQLITE_CORRUPT | SQLITE_NOTADB))
}

async fn check(connection: &mut SqliteConnection, version: &'static str) -> sqlx::Result<Integrity> {
    let verdict = db::query_scalar::<String>("PRAGMA quick_check(1)").fetch_one(&mut *connection).await?;
    if verdict != "ok" {
        return Ok(Integrity::Damaged(verdict.replace('\n', " ")));
    }
    let tables = "SELECT COUNT(*) FROM sqlite_schema WHERE tbl_name <> '_sqlx_migrations'";
    if db::query_scalar::<i64>(tables).fetch_one(&mut *connection).await? == 0 {
        return Ok(Integrity::Absent);
    }
    db::query_scalar::<i64>(version).fetch_one(connection).await.map(Integrity::Sound)
}
