//! In-memory view of the registry's API tokens, keyed by hash, for authenticating HTTP requests.
//!
//! ```text
//!   token ─SHA-256→ grant ── valid, and its owner is active with at least that role ─→ principal
//!                     └─ revoked, expired, owner revoked ─→ error
//! ```
//!
//! Lookups are by hash, so their timing reveals nothing about the token.

use crate::auth_cache::{AuthCache, Principal};
use crate::generation::Key;
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use std::collections::HashMap;
use std::sync::Arc;

/// SHA-256 of a token's text.
pub type Hash = [u8; 32];

/// All API tokens, by hash.
pub type Grants = HashMap<Hash, Grant>;

/// The permissions and lifetime of one API token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Public token ID.
    pub id: Arc<str>,
    /// Name that describes its purpose.
    pub name: Arc<str>,
    /// Viewer, operator or admin.
    pub role: Role,
    /// The user who created it.
    pub owner: Arc<str>,
    /// Creation time.
    pub created: WallTime,
    /// Expiry time.
    pub expires: WallTime,
    /// Approximate time of last use.
    pub used: Option<WallTime>,
    /// Revocation time, if revoked.
    pub revoked: Option<WallTime>,
}

/// Why an API token or a web session is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessDenied {
    /// No such token exists.
    #[error("the token is not known")]
    Unknown,
    /// The token was revoked.
    #[error("the token was revoked at {0}")]
    Revoked(WallTime),
    /// The token has expired.
    #[error("the token expired at {0}")]
    Expired(WallTime),
    /// The owner has lost the role that the token grants.
    #[error("the token's owner was revoked or enrolled again")]
    Owner,
}

impl Grant {
    /// Returns the token's principal, if the token and its owner are valid at `now`.
    pub fn admit(&self, auth_cache: &AuthCache, now: WallTime) -> Result<Principal, AccessDenied> {
        if let Some(at) = self.revoked {
            return Err(AccessDenied::Revoked(at));
        }
        if now >= self.expires {
            return Err(AccessDenied::Expired(self.expires));
        }
        auth_cache.person(&self.owner, self.role).ok_or(AccessDenied::Owner)?;
        // The prefix distinguishes a token from a user of the same name, for example in the audit log.
        let name = format!("token:{}", self.name).into();
        Ok(Principal { role: self.role, name, node: None })
    }
}

impl AuthCache {
    /// Replaces the API tokens.
    #[must_use]
    pub fn with_grants(self, grants: Grants) -> AuthCache {
        AuthCache { grants, ..self }
    }

    /// Looks up an API token by hash, even if it is revoked or expired.
    pub fn grant(&self, hash: &Hash) -> Option<&Grant> {
        self.grants.get(hash)
    }

    /// All API tokens, including revoked and expired ones.
    pub fn grants(&self) -> impl Iterator<Item = &Grant> {
        self.grants.values()
    }

    /// The key of an active user who has at least this role.
    pub fn person(&self, name: &str, least: Role) -> Option<Key> {
        let entry = self.people.get(name)?;
        let stands = entry.revoked.is_none() && rank(entry.role) >= rank(least);
        stands.then(|| *entry.held.current())
    }
}

/// Orders roles by privilege. A higher role includes all lower ones.
pub fn rank(role: Role) -> u8 {
    match role {
        Role::Agent | Role::Aggregator => 0,
        Role::Viewer => 1,
        Role::Operator => 2,
        Role::Admin => 3,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth_cache::{Entry, IdentityKeys};

    fn auth_cache(role: Role, revoked: Option<WallTime>) -> AuthCache {
        let entry = Entry {
            role,
            held: IdentityKeys::Key([3; 32]),
            revoked,
            frozen: None,
            certified: None,
            node: None,
        };
        AuthCache::new("q", Vec::new(), HashMap::new(), HashMap::from([("ann".into(), entry)]))
    }

    fn check(auth_cache: &AuthCache, change: impl FnOnce(&mut Grant), expect: &Result<Role, AccessDenied>) {
        let mut grant = Grant {
            id: "1".into(),
            name: "grafana".into(),
            role: Role::Operator,
            owner: "ann".into(),
            created: WallTime(0),
            expires: WallTime(10),
            used: None,
            revoked: None,
        };
        change(&mut grant);
        let got = grant.admit(auth_cache, WallTime(9)).map(|principal| {
            assert_eq!(&*principal.name, "token:grafana");
            principal.role
        });
        assert_eq!(&got, expect, "{grant:?}");
    }

    #[test]
    fn token_requires_active_owner_with_its_role() {
        let admin = auth_cache(Role::Admin, None);
        check(&admin, |_| {}, &Ok(Role::Operator));
        check(&auth_cache(Role::Operator, None), |_| {}, &Ok(Role::Operator));
        check(&admin, |grant| grant.expires = WallTime(9), &Err(AccessDenied::Expired(WallTime(9))));
        check(&admin, |grant| grant.revoked = Some(WallTime(1)), &Err(AccessDenied::Revoked(WallTime(1))));
        check(&admin, |grant| grant.owner = "bob".into(), &Err(AccessDenied::Owner));
        check(&auth_cache(Role::Viewer, None), |_| {}, &Err(AccessDenied::Owner));
        check(&auth_cache(Role::Admin, Some(WallTime(2))), |_| {}, &Err(AccessDenied::Owner));
    }
}
