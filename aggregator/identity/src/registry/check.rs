//! Stores API-created service checks, heartbeat tokens, and the service state that must survive a restart. Checks are
//! validated and evaluated elsewhere.

use super::node::found;
use super::{Audit, Registry, RegistryError, from_hex, to_hex};
use quorate_common::model::time::WallTime;
use quorate_db as db;

/// A check to store.
#[derive(Clone, Copy)]
pub struct NewCheck<'a> {
    /// The unique name.
    pub name: &'a str,
    /// The submitted definition, as JSON.
    pub definition: &'a str,
    /// The definition without its secrets, for the audit log.
    pub redacted: &'a str,
}

impl Registry {
    /// The name and JSON definition of each check, by name.
    pub async fn list_checks(&self) -> Result<Vec<(String, String)>, RegistryError> {
        Ok(db::query_as("SELECT name, definition FROM checks ORDER BY name").fetch_all(&self.pool).await?)
    }

    /// Inserts or replaces a check.
    pub async fn write_check(
        &self,
        actor: &str,
        check: NewCheck<'_>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        let deleted = db::query("DELETE FROM checks WHERE name = $1").bind(check.name);
        let is_new = deleted.execute(&mut change).await? == 0;
        let sql = "INSERT INTO checks (name, definition, changed_ms, changed_by) VALUES ($1, $2, $3, $4)";
        let insert = db::query(sql).bind(check.name).bind(check.definition).bind(now.as_millis());
        insert.bind(actor).execute(&mut change).await?;
        let action = if is_new { "create_check" } else { "update_check" };
        let line = Audit { actor, action, subject: check.name, detail: check.redacted.to_owned() };
        self.commit(change, line, now).await
    }

    /// Removes a check and its heartbeat token.
    pub async fn delete_check(&self, actor: &str, name: &str, now: WallTime) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        let deleted = db::query("DELETE FROM checks WHERE name = $1").bind(name);
        found(deleted.execute(&mut change).await?, "check", name)?;
        db::query("DELETE FROM heartbeat_tokens WHERE name = $1").bind(name).execute(&mut change).await?;
        let line = Audit { actor, action: "delete_check", subject: name, detail: String::new() };
        self.commit(change, line, now).await
    }

    /// The SHA-256 hash of each heartbeat token, with the name of its check.
    pub async fn list_heartbeat_tokens(&self) -> Result<Vec<(String, [u8; 32])>, RegistryError> {
        let rows = db::query_as("SELECT name, sha256 FROM heartbeat_tokens");
        let rows: Vec<(String, String)> = rows.fetch_all(&self.pool).await?;
        rows.into_iter().map(|(name, hash)| Ok((name, from_hex("heartbeat token", &hash)?))).collect()
    }

    /// Sets the hash of a check's heartbeat token, replacing the previous one.
    pub async fn write_heartbeat_token(
        &self,
        actor: &str,
        (name, sha256): (&str, &[u8; 32]),
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        let sql = "INSERT INTO heartbeat_tokens (name, sha256) VALUES ($1, $2) \
                   ON CONFLICT (name) DO UPDATE SET sha256 = $2";
        db::query(sql).bind(name).bind(to_hex(sha256)).execute(&mut change).await?;
        let line = Audit { actor, action: "create_heartbeat_token", subject: name, detail: String::new() };
        self.commit(change, line, now).await
    }

    /// All entries of the service state.
    pub async fn service_state(&self) -> Result<Vec<(String, String)>, RegistryError> {
        Ok(db::query_as("SELECT name, value FROM service_state").fetch_all(&self.pool).await?)
    }

    /// Sets entries of the service state in one transaction, or removes those without a value. Not audited.
    pub async fn write_service_state(&self, entries: &[(&str, Option<&str>)]) -> Result<(), RegistryError> {
        let mut change = self.pool.begin().await?;
        for &(name, value) in entries {
            db::query("DELETE FROM service_state WHERE name = $1").bind(name).execute(&mut change).await?;
            if let Some(value) = value {
                let insert = db::query("INSERT INTO service_state (name, value) VALUES ($1, $2)");
                insert.bind(name).bind(value).execute(&mut change).await?;
            }
        }
        Ok(change.commit().await?)
    }
}
