//! User rows, created by `init` or by redeeming a token.

use super::{Audit, Entry, IdentityKeys, Registry, RegistryError, from_hex, from_millis, to_hex, word};
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row, Transaction};
use std::collections::HashMap;
use std::sync::Arc;

/// A user as listed.
#[derive(Clone, Debug)]
pub struct UserRow {
    /// The name in the certificate.
    pub name: String,
    /// What the user may do.
    pub role: Role,
    /// When the latest certificate was issued.
    pub enrolled: WallTime,
    /// The creator of the enrolment token; `None` for a credential from `init`.
    pub enrolled_by: Option<String>,
    /// When the user was revoked.
    pub revoked: Option<WallTime>,
    /// The reason given for that; may be empty.
    pub revoke_reason: String,
}

impl Registry {
    /// Sets a user's role and key. The user's previous key becomes invalid.
    pub async fn put_user(
        &self,
        (actor, action): (&str, &'static str),
        (name, role): (&str, Role),
        spki_sha256: &[u8; 32],
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        put(&mut change, name, role.as_str(), spki_sha256, now).await?;
        self.commit(change, Audit { actor, action, subject: name, detail: role.to_string() }, now).await
    }

    /// All users, by name.
    pub async fn list_users(&self) -> Result<Vec<UserRow>, RegistryError> {
        list(&mut self.pool.begin().await?).await
    }

    /// Active nodes and users whose latest certificate was issued before `at`.
    pub async fn certified_before(&self, at: WallTime) -> Result<Vec<String>, RegistryError> {
        let sql = "SELECT 'node ' || name FROM nodes WHERE state = 'active' AND COALESCE(certified_ms, 0) < $1 \
                   UNION ALL SELECT role || ' ' || name FROM users \
                   WHERE state = 'active' AND COALESCE(certified_ms, 0) < $1 \
                   AND spki_sha256 NOT IN (SELECT spki_sha256 FROM web_logins) ORDER BY 1";
        Ok(db::query_scalar(sql).bind(at.as_millis()).fetch_all(&self.pool).await?)
    }

    /// Auth cache entries of all users, by name.
    pub(super) async fn people(&self) -> Result<HashMap<Arc<str>, Entry>, RegistryError> {
        let sql = "SELECT name, role, spki_sha256, revoked_ms FROM users";
        let rows: Vec<(String, String, String, Option<i64>)> =
            db::query_as(sql).fetch_all(&self.pool).await?;

        let entry = |(name, role, spki, revoked): (String, String, String, Option<i64>)| {
            let entry = Entry {
                role: word("role", &role)?,
                held: IdentityKeys::Key(from_hex("spki_sha256", &spki)?),
                revoked: revoked.map(from_millis),
                frozen: None,
                certified: None,
                node: None,
            };
            Ok((name.into(), entry))
        };
        rows.into_iter().map(entry).collect()
    }
}

/// All users, by name.
pub(super) async fn list(change: &mut Transaction) -> Result<Vec<UserRow>, RegistryError> {
    let sql = "SELECT name, role, COALESCE(certified_ms, created_ms) AS enrolled_ms, revoked_ms, revoke_reason, \
               (SELECT created_by FROM tokens WHERE tokens.name = users.name AND used_spki = users.spki_sha256 \
               ORDER BY used_ms DESC LIMIT 1) AS enrolled_by FROM users ORDER BY name";

    let read = |row: &Row| {
        Ok(UserRow {
            name: row.try_get("name")?,
            role: word("role", row.try_get("role")?)?,
            enrolled: from_millis(row.try_get("enrolled_ms")?),
            enrolled_by: row.try_get("enrolled_by")?,
            revoked: row.try_get::<Option<i64>>("revoked_ms")?.map(from_millis),
            revoke_reason: row.try_get::<Option<String>>("revoke_reason")?.unwrap_or_default(),
        })
    };
    db::query(sql).fetch_all(change).await?.iter().map(read).collect()
}

/// Refuses a caller who was revoked after the call was authorized. Otherwise a token created at that moment would
/// escape the revocation, and two admins could revoke each other.
pub(super) async fn check_caller(change: &mut Transaction, actor: &str) -> Result<(), RegistryError> {
    let revoked = db::query("SELECT 1 FROM users WHERE name = $1 AND state = 'revoked'").bind(actor);
    if revoked.fetch_optional(change).await?.is_none() {
        return Ok(());
    }
    Err(RegistryError::Invalid { field: "caller", problem: format!("`{actor}` was revoked") })
}

/// Such a name has no colon, so it cannot be mistaken for an API token or a user of the OpenID provider.
pub(super) fn is_email_address(name: &str) -> bool {
    let is_part = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_alphanumeric())
            && part.chars().all(|c| c.is_ascii_alphanumeric() || "._-+".contains(c))
    };
    name.len() <= 120 && name.split_once('@').is_some_and(|(local, domain)| is_part(local) && is_part(domain))
}

/// A certificate's SPIFFE ID cannot contain `@`.
pub(super) fn check_certifiable(name: &str) -> Result<(), RegistryError> {
    if !is_email_address(name) {
        return Ok(());
    }
    let problem =
        format!("`{name}` cannot have a certificate: invite it for a password, or use a name without `@`");
    Err(RegistryError::Invalid { field: "name", problem })
}

/// Refuses a key that a revoked user held.
pub(super) async fn check_key(change: &mut Transaction, spki_sha256: &[u8; 32]) -> Result<(), RegistryError> {
    let revoked = db::query("SELECT 1 FROM revoked_keys WHERE spki_sha256 = $1").bind(to_hex(spki_sha256));
    if revoked.fetch_optional(change).await?.is_none() {
        return Ok(());
    }
    let problem =
        "belongs to a revoked user: enrol with a new key, for example in an empty directory".to_owned();
    Err(RegistryError::Invalid { field: "key", problem })
}

/// Inserts or updates a user's row within a transaction. A password that this replaces counts as revoked, so that a
/// restore cannot bring it back.
pub(super) async fn put(
    change: &mut Transaction,
    name: &str,
    role: &str,
    spki_sha256: &[u8; 32],
    now: WallTime,
) -> Result<(), RegistryError> {
    let replaced = "FROM web_logins WHERE spki_sha256 IN (SELECT spki_sha256 FROM users WHERE name = $1)";
    let revoke = format!(
        "INSERT INTO revoked_keys (spki_sha256) SELECT spki_sha256 {replaced} AND method = 'password' \
         ON CONFLICT DO NOTHING"
    );
    for sql in [revoke, format!("DELETE {replaced}")] {
        db::query(sql).bind(name).execute(&mut *change).await?;
    }

    let sql = "INSERT INTO users (name, role, state, spki_sha256, created_ms, certified_ms) \
               VALUES ($1, $2, 'active', $3, $4, $4) ON CONFLICT (name) DO UPDATE SET role = excluded.role, \
               state = 'active', spki_sha256 = excluded.spki_sha256, revoked_ms = NULL, revoke_reason = NULL, \
               certified_ms = excluded.certified_ms";
    db::query(sql)
        .bind(name)
        .bind(role)
        .bind(to_hex(spki_sha256))
        .bind(now.as_millis())
        .execute(&mut *change)
        .await?;
    Ok(())
}
