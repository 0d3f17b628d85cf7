//! Stores API-created checks, heartbeat tokens, and the service state that must survive a restart.
//!
//! `quorate-identity` also compiles this file, for released methods, so it cannot import from this crate.

use quorate_common::model::time::WallTime;
use quorate_db as db;
use quorate_identity::registry::storage::{Audit, found, from_hex, to_hex};
use quorate_identity::registry::{NewCheck, Registry, RegistryError};

/// The name and JSON definition of each check, by name.
pub(crate) async fn list_checks(registry: &Registry) -> Result<Vec<(String, String)>, RegistryError> {
    Ok(db::query_as("SELECT name, definition FROM checks ORDER BY name")
        .fetch_all(registry.shared_pool())
        .await?)
}

/// Inserts or replaces a check.
pub(crate) async fn write_check(
    registry: &Registry,
    actor: &str,
    check: NewCheck<'_>,
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut change = registry.begin_change().await?;
    let deleted = db::query("DELETE FROM checks WHERE name = $1").bind(check.name);
    let is_new = deleted.execute(&mut change).await? == 0;
    let sql = "INSERT INTO checks (name, definition, changed_ms, changed_by) VALUES ($1, $2, $3, $4)";
    let insert = db::query(sql).bind(check.name).bind(check.definition).bind(now.as_millis());
    insert.bind(actor).execute(&mut change).await?;
    let action = if is_new { "create_check" } else { "update_check" };
    let line = Audit::new(actor, action, check.name, check.redacted.to_owned());
    registry.commit(change, line, now).await
}

/// Removes a check and its heartbeat token.
pub(crate) async fn delete_check(
    registry: &Registry,
    actor: &str,
    name: &str,
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut change = registry.begin_change().await?;
    let deleted = db::query("DELETE FROM checks WHERE name = $1").bind(name);
    found(deleted.execute(&mut change).await?, "check", name)?;
    db::query("DELETE FROM heartbeat_tokens WHERE name = $1").bind(name).execute(&mut change).await?;
    let line = Audit::new(actor, "delete_check", name, String::new());
    registry.commit(change, line, now).await
}

/// The SHA-256 hash of each heartbeat token, with the name of its check.
pub(crate) async fn list_heartbeat_tokens(
    registry: &Registry,
) -> Result<Vec<(String, [u8; 32])>, RegistryError> {
    let rows = db::query_as("SELECT name, sha256 FROM heartbeat_tokens");
    let rows: Vec<(String, String)> = rows.fetch_all(registry.shared_pool()).await?;
    rows.into_iter().map(|(name, hash)| Ok((name, from_hex("heartbeat token", &hash)?))).collect()
}

/// Sets the hash of a check's heartbeat token, replacing the previous one.
pub(crate) async fn write_heartbeat_token(
    registry: &Registry,
    actor: &str,
    name: &str,
    sha256: &[u8; 32],
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut change = registry.begin_change().await?;
    let sql = "INSERT INTO heartbeat_tokens (name, sha256) VALUES ($1, $2) \
               ON CONFLICT (name) DO UPDATE SET sha256 = $2";
    db::query(sql).bind(name).bind(to_hex(sha256)).execute(&mut change).await?;
    let line = Audit::new(actor, "create_heartbeat_token", name, String::new());
    registry.commit(change, line, now).await
}

/// All entries of the service state.
pub(crate) async fn service_state(registry: &Registry) -> Result<Vec<(String, String)>, RegistryError> {
    Ok(db::query_as("SELECT name, value FROM service_state").fetch_all(registry.shared_pool()).await?)
}

/// Sets entries of the service state in one transaction, or removes those without a value. Not audited.
pub(crate) async fn write_service_state(
    registry: &Registry,
    entries: &[(&str, Option<&str>)],
) -> Result<(), RegistryError> {
    let mut change = registry.shared_pool().begin().await?;
    for &(name, value) in entries {
        db::query("DELETE FROM service_state WHERE name = $1").bind(name).execute(&mut change).await?;
        if let Some(value) = value {
            let insert = db::query("INSERT INTO service_state (name, value) VALUES ($1, $2)");
            insert.bind(name).bind(value).execute(&mut change).await?;
        }
    }
    Ok(change.commit().await?)
}
