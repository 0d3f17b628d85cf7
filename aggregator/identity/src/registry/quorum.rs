//! Stores the quorum checks that were added through the API. They are validated and evaluated elsewhere.

use super::node::found;
use super::{Audit, Registry, RegistryError};
use quorate_common::model::time::WallTime;
use quorate_db as db;

/// A stored quorum check.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct QuorumRow {
    /// The unique name.
    pub name: String,
    /// Its keys as JSON, including its secrets.
    pub definition: String,
    /// The nodes that the definition lists.
    pub nodes: Vec<String>,
}

impl Registry {
    /// All quorum checks, by name.
    pub async fn list_quorums(&self) -> Result<Vec<QuorumRow>, RegistryError> {
        let rows = db::query_as("SELECT name, definition, nodes FROM quorums ORDER BY name");
        let rows: Vec<(String, String, String)> = rows.fetch_all(&self.pool).await?;
        let rows = rows.into_iter().map(|(name, definition, nodes)| QuorumRow {
            name,
            definition,
            nodes: nodes.split_whitespace().map(str::to_owned).collect(),
        });
        Ok(rows.collect())
    }

    /// Stores a quorum check, with `redacted` in the audit log. Returns `false` if it exists and may not be replaced.
    pub async fn write_quorum(
        &self,
        actor: &str,
        row: &QuorumRow,
        redacted: String,
        may_replace: bool,
        now: WallTime,
    ) -> Result<bool, RegistryError> {
        let mut change = self.begin().await?;
        let deleted = db::query("DELETE FROM quorums WHERE name = $1").bind(row.name.as_str());
        let is_new = deleted.execute(&mut change).await? == 0;
        if !is_new && !may_replace {
            return Ok(false);
        }
        let insert = db::query("INSERT INTO quorums (name, definition, nodes) VALUES ($1, $2, $3)");
        let insert = insert.bind(row.name.as_str()).bind(row.definition.as_str()).bind(row.nodes.join(" "));
        insert.execute(&mut change).await?;
        let action = if is_new { "create_quorum" } else { "update_quorum" };
        self.commit(change, Audit { actor, action, subject: &row.name, detail: redacted }, now).await?;
        Ok(true)
    }

    /// Removes a quorum check.
    pub async fn delete_quorum(&self, actor: &str, name: &str, now: WallTime) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        let deleted = db::query("DELETE FROM quorums WHERE name = $1").bind(name);
        found(deleted.execute(&mut change).await?, "quorum", name)?;
        let line = Audit { actor, action: "delete_quorum", subject: name, detail: String::new() };
        self.commit(change, line, now).await
    }
}
