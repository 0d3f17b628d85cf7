//! Escalations: further receivers notified because an alert was not acknowledged in time. The dispatcher writes them as
//! part of the alert's history.

use crate::database::{Database, DatabaseError};
use quorate_common::model::time::WallTime;
use quorate_db as db;
use sqlx::{Sqlite, Transaction};
use std::collections::BTreeSet;
use std::sync::Arc;

/// One escalation step of an alert.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Escalation {
    /// The alert's id.
    pub alert: Arc<str>,
    /// The alert's node; empty if it has none.
    pub node: Arc<str>,
    /// When it escalated.
    pub at: WallTime,
    /// The step number, from 1.
    pub level: u32,
    /// The names of the notified receivers.
    pub to: BTreeSet<Arc<str>>,
    /// A readable reason.
    pub reason: Arc<str>,
}

impl Database {
    /// The newest `limit` escalations of an alert, oldest first.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn escalations(&self, alert: &str, limit: u32) -> Result<Vec<Escalation>, DatabaseError> {
        let sql = "SELECT body FROM escalations WHERE alert = $1 ORDER BY at_ms DESC, level DESC LIMIT $2";
        let rows = db::query(sql).bind(alert).bind(i64::from(limit)).fetch_all(self.read_pool()).await?;
        rows.iter().rev().map(|row| Ok(serde_json::from_str(row.try_get("body")?)?)).collect()
    }
}

/// The statements that write escalations. They are idempotent.
///
/// # Errors
/// An escalation cannot be encoded.
pub fn statements(all: &[Escalation]) -> Result<Vec<db::Query>, DatabaseError> {
    let sql = "INSERT INTO escalations (alert, at_ms, level, body) VALUES ($1, $2, $3, $4) \
               ON CONFLICT (alert, at_ms, level) DO NOTHING";
    let statement = |one: &Escalation| {
        let body = serde_json::to_string(one)?;
        Ok(db::query(sql).bind(&*one.alert).bind(one.at.as_millis()).bind(one.level).bind(body))
    };
    all.iter().map(statement).collect()
}

/// Writes escalations within the caller's SQLite transaction. Idempotent.
///
/// # Errors
/// The write fails.
pub async fn write(change: &mut Transaction<'_, Sqlite>, all: &[Escalation]) -> Result<(), DatabaseError> {
    for statement in statements(all)? {
        statement.execute(&mut **change).await?;
    }
    Ok(())
}
