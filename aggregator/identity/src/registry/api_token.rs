//! API tokens for the HTTP listener, created and revoked by an admin.
//!
//! ```text
//!   active ────revoke──→ revoked ──30 d──→ deleted
//!      └─────time─────→ expired ────↑
//! ```

use super::audit::WEB_LINK;
use super::node::found;
use super::{Audit, Registry, RegistryError, from_hex, from_millis, to_hex, user, word};
use crate::api_token::{Grant, Grants, Hash};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_common::secret::{NoRandomness, Secret};
use quorate_common::tls::sha256;
use quorate_db::{self as db, Row, Transaction};
use std::time::Duration;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// Default lifetime of an API token.
pub(crate) const ACCESS_LIFETIME_DEFAULT: Duration = DAY.saturating_mul(90);
/// Maximum lifetime of an API token.
pub(crate) const ACCESS_LIFETIME_MAX: Duration = DAY.saturating_mul(366);
/// How long an expired or revoked token stays listed.
const LISTED: Duration = DAY.saturating_mul(30);
/// Random bytes in a token.
const SECRET_BYTES: usize = 32;
/// Revokes the API token `$2` at `$1`, unless it is revoked already.
pub(super) const REVOKE: &str =
    "UPDATE access_tokens SET revoked_ms = COALESCE(revoked_ms, $1) WHERE id = $2";

/// Parameters of a new API token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiTokenSpec {
    /// Name that describes its purpose.
    pub name: String,
    /// Viewer, operator or admin.
    pub role: Role,
    /// Lifetime; `None` for the default.
    pub lifetime: Option<Duration>,
    /// Maximum number of active tokens.
    pub tokens_max: u32,
}

/// A newly created API token. Its text is never stored.
#[derive(Debug)]
pub struct NewApiToken {
    /// Public token ID.
    pub id: String,
    /// The bearer token: `qrt_…`.
    pub text: Secret,
    /// Expiry time.
    pub expires: WallTime,
}

/// Generates a secret: an identifying prefix followed by 32 random bytes in base64url.
pub fn secret_text(prefix: &str) -> Result<Secret, NoRandomness> {
    let secret = Secret::random(SECRET_BYTES)?;
    Ok(Secret::new(format!("{prefix}{}", URL_SAFE_NO_PAD.encode(secret.expose())).into_bytes()))
}

impl Registry {
    /// Creates an API token owned by `actor`.
    pub async fn create_access(
        &self,
        actor: &str,
        wanted: &ApiTokenSpec,
        now: WallTime,
    ) -> Result<NewApiToken, RegistryError> {
        let lifetime = check(wanted)?;
        let new = NewApiToken {
            id: Secret::random(8)?.expose().iter().map(|byte| format!("{byte:02x}")).collect(),
            text: secret_text("qrt_")?,
            expires: from_millis(now.as_millis() + lifetime),
        };

        let mut change = self.begin().await?;
        user::check_caller(&mut change, actor).await?;
        has_room(&mut change, wanted.tokens_max, now).await?;
        let ended = now.as_millis() - i64::try_from(LISTED.as_millis()).unwrap_or(i64::MAX);
        let forget = "DELETE FROM access_tokens WHERE expires_ms < $1 OR revoked_ms < $1";
        db::query(forget).bind(ended).execute(&mut change).await?;

        let sql = "INSERT INTO access_tokens (id, secret_sha256, name, role, owner, created_ms, expires_ms) \
                   VALUES ($1, $2, $3, $4, $5, $6, $7)";
        db::query(sql)
            .bind(&new.id)
            .bind(to_hex(&sha256(new.text.expose())))
            .bind(&wanted.name)
            .bind(wanted.role.as_str())
            .bind(actor)
            .bind(now.as_millis())
            .bind(new.expires.as_millis())
            .execute(&mut change)
            .await?;

        let detail = format!("{}, id {}, expires {}", wanted.role, new.id, new.expires);
        let line = Audit { actor, action: "create_access_token", subject: &wanted.name, detail };
        self.commit(change, line, now).await?;
        Ok(new)
    }

    /// Revokes an API token. Idempotent.
    pub async fn revoke_access(&self, actor: &str, id: &str, now: WallTime) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        let update = db::query(REVOKE).bind(now.as_millis()).bind(id);
        found(update.execute(&mut change).await?, "token", id)?;
        let line = Audit { actor, action: "revoke_access_token", subject: id, detail: String::new() };
        self.commit(change, line, now).await
    }

    /// Records when API tokens were last used. Does not affect authorization and is not audited.
    pub async fn note_access(&self, used: &[(Hash, WallTime)]) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        for (hash, at) in used {
            let sql = "UPDATE access_tokens SET used_ms = $1 WHERE secret_sha256 = $2";
            db::query(sql).bind(at.as_millis()).bind(to_hex(hash)).execute(&mut change).await?;
        }
        change.commit().await?;
        self.reload().await
    }

    /// Audits the creation of a web login link.
    pub async fn note_login(&self, actor: &str, now: WallTime) -> Result<(), RegistryError> {
        let change = self.begin().await?;
        let line = Audit { actor, action: WEB_LINK, subject: actor, detail: String::new() };
        self.commit(change, line, now).await
    }

    /// All API tokens by hash.
    pub(super) async fn grants(&self) -> Result<Grants, RegistryError> {
        let rows = db::query("SELECT * FROM access_tokens").fetch_all(&self.pool).await?;
        rows.iter().map(read).collect()
    }
}

/// Enforces the token limit. Runs in the inserting transaction, so that concurrent calls cannot exceed it.
async fn has_room(change: &mut Transaction, tokens_max: u32, now: WallTime) -> Result<(), RegistryError> {
    let sql = "SELECT COUNT(*) FROM access_tokens WHERE revoked_ms IS NULL AND expires_ms > $1";
    let in_force: i64 = db::query_scalar(sql).bind(now.as_millis()).fetch_one(&mut *change).await?;
    if in_force < i64::from(tokens_max) {
        return Ok(());
    }
    Err(RegistryError::Invalid {
        field: "tokens",
        problem: format!("are at the limit of {tokens_max}: revoke some"),
    })
}

pub(super) fn read(row: &Row) -> Result<(Hash, Grant), RegistryError> {
    let text = |column: &str| row.try_get::<String>(column);
    let grant = Grant {
        id: text("id")?.into(),
        name: text("name")?.into(),
        role: word("role", row.try_get("role")?)?,
        owner: text("owner")?.into(),
        created: from_millis(row.try_get("created_ms")?),
        expires: from_millis(row.try_get("expires_ms")?),
        used: row.try_get::<Option<i64>>("used_ms")?.map(from_millis),
        revoked: row.try_get::<Option<i64>>("revoked_ms")?.map(from_millis),
    };
    Ok((from_hex("secret_sha256", row.try_get("secret_sha256")?)?, grant))
}

/// Validates the parameters and returns the lifetime in milliseconds.
fn check(wanted: &ApiTokenSpec) -> Result<i64, RegistryError> {
    let refuse = |field, problem: String| Err(RegistryError::Invalid { field, problem });
    super::node::check_name("name", &wanted.name)?;
    if !matches!(wanted.role, Role::Viewer | Role::Operator | Role::Admin) {
        return refuse("role", format!("`{}` is not viewer, operator or admin", wanted.role));
    }
    let lifetime = wanted.lifetime.unwrap_or(ACCESS_LIFETIME_DEFAULT);
    if lifetime < Duration::from_secs(1) || lifetime > ACCESS_LIFETIME_MAX {
        return refuse("lifetime", format!("is {lifetime:?}, expected 1 s to 366 d"));
    }
    Ok(i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api_token::AccessDenied;

    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

    async fn opened(dir: &tempfile::TempDir) -> Registry {
        let registry = super::super::tests::open(dir).await;
        registry.put_user(("local", "init"), ("ann", Role::Admin), &[3; 32], NOW).await.unwrap();
        registry
    }

    fn wanted(name: &str) -> ApiTokenSpec {
        ApiTokenSpec { name: name.to_owned(), role: Role::Viewer, lifetime: None, tokens_max: 2 }
    }

    #[tokio::test]
    async fn token_is_valid_until_revoked() {
        let dir = tempfile::tempdir().unwrap();
        let registry = opened(&dir).await;
        let new = registry.create_access("ann", &wanted("grafana"), NOW).await.unwrap();
        let text = String::from_utf8(new.text.expose().to_vec()).unwrap();
        assert!(text.starts_with("qrt_") && text.len() == 4 + 43, "{text}");
        let hash = sha256(new.text.expose());
        registry.note_access(&[(hash, NOW)]).await.unwrap();
        let admit = || {
            let auth_cache = registry.auth_cache().borrow().clone();
            let grant = auth_cache.grant(&hash).unwrap();
            assert_eq!(grant.used, Some(NOW));
            grant.admit(&auth_cache, NOW).map(|principal| principal.role)
        };
        assert_eq!(admit(), Ok(Role::Viewer));
        registry.revoke_access("ann", &new.id, NOW).await.unwrap();
        assert_eq!(admit(), Err(AccessDenied::Revoked(NOW)));
        let stored = db::query_as("SELECT id, secret_sha256, name, owner FROM access_tokens");
        let stored: (String, String, String, String) = stored.fetch_one(&registry.pool).await.unwrap();
        registry.close().await;
        let file = std::fs::read(dir.path().join("registry.db")).unwrap_or_default();
        let is_there = format!("{stored:?}").contains(&text)
            || file.windows(text.len()).any(|window| window == text.as_bytes());
        assert!(!is_there, "the token text is not stored");
    }

    #[tokio::test]
    async fn concurrent_calls_respect_the_token_limit() {
        let dir = tempfile::tempdir().unwrap();
        let registry = opened(&dir).await;
        let wanted = wanted("grafana");
        let made =
            futures_util::future::join_all((0..8).map(|_| registry.create_access("ann", &wanted, NOW)));
        assert_eq!(made.await.iter().filter(|made| made.is_ok()).count(), 2);
    }

    #[tokio::test]
    async fn rejects_invalid_parameters() {
        let dir = tempfile::tempdir().unwrap();
        let registry = opened(&dir).await;
        let too_long = Some(ACCESS_LIFETIME_MAX + Duration::from_secs(1));
        for (wanted, expect) in [
            (
                wanted("No Name"),
                &*format!("name `No Name` is not valid: {}", quorate_common::model::node::NAME_RULE),
            ),
            (
                ApiTokenSpec { role: Role::Agent, ..wanted("a") },
                "role `agent` is not viewer, operator or admin",
            ),
            (
                ApiTokenSpec { lifetime: too_long, ..wanted("a") },
                "lifetime is 31622401s, expected 1 s to 366 d",
            ),
            (ApiTokenSpec { tokens_max: 0, ..wanted("a") }, "tokens are at the limit of 0: revoke some"),
        ] {
            let error = registry.create_access("ann", &wanted, NOW).await.unwrap_err();
            assert_eq!(error.to_string(), expect);
        }
        let error = registry.revoke_access("ann", "17", NOW).await.unwrap_err();
        assert_eq!(error.to_string(), "token `17` is not known");
    }
}
