//! Stores API-created rules as submitted, and the installation's default rule presets. Rules are validated and
//! evaluated elsewhere.

use super::node::found;
use super::{Audit, Registry, RegistryError};
use quorate_common::model::time::WallTime;
use quorate_db as db;

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleRow {
    /// The unique rule name.
    pub name: String,
    /// The submitted definition, as JSON.
    pub definition: String,
}

impl Registry {
    /// Marks a new installation, which enables only the core presets by default.
    pub(crate) async fn use_core_presets(&self) -> Result<(), RegistryError> {
        let sql = "INSERT INTO default_presets (name) VALUES ('core') ON CONFLICT DO NOTHING";
        db::query(sql).execute(&self.pool).await?;
        Ok(())
    }

    /// Whether only the core presets are enabled by default. False for an installation that predates presets.
    pub async fn uses_core_presets(&self) -> Result<bool, RegistryError> {
        let row = db::query("SELECT name FROM default_presets WHERE name = 'core'");
        Ok(row.fetch_optional(&self.pool).await?.is_some())
    }

    /// All rules, by name.
    pub async fn list_rules(&self) -> Result<Vec<RuleRow>, RegistryError> {
        let rows = db::query_as("SELECT name, definition FROM rules ORDER BY name");
        let rows: Vec<(String, String)> = rows.fetch_all(&self.pool).await?;
        Ok(rows.into_iter().map(|(name, definition)| RuleRow { name, definition }).collect())
    }

    /// Inserts a rule, replacing the one named `old` if given.
    pub async fn write_rule(
        &self,
        actor: &str,
        (old, new): (Option<&str>, &RuleRow),
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        if let Some(old) = old {
            let deleted = db::query("DELETE FROM rules WHERE name = $1").bind(old);
            found(deleted.execute(&mut change).await?, "rule", old)?;
        }
        let sql = "INSERT INTO rules (name, definition, changed_ms, changed_by) VALUES ($1, $2, $3, $4)";
        let insert = db::query(sql).bind(&new.name).bind(&new.definition).bind(now.as_millis()).bind(actor);
        insert.execute(&mut change).await?;
        let action = if old.is_some() { "update_rule" } else { "create_rule" };
        let line = Audit { actor, action, subject: &new.name, detail: new.definition.clone() };
        self.commit(change, line, now).await
    }

    /// Removes a rule.
    pub async fn delete_rule(&self, actor: &str, name: &str, now: WallTime) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        let deleted = db::query("DELETE FROM rules WHERE name = $1").bind(name);
        found(deleted.execute(&mut change).await?, "rule", name)?;
        let line = Audit { actor, action: "delete_rule", subject: name, detail: String::new() };
        self.commit(change, line, now).await
    }
}
