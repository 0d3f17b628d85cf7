//! The result of one sweep. It, its nodes and their votes can gain fields, unlike the released `Snapshot`.

use quorate_common::model::cluster::{ClusterVerdict, Transition};
use quorate_common::model::findings::{HostProbe, LinkState, Side, Vantage, VoteState};
use quorate_common::model::node::{Health, HostFacts, Liveness, Member, MemberRole, NodeName};
use quorate_common::model::service_quorum::{ServiceQuorum, basis};
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

/// The health of all nodes, clusters and service quorums at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct HealthSnapshot {
    /// Incremented for each user-visible change.
    pub revision: u64,
    /// Evaluation time.
    pub at: WallTime,
    /// Every cluster with members, by name, before [required services](crate::apply_required_services) are applied.
    pub clusters: Vec<ClusterVerdict>,
    /// Every declared node, by name.
    pub nodes: Vec<NodeHealth>,
    /// The service quorums that have a member on a node, in the order of their first nodes.
    pub quorums: Vec<Arc<ServiceQuorum>>,
    /// Changes since the previous snapshot.
    pub transitions: Vec<Transition>,
}

/// The evaluated state of one node.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct NodeHealth {
    /// The node's registry entry.
    pub member: Member,
    /// Liveness, from its heartbeats. Never `AgentDead` or `Isolated`; see [`NodeHealth::liveness_detail`].
    pub liveness: Liveness,
    /// Overall health.
    pub health: Health,
    /// Why it is not healthy, one line each.
    pub reasons: Vec<String>,
    /// When the liveness last changed.
    pub since: WallTime,
    /// When its last frame was accepted; `None` if it has never connected.
    pub last_heard: Option<WallTime>,
    /// Whether it had four or more transitions in five minutes.
    pub flapping: bool,
    /// Host information from its agent; `None` before its first session.
    pub facts: Option<Arc<HostFacts>>,
    /// Whether its loss is reported as part of the cluster's mass-loss incident.
    pub is_folded: bool,
    /// The source address of its last session. Set for voters and for nodes that are down.
    pub address: Option<IpAddr>,
    /// Set while the node is down, once its host has been probed.
    pub host: Option<HostProbe>,
    /// Its vote in its cluster's check, or else its worst one in a service quorum.
    pub vote: Option<NodeVote>,
    /// Its row of the reachability matrix: the other voters that it probes.
    pub links: BTreeMap<NodeName, LinkState>,
    /// Its side, while the cluster's voters are split.
    pub side: Option<Side>,
    /// Whether it is a cause of missing votes; `None` if its liveness decides that.
    pub is_failed_voter: Option<bool>,
}

/// A vote that rests on more than heartbeats.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeVote {
    /// The name of the check.
    pub check: String,
    /// The state.
    pub state: VoteState,
    /// The check's error or, for an unknown vote, the cause and the fix.
    pub detail: String,
    /// Whether the member leads.
    pub is_leader: bool,
    /// What it rests on.
    pub source: VoteSource,
}

/// What a vote rests on.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum VoteSource {
    /// The state of a member of a service quorum.
    Service,
    /// A check whose passes the node's cluster counts.
    #[non_exhaustive]
    Check {
        /// Identifies the check's definition, for which alone `answered_from` holds.
        fingerprint: Arc<str>,
        /// The vantage points to which the member's service has responded.
        answered_from: BTreeSet<Vantage>,
    },
}

impl HealthSnapshot {
    /// One node by name.
    pub fn node(&self, name: &str) -> Option<&NodeHealth> {
        let at = self.nodes.binary_search_by(|node| node.member.name.as_str().cmp(name)).ok()?;
        self.nodes.get(at)
    }

    pub(crate) fn cluster(&self, name: &str) -> Option<&ClusterVerdict> {
        self.clusters.iter().find(|cluster| &*cluster.name == name)
    }

    pub(crate) fn voters<'a>(&'a self, cluster: &'a str) -> impl Iterator<Item = &'a NodeHealth> {
        let members = self.nodes.iter().filter(move |node| *node.member.cluster == *cluster);
        members.filter(|node| node.member.role == MemberRole::Voter)
    }

    pub(crate) fn service_quorums(&self) -> impl Iterator<Item = &ServiceQuorum> {
        self.quorums.iter().map(|quorum| &**quorum)
    }

    /// The [`basis`] of the count of a cluster's declared voters. `None` if it has none, or if service quorums cover
    /// them all and replace that count.
    pub(crate) fn declared_basis(&self, cluster: &str) -> Option<&'static str> {
        if self.voters(cluster).any(|node| node.vote.is_some() && !node.is_service_voter()) {
            return Some(basis::CHECK);
        }
        self.voters(cluster).any(|node| node.vote.is_none()).then_some(basis::HEARTBEATS)
    }
}

impl NodeHealth {
    /// Its liveness, with `Down` refined to `AgentDead` or `Isolated` if probes reach its host.
    pub fn liveness_detail(&self) -> Liveness {
        self.host.map_or(self.liveness, |host| host.liveness)
    }

    /// Whether its vote is that of a member of a service quorum.
    pub(crate) fn is_service_voter(&self) -> bool {
        self.vote.as_ref().is_some_and(|vote| vote.source == VoteSource::Service)
    }

    /// Whether the aggregator is still waiting to learn the node's state: after its own start, or early in a mass loss.
    pub(crate) fn is_awaited(&self) -> bool {
        let has_never_connected = self.liveness == Liveness::Unknown && self.last_heard.is_none();
        self.health == Health::Unknown && !has_never_connected
    }

    /// Whether the node is ephemeral and not connected, which is no outage.
    pub(crate) fn is_departed(&self) -> bool {
        self.member.is_ephemeral() && self.liveness != Liveness::Up && !self.is_awaited()
    }
}
