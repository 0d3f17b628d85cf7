//! Clusters, and the stream of their changes.

use super::wire::views;
use super::{AlertsChanges, AlertsState, Node, ServiceQuorum, Stamp};
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::node::Health;
use quorate_proto::{current, v1};
use serde::Serialize;

views! {
    /// The health of one or all clusters at one moment.
    struct HealthReport from current::GetHealthResponse {
        clusters: Vec<ClusterHealth>,
        timestamp: Option<Stamp>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        unreachable_shards: Vec<String>,
    }

    /// The evaluated state of a cluster.
    struct ClusterHealth from current::ClusterHealth {
        cluster: String,
        status: Health,
        reasons: Vec<String>,
        healthy_nodes: u32,
        total_nodes: u32,
        degraded_nodes: Vec<String>,
        unhealthy_nodes: Vec<String>,
        unknown_nodes: Vec<String>,
        quorum_status: QuorumStatus,
        quorum: Option<Quorum>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        votes: Vec<Vote>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        links: Vec<Link>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        sides: Vec<Side>,
        mass_loss: Option<String>,
        since: Option<Stamp>,
        timestamp: Option<Stamp>,
        basis: Option<String>,
        quorums: Vec<ServiceQuorum>,
    }

    /// Quorum counts, in weighted votes.
    struct Quorum from v1::Quorum {
        total: u32,
        need: u32,
        alive: u32,
        unknown: u32,
        margin: Option<u32>,
        zones: Vec<ZoneRisk>,
    }

    /// A vote that follows a check.
    struct Vote from v1::Vote {
        node: String,
        check: String,
        state: String,
        detail: String,
        leader: bool,
    }

    /// One voter's probe of another voter's host.
    struct Link from v1::Link {
        node: String,
        peer: String,
        state: String,
    }

    /// One side of a partition.
    struct Side from v1::Side {
        members: Vec<String>,
        votes: u32,
        quorum_status: QuorumStatus,
        reachable: bool,
    }

    /// The effect on quorum of losing one zone.
    struct ZoneRisk from v1::ZoneRisk {
        zone: String,
        weight: u32,
        alive: u32,
        decides: bool,
    }

    /// The state of all watched clusters and nodes.
    struct FullState from current::FullState {
        revision: u64,
        clusters: Vec<ClusterHealth>,
        nodes: Vec<Node>,
        missed: u64,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        unreachable_shards: Vec<String>,
    }

    /// Changes since the previous message.
    struct Changes from current::Changes {
        revision: u64,
        clusters: Vec<ClusterHealth>,
        nodes: Vec<Node>,
        removed_nodes: Vec<String>,
        transitions: Vec<Transition>,
    }

    /// A state transition.
    struct Transition from v1::Transition {
        at: Option<Stamp>,
        kind: String,
        subject: String,
        from: String,
        to: String,
        reason: String,
    }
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
