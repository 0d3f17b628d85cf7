//! Conversions for the quorums of services.

use crate::{current, v1};
use quorate_common::model::cluster::{ClusterVerdict, Snapshot};
use quorate_common::model::findings::VoteState;
use quorate_common::model::service_quorum::{QuorumMember, ServiceQuorum};

impl current::ClusterHealth {
    /// Converts a cluster's state with its voters and its services' quorums.
    pub fn of(cluster: &ClusterVerdict, snapshot: &Snapshot) -> Self {
        current::ClusterHealth {
            quorums: snapshot.service_quorums_of(&cluster.name).map(Into::into).collect(),
            basis: snapshot.declared_basis(&cluster.name).unwrap_or_default().to_owned(),
            ..current::recode(&v1::ClusterHealth::with_voters(cluster, snapshot))
        }
    }
}

impl From<&ServiceQuorum> for current::ServiceQuorum {
    fn from(service: &ServiceQuorum) -> Self {
        let sides = service.sides.iter().map(|side| current::QuorumSide {
            members: side.members.clone(),
            accepts_writes: side.accepts_writes,
        });
        current::ServiceQuorum {
            name: service.name.clone(),
            kind: service.kind.clone(),
            basis: service.basis.clone(),
            status: v1::QuorumStatus::from(service.quorum.status).into(),
            leader: service.leader.clone(),
            quorum: Some((&service.quorum).into()),
            modes: service.modes.clone(),
            reasons: service.reasons.clone(),
            notes: service.notes.clone(),
            lag_unit: service.lag_unit.clone(),
            members: service.members.iter().map(Into::into).collect(),
            sides: sides.collect(),
        }
    }
}

impl From<&QuorumMember> for current::QuorumMember {
    fn from(member: &QuorumMember) -> Self {
        let is_ready = member.state == VoteState::Voting && member.votes == 0;
        current::QuorumMember {
            name: member.name.clone(),
            node: member.node.clone(),
            address: member.address.clone(),
            role: member.role.clone(),
            version: member.version.clone(),
            votes: member.votes,
            state: if is_ready { "ready" } else { member.state.as_str() }.to_owned(),
            lag: member.lag,
            detail: member.detail.clone(),
        }
    }
}
