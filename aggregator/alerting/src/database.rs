//! Alerts and their transitions, in `alerts.db` or in a shard's PostgreSQL schema.
//!
//! ```text
//!   engine ─ one batch at a time ─► writer, one connection ─► alerts.db ─► readers ─► history, lists, notify
//! ```
//!
//! Batch writes are atomic and idempotent, so a write with an unknown result can be retried. Notification state is in
//! the same database, written through [`Database::write_pool`].

mod read;

pub use read::{AlertTimestamps, Filter, Span};

use crate::state::Lifecycle;
use crate::{Alert, Transition};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Location, Pool, Transaction, Value};
use quorate_promql::LabelSet;
use sqlx::SqlitePool;
use sqlx::sqlite::SqlitePoolOptions;
use std::path::Path;
use std::sync::Arc;

/// Rows per statement, to stay below the database's limit on bound parameters.
const ROWS_MAX: usize = 2_000;
/// Read-only connections.
const READERS: u32 = 2;

/// The alerts database. Clones share the connections.
#[derive(Clone, Debug)]
pub struct Database {
    writer: Pool,
    reader: Pool,
}

/// A failed database operation.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// The file is not an alerts database, or is from a later version.
    #[error("failed to open the alerts database")]
    Open(#[source] sqlx::migrate::MigrateError),
    /// A query failed.
    #[error("alerts database error")]
    Failed(#[from] sqlx::Error),
    /// A row cannot be decoded.
    #[error("alerts database contains an invalid row")]
    Row(#[from] serde_json::Error),
}

impl DatabaseError {
    /// Whether PostgreSQL cannot be used at the moment.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, DatabaseError::Failed(error) if db::is_unavailable(error))
    }
}

/// The state needed to continue evaluating an alert.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct AlertRuntimeState {
    /// The labels of the result, which with the rule identify the alert.
    pub labels: LabelSet,
    /// Its state and timers.
    pub life: Lifecycle,
}

/// The stored form of an alert.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredAlert {
    /// The user-visible alert.
    pub alert: Arc<Alert>,
    /// `None` once the alert is final.
    pub memory: Option<AlertRuntimeState>,
}

/// A checkpoint of rule evaluation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// Wall time.
    pub at: WallTime,
    /// Engine time: total time spent evaluating, over all runs.
    pub own_ms: u64,
    /// The sequence number of the last transition.
    pub seq: u64,
}

/// The changes written in one transaction.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Batch {
    /// New and updated alerts.
    pub alerts: Vec<StoredAlert>,
    /// Alerts to delete, because they ended without firing.
    pub gone: Vec<Arc<str>>,
    /// Transitions, with their sequence numbers.
    pub transitions: Vec<Transition>,
    /// The checkpoint after this batch.
    pub mark: Checkpoint,
}

impl Database {
    /// Opens the database in `file`, creating or migrating it.
    ///
    /// # Errors
    /// An I/O error, or the file is not an alerts database.
    pub async fn open(file: &Path) -> Result<Database, DatabaseError> {
        Database::open_at(&Location::File(file.to_owned())).await
    }

    /// As [`Database::open`], on either backend.
    ///
    /// # Errors
    /// As for [`Database::open`].
    pub async fn open_at(location: &Location) -> Result<Database, DatabaseError> {
        match location {
            Location::File(file) => {
                let options = quorate_identity::sqlite::options(file);
                let writer =
                    SqlitePoolOptions::new().max_connections(1).connect_with(options.clone()).await?;
                db::SQLITE_ALERTS.run(&writer).await.map_err(DatabaseError::Open)?;
                let reader = SqlitePoolOptions::new()
                    .max_connections(READERS)
                    .connect_lazy_with(options.read_only(true));
                Ok(Database { writer: writer.into(), reader: reader.into() })
            }
            Location::Postgres(postgres) => Ok(Database {
                writer: Pool::for_postgres(postgres, 1).await,
                reader: Pool::for_postgres(postgres, READERS as usize).await,
            }),
        }
    }

    /// The single write connection, for other tables in this database. Holding it blocks the engine's writes.
    pub fn write_pool(&self) -> &Pool {
        &self.writer
    }

    /// The connections for reads, for other tables in this database.
    pub fn read_pool(&self) -> &Pool {
        &self.reader
    }

    /// [`Database::write_pool`] as a SQLite pool. With PostgreSQL it is closed.
    pub fn pool(&self) -> &SqlitePool {
        self.writer.sqlite()
    }

    /// [`Database::read_pool`] as a SQLite pool. With PostgreSQL it is closed.
    pub fn readers(&self) -> &SqlitePool {
        self.reader.sqlite()
    }

    /// Writes a batch in one transaction.
    ///
    /// # Errors
    /// The write fails. The batch may have been committed anyway, and must be retried.
    pub async fn write(&self, batch: &Batch) -> Result<(), DatabaseError> {
        let mut change = self.writer.begin().await?;
        for some in batch.alerts.chunks(ROWS_MAX) {
            write_alerts(&mut change, some).await?;
        }

        for some in batch.gone.chunks(ROWS_MAX) {
            let mut sql = db::query("DELETE FROM alerts WHERE id IN ");
            sql.push_list(some.iter().map(|id| Value::from(&**id)));
            sql.execute(&mut change).await?;
        }

        for some in batch.transitions.chunks(ROWS_MAX) {
            write_transitions(&mut change, some).await?;
        }

        let sql = "INSERT INTO judged (id, at_ms, own_ms, seq) VALUES (1, $1, $2, $3) \
                   ON CONFLICT (id) DO UPDATE SET at_ms = $1, own_ms = $2, seq = $3";
        let Checkpoint { at, own_ms, seq } = batch.mark;
        let mark = db::query(sql).bind(at.as_millis()).bind(own_ms.cast_signed()).bind(seq.cast_signed());
        mark.execute(&mut change).await?;
        Ok(change.commit().await?)
    }

    /// Loads the previous run's checkpoint and active alerts.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn load(&self) -> Result<(Checkpoint, Vec<StoredAlert>), DatabaseError> {
        let mut change = self.writer.begin().await?;
        let mark = db::query("SELECT at_ms, own_ms, seq FROM judged").fetch_optional(&mut change).await?;
        let mark = mark.map(|row| {
            let number = |column| row.try_get::<i64>(column);
            let at = WallTime(number("at_ms")?.saturating_mul(1_000_000));
            let own_ms = number("own_ms")?.cast_unsigned();
            let seq = number("seq")?.cast_unsigned();
            Ok::<_, sqlx::Error>(Checkpoint { at, own_ms, seq })
        });

        let rows = db::query("SELECT body, life FROM alerts WHERE life IS NOT NULL ORDER BY id");
        let rows = rows.fetch_all(&mut change).await?;
        let kept = rows.iter().map(|row| {
            let alert = Arc::new(serde_json::from_str(row.try_get("body")?)?);
            Ok(StoredAlert { alert, memory: serde_json::from_str(row.try_get("life")?)? })
        });
        Ok((mark.transpose()?.unwrap_or_default(), kept.collect::<Result<_, DatabaseError>>()?))
    }

    /// Deletes alerts resolved before `before`, with their transitions, and returns their number. Alerts still in a
    /// cooldown stay.
    ///
    /// # Errors
    /// The write fails.
    pub async fn expire(&self, before: WallTime) -> Result<u64, DatabaseError> {
        let mut change = self.writer.begin().await?;
        let sql = "DELETE FROM transitions WHERE at_ms < $1 AND alert IN \
                   (SELECT id FROM alerts WHERE resolved_ms < $1 AND life IS NULL)";
        db::query(sql).bind(before.as_millis()).execute(&mut change).await?;
        let sql = "DELETE FROM alerts WHERE resolved_ms < $1 AND life IS NULL";
        let deleted = db::query(sql).bind(before.as_millis()).execute(&mut change).await?;
        let sql =
            "DELETE FROM escalations WHERE at_ms < $1 AND NOT EXISTS (SELECT 1 FROM alerts WHERE id = alert)";
        db::query(sql).bind(before.as_millis()).execute(&mut change).await?;
        change.commit().await?;
        Ok(deleted)
    }

    /// Closes all connections, leaving all data in the main file.
    pub async fn close(&self) {
        self.reader.close().await;
        self.writer.close().await;
    }
}

async fn write_alerts(change: &mut Transaction, kept: &[StoredAlert]) -> Result<(), DatabaseError> {
    let texts = |kept: &StoredAlert| {
        let memory = kept.memory.as_ref().map(serde_json::to_string).transpose()?;
        Ok::<_, serde_json::Error>((serde_json::to_string(&*kept.alert)?, memory))
    };
    let texts = kept.iter().map(texts).collect::<Result<Vec<_>, _>>()?;

    let mut sql = db::query(
        "INSERT INTO alerts (id, rule, state, severity, since_ms, fired_ms, resolved_ms, body, life) ",
    );
    sql.push_values(kept.iter().zip(texts).map(|(kept, (body, life))| {
        let alert = &*kept.alert;
        [
            Value::from(&*alert.id),
            Value::from(&*alert.rule),
            alert.state.as_str().into(),
            (alert.severity as i64).into(),
            alert.since.as_millis().into(),
            alert.fired.map(WallTime::as_millis).into(),
            alert.resolved.map(|(at, _)| at.as_millis()).into(),
            body.into(),
            life.into(),
        ]
    }));

    sql.push(
        " ON CONFLICT (id) DO UPDATE SET state = excluded.state, severity = excluded.severity, \
         fired_ms = excluded.fired_ms, resolved_ms = excluded.resolved_ms, body = excluded.body, \
         life = excluded.life",
    );

    sql.execute(&mut *change).await?;
    Ok(())
}

async fn write_transitions(
    change: &mut Transaction,
    transitions: &[Transition],
) -> Result<(), DatabaseError> {
    let bodies = transitions.iter().map(|one| serde_json::to_string(&*one.alert));
    let bodies = bodies.collect::<Result<Vec<_>, _>>()?;
    let mut sql = db::query("INSERT INTO transitions (seq, at_ms, change, alert, body) ");
    sql.push_values(transitions.iter().zip(bodies).map(|(one, body)| {
        let seq = one.seq.cast_signed();
        let at_ms = one.at.as_millis();
        [seq.into(), at_ms.into(), one.change.as_str().into(), Value::from(&*one.alert.id), body.into()]
    }));
    // The batch may be a retry.
    sql.push(" ON CONFLICT (seq) DO NOTHING");
    sql.execute(&mut *change).await?;
    Ok(())
}

#[cfg(test)]
mod tests;
