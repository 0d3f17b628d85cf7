//! The state history table in `alerts.db`.

use super::{Entry, Kind};
use crate::database::{Database, DatabaseError, Span};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row, Value};
use sqlx::{Sqlite, Transaction};

/// Rows per statement, to stay below the database's limit on bound parameters.
const ROWS_MAX: usize = 2_000;
/// Maximum entries per read.
const READ_MAX: i64 = 1_000_000;

/// Reads and writes state history. Clones share the database.
#[derive(Clone, Debug)]
pub struct StateHistory(Database);

impl StateHistory {
    /// Uses `database` for storage.
    pub fn new(database: Database) -> StateHistory {
        StateHistory(database)
    }

    /// Writes entries in one transaction.
    ///
    /// # Errors
    /// The write fails.
    pub async fn write(&self, entries: &[Entry]) -> Result<(), DatabaseError> {
        let mut change = self.0.write_pool().begin().await?;
        for statement in statements(entries) {
            statement.execute(&mut change).await?;
        }
        Ok(change.commit().await?)
    }

    /// The state of every subject of a kind at `at`: the newest entry of each.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn held(&self, kind: Kind, at: WallTime) -> Result<Vec<Entry>, DatabaseError> {
        let sql = "SELECT at_ms, kind, subject, body FROM chronicle WHERE id IN \
                   (SELECT MAX(id) FROM chronicle WHERE kind = $1 AND at_ms <= $2 GROUP BY subject) ORDER BY id";
        let rows = db::query(sql).bind(kind.as_str()).bind(at.as_millis()).fetch_all(self.0.read_pool());
        rows.await?.iter().map(entry).collect()
    }

    /// All entries of a kind in `(from, to]`, in order.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn during(&self, kind: Kind, span: Span) -> Result<Vec<Entry>, DatabaseError> {
        let sql = "SELECT at_ms, kind, subject, body FROM chronicle WHERE kind = $1 AND at_ms > $2 AND at_ms <= $3 \
                   ORDER BY id LIMIT $4";
        let rows = db::query(sql).bind(kind.as_str()).bind(span.from.as_millis()).bind(span.to.as_millis());
        rows.bind(READ_MAX).fetch_all(self.0.read_pool()).await?.iter().map(entry).collect()
    }

    /// The newest `limit` entries about one subject, oldest first.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn of(&self, (kind, subject): (Kind, &str), limit: u32) -> Result<Vec<Entry>, DatabaseError> {
        let sql = "SELECT at_ms, kind, subject, body FROM chronicle WHERE kind = $1 AND subject = $2 \
                   ORDER BY id DESC LIMIT $3";
        let rows = db::query(sql).bind(kind.as_str()).bind(subject).bind(i64::from(limit));
        rows.fetch_all(self.0.read_pool()).await?.iter().rev().map(entry).collect()
    }

    /// The time of the oldest entry of a kind, if there is one.
    ///
    /// # Errors
    /// The read fails.
    pub async fn begins(&self, kind: Kind) -> Result<Option<WallTime>, DatabaseError> {
        let sql = "SELECT MIN(at_ms) AS at_ms FROM chronicle WHERE kind = $1";
        let row = db::query(sql).bind(kind.as_str()).fetch_one(self.0.read_pool()).await?;
        Ok(row.try_get::<Option<i64>>("at_ms")?.map(from_millis))
    }

    /// The last stored rule evaluation time.
    ///
    /// # Errors
    /// The read fails.
    pub async fn last_evaluation(&self) -> Result<Option<WallTime>, DatabaseError> {
        let row = db::query("SELECT at_ms FROM judged").fetch_optional(self.0.write_pool()).await?;
        Ok(row.map(|row| row.try_get("at_ms")).transpose()?.map(from_millis))
    }

    #[doc(hidden)]
    pub async fn judged(&self) -> Result<Option<WallTime>, DatabaseError> {
        self.last_evaluation().await
    }

    /// Deletes events, superseded states and removed subjects older than `before`.
    ///
    /// # Errors
    /// The write fails.
    pub async fn expire(&self, before: WallTime) -> Result<(), DatabaseError> {
        let sql = "DELETE FROM chronicle WHERE at_ms < $1 AND (kind IN ('alert', 'page', 'run') OR id NOT IN \
                   (SELECT MAX(id) FROM chronicle WHERE at_ms < $1 GROUP BY kind, subject))";
        db::query(sql).bind(before.as_millis()).execute(self.0.write_pool()).await?;
        // A removal must outlast the states that it ends.
        let sql = "DELETE FROM chronicle WHERE at_ms < $1 AND body = 'null' AND NOT EXISTS \
                   (SELECT 1 FROM chronicle AS earlier WHERE earlier.kind = chronicle.kind \
                   AND earlier.subject = chronicle.subject AND earlier.id < chronicle.id)";
        db::query(sql).bind(before.as_millis()).execute(self.0.write_pool()).await?;
        Ok(())
    }
}

/// The statements that write entries.
pub fn statements(entries: &[Entry]) -> Vec<db::Query> {
    let row = |entry: &Entry| {
        let [kind, subject, body] = [entry.kind.as_str(), &*entry.subject, &*entry.body].map(Value::from);
        [entry.at.as_millis().into(), kind, subject, body]
    };
    let statement = |some: &[Entry]| {
        let mut sql = db::query("INSERT INTO chronicle (at_ms, kind, subject, body)");
        sql.push_values(some.iter().map(row));
        sql
    };
    entries.chunks(ROWS_MAX).map(statement).collect()
}

/// Writes entries within the caller's SQLite transaction.
///
/// # Errors
/// The write fails.
pub async fn insert(change: &mut Transaction<'_, Sqlite>, entries: &[Entry]) -> Result<(), DatabaseError> {
    for statement in statements(entries) {
        statement.execute(&mut **change).await?;
    }
    Ok(())
}

fn entry(row: &Row) -> Result<Entry, DatabaseError> {
    Ok(Entry {
        at: from_millis(row.try_get("at_ms")?),
        kind: serde_json::from_value(row.try_get::<&str>("kind")?.into())?,
        subject: row.try_get::<&str>("subject")?.into(),
        body: row.try_get("body")?,
    })
}

fn from_millis(ms: i64) -> WallTime {
    WallTime(ms.saturating_mul(1_000_000))
}
