//! Revokes a user together with every token that could give the access back, in one transaction.
//!
//! Tokens are revoked in their own rows and keys are remembered, so enrolling the name again restores none of them.

use super::node::check_reason;
use super::{Audit, Reason, Registry, RegistryError, TokenRow, TokenState, UserRow, api_token, token, user};
use crate::api_token::Grant;
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Transaction};

/// Unused enrolment tokens that the user `$1` created or that would enrol that name.
const ENROLMENT_TOKENS: &str = "SELECT * FROM tokens WHERE used_ms IS NULL AND revoked_ms IS NULL \
                                AND (created_by = $1 OR (name = $1 AND kind <> 'agent')) ORDER BY created_ms, id";
/// API tokens that the user `$1` created.
const API_TOKENS: &str =
    "SELECT * FROM access_tokens WHERE owner = $1 AND revoked_ms IS NULL ORDER BY created_ms, id";

/// What revoking a user affects.
#[derive(Debug)]
pub struct Revocation {
    /// `None` if the name has an enrolment token but has not enrolled.
    pub user: Option<UserRow>,
    /// Whether the user had been revoked before.
    pub already_revoked: bool,
    /// Enrolment tokens, expired ones included: setting the clock back would make those valid again.
    pub enrolment_tokens: Vec<TokenRow>,
    /// API tokens, expired ones included.
    pub api_tokens: Vec<Grant>,
    /// Other active users who enrolled with a token from this user. They keep their access.
    pub enrolled_users: Vec<String>,
}

impl Registry {
    /// Revokes a user and the user's tokens. Revoking again keeps the first time and reason.
    pub async fn revoke_user(
        &self,
        actor: &str,
        name: &str,
        reason: Reason<'_>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        self.offboard(actor, name, reason, now).await.map(drop)
    }

    /// What [`Registry::offboard`] would revoke now.
    pub async fn preview_offboard(
        &self,
        name: &str,
        reason: Reason<'_>,
        now: WallTime,
    ) -> Result<Revocation, RegistryError> {
        check_reason(reason)?;
        affected(&mut self.pool.begin().await?, name, now).await
    }

    /// [`Registry::revoke_user`], returning what was revoked.
    pub async fn offboard(
        &self,
        actor: &str,
        name: &str,
        reason: Reason<'_>,
        now: WallTime,
    ) -> Result<Revocation, RegistryError> {
        check_reason(reason)?;
        let mut change = self.begin().await?;
        user::check_caller(&mut change, actor).await?;
        let mut revocation = affected(&mut change, name, now).await?;

        // A revoked user has no API tokens and cannot create any.
        if revocation.already_revoked && revocation.enrolment_tokens.is_empty() {
            return Ok(revocation);
        }

        revoke_tokens(&mut change, &mut revocation, actor, name, now).await?;
        if let Some(user) = revocation.user.as_mut().filter(|user| user.revoked.is_none()) {
            revoke_certificates(&mut change, name, reason, now).await?;
            user.revoked = Some(super::from_millis(now.as_millis()));
            reason.clone_into(&mut user.revoke_reason);
        }

        let line = Audit { actor, action: "revoke_user", subject: name, detail: reason.to_owned() };
        self.commit(change, line, now).await?;
        Ok(revocation)
    }
}

async fn affected(change: &mut Transaction, name: &str, now: WallTime) -> Result<Revocation, RegistryError> {
    let users = user::list(change).await?;
    let is_enrolled_by = |other: &&UserRow| {
        other.revoked.is_none() && other.name != name && other.enrolled_by.as_deref() == Some(name)
    };

    let enrolled_users = users.iter().filter(is_enrolled_by).map(|other| other.name.clone()).collect();
    let user = users.into_iter().find(|user| user.name == name);
    let rows = db::query(ENROLMENT_TOKENS).bind(name).fetch_all(&mut *change).await?;
    let enrolment_tokens = rows.iter().map(|row| token::listed(row, now)).collect::<Result<Vec<_>, _>>()?;
    if user.is_none() && !enrolment_tokens.iter().any(|token| token.state == TokenState::Unused) {
        return Err(RegistryError::NotFound { what: "user", name: name.chars().take(80).collect() });
    }

    let rows = db::query(API_TOKENS).bind(name).fetch_all(&mut *change).await?;
    let api_tokens = rows.iter().map(|row| api_token::read(row).map(|(_, grant)| grant));
    let api_tokens = api_tokens.collect::<Result<_, _>>()?;
    let already_revoked = user.as_ref().is_some_and(|user| user.revoked.is_some());
    Ok(Revocation { user, already_revoked, enrolment_tokens, api_tokens, enrolled_users })
}

/// Each token gets the audit entry that `token revoke` writes, so that a search by its id finds it.
async fn revoke_tokens(
    change: &mut Transaction,
    revocation: &mut Revocation,
    actor: &str,
    name: &str,
    now: WallTime,
) -> Result<(), RegistryError> {
    let detail = || format!("with user {name}");
    for token in &mut revocation.enrolment_tokens {
        db::query(token::REVOKE).bind(now.as_millis()).bind(&token.id).execute(&mut *change).await?;
        Audit { actor, action: "revoke_token", subject: &token.id, detail: detail() }
            .write(change, now)
            .await?;
        token.state = TokenState::Revoked;
    }

    for grant in &mut revocation.api_tokens {
        db::query(api_token::REVOKE).bind(now.as_millis()).bind(&*grant.id).execute(&mut *change).await?;
        let line = Audit { actor, action: "revoke_access_token", subject: &grant.id, detail: detail() };
        line.write(change, now).await?;
        grant.revoked = Some(now);
    }
    Ok(())
}

async fn revoke_certificates(
    change: &mut Transaction,
    name: &str,
    reason: Reason<'_>,
    now: WallTime,
) -> Result<(), RegistryError> {
    let sql = "UPDATE users SET state = 'revoked', revoked_ms = $1, revoke_reason = $2 WHERE name = $3";
    db::query(sql).bind(now.as_millis()).bind(reason).bind(name).execute(&mut *change).await?;
    let sql = "INSERT INTO revoked_keys (spki_sha256) SELECT spki_sha256 FROM users WHERE name = $1 \
               UNION SELECT used_spki FROM tokens WHERE name = $1 AND kind <> 'agent' AND used_spki IS NOT NULL \
               UNION SELECT verifier FROM users JOIN web_logins USING (spki_sha256) WHERE name = $1 AND method = 'oidc' \
               ON CONFLICT DO NOTHING";
    db::query(sql).bind(name).execute(change).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::tests::{enrol, node, open};
    use super::super::{ApiTokenSpec, AuditFilter, NewToken, Subject};
    use super::*;
    use crate::api_token::AccessDenied;
    use quorate_common::model::identity::Role;
    use quorate_common::tls::sha256;
    use sqlx::{Connection, SqliteConnection};
    use std::time::Duration;

    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);
    const LATER: WallTime = WallTime(NOW.0 + 60_000_000_000);

    fn admin(name: &str) -> Subject {
        Subject::User(name.into(), Role::Admin)
    }

    fn grafana() -> ApiTokenSpec {
        ApiTokenSpec { name: "grafana".into(), role: Role::Viewer, lifetime: None, tokens_max: 9 }
    }

    async fn redeem(registry: &Registry, token: &NewToken, key: u8) -> Result<(), String> {
        let redeemed = registry.redeem_token((&token.id, &token.secret), &[key; 32], NOW).await;
        redeemed.map(drop).map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn enrolling_the_name_again_restores_no_token_or_key() {
        let dir = tempfile::tempdir().unwrap();
        let registry = open(&dir).await;
        enrol(&registry, admin("ann"), [1; 32]).await.unwrap();
        enrol(&registry, admin("ann"), [2; 32]).await.unwrap();
        let create = async |by, subject| registry.create_token(by, &subject, None, NOW).await.unwrap();
        let (own, created) = (create("admin", admin("ann")).await, create("ann", admin("eve")).await);
        let namesake = create("admin", node("ann", false)).await;
        let second = Some(Duration::from_secs(1));
        let expired = registry.create_token("ann", &node("n1", false), second, NOW).await.unwrap();
        redeem(&registry, &create("ann", admin("bob")).await, 3).await.unwrap();
        let api = registry.create_access("ann", &grafana(), NOW).await.unwrap();

        let revocation = registry.offboard("admin", "ann", "left", LATER).await.unwrap();
        assert_eq!((revocation.enrolment_tokens.len(), revocation.api_tokens.len()), (3, 1));
        assert_eq!(revocation.enrolled_users, ["bob"]);

        let again = create("admin", admin("ann")).await;
        for old_key in [1, 2] {
            let refused = redeem(&registry, &again, old_key).await.unwrap_err();
            assert!(refused.starts_with("key belongs to a revoked user"), "{refused}");
        }
        redeem(&registry, &again, 4).await.expect("a refused key does not use up the token");
        for (token, name) in [(&own, "ann"), (&created, "eve"), (&expired, "n1")] {
            assert_eq!(redeem(&registry, token, 5).await, Err(format!("token for {name} was revoked")));
        }
        redeem(&registry, &namesake, 6).await.expect("a node of the same name is unaffected");
        let auth_cache = registry.auth_cache().borrow().clone();
        let grant = auth_cache.grant(&sha256(api.text.expose())).unwrap();
        assert_eq!(grant.admit(&auth_cache, LATER), Err(AccessDenied::Revoked(LATER)));
    }

    #[tokio::test]
    async fn a_preview_and_a_repeat_change_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let registry = open(&dir).await;
        enrol(&registry, admin("ann"), [1; 32]).await.unwrap();
        let preview = registry.preview_offboard("ann", "", NOW).await.unwrap();
        assert_eq!(preview.user.unwrap().revoked, None);
        assert!(!registry.offboard("admin", "ann", "left", NOW).await.unwrap().already_revoked);
        let repeat = registry.offboard("admin", "ann", "again", LATER).await.unwrap();
        let user = repeat.user.unwrap();
        assert_eq!((repeat.already_revoked, user.revoked, &*user.revoke_reason), (true, Some(NOW), "left"));
        let filter = AuditFilter { action: Some("revoke_user".into()), ..AuditFilter::default() };
        assert_eq!(registry.list_audit(&filter, 9).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn a_user_who_has_not_enrolled_loses_the_token() {
        let dir = tempfile::tempdir().unwrap();
        let registry = open(&dir).await;
        let token = registry.create_token("admin", &admin("ann"), None, NOW).await.unwrap();
        assert!(registry.offboard("admin", "ann", "", NOW).await.unwrap().user.is_none());
        assert_eq!(redeem(&registry, &token, 1).await, Err("token for ann was revoked".to_owned()));
        let unknown = registry.offboard("admin", "ann", "", NOW).await.unwrap_err();
        assert_eq!(unknown.to_string(), "user `ann` is not known");
    }

    /// Calls that passed authorization just before the revocation.
    #[tokio::test]
    async fn a_revoked_admin_cannot_create_tokens_or_revoke_the_last_admin() {
        let dir = tempfile::tempdir().unwrap();
        let registry = open(&dir).await;
        enrol(&registry, admin("ann"), [1; 32]).await.unwrap();
        enrol(&registry, admin("bob"), [2; 32]).await.unwrap();
        registry.revoke_user("bob", "ann", "", NOW).await.unwrap();
        for error in [
            registry.revoke_user("ann", "bob", "", NOW).await.unwrap_err(),
            registry.create_token("ann", &admin("eve"), None, NOW).await.unwrap_err(),
            registry.create_access("ann", &grafana(), NOW).await.unwrap_err(),
        ] {
            assert_eq!(error.to_string(), "caller `ann` was revoked");
        }
    }

    #[tokio::test]
    async fn the_migration_takes_token_creators_from_the_audit_log() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("registry.db");
        let registry = Registry::open(&file, "q").await.unwrap();
        enrol(&registry, admin("ann"), [1; 32]).await.unwrap();
        let token = registry.create_token("ann", &node("n1", true), None, NOW).await.unwrap();
        registry.create_token("admin", &node("n2", false), None, NOW).await.unwrap();
        registry.close().await;
        let options = crate::sqlite::options(&file);
        let mut db = SqliteConnection::connect_with(&options).await.unwrap();
        let undo = "DROP TABLE revoked_keys; DROP INDEX tokens_name; ALTER TABLE tokens DROP COLUMN created_by; \
                    DELETE FROM _sqlx_migrations WHERE version = 11";
        sqlx::raw_sql(undo).execute(&mut db).await.unwrap();
        db.close().await.unwrap();

        let registry = Registry::open(&file, "q").await.unwrap();
        let revocation = registry.offboard("admin", "ann", "", NOW).await.unwrap();
        assert_eq!(revocation.user.unwrap().enrolled_by.as_deref(), Some("admin"));
        assert_eq!(revocation.enrolment_tokens.iter().map(|row| &row.id).collect::<Vec<_>>(), [&token.id]);
    }
}
