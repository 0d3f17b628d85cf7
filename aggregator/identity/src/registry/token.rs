//! Single-use enrolment tokens: created by an admin and redeemed once.
//!
//! ```text
//!   unused ──redeem(key)──→ used ──same key, before expiry──→ used (same response)
//!      ├──time──→ expired          └──another key──→ refused
//!      └──revoke──→ revoked
//! ```

use super::stored_token::{StoredToken, claim, valid};
use super::{Audit, IdentityKeys, Registry, RegistryError, attributes, from_millis, node, to_hex, user};
use quorate_common::model::identity::{Generation, Role};
use quorate_common::model::label::Labels;
use quorate_common::model::node::MemberRole;
use quorate_common::model::time::WallTime;
use quorate_common::secret::Secret;
use quorate_common::tls::sha256;
use quorate_common::token::{SECRET_BYTES, Token};
use quorate_db::{self as db, Row, Transaction};
use std::time::Duration;

/// Default token lifetime.
pub(crate) const LIFETIME_DEFAULT: Duration = Duration::from_secs(15 * 60);
/// Maximum token lifetime.
pub(crate) const LIFETIME_MAX: Duration = Duration::from_secs(24 * 3600);
/// How long an expired token stays. Over a year, so that a clock with the wrong year deletes no valid token.
const EXPIRED_KEPT_MS: i64 = 400 * 86_400_000;
/// Revokes the token `$2` at `$1`, unless it is revoked already.
pub(super) const REVOKE: &str = "UPDATE tokens SET revoked_ms = COALESCE(revoked_ms, $1) WHERE id = $2";

/// A node's declared cluster membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declaration {
    /// The cluster that it joins.
    pub cluster: String,
    /// Voter or observer.
    pub role: MemberRole,
    /// Rack, room or region.
    pub zone: Option<String>,
    /// Votes of a voter; at least 1.
    pub weight: u32,
    /// Whether a new key may replace that of an enrolled node.
    pub replace: bool,
}

/// The node or user that a token enrols.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A node, under this name.
    Node(String, Declaration),
    /// A user with this name and role: viewer, operator or admin.
    User(String, Role),
}

/// A newly created token. The registry stores only a hash of the secret.
#[derive(Debug)]
pub struct NewToken {
    /// Public token ID.
    pub id: String,
    /// The secret that proves possession.
    pub secret: Secret,
    /// Expiry time.
    pub expires: WallTime,
}

impl NewToken {
    pub(super) fn random(lifetime: Duration, now: WallTime) -> Result<NewToken, RegistryError> {
        Ok(NewToken {
            id: Secret::random(8)?.expose().iter().map(|byte| format!("{byte:02x}")).collect(),
            secret: Secret::random(SECRET_BYTES)?,
            expires: from_millis(now.as_millis() + attributes::millis(lifetime)),
        })
    }

    /// Builds the token that is shown once to its creator. `addresses` are those of the enrolment port.
    pub fn into_token(self, subject: &Subject, root_spki_sha256: [u8; 32], addresses: Vec<String>) -> Token {
        let (role, name, _) = parts(subject);
        Token { id: self.id, secret: self.secret, root_spki_sha256, role, name: name.to_owned(), addresses }
    }
}

/// The state of an enrolment token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenState {
    /// Can be redeemed.
    Unused,
    /// Was redeemed.
    Used,
    /// Was not redeemed in time.
    Expired,
    /// Was revoked.
    Revoked,
}

/// A token as it is listed.
#[derive(Clone, Debug)]
pub struct TokenRow {
    /// Public token ID.
    pub id: String,
    /// The role of the certificate it issues.
    pub role: Role,
    /// Node or user name.
    pub name: String,
    /// Creation time.
    pub created: WallTime,
    /// Expiry time.
    pub expires: WallTime,
    /// Current state.
    pub state: TokenState,
}

/// The identity that a token enrolled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redeemed {
    /// The role for the certificate.
    pub role: Role,
    /// Node or user name.
    pub name: String,
    /// The first generation of a node's enrolment; `None` for users.
    pub generation: Option<Generation>,
}

/// Why a token was rejected. Only a caller with the right secret is given the reason.
#[derive(Debug, thiserror::Error)]
pub enum RedeemError {
    /// No such token.
    #[error("token is not known")]
    Unknown,
    /// The secret does not match.
    #[error("token for {0} has a wrong secret")]
    Secret(String),
    /// The token has expired.
    #[error("token for {0} expired")]
    Expired(String),
    /// The token was revoked.
    #[error("token for {0} was revoked")]
    Revoked(String),
    /// Another key redeemed it first.
    #[error("token for {0} was used by another key")]
    Used(String),
    /// This key redeemed it, but the identity has since been revoked, removed or replaced.
    #[error("the identity enrolled by the token for {0} is no longer valid")]
    Gone(String),
    /// The registry failed, or the name is taken.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl From<sqlx::Error> for RedeemError {
    fn from(error: sqlx::Error) -> Self {
        RedeemError::Registry(error.into())
    }
}

impl Registry {
    /// Creates a token. Rejects the name of an enrolled node unless the declaration sets `replace`.
    pub async fn create_token(
        &self,
        actor: &str,
        subject: &Subject,
        lifetime: Option<Duration>,
        now: WallTime,
    ) -> Result<NewToken, RegistryError> {
        self.create_labelled_token(actor, (subject, &Labels::default()), lifetime, now).await
    }

    /// [`Registry::create_token`], with labels for the node.
    pub async fn create_labelled_token(
        &self,
        actor: &str,
        (subject, labels): (&Subject, &Labels),
        lifetime: Option<Duration>,
        now: WallTime,
    ) -> Result<NewToken, RegistryError> {
        check(subject)?;
        user::check_certifiable(parts(subject).1)?;

        let column = attributes::labels_column(labels.iter())?;
        let lifetime = lifetime.unwrap_or(LIFETIME_DEFAULT);
        if lifetime < Duration::from_secs(1) || lifetime > LIFETIME_MAX {
            let problem = format!("is {lifetime:?}, expected 1 s to 24 h");
            return Err(RegistryError::Invalid { field: "lifetime", problem });
        }

        let token = NewToken::random(lifetime, now)?;
        let mut change = self.begin().await?;
        user::check_caller(&mut change, actor).await?;

        if let Subject::Node(name, declared) = subject
            && let Some(existing) = node::existing_name(&mut change, name).await?
        {
            if existing != *name {
                let problem = format!("`{name}` differs only by case from node `{existing}`: choose another");
                return Err(RegistryError::Invalid { field: "name", problem });
            } else if !declared.replace {
                return Err(RegistryError::Known(existing));
            }
        }

        trim(&mut change, now).await?;
        insert(&token, subject, actor, now).bind(column).execute(&mut change).await?;
        let (role, name, declared) = parts(subject);
        let replaces = if declared.is_some_and(|node| node.replace) { ", may replace its key" } else { "" };
        let labels = if labels.is_empty() { String::new() } else { format!(", labels {labels}") };
        let detail = format!("{role}, id {}, expires {}{replaces}{labels}", token.id, token.expires);
        self.commit(change, Audit { actor, action: "create_token", subject: name, detail }, now).await?;
        Ok(token)
    }

    /// Enrols a key, if the ID and secret match a valid token.
    ///
    /// Runs in one transaction, so exactly one of several concurrent keys wins. Repeating the call with the same key
    /// before expiry gives the same result.
    pub async fn redeem_token(
        &self,
        (id, secret): (&str, &Secret),
        spki_sha256: &[u8; 32],
        now: WallTime,
    ) -> Result<Redeemed, RedeemError> {
        let mut change = self.begin().await?;
        let mut token = valid(&mut change, id, secret, now).await?;
        let name = token.name.clone();
        if let Some(used_by) = token.used_spki {
            drop(change);
            return self.repeat(token.kind, name, &used_by, spki_sha256);
        }

        if !claim(&mut change, id, spki_sha256, now).await? {
            return Err(RedeemError::Used(name));
        }

        let mut generation = None;
        match token.kind {
            Role::Agent => {
                // A replaced node stays ephemeral, unless it becomes a voter.
                let expiry =
                    db::query_scalar("SELECT expire_after_ms FROM nodes WHERE name = $1").bind(&name);
                token.expire_after_ms = expiry.fetch_optional(&mut change).await?.flatten();
                token.expire_after_ms.take_if(|_| token.role == MemberRole::Voter.as_str());
                let enrolment = node::enrol(&mut change, &token, spki_sha256, now).await?;
                generation = Some(Generation { enrolment, number: 1 });
            }
            // An invitation, whose name no certificate can have.
            _ if user::is_email_address(&name) => return Err(RedeemError::Unknown),
            role => {
                user::check_key(&mut change, spki_sha256).await?;
                user::put(&mut change, &name, role.as_str(), spki_sha256, now).await?;
            }
        }

        let detail = format!("{}, id {id}, key {}", token.kind, to_hex(spki_sha256));
        self.commit(change, Audit { actor: &name, action: "enrol", subject: &name, detail }, now).await?;
        Ok(Redeemed { role: token.kind, name, generation })
    }

    /// All tokens, the newest first.
    pub async fn list_tokens(&self, now: WallTime) -> Result<Vec<TokenRow>, RegistryError> {
        let sql = "SELECT * FROM tokens ORDER BY created_ms DESC, id";
        let rows = db::query(sql).fetch_all(&self.pool).await?;
        rows.iter().map(|row| listed(row, now)).collect()
    }

    /// The enrolment token with this id.
    pub async fn find_token(&self, id: &str, now: WallTime) -> Result<Option<TokenRow>, RegistryError> {
        let row = db::query("SELECT * FROM tokens WHERE id = $1").bind(id).fetch_optional(&self.pool).await?;
        row.map(|row| listed(&row, now)).transpose()
    }

    /// Revokes a token. An identity that it already enrolled is unaffected.
    pub async fn revoke_token(&self, actor: &str, id: &str, now: WallTime) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        let update = db::query(REVOKE).bind(now.as_millis()).bind(id);
        node::found(update.execute(&mut change).await?, "token", id)?;
        let line = Audit { actor, action: "revoke_token", subject: id, detail: String::new() };
        self.commit(change, line, now).await
    }

    /// Redeems a used token again: only with the same key, and only while that identity is active.
    fn repeat(
        &self,
        role: Role,
        name: String,
        used_by: &[u8; 32],
        key: &[u8; 32],
    ) -> Result<Redeemed, RedeemError> {
        if used_by != key {
            return Err(RedeemError::Used(name));
        }
        let auth_cache = self.auth_cache.borrow();
        let Some(entry) = auth_cache.holder(role, &name, key) else { return Err(RedeemError::Gone(name)) };
        let generation = match &entry.held {
            IdentityKeys::Keys(keys) => Some(keys.generation),
            IdentityKeys::Key(_) => None,
        };
        Ok(Redeemed { role, name, generation })
    }
}

pub(super) fn listed(row: &Row, now: WallTime) -> Result<TokenRow, RegistryError> {
    let StoredToken { kind: role, name, created, expires, used_spki, revoked, uses, uses_max, .. } =
        StoredToken::read(row)?;
    let state = match () {
        () if used_spki.is_some() => TokenState::Used,
        () if revoked => TokenState::Revoked,
        () if uses_max.is_some_and(|max| uses >= max) => TokenState::Used,
        () if now >= expires => TokenState::Expired,
        () => TokenState::Unused,
    };
    Ok(TokenRow { id: row.try_get("id")?, role, name, created, expires, state })
}

/// Deletes tokens that expired long ago, except those that enrolled a user or a current node: revoking a user needs
/// all their keys. The oldest stays too, because it dates the installation.
pub(super) async fn trim(change: &mut Transaction, now: WallTime) -> Result<(), RegistryError> {
    let sql = "DELETE FROM tokens WHERE expires_ms < $1 AND created_ms > (SELECT MIN(created_ms) FROM tokens) \
               AND (used_spki IS NULL OR kind = 'agent' AND name NOT IN (SELECT name FROM nodes))";
    db::query(sql).bind(now.as_millis() - EXPIRED_KEPT_MS).execute(change).await?;
    Ok(())
}

/// The caller binds the last parameter, `labels`.
pub(super) fn insert(token: &NewToken, subject: &Subject, actor: &str, now: WallTime) -> db::Query {
    let (kind, name, declared) = parts(subject);
    let sql = "INSERT INTO tokens (id, secret_sha256, kind, name, cluster, role, zone, weight, may_replace, \
               created_ms, expires_ms, created_by, labels) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13)";
    db::query(sql)
        .bind(&token.id)
        .bind(to_hex(&sha256(token.secret.expose())))
        .bind(kind.as_str())
        .bind(name)
        .bind(declared.map_or("", |node| &node.cluster))
        .bind(declared.map_or("", |node| node.role.as_str()))
        .bind(declared.and_then(|node| node.zone.as_deref()))
        .bind(declared.map_or(1, |node| i64::from(node.weight)))
        .bind(declared.map_or(0, |node| i64::from(node.replace)))
        .bind(now.as_millis())
        .bind(token.expires.as_millis())
        .bind(actor)
}

fn parts(subject: &Subject) -> (Role, &str, Option<&Declaration>) {
    match subject {
        Subject::Node(name, declaration) => (Role::Agent, name, Some(declaration)),
        Subject::User(name, role) => (*role, name, None),
    }
}

pub(super) fn check(subject: &Subject) -> Result<(), RegistryError> {
    let (role, name, declared) = parts(subject);
    if declared.is_some() || !user::is_email_address(name) {
        node::check_name("name", name)?;
    }
    if declared.is_none() && !matches!(role, Role::Viewer | Role::Operator | Role::Admin) {
        let problem = format!("`{role}` is not viewer, operator or admin");
        return Err(RegistryError::Invalid { field: "role", problem });
    }
    declared.map_or(Ok(()), node::check_declaration)
}
