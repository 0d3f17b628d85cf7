//! Stores notices.
//!
//! `quorate-identity` also compiles this file, for released methods, so it cannot import from this crate.

use quorate_common::model::time::WallTime;
use quorate_common::secret::Secret;
use quorate_db::{self as db, Row};
use quorate_identity::registry::storage::{Audit, found, from_millis};
use quorate_identity::registry::{NoticeRow, Registry, RegistryError};
use std::collections::HashMap;

/// Beyond this many resolved notices, the oldest are deleted.
const RESOLVED_MAX: i64 = 500;
const OPEN_MAX: i64 = 50;
/// Beyond this many texts of a notice, only the audit log has the oldest.
const UPDATES_MAX: usize = 50;
/// Also deletes those of notices that are gone.
const DELETE_UPDATES: &str =
    "DELETE FROM notice_updates WHERE notice = $1 OR notice NOT IN (SELECT id FROM notices)";

/// By notice ID.
type Updates = HashMap<String, Vec<(WallTime, String)>>;

/// All notices, newest first.
pub(crate) async fn list_notices(registry: &Registry) -> Result<Vec<NoticeRow>, RegistryError> {
    let rows = db::query("SELECT * FROM notices ORDER BY created_ms DESC, id")
        .fetch_all(registry.shared_pool())
        .await?;
    let updates =
        db::query("SELECT * FROM notice_updates ORDER BY seq").fetch_all(registry.shared_pool()).await?;
    let mut updates = by_notice(&updates)?;
    rows.iter().map(|row| read(row, &mut updates)).collect()
}

/// Applies `edit` to the notice `id` or, without one, to a new notice.
pub(crate) async fn write_notice(
    registry: &Registry,
    actor: &str,
    id: Option<&str>,
    edit: impl FnOnce(&mut NoticeRow) -> Result<(), RegistryError>,
    now: WallTime,
) -> Result<NoticeRow, RegistryError> {
    let mut change = registry.begin_change().await?;
    let now = from_millis(now.as_millis());
    let mut notice = match id {
        Some(id) => {
            let updates = db::query("SELECT * FROM notice_updates WHERE notice = $1 ORDER BY seq").bind(id);
            let mut updates = by_notice(&updates.fetch_all(&mut change).await?)?;
            let row = db::query("SELECT * FROM notices WHERE id = $1").bind(id).fetch_optional(&mut change);
            let unknown = || RegistryError::NotFound { what: "notice", name: id.chars().take(80).collect() };
            read(&row.await?.ok_or_else(unknown)?, &mut updates)?
        }
        None => {
            let mut notice = NoticeRow::default();
            notice.id = Secret::random(6)?.expose().iter().map(|byte| format!("{byte:02x}")).collect();
            notice.created = now;
            notice
        }
    };

    edit(&mut notice)?;
    notice.changed = now;
    notice.changed_by = actor.to_owned();
    add_current_text(&mut notice);
    db::query(DELETE_UPDATES).bind(&notice.id).execute(&mut change).await?;

    for (seq, (at, text)) in (0_i64..).zip(&notice.updates) {
        let insert =
            db::query("INSERT INTO notice_updates (notice, seq, at_ms, content) VALUES ($1, $2, $3, $4)");
        insert.bind(&notice.id).bind(seq).bind(at.as_millis()).bind(text).execute(&mut change).await?;
    }

    let sql = "INSERT INTO notices (id, kind, title, body, created_ms, changed_ms, changed_by, resolved_ms) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT (id) DO UPDATE SET kind = $2, title = $3, \
               body = $4, changed_ms = $6, changed_by = $7, resolved_ms = $8";
    let insert = db::query(sql).bind(&notice.id).bind(&notice.kind).bind(&notice.title).bind(&notice.text);
    let insert = insert.bind(notice.created.as_millis()).bind(now.as_millis()).bind(actor);
    insert.bind(notice.resolved.map(WallTime::as_millis)).execute(&mut change).await?;

    let open = db::query_scalar::<i64>("SELECT COUNT(*) FROM notices WHERE resolved_ms IS NULL");
    if open.fetch_one(&mut change).await? > OPEN_MAX {
        let problem = format!("are at the limit of {OPEN_MAX} open ones: resolve some");
        return Err(RegistryError::Invalid { field: "notices", problem });
    }

    let sql = "DELETE FROM notices WHERE resolved_ms < (SELECT resolved_ms FROM notices \
               WHERE resolved_ms IS NOT NULL ORDER BY resolved_ms DESC LIMIT 1 OFFSET $1)";
    db::query(sql).bind(RESOLVED_MAX - 1).execute(&mut change).await?;

    let action = if id.is_some() { "update_notice" } else { "create_notice" };
    let state = if notice.resolved.is_some() { "resolved" } else { "open" };
    let detail = format!("{}, {state}: {}: {}", notice.kind, notice.title, notice.text);
    registry.commit(change, Audit::new(actor, action, &notice.id, detail), now).await?;
    Ok(notice)
}

/// Removes a notice.
pub(crate) async fn delete_notice(
    registry: &Registry,
    actor: &str,
    id: &str,
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut change = registry.begin_change().await?;
    found(db::query("DELETE FROM notices WHERE id = $1").bind(id).execute(&mut change).await?, "notice", id)?;
    db::query(DELETE_UPDATES).bind(id).execute(&mut change).await?;
    registry.commit(change, Audit::new(actor, "delete_notice", id, String::new()), now).await
}

fn by_notice(rows: &[Row]) -> Result<Updates, RegistryError> {
    let mut updates = Updates::new();
    for row in rows {
        let update = (from_millis(row.try_get("at_ms")?), row.try_get("content")?);
        updates.entry(row.try_get("notice")?).or_default().push(update);
    }
    Ok(updates)
}

/// Adds the text as an update if it is new. That includes one that an earlier release wrote.
fn add_current_text(notice: &mut NoticeRow) {
    if !notice.text.is_empty() && notice.updates.last().is_none_or(|(_, text)| *text != notice.text) {
        notice.updates.push((notice.changed, notice.text.clone()));
    }
    if notice.updates.len() > UPDATES_MAX {
        notice.updates.remove(0);
    }
}

fn read(row: &Row, updates: &mut Updates) -> Result<NoticeRow, RegistryError> {
    let mut notice = NoticeRow::default();
    notice.id = row.try_get("id")?;
    notice.kind = row.try_get("kind")?;
    notice.title = row.try_get("title")?;
    notice.text = row.try_get("body")?;
    notice.created = from_millis(row.try_get("created_ms")?);
    notice.changed = from_millis(row.try_get("changed_ms")?);
    notice.changed_by = row.try_get("changed_by")?;
    notice.resolved = row.try_get::<Option<i64>>("resolved_ms")?.map(from_millis);
    notice.updates = updates.remove(&notice.id).unwrap_or_default();
    add_current_text(&mut notice);
    Ok(notice)
}
