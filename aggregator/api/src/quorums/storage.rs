//! Stores the quorum checks that were added through the API.

use quorate_common::model::time::WallTime;
use quorate_db as db;
use quorate_identity::registry::storage::{Audit, found};
use quorate_identity::registry::{Registry, RegistryError};

/// A stored quorum check.
pub(super) struct QuorumRow {
    /// The unique name.
    pub name: String,
    /// Its keys as JSON, including its secrets.
    pub definition: String,
    /// The nodes that the definition lists.
    pub nodes: Vec<String>,
}

/// A quorum check to store.
pub(super) struct NewQuorum<'a> {
    pub row: &'a QuorumRow,
    /// The definition without its secrets, for the audit log.
    pub redacted: String,
    pub may_replace: bool,
}

/// All quorum checks, by name.
pub(super) async fn list_quorums(registry: &Registry) -> Result<Vec<QuorumRow>, RegistryError> {
    let rows = db::query_as("SELECT name, definition, nodes FROM quorums ORDER BY name");
    let rows: Vec<(String, String, String)> = rows.fetch_all(registry.shared_pool()).await?;
    let rows = rows.into_iter().map(|(name, definition, nodes)| QuorumRow {
        name,
        definition,
        nodes: nodes.split_whitespace().map(str::to_owned).collect(),
    });
    Ok(rows.collect())
}

/// Stores a quorum check. Returns `false` if it exists and may not be replaced.
pub(super) async fn write_quorum(
    registry: &Registry,
    actor: &str,
    NewQuorum { row, redacted, may_replace }: NewQuorum<'_>,
    now: WallTime,
) -> Result<bool, RegistryError> {
    let mut change = registry.begin_change().await?;
    let deleted = db::query("DELETE FROM quorums WHERE name = $1").bind(row.name.as_str());
    let is_new = deleted.execute(&mut change).await? == 0;
    if !is_new && !may_replace {
        return Ok(false);
    }
    let insert = db::query("INSERT INTO quorums (name, definition, nodes) VALUES ($1, $2, $3)");
    let insert = insert.bind(row.name.as_str()).bind(row.definition.as_str()).bind(row.nodes.join(" "));
    insert.execute(&mut change).await?;
    let action = if is_new { "create_quorum" } else { "update_quorum" };
    registry.commit(change, Audit::new(actor, action, &row.name, redacted), now).await?;
    Ok(true)
}

/// Removes a quorum check.
pub(super) async fn delete_quorum(
    registry: &Registry,
    actor: &str,
    name: &str,
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut change = registry.begin_change().await?;
    let deleted = db::query("DELETE FROM quorums WHERE name = $1").bind(name);
    found(deleted.execute(&mut change).await?, "quorum", name)?;
    let line = Audit::new(actor, "delete_quorum", name, String::new());
    registry.commit(change, line, now).await
}
