//! The quorum of a service, as part of a cluster's health.

use quorate_common::model::service_quorum as model;
use quorate_proto::current;
use serde::Serialize;

/// The quorum of one service.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct ServiceQuorum {
    /// The name of its check.
    name: String,
    /// The preset, such as `etcd`, or `expression`.
    kind: String,
    /// `service` (the members' own views) or `expression`.
    basis: String,
    /// `available`, `at_risk`, `lost` or `unknown`.
    status: &'static str,
    /// The name of a member; empty if there is no leader.
    leader: String,
    /// Total votes.
    votes_total: u32,
    /// Votes needed for quorum.
    votes_needed: u32,
    /// Votes of members known to work.
    votes_alive: u32,
    /// Votes of members whose state is unknown.
    votes_unknown: u32,
    /// How many more hosts may fail; absent without quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    margin: Option<u32>,
    /// Modes that change its rules, such as `paused`.
    modes: Vec<String>,
    /// What is wrong besides single members.
    reasons: Vec<String>,
    /// What the verdict does not cover.
    notes: Vec<String>,
    /// The unit of the members' lag: `entries`, `bytes`, `seconds` or `write sets`; empty if they report none.
    lag_unit: String,
    /// Its members, and the declared nodes that have none.
    members: Vec<QuorumMember>,
    /// Empty unless it has a split brain. The first side is the monitored cluster.
    sides: Vec<QuorumSide>,
}

/// One member of a service.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
struct QuorumMember {
    /// Unique in its quorum.
    name: String,
    /// Empty if it is on no known node.
    node: String,
    /// The host and port at which it is read.
    address: String,
    /// Its role in the service's terms.
    role: String,
    /// The server's version, while it responds.
    version: String,
    /// Its votes in the service.
    votes: u32,
    /// As for a vote, or `ready` for a working member without one.
    state: String,
    /// How far it is behind the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    lag: Option<u64>,
    /// Why it does not work.
    detail: String,
}

/// Members that agree with each other in a split brain.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
struct QuorumSide {
    /// Their names.
    members: Vec<String>,
    /// Whether they accept writes.
    accepts_writes: bool,
}

impl From<&model::ServiceQuorum> for ServiceQuorum {
    fn from(service: &model::ServiceQuorum) -> ServiceQuorum {
        let sides = service
            .sides
            .iter()
            .map(|side| QuorumSide { members: side.members.clone(), accepts_writes: side.accepts_writes });
        ServiceQuorum {
            name: service.name.clone(),
            kind: service.kind.clone(),
            basis: service.basis.clone(),
            status: service.quorum.status.as_str(),
            leader: service.leader.clone(),
            votes_total: service.quorum.total,
            votes_needed: service.quorum.need,
            votes_alive: service.quorum.alive,
            votes_unknown: service.quorum.unknown,
            margin: service.quorum.margin,
            modes: service.modes.clone(),
            reasons: service.reasons.clone(),
            notes: service.notes.clone(),
            lag_unit: service.lag_unit.clone(),
            members: service.members.iter().map(member).collect(),
            sides: sides.collect(),
        }
    }
}

fn member(member: &model::QuorumMember) -> QuorumMember {
    let current::QuorumMember { name, node, address, role, version, votes, state, lag, detail, .. } =
        member.into();
    QuorumMember { name, node, address, role, version, votes, state, lag, detail }
}
