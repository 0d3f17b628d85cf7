//! How far the aggregator's clock has run, and where it jumped.

use super::{Registry, RegistryError, from_millis};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Transaction};
use std::ops::Range;

/// The time is recorded every few seconds; a longer interval than this is a jump or downtime.
const JUMP_MS: i64 = 60_000;
/// Older jumps are deleted.
const JUMPS_MAX: i64 = 10_000;
/// A system clock that is further behind issues no certificates.
const BEHIND_MS_MAX: i64 = 86_400_000;

impl Registry {
    /// The last recorded time; `None` before the first run.
    pub async fn last_time(&self) -> Result<Option<WallTime>, RegistryError> {
        let last = db::query_scalar("SELECT at_ms FROM ran").fetch_optional(&self.pool).await?;
        Ok(last.map(from_millis))
    }

    /// The time that was skipped, oldest first.
    pub async fn clock_jumps(&self) -> Result<Vec<Range<WallTime>>, RegistryError> {
        let jumps = db::query_as("SELECT from_ms, to_ms FROM clock_jumps ORDER BY from_ms");
        let jumps: Vec<(i64, i64)> = jumps.fetch_all(&self.pool).await?;
        Ok(jumps.into_iter().map(|(from, to)| from_millis(from)..from_millis(to)).collect())
    }
}

/// Records the time together with any jump that led to it, so that a crash cannot hide the jump.
pub(super) async fn advance(change: &mut Transaction, now: WallTime) -> Result<(), RegistryError> {
    let jump = "INSERT INTO clock_jumps (from_ms, to_ms) SELECT at_ms, $1 FROM ran WHERE $1 - at_ms > $2";
    if db::query(jump).bind(now.as_millis()).bind(JUMP_MS).execute(&mut *change).await? > 0 {
        let trim = "DELETE FROM clock_jumps WHERE from_ms <= \
                    (SELECT from_ms FROM clock_jumps ORDER BY from_ms DESC LIMIT 1 OFFSET $1)";
        db::query(trim).bind(JUMPS_MAX).execute(&mut *change).await?;
    }

    if db::query("UPDATE ran SET at_ms = $1").bind(now.as_millis()).execute(&mut *change).await? > 0 {
        return Ok(());
    }

    // Before the first run, only the audit log has a time.
    let first = "INSERT INTO clock_jumps (from_ms, to_ms) \
                 SELECT at_ms, $1 FROM audit WHERE $1 - at_ms > $2 ORDER BY id DESC LIMIT 1";
    db::query(first).bind(now.as_millis()).bind(JUMP_MS).execute(&mut *change).await?;
    let sql = "INSERT INTO ran (id, at_ms) VALUES (1, $1) ON CONFLICT (id) DO UPDATE SET at_ms = $1";
    db::query(sql).bind(now.as_millis()).execute(change).await?;
    Ok(())
}

/// Refuses to certify a node while the system clock is far behind both the recorded time and the node's certificate.
/// The new certificate could be too old to rejoin with once the time is corrected.
pub(super) async fn check(change: &mut Transaction, node: &str, now: WallTime) -> Result<(), RegistryError> {
    let sql = "SELECT certified_ms FROM nodes, ran WHERE name = $1 AND certified_ms > $2 AND ran.at_ms > $2";
    let later = db::query_scalar(sql).bind(node).bind(now.as_millis() + BEHIND_MS_MAX);
    let Some(certified) = later.fetch_optional(change).await?.map(from_millis) else { return Ok(()) };
    let problem = format!(
        "is {now}, but {node} was certified at {certified}: correct it, or run `quorate-aggregator reset-clock`"
    );
    Err(RegistryError::Invalid { field: "system time", problem })
}
