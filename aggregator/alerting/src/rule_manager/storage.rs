//! Stores API-created rules as submitted, and the overrides of rules.
//!
//! `quorate-identity` also compiles this file, for released methods, so it cannot import from this crate.

use quorate_common::model::time::WallTime;
use quorate_db as db;
use quorate_identity::registry::storage::{Audit, found};
use quorate_identity::registry::{Registry, RegistryError, RuleRow};

/// Precedes a rule's ID in the audit entries of its override.
pub(crate) const OVERRIDE_SUBJECT: &str = "overrides ";

/// Both tables at one moment, so that a paused rule is never seen without its pause. The values are JSON.
pub(crate) struct Rows {
    /// By name.
    pub rules: Vec<(String, String)>,
    /// By the rule's ID.
    pub overrides: Vec<(String, String)>,
}

pub(crate) async fn read(registry: &Registry) -> Result<Rows, RegistryError> {
    let mut snapshot = registry.shared_pool().begin_snapshot().await?;
    let rules = db::query_as("SELECT name, definition FROM api_rules").fetch_all(&mut snapshot).await?;
    let overrides = db::query_as("SELECT rule, changes FROM rule_overrides").fetch_all(&mut snapshot).await?;
    snapshot.commit().await?;
    Ok(Rows { rules, overrides })
}

/// Inserts a rule, replacing the one named `old` if given.
pub(crate) async fn write_rule(
    registry: &Registry,
    actor: &str,
    old: Option<&str>,
    new: &RuleRow,
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut change = registry.begin_change().await?;
    if let Some(old) = old {
        let deleted = db::query("DELETE FROM api_rules WHERE name = $1").bind(old);
        found(deleted.execute(&mut change).await?, "rule", old)?;
    }
    let sql = "INSERT INTO api_rules (name, definition, changed_ms, changed_by) VALUES ($1, $2, $3, $4)";
    let insert = db::query(sql).bind(&new.name).bind(&new.definition).bind(now.as_millis()).bind(actor);
    insert.execute(&mut change).await?;
    let action = if old.is_some() { "update_rule" } else { "create_rule" };
    let line = Audit::new(actor, action, &new.name, new.definition.clone());
    registry.commit(change, line, now).await
}

/// Removes a rule.
pub(crate) async fn delete_rule(
    registry: &Registry,
    actor: &str,
    name: &str,
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut change = registry.begin_change().await?;
    let deleted = db::query("DELETE FROM api_rules WHERE name = $1").bind(name);
    found(deleted.execute(&mut change).await?, "rule", name)?;
    let line = Audit::new(actor, "delete_rule", name, String::new());
    registry.commit(change, line, now).await
}

/// Sets the override of the rule with this ID or, without `changes`, removes it.
pub(crate) async fn write_override(
    registry: &Registry,
    actor: &str,
    id: &str,
    changes: Option<&str>,
    now: WallTime,
) -> Result<(), RegistryError> {
    let subject = format!("{OVERRIDE_SUBJECT}{id}");
    let mut change = registry.begin_change().await?;
    let deleted =
        db::query("DELETE FROM rule_overrides WHERE rule = $1").bind(id).execute(&mut change).await?;
    let action = if let Some(changes) = changes {
        let sql =
            "INSERT INTO rule_overrides (rule, changes, changed_ms, changed_by) VALUES ($1, $2, $3, $4)";
        db::query(sql).bind(id).bind(changes).bind(now.as_millis()).bind(actor).execute(&mut change).await?;
        if deleted == 0 { "create_rule" } else { "update_rule" }
    } else {
        found(deleted, "rule", &subject)?;
        "delete_rule"
    };
    let line = Audit::new(actor, action, &subject, changes.unwrap_or_default().to_owned());
    registry.commit(change, line, now).await
}
