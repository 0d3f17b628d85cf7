//! The auth cache: an in-memory view of the registry, checked on every call and replaced whole on each change.
//!
//! A certificate is accepted if its name has an active row with the same key and role.

use crate::api_token::Grants;
use crate::generation::{Key, KeyStatus, Keys, PresentedKey};
use crate::placement::Placement;
use crate::registry::{Reservations, WebLogin};
use quorate_common::model::identity::Role;
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::time::WallTime;
use quorate_common::tls::{PeerCertificate, PeerError};
use std::collections::HashMap;
use std::sync::Arc;

/// The registry cannot know which of two keys is newer.
const REPLACE_ADVICE: &str =
    ", or a restore brought back its old one; to use this key's host, enrol it with --replace";

/// An immutable view of the registry.
#[derive(Clone, Debug, Default)]
pub struct AuthCache {
    pub(super) trust_domain: Arc<str>,
    pub(super) members: Vec<Member>,
    pub(super) reservations: Reservations,
    /// The members whose maintenance has ended here, but not yet in the database.
    pub(super) overdue: Vec<Member>,
    pub(super) nodes: HashMap<Arc<str>, Entry>,
    pub(super) people: HashMap<Arc<str>, Entry>,
    /// See [`crate::api_token`].
    pub(super) grants: Grants,
    /// By the key that a user has with it. Logins therefore work while the database is unreachable.
    pub(super) web_logins: HashMap<Key, WebLogin>,
    pub(super) placement: Option<Arc<Placement>>,
    /// Other shards' nodes, by name.
    pub(super) foreign: Vec<Member>,
    /// Whether other aggregators may share the registry.
    pub(super) is_shared: bool,
}

/// What the registry knows of one name.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The role its certificate must have.
    pub role: Role,
    /// Its key or keys.
    pub held: IdentityKeys,
    /// When it was revoked, if it was.
    pub revoked: Option<WallTime>,
    /// When it was frozen as a cloned identity, if it is.
    pub frozen: Option<WallTime>,
    /// When its newest certificate was issued, where that is known.
    pub certified: Option<WallTime>,
    /// The node ID; `None` for users.
    pub node: Option<NodeId>,
}

/// The keys that belong to a name.
#[derive(Clone, Debug)]
pub enum IdentityKeys {
    /// A user has one key for the lifetime of the certificate.
    Key(Key),
    /// A node rotates its key every few hours.
    Keys(Keys),
}

/// An authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The caller's role.
    pub role: Role,
    /// Node or user name.
    pub name: Arc<str>,
    /// The node ID; `None` for users.
    pub node: Option<NodeId>,
}

/// A successful authorization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admitted {
    /// The caller.
    pub principal: Principal,
    /// Whether this is the first use of its key, which must be recorded.
    pub is_first: bool,
}

/// When a certificate is presented, and when its connection was opened.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionTimes {
    /// When its connection began.
    pub opened: WallTime,
    /// The current time.
    pub now: WallTime,
}

/// Why a valid certificate is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// It has no valid identity in this trust domain.
    #[error(transparent)]
    Identity(#[from] PeerError),
    /// No such name is registered with that role.
    #[error("{subject} is not enrolled")]
    Unknown {
        /// `node n1` or `viewer alice`.
        subject: String,
    },
    /// The identity was revoked.
    #[error("{subject} revoked at {at}")]
    Revoked {
        /// `node n1` or `viewer alice`.
        subject: String,
        /// Revocation time.
        at: WallTime,
    },
    /// The identity was cloned.
    #[error("{subject} frozen at {at}: its key was used in two places, enrol it again with --replace")]
    Frozen {
        /// `node n1`.
        subject: String,
        /// When it was frozen.
        at: WallTime,
    },
    /// The name was enrolled again with another key.
    #[error("{subject} was enrolled again with another key{}", if subject.starts_with("node ") { REPLACE_ADVICE } else { "" })]
    Replaced {
        /// `node n1` or `viewer alice`.
        subject: String,
    },
    /// A newer key replaced it while this connection was open.
    #[error("generation {number} of {subject} was superseded")]
    Stale {
        /// `node n1`.
        subject: String,
        /// The presented generation.
        number: u64,
    },
    /// The identity was cloned. Both holders are rejected from this point.
    #[error("generation {number} of {subject} is already used; identity frozen")]
    Copied {
        /// `node n1`.
        subject: String,
        /// The presented generation.
        number: u64,
    },
}

impl AuthCache {
    /// Builds a view. `members` are the declared nodes; `nodes` and `people` are keyed by name.
    pub fn new(
        trust_domain: &str,
        members: Vec<Member>,
        nodes: HashMap<Arc<str>, Entry>,
        people: HashMap<Arc<str>, Entry>,
    ) -> AuthCache {
        AuthCache { trust_domain: trust_domain.into(), members, nodes, people, ..AuthCache::default() }
    }

    /// The same view for one shard, whose members are only the nodes of its own clusters.
    #[must_use]
    pub fn with_placement(mut self, placement: Option<Arc<Placement>>) -> AuthCache {
        let Some(placement) = placement else { return self };
        self.foreign = self.members.extract_if(.., |member| !placement.owns(&member.cluster)).collect();
        self.foreign.sort_by(|a, b| a.name.as_str().cmp(b.name.as_str()));
        AuthCache { placement: Some(placement), ..self }
    }

    /// Who holds the maintenance of each node.
    pub fn reservations(&self) -> &Reservations {
        &self.reservations
    }

    /// The assignment of clusters to shards, if the fleet is sharded.
    pub fn placement(&self) -> Option<&Arc<Placement>> {
        self.placement.as_ref()
    }

    /// The nodes that other shards monitor, sorted by name.
    pub fn foreign_members(&self) -> &[Member] {
        &self.foreign
    }

    /// A node that another shard monitors.
    pub fn foreign_member(&self, name: &str) -> Option<&Member> {
        self.foreign.get(self.foreign.binary_search_by(|member| member.name.as_str().cmp(name)).ok()?)
    }

    /// This shard's declared nodes, sorted by name. Includes revoked ones, which still count towards quorum.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// A node's entry.
    pub fn node(&self, name: &str) -> Option<&Entry> {
        self.nodes.get(name)
    }

    /// A user's entry, active or revoked.
    pub fn user(&self, name: &str) -> Option<&Entry> {
        self.people.get(name)
    }

    /// How a user logs in; `None` with a certificate.
    pub fn web_login(&self, name: &str) -> Option<&WebLogin> {
        self.web_logins.get(self.people.get(name)?.held.current())
    }

    /// The entry of an active name whose current key is `key`.
    pub fn holder(&self, role: Role, name: &str, key: &Key) -> Option<&Entry> {
        self.rows(role).get(name).filter(|entry| {
            entry.role == role
                && entry.revoked.is_none()
                && entry.frozen.is_none()
                && entry.held.current() == key
        })
    }

    /// Checks a certificate against the registry and returns its principal.
    pub fn authorize(
        &self,
        certificate: &PeerCertificate,
        seen: ConnectionTimes,
    ) -> Result<Admitted, Denied> {
        let identity = &certificate.identity;
        if identity.trust_domain != self.trust_domain {
            return Err(Denied::Identity(PeerError));
        }

        // Aggregators have no row: each holds the CA's key, and could certify itself as anyone.
        if identity.role == Role::Aggregator && (self.is_shared || self.placement.is_some()) {
            let principal = Principal { role: identity.role, name: identity.name.clone(), node: None };
            return Ok(Admitted { principal, is_first: false });
        }

        let kind = if identity.role == Role::Agent { "node" } else { identity.role.as_str() };
        let subject = || format!("{kind} {}", identity.name);
        let entry = self
            .rows(identity.role)
            .get(&identity.name)
            .filter(|entry| entry.role == identity.role)
            .ok_or_else(|| Denied::Unknown { subject: subject() })?;
        if let Some(at) = entry.revoked {
            return Err(Denied::Revoked { subject: subject(), at });
        }
        if let Some(at) = entry.frozen {
            return Err(Denied::Frozen { subject: subject(), at });
        }

        let principal = Principal { role: entry.role, name: identity.name.clone(), node: entry.node };
        let number = certificate.generation.map_or(0, |generation| generation.number);
        match entry.held.standing(certificate, seen) {
            KeyStatus::Current | KeyStatus::Previous => Ok(Admitted { principal, is_first: false }),
            KeyStatus::First | KeyStatus::Newer => Ok(Admitted { principal, is_first: true }),
            KeyStatus::Stale => Err(Denied::Stale { subject: subject(), number }),
            KeyStatus::Copied => Err(Denied::Copied { subject: subject(), number }),
            KeyStatus::Replaced => Err(Denied::Replaced { subject: subject() }),
        }
    }

    fn rows(&self, role: Role) -> &HashMap<Arc<str>, Entry> {
        if role == Role::Agent { &self.nodes } else { &self.people }
    }
}

impl IdentityKeys {
    pub(super) fn current(&self) -> &Key {
        match self {
            IdentityKeys::Key(key) => key,
            IdentityKeys::Keys(keys) => &keys.current,
        }
    }

    fn standing(
        &self,
        certificate: &PeerCertificate,
        ConnectionTimes { opened, now }: ConnectionTimes,
    ) -> KeyStatus {
        let key = certificate.spki_sha256;
        match (self, certificate.generation) {
            (IdentityKeys::Key(own), _) if *own == key => KeyStatus::Current,
            (IdentityKeys::Keys(keys), Some(generation)) => {
                keys.standing(&PresentedKey { generation, key, opened, now })
            }
            _ => KeyStatus::Replaced,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generation::GRACE_MAX;
    use quorate_common::model::identity::{Generation, Identity};

    const OWN: Generation = Generation { enrolment: 1, number: 3 };
    const SECOND: i64 = 1_000_000_000;

    fn entry(role: Role, revoked: Option<WallTime>, frozen: Option<WallTime>) -> Entry {
        if role != Role::Agent {
            return Entry {
                role,
                held: IdentityKeys::Key([3; 32]),
                revoked,
                frozen,
                certified: None,
                node: None,
            };
        }
        let keys = Keys {
            generation: OWN,
            current: [3; 32],
            previous: Some([2; 32]),
            pending: Some([4; 32]),
            advanced: Some(WallTime(0)),
            grace: GRACE_MAX,
        };
        Entry {
            role,
            held: IdentityKeys::Keys(keys),
            revoked,
            frozen,
            certified: None,
            node: Some(NodeId(1)),
        }
    }

    /// Presents a certificate for generation `number`, whose key is `[number; 32]`, at `at_s` on a new connection.
    fn check(id: &str, number: u8, at_s: i64, expect: Result<bool, &str>) {
        let nodes = HashMap::from([
            ("n1".into(), entry(Role::Agent, None, None)),
            ("n2".into(), entry(Role::Agent, Some(WallTime(0)), None)),
            ("n3".into(), entry(Role::Agent, None, Some(WallTime(0)))),
        ]);
        let people = HashMap::from([("alice".into(), entry(Role::Viewer, None, None))]);
        let auth_cache = AuthCache::new("q", Vec::new(), nodes, people);
        let identity: Identity = id.parse().unwrap();
        let is_node = identity.role == Role::Agent;
        let certificate = PeerCertificate {
            identity,
            spki_sha256: [number; 32],
            serial: vec![1],
            not_after: WallTime(i64::MAX),
            generation: is_node.then_some(Generation { number: number.into(), ..OWN }),
        };
        let at = WallTime(at_s * SECOND);
        let got = auth_cache.authorize(&certificate, ConnectionTimes { opened: at, now: at });
        let got = got.map(|admitted| admitted.is_first).map_err(|denied| denied.to_string());
        assert_eq!(got, expect.map_err(str::to_owned), "{id} {number}");
    }

    #[test]
    fn name_role_and_key_must_match() {
        check("spiffe://q/agent/n1", 3, 0, Ok(false));
        check("spiffe://q/viewer/alice", 3, 0, Ok(false));
        check("spiffe://other/agent/n1", 3, 0, Err("certificate has no single valid spiffe id"));
        check("spiffe://q/agent/n9", 3, 0, Err("node n9 is not enrolled"));
        check("spiffe://q/agent/alice", 3, 0, Err("node alice is not enrolled"));
        check("spiffe://q/admin/alice", 3, 0, Err("admin alice is not enrolled"));
        check("spiffe://q/viewer/n1", 3, 0, Err("viewer n1 is not enrolled"));
        check("spiffe://q/aggregator/alice", 3, 0, Err("aggregator alice is not enrolled"));
        check("spiffe://q/viewer/alice", 2, 0, Err("viewer alice was enrolled again with another key"));
        check("spiffe://q/agent/n2", 3, 0, Err("node n2 revoked at 1970-01-01T00:00:00.000Z"));
    }

    #[test]
    fn accepts_only_current_pending_and_recent_keys() {
        check("spiffe://q/agent/n1", 4, 0, Ok(true));
        check("spiffe://q/agent/n1", 2, 59, Ok(false));
        let copied = "generation 2 of node n1 is already used; identity frozen";
        check("spiffe://q/agent/n1", 2, 61, Err(copied));
        check("spiffe://q/agent/n1", 1, 0, Err("generation 1 of node n1 was superseded"));
        let frozen = "node n3 frozen at 1970-01-01T00:00:00.000Z: its key was used in two places, enrol it \
                      again with --replace";
        check("spiffe://q/agent/n3", 3, 0, Err(frozen));
    }
}
