//! Stores API-created dashboards.
//!
//! `quorate-identity` also compiles this file, for released methods, so it cannot import from this crate.

use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row};
use quorate_identity::registry::storage::{Audit, found, from_millis};
use quorate_identity::registry::{DashboardRow, Registry, RegistryError};

const COLUMNS: &str = "uid, version, changed_ms, changed_by";

/// All stored dashboards.
pub(crate) async fn list_dashboards(registry: &Registry) -> Result<Vec<DashboardRow>, RegistryError> {
    let rows =
        db::query(format!("SELECT {COLUMNS} FROM dashboards")).fetch_all(registry.shared_pool()).await?;
    rows.iter().map(read).collect()
}

/// A dashboard and its model.
pub(crate) async fn read_dashboard(
    registry: &Registry,
    uid: &str,
) -> Result<Option<(DashboardRow, String)>, RegistryError> {
    let select = db::query(format!("SELECT {COLUMNS}, model FROM dashboards WHERE uid = $1")).bind(uid);
    let row = select.fetch_optional(registry.shared_pool()).await?;
    row.map(|row| Ok((read(&row)?, row.try_get("model")?))).transpose()
}

/// Stores a dashboard if `check` accepts the row that it replaces. No other change can come between the two.
pub(crate) async fn write_dashboard<E: From<RegistryError>>(
    registry: &Registry,
    row: &DashboardRow,
    title: &str,
    model: &str,
    check: impl FnOnce(Option<DashboardRow>) -> Result<(), E>,
) -> Result<(), E> {
    let mut change = registry.begin_change().await?;
    let select = db::query(format!("SELECT {COLUMNS} FROM dashboards WHERE uid = $1")).bind(&row.uid);
    let old = select.fetch_optional(&mut change).await.map_err(RegistryError::from)?;
    let action = if old.is_some() { "update_dashboard" } else { "create_dashboard" };
    check(old.as_ref().map(read).transpose()?)?;

    let sql = format!(
        "INSERT INTO dashboards ({COLUMNS}, model) VALUES ($1, $2, $3, $4, $5) \
         ON CONFLICT (uid) DO UPDATE SET version = $2, changed_ms = $3, changed_by = $4, model = $5"
    );
    let insert = db::query(sql).bind(&row.uid).bind(&row.version).bind(row.changed.as_millis());
    insert.bind(&row.changed_by).bind(model).execute(&mut change).await.map_err(RegistryError::from)?;

    let line = Audit::new(&row.changed_by, action, &row.uid, title.to_owned());
    Ok(registry.commit(change, line, row.changed).await?)
}

/// Removes a dashboard.
pub(crate) async fn delete_dashboard(
    registry: &Registry,
    actor: &str,
    uid: &str,
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut change = registry.begin_change().await?;
    let deleted = db::query("DELETE FROM dashboards WHERE uid = $1").bind(uid);
    found(deleted.execute(&mut change).await?, "dashboard", uid)?;
    let line = Audit::new(actor, "delete_dashboard", uid, String::new());
    registry.commit(change, line, now).await
}

fn read(row: &Row) -> Result<DashboardRow, RegistryError> {
    let mut dashboard = DashboardRow::default();
    dashboard.uid = row.try_get("uid")?;
    dashboard.version = row.try_get("version")?;
    dashboard.changed = from_millis(row.try_get("changed_ms")?);
    dashboard.changed_by = row.try_get("changed_by")?;
    Ok(dashboard)
}
