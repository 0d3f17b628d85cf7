//! Users without a certificate, who log in to the web dashboard with a password or through an OpenID provider.
//!
//! Such a user has an ordinary row, whose key belongs to no certificate. Roles, sessions, API tokens, revocation and
//! restores therefore treat all users alike, and a name has one credential at a time.

use super::audit::LOGIN;
use super::stored_token::{claim, valid};
use super::{Audit, NewToken, RedeemError, Registry, RegistryError, Subject, from_hex, to_hex, token, user};
use crate::auth_cache::Entry;
use crate::generation::Key;
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_common::secret::Secret;
use quorate_common::tls::sha256;
use quorate_db::{self as db, Transaction};
use std::collections::HashMap;
use std::time::Duration;

const INVITATION_LIFETIME_DEFAULT: Duration = Duration::from_secs(3 * 86_400);
const INVITATION_LIFETIME_MAX: Duration = Duration::from_secs(14 * 86_400);
/// No certificate's name has a colon, so the provider cannot name an enrolled user.
const OIDC_PREFIX: &str = "oidc:";

/// The credential of a user without a certificate.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum WebLogin {
    /// The hash of a password.
    Password(String),
    /// The hash of the provider's issuer and subject.
    Oidc([u8; 32]),
}

impl WebLogin {
    /// `password` or `oidc`.
    pub fn method(&self) -> &'static str {
        match self {
            WebLogin::Password(_) => "password",
            WebLogin::Oidc(_) => "oidc",
        }
    }
}

impl std::fmt::Debug for WebLogin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.method())
    }
}

impl Registry {
    /// Creates an enrolment token that lasts long enough to be sent to a person. It replaces the unused ones for that
    /// name, which may have gone astray or have the wrong role.
    pub async fn create_invitation(
        &self,
        actor: &str,
        (name, role): (&str, Role),
        lifetime: Option<Duration>,
        now: WallTime,
    ) -> Result<NewToken, RegistryError> {
        let subject = Subject::User(name.to_owned(), role);
        token::check(&subject)?;

        let lifetime = lifetime.unwrap_or(INVITATION_LIFETIME_DEFAULT);
        if lifetime < Duration::from_secs(1) || lifetime > INVITATION_LIFETIME_MAX {
            let problem = format!("is {lifetime:?}, expected 1 s to 14 d");
            return Err(RegistryError::Invalid { field: "lifetime", problem });
        }

        let new = NewToken::random(lifetime, now)?;
        let mut change = self.begin().await?;
        user::check_caller(&mut change, actor).await?;

        let sql = "UPDATE tokens SET revoked_ms = $1 WHERE name = $2 AND kind <> 'agent' AND used_ms IS NULL \
                   AND revoked_ms IS NULL RETURNING id";
        for id in
            db::query_scalar::<String>(sql).bind(now.as_millis()).bind(name).fetch_all(&mut change).await?
        {
            let line = Audit {
                actor,
                action: "revoke_token",
                subject: &id,
                detail: format!("replaced by {}", new.id),
            };
            line.write(&mut change, now).await?;
        }

        token::insert(&new, &subject, actor, now).bind("").execute(&mut change).await?;
        let detail = format!("{role}, id {}, expires {}, invitation", new.id, new.expires);
        self.commit(change, Audit { actor, action: "create_token", subject: name, detail }, now).await?;
        Ok(new)
    }

    /// Redeems a user's token for a password, and returns the user's name. Any earlier credential stops working.
    pub async fn accept_invitation(
        &self,
        (id, secret): (&str, &Secret),
        password_hash: String,
        now: WallTime,
    ) -> Result<String, RedeemError> {
        let key = random_key()?;
        let mut change = self.begin().await?;
        let token = valid(&mut change, id, secret, now).await?;
        if token.kind == Role::Agent {
            return Err(RedeemError::Unknown);
        } else if !claim(&mut change, id, &key, now).await? {
            return Err(RedeemError::Used(token.name));
        }

        let name = token.name;
        let role = token.kind;
        put(&mut change, (&name, role), &Credential { key, login: WebLogin::Password(password_hash) }, now)
            .await?;

        let detail = format!("{role}, id {id}, password");
        self.commit(change, Audit { actor: &name, action: "enrol", subject: &name, detail }, now).await?;
        Ok(name)
    }

    /// Replaces the password of an active user, if it still has `old_hash`. The user's sessions end.
    pub async fn change_password(
        &self,
        actor: &str,
        name: &str,
        old_hash: &str,
        new_hash: String,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let key = random_key()?;
        let mut change = self.begin().await?;
        let sql = "SELECT role, spki_sha256 FROM users JOIN web_logins USING (spki_sha256) \
                   WHERE name = $1 AND state = 'active' AND verifier = $2";
        let row: Option<(String, String)> =
            db::query_as(sql).bind(name).bind(old_hash).fetch_optional(&mut change).await?;
        let Some((role, old_key)) = row else {
            return Err(RegistryError::Invalid {
                field: "password",
                problem: "was replaced or revoked".to_owned(),
            });
        };

        let role: Role = super::word("role", &role)?;
        put(&mut change, (name, role), &Credential { key, login: WebLogin::Password(new_hash) }, now).await?;

        // The invitation records who enrolled the user.
        let update = db::query("UPDATE tokens SET used_spki = $1 WHERE used_spki = $2");
        update.bind(to_hex(&key)).bind(old_key).execute(&mut change).await?;
        self.commit(change, Audit::new(actor, "change_password", name, String::new()), now).await
    }

    /// Returns the name of the user with this account at the provider, after creating the user or updating the role.
    /// A revoked user stays revoked. The name is chosen once, so a rename at the provider escapes no revocation.
    pub async fn put_oidc_user(
        &self,
        account: [u8; 32],
        (wanted_name, role): (&str, Role),
        now: WallTime,
    ) -> Result<String, RegistryError> {
        if let Some((name, _)) =
            self.oidc_user(account).filter(|(_, user)| user.role == role || user.revoked.is_some())
        {
            return Ok(name);
        }

        let mut change = self.begin().await?;
        let sql = "SELECT name FROM users JOIN web_logins USING (spki_sha256) WHERE verifier = $1";
        let known = db::query_scalar(sql).bind(to_hex(&account)).fetch_optional(&mut change).await?;
        let name: String = match known {
            Some(name) => {
                let update = db::query("UPDATE users SET role = $1 WHERE name = $2").bind(role.as_str());
                update.bind(&name).execute(&mut change).await?;
                name
            }
            None => create_oidc_user(&mut change, account, (wanted_name, role), now).await?,
        };
        let line = Audit { actor: &name, action: "enrol", subject: &name, detail: format!("{role}, oidc") };
        self.commit(change, line, now).await?;
        Ok(name)
    }

    /// Ends the sessions of an account that has lost all its groups, and leaves its user the lowest role. Returns the
    /// user's name, if there is one.
    pub async fn demote_oidc_user(
        &self,
        account: [u8; 32],
        now: WallTime,
    ) -> Result<Option<String>, RegistryError> {
        let Some((name, _)) = self.oidc_user(account) else { return Ok(None) };
        let key = random_key()?;
        let mut change = self.begin().await?;
        if user::check_caller(&mut change, &name).await.is_ok() {
            put(&mut change, (&name, Role::Viewer), &Credential { key, login: WebLogin::Oidc(account) }, now)
                .await?;
            let detail = "viewer, oidc, in no group".to_owned();
            self.commit(change, Audit { actor: &name, action: "enrol", subject: &name, detail }, now).await?;
        }
        Ok(Some(name))
    }

    fn oidc_user(&self, account: [u8; 32]) -> Option<(String, Entry)> {
        let cache = self.auth_cache.borrow().clone();
        let login = WebLogin::Oidc(account);
        let found = cache.people.iter().find(|(name, _)| cache.web_login(name) == Some(&login));
        found.map(|(name, user)| (name.to_string(), user.clone()))
    }

    /// Lets a revoked user of the provider log in again. Earlier sessions and tokens stay invalid.
    pub async fn restore_oidc_user(
        &self,
        actor: &str,
        name: &str,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let key = random_key()?;
        let mut change = self.begin().await?;
        user::check_caller(&mut change, actor).await?;
        let sql = "SELECT state, method, verifier FROM users LEFT JOIN web_logins USING (spki_sha256) WHERE name = $1";

        let row: Option<(String, Option<String>, Option<String>)> =
            db::query_as(sql).bind(name).fetch_optional(&mut change).await?;
        let unknown = || RegistryError::NotFound { what: "user", name: name.chars().take(80).collect() };
        let (state, method, verifier) = row.ok_or_else(unknown)?;
        let (Some(verifier), Some("oidc")) = (verifier, method.as_deref()) else {
            let problem =
                format!("`{name}` is not a user of the OpenID provider: invite or enrol the name again");
            return Err(RegistryError::Invalid { field: "name", problem });
        };

        if state == "active" {
            return Ok(());
        }

        // The next login sets the role.
        let login = WebLogin::Oidc(from_hex("verifier", &verifier)?);
        put(&mut change, (name, Role::Viewer), &Credential { key, login }, now).await?;

        self.commit(
            change,
            Audit { actor, action: "restore_user", subject: name, detail: String::new() },
            now,
        )
        .await
    }

    /// Audits a login with a password or through the provider.
    pub async fn note_web_login(
        &self,
        name: &str,
        detail: String,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        self.note_done((name, LOGIN), (name, detail), now).await
    }

    pub(super) async fn web_logins(&self) -> Result<HashMap<Key, WebLogin>, RegistryError> {
        let rows = db::query_as("SELECT spki_sha256, method, verifier FROM web_logins").fetch_all(&self.pool);
        let read = |(key, method, verifier): (String, String, String)| {
            let login = match &*method {
                "oidc" => WebLogin::Oidc(from_hex("verifier", &verifier)?),
                _ => WebLogin::Password(verifier),
            };
            Ok((from_hex("spki_sha256", &key)?, login))
        };
        rows.await?.into_iter().map(read).collect()
    }
}

/// The first key is the account's hash. A revocation that a restore carries over thus applies even if the backup is
/// older than the user.
async fn create_oidc_user(
    change: &mut Transaction,
    account: [u8; 32],
    (wanted_name, role): (&str, Role),
    now: WallTime,
) -> Result<String, RegistryError> {
    let mut name = format!("{OIDC_PREFIX}{wanted_name}");
    if db::query("SELECT 1 FROM users WHERE name = $1")
        .bind(&name)
        .fetch_optional(&mut *change)
        .await?
        .is_some()
    {
        name = format!("{name}~{:.8}", to_hex(&account));
    }

    put(change, (&name, role), &Credential { key: account, login: WebLogin::Oidc(account) }, now).await?;
    let sql = "UPDATE users SET state = 'revoked', revoked_ms = $1, revoke_reason = 'revoked before a restore' \
               WHERE name = $2 AND spki_sha256 IN (SELECT spki_sha256 FROM revoked_keys)";
    db::query(sql).bind(now.as_millis()).bind(&name).execute(change).await?;
    Ok(name)
}

/// A login, and the key that its user has with it.
struct Credential {
    key: Key,
    login: WebLogin,
}

/// Gives a user a new credential.
async fn put(
    change: &mut Transaction,
    (name, role): (&str, Role),
    Credential { key, login }: &Credential,
    now: WallTime,
) -> Result<(), RegistryError> {
    user::put(change, name, role.as_str(), key, now).await?;
    let verifier = match login {
        WebLogin::Password(hash) => hash.clone(),
        WebLogin::Oidc(account) => to_hex(account),
    };
    let insert = db::query("INSERT INTO web_logins (spki_sha256, method, verifier) VALUES ($1, $2, $3)");
    insert.bind(to_hex(key)).bind(login.method()).bind(verifier).execute(&mut *change).await?;
    Ok(())
}

fn random_key() -> Result<Key, RegistryError> {
    Ok(sha256(Secret::random(32)?.expose()))
}

#[cfg(test)]
mod tests;
