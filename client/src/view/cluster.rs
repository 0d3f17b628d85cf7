//! Clusters, and the stream of their changes.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::{AlertsChanges, AlertsState, Node, Stamp};
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::node::Health;
use serde::Serialize;

/// The health of one or all clusters at one moment.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct HealthReport {
    pub clusters: Vec<ClusterHealth>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unreachable_shards: Vec<String>,
}

/// The evaluated state of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ClusterHealth {
    pub cluster: String,
    pub status: Health,
    pub reasons: Vec<String>,
    pub healthy_nodes: u32,
    pub total_nodes: u32,
    pub degraded_nodes: Vec<String>,
    pub unhealthy_nodes: Vec<String>,
    pub unknown_nodes: Vec<String>,
    pub quorum_status: QuorumStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum: Option<Quorum>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub votes: Vec<Vote>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sides: Vec<Side>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mass_loss: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
}

/// Quorum counts, in weighted votes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Quorum {
    pub total: u32,
    pub need: u32,
    pub alive: u32,
    pub unknown: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub margin: Option<u32>,
    pub zones: Vec<ZoneRisk>,
}

/// A vote that follows a check.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Vote {
    pub node: String,
    pub check: String,
    pub state: String,
    pub detail: String,
    pub leader: bool,
}

/// One voter's probe of another voter's host.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Link {
    pub node: String,
    pub peer: String,
    pub state: String,
}

/// One side of a partition.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Side {
    pub members: Vec<String>,
    pub votes: u32,
    pub quorum_status: QuorumStatus,
    pub reachable: bool,
}

/// The effect on quorum of losing one zone.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ZoneRisk {
    pub zone: String,
    pub weight: u32,
    pub alive: u32,
    pub decides: bool,
}

/// One message of a watch; in JSON the field `event` names it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum WatchEvent {
    /// The full state, sent first and after the reader falls behind.
    Full(FullState),
    /// Cluster and node changes.
    Changes(Changes),
    /// All unresolved alerts, sent first and after the reader falls behind.
    Alerts(AlertsState),
    /// Alert changes.
    AlertChanges(AlertsChanges),
}

/// The state of all watched clusters and nodes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct FullState {
    pub revision: u64,
    pub clusters: Vec<ClusterHealth>,
    pub nodes: Vec<Node>,
    pub missed: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unreachable_shards: Vec<String>,
}

/// Changes since the previous message.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Changes {
    pub revision: u64,
    pub clusters: Vec<ClusterHealth>,
    pub nodes: Vec<Node>,
    pub removed_nodes: Vec<String>,
    pub transitions: Vec<Transition>,
}

/// A state transition.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Transition {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Stamp>,
    pub kind: String,
    pub subject: String,
    pub from: String,
    pub to: String,
    pub reason: String,
}
