//! Stores notification state in `alerts.db`, next to the alert transitions.

use crate::dirty_map::Changes;
use crate::dispatcher::{Batch, StoredNotifyState};
use crate::silence::Silence;
use crate::silence::stored::StoredSilence;
use quorate_alerting::database::{Database, DatabaseError};
use quorate_alerting::escalation;
use quorate_alerting::state_history;
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row, Transaction, Value};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

/// Rows per statement, to stay within the limit on bound parameters.
const ROWS_MAX: usize = 2_000;
/// How long expired silences are retained.
pub(super) const SILENCES_KEPT: Duration = Duration::from_secs(30 * 86_400);

/// The dispatcher's checkpoint.
#[derive(Default, serde::Serialize, serde::Deserialize)]
struct DispatchCheckpoint {
    /// Sequence number of the last processed transition.
    seq: u64,
}

/// The notification tables. Clones share the database.
#[derive(Clone, Debug)]
pub struct PageStore(Database);

impl PageStore {
    /// Uses the tables in this database.
    pub fn new(database: Database) -> PageStore {
        PageStore(database)
    }

    /// Loads the stored state.
    ///
    /// # Errors
    /// A database error, or a row that cannot be decoded.
    pub async fn load(&self) -> Result<StoredNotifyState, DatabaseError> {
        let mark = self.rows("SELECT body FROM page_mark").await?;
        let mark: Option<DispatchCheckpoint> = mark.iter().map(body).next().transpose()?;
        let text = |row: &Row| Ok::<Arc<str>, DatabaseError>(row.try_get::<&str>("key")?.into());
        let incidents = self.rows("SELECT key, body FROM page_incidents").await?;
        let cases = self.rows("SELECT key, body FROM page_cases").await?;

        let pages = self.rows("SELECT key, body FROM page_letters").await?;
        let number = |row: &Row| Ok::<u64, DatabaseError>(row.try_get::<i64>("key")?.cast_unsigned());
        Ok(StoredNotifyState {
            seq: mark.unwrap_or_default().seq,
            incidents: incidents
                .iter()
                .map(|row| Ok((text(row)?, body(row)?)))
                .collect::<Result<_, DatabaseError>>()?,
            cases: cases
                .iter()
                .map(|row| Ok((text(row)?, body(row)?)))
                .collect::<Result<_, DatabaseError>>()?,
            letters: pages
                .iter()
                .map(|row| Ok((number(row)?, body(row)?)))
                .collect::<Result<_, DatabaseError>>()?,
        })
    }

    async fn rows(&self, sql: &'static str) -> Result<Vec<Row>, DatabaseError> {
        Ok(db::query(sql).fetch_all(self.0.write_pool()).await?)
    }

    /// Writes a batch, in one transaction.
    ///
    /// # Errors
    /// A database error. The batch may or may not be stored, and must be written again.
    pub async fn write(&self, batch: &Batch) -> Result<(), DatabaseError> {
        let mut change = self.0.write_pool().begin().await?;
        put(&mut change, "page_incidents", &batch.incidents, |key| Value::from(&**key)).await?;
        put(&mut change, "page_cases", &batch.cases, |key| Value::from(&**key)).await?;
        put(&mut change, "page_letters", &batch.letters, |key| key.cast_signed().into()).await?;
        let mut statements = state_history::statements(&batch.trail.entries()?);
        statements.extend(escalation::statements(&batch.escalations)?);

        for statement in statements {
            statement.execute(&mut change).await?;
        }

        let sql = "INSERT INTO page_mark (id, body) VALUES (1, $1) ON CONFLICT (id) DO UPDATE SET body = $1";
        db::query(sql)
            .bind(serde_json::to_string(&DispatchCheckpoint { seq: batch.seq })?)
            .execute(&mut change)
            .await?;
        Ok(change.commit().await?)
    }

    /// Loads all silences, including recently expired ones.
    ///
    /// # Errors
    /// A database error, or a row that cannot be decoded.
    pub async fn silences(&self) -> Result<Vec<Silence>, DatabaseError> {
        let rows = self.rows("SELECT body FROM silences ORDER BY until_ms, id").await?;
        rows.iter().map(|row| Ok(body::<StoredSilence>(row)?.decode()?)).collect()
    }

    /// Stores a silence, and deletes those past their retention.
    ///
    /// # Errors
    /// A database error.
    pub async fn keep_silence(&self, silence: &Silence, now: WallTime) -> Result<(), DatabaseError> {
        self.store_silence(silence, Some(retention_start(now, SILENCES_KEPT))).await
    }

    /// Stores a silence, and deletes those that expired before `purge_before`. That reads every row.
    pub(super) async fn store_silence(
        &self,
        silence: &Silence,
        purge_before: Option<WallTime>,
    ) -> Result<(), DatabaseError> {
        let mut change = self.0.write_pool().begin().await?;
        let sql = "INSERT INTO silences (id, until_ms, body) VALUES ($1, $2, $3) \
                   ON CONFLICT (id) DO UPDATE SET until_ms = $2, body = $3";
        let until = silence.until.as_millis();
        let text = serde_json::to_string(&StoredSilence::from(silence))?;
        db::query(sql).bind(&*silence.id).bind(until).bind(text).execute(&mut change).await?;
        if let Some(old) = purge_before {
            let purge = db::query("DELETE FROM silences WHERE until_ms < $1").bind(old.as_millis());
            purge.execute(&mut change).await?;
        }
        Ok(change.commit().await?)
    }
}

/// The earliest end of a silence that is still kept.
pub(super) fn retention_start(now: WallTime, kept: Duration) -> WallTime {
    WallTime(now.0.saturating_sub(i64::try_from(kept.as_nanos()).unwrap_or(i64::MAX)))
}

fn body<T: DeserializeOwned>(row: &Row) -> Result<T, DatabaseError> {
    Ok(serde_json::from_str(row.try_get("body")?)?)
}

/// Upserts the changed rows and deletes the removed ones. `table` is interpolated into SQL, so it must be trusted.
async fn put<K, V: Serialize>(
    change: &mut Transaction,
    table: &'static str,
    rows: &Changes<K, V>,
    bind: fn(&K) -> Value,
) -> Result<(), DatabaseError> {
    for some in rows.chunks(ROWS_MAX) {
        let mut there = Vec::new();
        let mut gone = Vec::new();
        for (key, row) in some {
            match row {
                Some(row) => there.push([bind(key), serde_json::to_string(row)?.into()]),
                None => gone.push(bind(key)),
            }
        }

        if !gone.is_empty() {
            let mut sql = db::query(format!("DELETE FROM {table} WHERE key IN "));
            sql.push_list(gone);
            sql.execute(&mut *change).await?;
        }

        if !there.is_empty() {
            let mut sql = db::query(format!("INSERT INTO {table} (key, body)"));
            sql.push_values(there).push(" ON CONFLICT (key) DO UPDATE SET body = excluded.body");
            sql.execute(&mut *change).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
