//! What checks and probes have found about a node, beyond its heartbeats.
//!
//! The serde form is stored in `alerts.db`, so that a restart continues from it.

use super::cluster::QuorumStatus;
use super::node::{Liveness, NodeName};
use super::service_quorum::ServiceQuorum;
use super::words;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

words! {
    /// A voter's state according to its cluster's quorum check.
    VoteState {
        /// The check passes.
        Voting = "voting",
        /// The check has begun to fail. The vote still counts.
        Suspect = "suspect",
        /// The service accepts connections, but the check fails.
        Failing = "failing",
        /// The host refuses connections to the service.
        Dead = "dead",
        /// Connection attempts get no response.
        Unreachable = "unreachable",
        /// No vantage point has a conclusive result.
        Unknown = "unknown",
    }
}

impl VoteState {
    /// Whether the vote is known not to count.
    pub fn is_lost(self) -> bool {
        matches!(self, VoteState::Failing | VoteState::Dead | VoteState::Unreachable)
    }
}

words! {
    /// Where a member's service is checked from.
    Vantage {
        /// A `[[check]]` in the configuration of the member's agent.
        AgentCheck = "agent_check",
        /// The member's host, at its loopback address.
        Loopback = "loopback",
        /// The member's agent, at the member's address.
        Agent = "agent",
        /// The aggregator.
        Aggregator = "aggregator",
        /// The agent of another voter.
        Peer = "peer",
    }
}

words! {
    /// The result of one voter's probes of another.
    LinkState {
        /// The peer's host responds.
        Reachable = "reachable",
        /// It responded earlier and has stopped.
        Broken = "broken",
        /// It has never responded, so a firewall may be dropping the probes.
        Blocked = "blocked",
    }
}

/// The findings about one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NodeFindings {
    /// The source address of its last session. Set for voters and for nodes that are down.
    pub address: Option<IpAddr>,
    /// Set while the node is down, once its host has been probed.
    pub host: Option<HostProbe>,
    /// Its vote in its cluster's check, or else its worst one in a service quorum.
    pub vote: Option<CheckedVote>,
    /// Its row of the reachability matrix: the other voters that it probes.
    pub links: BTreeMap<NodeName, LinkState>,
    /// Its side, while the cluster's voters are split.
    pub side: Option<Side>,
    /// Whether it is a cause of missing votes; `None` if its liveness decides that.
    pub is_failed_voter: Option<bool>,
    /// The service quorums whose first node it is. `Snapshot` is released, so it cannot have this field.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub quorums: Vec<Arc<ServiceQuorum>>,
}

/// The result of probing the host of a node that is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostProbe {
    /// `Down`, `AgentDead` or `Isolated`.
    pub liveness: Liveness,
    /// Whether peers probed it, besides the aggregator.
    pub has_peers: bool,
}

/// A vote that follows a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckedVote {
    /// The name of the check.
    pub check: String,
    /// The state.
    pub state: VoteState,
    /// The check's error or, for an unknown vote, the cause and the fix.
    pub detail: String,
    /// Whether the member passes the leader check.
    pub is_leader: bool,
    /// Identifies the check's definition, for which alone `answered_from` holds. Empty in a service quorum.
    pub fingerprint: String,
    /// The vantage points to which the member's service has responded.
    pub answered_from: BTreeSet<Vantage>,
}

/// Voters that reach each other and none of the others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Side {
    /// Its voters, by name.
    pub members: Vec<NodeName>,
    /// Their total weight.
    pub votes: u32,
    /// `Available`, `Lost` or `Unknown`.
    pub quorum: QuorumStatus,
    /// False for the voters that respond to no probe: they are down, or cut off from the aggregator too.
    pub is_reachable: bool,
}
