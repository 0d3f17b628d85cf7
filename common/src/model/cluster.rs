//! A cluster: a named group of declared nodes, its health and its quorum.

use super::findings::{LinkState, Side};
use super::node::{Health, HostFacts, Liveness, Member, MemberRole, NodeName};
use super::time::WallTime;
use super::words;
use std::collections::BTreeSet;
use std::sync::Arc;

words! {
    /// Whether enough of a cluster's voters are alive.
    QuorumStatus {
        /// Quorum holds with at least one voter to spare, or every voter is up.
        Available = "available",
        /// Quorum holds, but a voter is missing or suspect and one more failure would lose it.
        AtRisk = "at_risk",
        /// Too few voters are alive.
        Lost = "lost",
        /// Too many voters are in an unknown state to decide.
        Unknown = "unknown",
        /// The cluster declares no voters.
        NotApplicable = "not_applicable",
    }
}

/// The effect on quorum of losing one zone.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ZoneRisk {
    /// The zone, or empty for nodes that declare none.
    pub zone: String,
    /// Total weight of the zone's declared voters.
    pub weight: u32,
    /// Total weight of the zone's alive voters.
    pub alive: u32,
    /// Whether the cluster has quorum and would lose it with this zone.
    pub decides: bool,
}

/// The quorum of one cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Quorum {
    /// The quorum status.
    pub status: QuorumStatus,
    /// Sum of the declared voters' weights.
    pub total: u32,
    /// Weight required for quorum.
    pub need: u32,
    /// Weight of voters known to be alive, including suspect ones.
    pub alive: u32,
    /// Weight of voters whose state is unknown.
    pub unknown: u32,
    /// Further failures that quorum is guaranteed to survive, heaviest voter first; `None` without quorum.
    pub margin: Option<u32>,
    /// One row for each zone that has voters, by name.
    pub zones: Vec<ZoneRisk>,
}

/// The evaluated state of one node.
#[derive(Clone, Debug, serde::Serialize)]
pub struct NodeVerdict {
    /// The node's registry entry.
    #[serde(skip)]
    pub member: Member,
    /// Liveness, from its heartbeats. Never `AgentDead` or `Isolated`; see [`NodeVerdict::liveness_detail`].
    pub liveness: Liveness,
    /// Overall health.
    pub health: Health,
    /// Why it is not healthy, one line each; empty when it is.
    pub reasons: Vec<String>,
    /// When the liveness last changed.
    #[serde(skip)]
    pub since: WallTime,
    /// When its last frame was accepted; `None` if it has never connected.
    #[serde(skip)]
    pub last_heard: Option<WallTime>,
    /// Whether it had four or more transitions in five minutes.
    pub flapping: bool,
    /// Host information from its agent; `None` before its first session.
    pub facts: Option<Arc<HostFacts>>,
    /// Whether its loss is reported as part of the cluster's mass-loss incident.
    #[serde(skip)]
    pub is_folded: bool,
}

impl PartialEq for NodeVerdict {
    fn eq(&self, other: &NodeVerdict) -> bool {
        let NodeVerdict {
            member,
            liveness,
            health,
            reasons,
            since,
            last_heard: last_frame,
            flapping,
            facts,
            is_folded,
        } = self;
        (member, liveness, health, reasons) == (&other.member, &other.liveness, &other.health, &other.reasons)
            && (since, last_frame, flapping) == (&other.since, &other.last_heard, &other.flapping)
            && (facts, is_folded, self.findings()) == (&other.facts, &other.is_folded, other.findings())
    }
}

impl NodeVerdict {
    /// Its liveness, with `Down` refined to `AgentDead` or `Isolated` if probes reach its host.
    pub fn liveness_detail(&self) -> Liveness {
        self.findings().host.map_or(self.liveness, |host| host.liveness)
    }

    /// Whether the node is enrolled and its agent has never sent a frame.
    pub fn never_connected(&self) -> bool {
        self.liveness == Liveness::Unknown && self.last_heard.is_none()
    }

    /// Whether the aggregator is still waiting to learn the node's state: after its own start, or early in a mass loss.
    pub fn is_awaited(&self) -> bool {
        self.health == Health::Unknown && !self.never_connected()
    }

    /// Whether the node is ephemeral and not connected. That is no outage: it raises no alert, and its cluster does
    /// not count it.
    pub fn is_departed(&self) -> bool {
        self.member.is_ephemeral() && self.liveness != Liveness::Up && !self.is_awaited()
    }

    /// Whether the node is sending frames again at `now`, but stays `down` until the recovery period has passed.
    pub fn is_recovering(&self, now: WallTime) -> bool {
        let is_recent = |last_frame: WallTime| {
            last_frame > self.since && now.as_millis() - last_frame.as_millis() < 2_000
        };
        self.liveness == Liveness::Down && self.last_heard.is_some_and(is_recent)
    }
}

/// The evaluated state of one cluster.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct ClusterVerdict {
    /// Its name.
    pub name: Arc<str>,
    /// Overall health.
    pub health: Health,
    /// Why it is not healthy, one line each; empty when it is.
    pub reasons: Vec<String>,
    /// Its quorum.
    pub quorum: Quorum,
    /// Declared members.
    pub total_nodes: u32,
    /// Members that respond: healthy or degraded.
    pub healthy_nodes: u32,
    /// Members that are degraded.
    pub degraded_nodes: Vec<NodeName>,
    /// Members that do not respond.
    pub unhealthy_nodes: Vec<NodeName>,
    /// Members whose state is unknown.
    pub unknown_nodes: Vec<NodeName>,
    /// The description of an ongoing mass loss, which groups many lost nodes into one incident.
    pub mass_loss: Option<String>,
    /// When the health last changed.
    #[serde(skip)]
    pub since: WallTime,
}

/// A state change between two evaluations.
#[derive(Clone, Debug, PartialEq)]
pub enum Transition {
    /// A node's liveness.
    Node {
        /// The node.
        node: NodeName,
        /// The previous state.
        from: Liveness,
        /// The new state.
        to: Liveness,
        /// The reason, in one line.
        reason: String,
    },
    /// A cluster's quorum.
    Quorum {
        /// The cluster.
        cluster: Arc<str>,
        /// The previous state.
        from: QuorumStatus,
        /// The new state.
        to: QuorumStatus,
    },
    /// A cluster's health.
    Cluster {
        /// The cluster.
        cluster: Arc<str>,
        /// The previous state.
        from: Health,
        /// The new state.
        to: Health,
    },
    /// A node reconnected with a different boot id.
    Rebooted {
        /// The node.
        node: NodeName,
    },
}

/// The health of all nodes and clusters at one moment. Published atomically.
#[derive(Clone, Debug, PartialEq)]
pub struct Snapshot {
    /// Incremented for each published snapshot.
    pub revision: u64,
    /// Evaluation time.
    pub at: WallTime,
    /// Every cluster with members, by name.
    pub clusters: Vec<ClusterVerdict>,
    /// Every declared node, by name.
    pub nodes: Vec<NodeVerdict>,
    /// Changes since the previous snapshot.
    pub transitions: Vec<Transition>,
}

impl Snapshot {
    /// An empty snapshot, used before the first evaluation.
    pub fn empty() -> Snapshot {
        Snapshot {
            revision: 0,
            at: WallTime(0),
            clusters: Vec::new(),
            nodes: Vec::new(),
            transitions: Vec::new(),
        }
    }

    /// One node by name.
    pub fn node(&self, name: &str) -> Option<&NodeVerdict> {
        let at = self.nodes.binary_search_by(|node| node.member.name.as_str().cmp(name)).ok()?;
        self.nodes.get(at)
    }

    /// The voters of a cluster, by name.
    pub fn voters<'a>(&'a self, cluster: &'a str) -> impl Iterator<Item = &'a NodeVerdict> {
        self.nodes
            .iter()
            .filter(move |node| node.member.role == MemberRole::Voter && *node.member.cluster == *cluster)
    }

    /// The sides of a cluster whose voters are split; otherwise empty.
    pub fn sides<'a>(&'a self, cluster: &'a str) -> BTreeSet<&'a Side> {
        self.voters(cluster).filter_map(|node| node.findings().side.as_ref()).collect()
    }

    /// A cluster's reachability matrix: the probing voter, the probed voter and the result.
    pub fn links<'a>(
        &'a self,
        cluster: &'a str,
    ) -> impl Iterator<Item = (&'a NodeName, &'a NodeName, LinkState)> {
        self.voters(cluster).flat_map(|node| {
            node.findings().links.iter().map(|(peer, state)| (&node.member.name, peer, *state))
        })
    }

    /// One cluster by name.
    pub fn cluster(&self, name: &str) -> Option<&ClusterVerdict> {
        self.clusters.iter().find(|cluster| &*cluster.name == name)
    }
}
