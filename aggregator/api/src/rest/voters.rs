//! The parts of a cluster's health that come from its quorum check and peer probes.

use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::NodeName;
use serde::Serialize;

/// A vote that follows a check.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Vote {
    /// The voter.
    pub node: String,
    /// The name of the check.
    pub check: String,
    /// `voting`, `suspect`, `failing`, `dead`, `unreachable` or `unknown`.
    pub state: &'static str,
    /// The check's error or, for an unknown vote, the cause and the fix.
    pub detail: String,
    /// Whether it passes the leader check, if the cluster has one.
    pub leader: bool,
}

/// One voter's probe of another voter's host.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
#[schema(as = PeerLink)]
pub(crate) struct Link {
    /// The probing voter.
    pub node: String,
    /// The probed voter.
    pub peer: String,
    /// `reachable`, `broken` (it worked earlier) or `blocked` (it never has).
    pub state: &'static str,
}

/// Voters that reach each other and none of the others.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Side {
    /// Its voters.
    pub members: Vec<String>,
    /// Their total weight.
    pub votes: u32,
    /// `available`, `lost` or `unknown`.
    pub quorum_status: &'static str,
    /// False for the voters that respond to no probe.
    pub reachable: bool,
}

pub(super) fn votes(snapshot: &Snapshot, cluster: &str) -> Vec<Vote> {
    let checked = snapshot.voters(cluster).filter_map(|node| Some((node, node.findings().vote.as_ref()?)));
    checked
        .map(|(node, vote)| Vote {
            node: node.member.name.to_string(),
            check: vote.check.clone(),
            state: vote.state.as_str(),
            detail: vote.detail.clone(),
            leader: vote.is_leader,
        })
        .collect()
}

pub(super) fn links(snapshot: &Snapshot, cluster: &str) -> Vec<Link> {
    let links = snapshot.links(cluster);
    links
        .map(|(node, peer, state)| Link {
            node: node.to_string(),
            peer: peer.to_string(),
            state: state.as_str(),
        })
        .collect()
}

pub(super) fn sides(snapshot: &Snapshot, cluster: &str) -> Vec<Side> {
    let sides = snapshot.sides(cluster).into_iter();
    sides
        .map(|side| Side {
            members: side.members.iter().map(NodeName::to_string).collect(),
            votes: side.votes,
            quorum_status: side.quorum.as_str(),
            reachable: side.is_reachable,
        })
        .collect()
}
