//! A node: one enrolled machine, identified by its certificate and never by its hostname.

use super::findings::NodeFindings;
use super::label::Labels;
use super::node_attributes::NodeAttributes;
use super::time::WallTime;
use super::words;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;

/// A node's row id in the registry. Stable for the life of the enrolment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NodeId(pub i64);

/// Maximum length of a name, which is that of a DNS name.
pub const NAME_BYTES_MAX: usize = 253;

/// What [`is_name`] accepts, for error messages.
pub const NAME_RULE: &str =
    "use 1 to 253 letters, digits, `_`, `-` and `.`, with no `-` or `.` at either end";

/// A valid node name; see [`is_name`]. Names compare by their text alone.
#[derive(Clone, serde::Serialize)]
#[serde(transparent)]
pub struct NodeName {
    text: Arc<str>,
    /// Only for `compat`, which keeps here what the released [`Member`] has no field for.
    #[serde(skip)]
    pub(crate) attributes: Option<Arc<NodeAttributes>>,
    /// The same for the released `NodeVerdict`.
    #[serde(skip)]
    pub(crate) findings: Option<Arc<NodeFindings>>,
}

/// A string that is not a valid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a valid name: {NAME_RULE}")]
pub struct InvalidName(pub String);

impl NodeName {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl PartialEq for NodeName {
    fn eq(&self, other: &NodeName) -> bool {
        self.text == other.text
    }
}

impl Eq for NodeName {}

impl Ord for NodeName {
    fn cmp(&self, other: &NodeName) -> Ordering {
        self.text.cmp(&other.text)
    }
}

impl PartialOrd for NodeName {
    fn partial_cmp(&self, other: &NodeName) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for NodeName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl fmt::Debug for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("NodeName").field(&self.text).finish()
    }
}

impl FromStr for NodeName {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        if is_name(text) {
            Ok(NodeName { text: text.into(), attributes: None, findings: None })
        } else {
            Err(InvalidName(text.chars().take(80).collect()))
        }
    }
}

impl<'de> serde::Deserialize<'de> for NodeName {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

/// Whether a string is a valid name for a node, cluster, zone or user. Names are case-sensitive, and are safe as file
/// names and in URL paths.
pub fn is_name(text: &str) -> bool {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.');
    (1..=NAME_BYTES_MAX).contains(&text.len())
        && text.bytes().all(is_allowed)
        && !text.starts_with(['-', '.'])
        && !text.ends_with(['-', '.'])
}

/// Whether a string is one lower-case label of a DNS name.
pub fn is_dns_label(text: &str) -> bool {
    let plain = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    (1..=63).contains(&text.len())
        && text.bytes().all(plain)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

words! {
    /// A member's role in quorum.
    MemberRole {
        /// Counts for quorum, with its weight.
        Voter = "voter",
        /// Monitored, but never counts for quorum.
        Observer = "observer",
    }
}

words! {
    /// A node's liveness, derived from the age of its last accepted frame.
    Liveness {
        /// Heartbeats arrive on time.
        Up = "up",
        /// A heartbeat is late, or the stream ended without a Bye.
        Suspect = "suspect",
        /// No heartbeat within the deadline plus the grace period.
        Down = "down",
        /// Shut down cleanly and did not reconnect within two seconds.
        Left = "left",
        /// Peers can reach the host, but the aggregator cannot.
        Isolated = "isolated",
        /// The host responds, but its agent does not.
        AgentDead = "agent_dead",
        /// No heartbeat since the aggregator started listening, or lost together with most other nodes.
        Unknown = "unknown",
    }
}

words! {
    /// The health of a node or component.
    Health {
        /// Working normally.
        Healthy = "healthy",
        /// Working, with a reported problem.
        Degraded = "degraded",
        /// Not working.
        Unhealthy = "unhealthy",
        /// Not known. Never reported as healthy.
        Unknown = "unknown",
    }
}

/// A cluster member as declared in the registry.
#[derive(Clone, Debug, Eq)]
pub struct Member {
    /// The node's registry id.
    pub id: NodeId,
    /// The name in its certificate.
    pub name: NodeName,
    /// The cluster that it belongs to.
    pub cluster: Arc<str>,
    /// Voter or observer.
    pub role: MemberRole,
    /// Rack, room or region. The loss of a zone is treated as one event.
    pub zone: Option<Arc<str>>,
    /// Votes of a voter; at least 1.
    pub weight: u32,
    /// Mutes the node's notifications while set. Health and quorum are unaffected.
    pub maintenance: Option<Maintenance>,
    /// Why and when the node was revoked or frozen, for display. It remains a member, and its health is evaluated as
    /// usual.
    pub barred: Option<Arc<str>>,
}

impl Member {
    /// The labels that an admin gave it.
    pub fn labels(&self) -> &Labels {
        &self.attributes().labels
    }

    /// Whether it is expected to disappear, so that its loss is no outage.
    pub fn is_ephemeral(&self) -> bool {
        self.attributes().expire_after.is_some()
    }
}

impl PartialEq for Member {
    fn eq(&self, other: &Member) -> bool {
        let Member { id, name, cluster, role, zone, weight, maintenance, barred } = self;
        (id, name, cluster, role) == (&other.id, &other.name, &other.cluster, &other.role)
            && (zone, weight, maintenance, barred)
                == (&other.zone, &other.weight, &other.maintenance, &other.barred)
            && self.attributes() == other.attributes()
    }
}

/// A node's maintenance window.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Maintenance {
    /// When it ends; `None` if it must be ended manually.
    pub until: Option<WallTime>,
    /// The reason; may be empty.
    pub reason: Arc<str>,
}

/// Host information that an agent sends at the start of a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct HostFacts {
    /// The hostname, for display only.
    pub hostname: String,
    /// Operating system and release, such as `Debian GNU/Linux 12`.
    pub os: String,
    /// Kernel release.
    pub kernel: String,
    /// Machine architecture.
    pub arch: String,
    /// Model name of the first processor.
    pub cpu_model: String,
    /// Logical processors.
    pub cpu_count: u32,
    /// Installed memory.
    pub memory_bytes: u64,
    /// Version of the agent.
    pub agent_version: String,
    /// Sources that the agent lacks permission to read, one line each.
    pub missing_rights: Vec<String>,
}

/// How an entry of `missing_rights` ends if the shipped systemd unit withholds that permission on purpose.
pub const SANDBOXED_RIGHT: &str = "(needs CAP_SYS_PTRACE)";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_names() {
        let longest = "a".repeat(253);
        for good in ["a", "n1", "db-3", "0", "DB_3", "ip-10-0-0-1.ec2.internal", "ada.l", longest.as_str()] {
            assert!(good.parse::<NodeName>().is_ok(), "{good}");
        }
        let too_long = "a".repeat(254);
        for bad in ["", "-a", "a-", ".a", "a.", "a:b", "a b", "ä", "a/b", "..", "a\0", too_long.as_str()] {
            assert!(bad.parse::<NodeName>().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn attributes_distinguish_members_but_not_names() {
        let plain = Member {
            id: NodeId(1),
            name: "n1".parse().unwrap(),
            cluster: "db".into(),
            role: MemberRole::Voter,
            zone: None,
            weight: 1,
            maintenance: None,
            barred: None,
        };
        let labels = Labels::new([("env", "prod")]).unwrap();
        let labelled = plain.clone().with_attributes(NodeAttributes::new(labels, None));
        assert_eq!((plain.labels().get("env"), labelled.labels().get("env")), (None, Some("prod")));
        assert_ne!(plain, labelled);
        assert_eq!(plain.name, labelled.name);
        assert_eq!(serde_json::to_string(&labelled.name).unwrap(), "\"n1\"");
        assert_eq!(labelled.with_attributes(NodeAttributes::default()), plain);
    }

    #[test]
    fn enum_strings_round_trip() {
        for word in Liveness::ALL {
            assert_eq!(word.as_str().parse::<Liveness>().unwrap(), *word);
        }
        let error = "gone".parse::<Health>().unwrap_err();
        assert_eq!(
            error.to_string(),
            "unknown word `gone`, expected one of healthy, degraded, unhealthy, unknown"
        );
    }
}
