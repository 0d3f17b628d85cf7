//! Stores change events and rankings. They are in the registry so that every shard and leader has all of them.
//!
//! `quorate-identity` also compiles this file, for released methods, so it cannot import from this crate.

use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row};
use quorate_identity::registry::storage::{Audit, found, from_millis, insert_events};
use quorate_identity::registry::{Event, EventFilter, Registry, RegistryError};
use std::time::Duration;

/// The newest events that users made, and as many that were detected. Neither kind pushes out the other.
const EVENTS_MAX: i64 = 100_000;
/// Rows per statement.
const ROWS_MAX: usize = 200;
/// As many as there are snapshots of evidence.
const RANKINGS_MAX: i64 = 10_000;
/// Rankings hold log lines, which must not be kept for ever.
pub const CAUSES_AGE_MAX: Duration = Duration::from_secs(30 * 86_400);

/// Lists up to `limit` events, newest first and then by ID, that follow the time and ID in `cursor`.
pub(crate) async fn list_events(
    registry: &Registry,
    filter: &EventFilter,
    cursor: Option<(WallTime, &str)>,
    limit: u32,
) -> Result<Vec<Event>, RegistryError> {
    let mut sql = db::query("SELECT * FROM events WHERE at_ms >= ");
    sql.push_bind(filter.from.map_or(i64::MIN, WallTime::as_millis));
    sql.push(" AND at_ms <= ").push_bind(filter.to.map_or(i64::MAX, WallTime::as_millis));

    if let Some((at, id)) = cursor {
        sql.push(" AND at_ms <= ").push_bind(at.as_millis());
        sql.push(" AND (at_ms < ").push_bind(at.as_millis()).push(" OR id > ").push_bind(id).push(")");
    }

    if !filter.kind.is_empty() {
        sql.push(" AND kind = ").push_bind(&filter.kind);
    }

    if !filter.node.is_empty() || !filter.service.is_empty() {
        sql.push(" AND (node = '' AND service = '' AND rule = ''");
        for (column, name) in [(" OR node = ", &filter.node), (" OR service = ", &filter.service)] {
            if !name.is_empty() {
                sql.push(column).push_bind(name);
            }
        }
        sql.push(")");
    }

    sql.push(" ORDER BY at_ms DESC, id LIMIT ").push_bind(limit);
    sql.fetch_all(registry.shared_pool()).await?.iter().map(read).collect()
}

/// The event with this ID.
pub(crate) async fn read_event(registry: &Registry, id: &str) -> Result<Event, RegistryError> {
    let row = db::query("SELECT * FROM events WHERE id = $1")
        .bind(id)
        .fetch_optional(registry.shared_pool())
        .await?;
    read(&row.ok_or_else(|| RegistryError::NotFound { what: "event", name: id.chars().take(80).collect() })?)
}

/// Stores events, except those that are stored already.
pub(crate) async fn write_events(registry: &Registry, events: &[Event]) -> Result<(), RegistryError> {
    for some in events.chunks(ROWS_MAX) {
        insert_events(some).execute(registry.write_pool()).await?;
    }
    Ok(())
}

/// Removes an event.
pub(crate) async fn delete_event(
    registry: &Registry,
    actor: &str,
    id: &str,
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut change = registry.begin_change().await?;
    let sql = "DELETE FROM events WHERE id = $1 RETURNING body";
    let texts = db::query_scalar::<String>(sql).bind(id).fetch_all(&mut change).await?;
    found(texts.len() as u64, "event", id)?;
    registry.commit(change, Audit::new(actor, "delete_event", id, texts.concat()), now).await
}

/// Removes the oldest events beyond the limits.
pub async fn trim_events(registry: &Registry) -> Result<(), RegistryError> {
    for class in ["actor = ''", "actor <> ''"] {
        let oldest = format!("SELECT at_ms FROM events WHERE {class} ORDER BY at_ms DESC LIMIT 1 OFFSET $1");
        let sql = format!("DELETE FROM events WHERE {class} AND at_ms < ({oldest})");
        db::query(sql).bind(EVENTS_MAX - 1).execute(registry.write_pool()).await?;
    }
    Ok(())
}

/// Stores or replaces an alert's ranking.
pub(crate) async fn write_causes(
    registry: &Registry,
    alert: &str,
    body: &str,
    now: WallTime,
) -> Result<(), RegistryError> {
    let sql = "INSERT INTO alert_causes (alert, at_ms, body) VALUES ($1, $2, $3) \
               ON CONFLICT (alert) DO UPDATE SET at_ms = $2, body = $3";
    db::query(sql).bind(alert).bind(now.as_millis()).bind(body).execute(registry.write_pool()).await?;
    Ok(())
}

/// An alert's ranking, if one is stored.
pub(crate) async fn read_causes(registry: &Registry, alert: &str) -> Result<Option<String>, RegistryError> {
    let sql = "SELECT body FROM alert_causes WHERE alert = $1";
    Ok(db::query_scalar::<String>(sql).bind(alert).fetch_optional(registry.shared_pool()).await?)
}

/// Removes the oldest rankings beyond the limits.
pub async fn trim_causes(registry: &Registry, now: WallTime) -> Result<(), RegistryError> {
    let sql = "DELETE FROM alert_causes WHERE at_ms < $2 OR at_ms < \
               (SELECT at_ms FROM alert_causes ORDER BY at_ms DESC LIMIT 1 OFFSET $1)";
    db::query(sql)
        .bind(RANKINGS_MAX - 1)
        .bind(now.as_millis() - CAUSES_AGE_MAX.as_secs().cast_signed() * 1_000)
        .execute(registry.write_pool())
        .await?;
    Ok(())
}

fn read(row: &Row) -> Result<Event, RegistryError> {
    let mut event = Event::default();
    event.at = from_millis(row.try_get("at_ms")?);
    event.kind = row.try_get("kind")?;
    event.node = row.try_get("node")?;
    event.service = row.try_get("service")?;
    event.rule = row.try_get("rule")?;
    event.text = row.try_get("body")?;
    event.user = row.try_get("actor")?;
    event.is_automatic = row.try_get::<i64>("automatic")? != 0;
    Ok(event)
}
