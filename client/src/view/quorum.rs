//! The quorums of services, and their checks.

use super::wire::{Nullable, views};
use super::{ClusterHealth, HealthReport, Quorum};
use quorate_common::model::cluster::QuorumStatus;
use quorate_proto::current;

views! {
    /// The quorum of one service.
    struct ServiceQuorum from current::ServiceQuorum {
        name: String,
        kind: String,
        basis: String,
        status: QuorumStatus,
        leader: String,
        margin: Nullable<u32> => |service| service.quorum.as_ref().and_then(|quorum| quorum.margin),
        quorum: Option<Quorum>,
        modes: Vec<String>,
        reasons: Vec<String>,
        notes: Vec<String>,
        lag_unit: String,
        members: Vec<QuorumMember>,
        sides: Vec<QuorumSide>,
    }

    /// One member of a service.
    struct QuorumMember from current::QuorumMember {
        name: String,
        node: String,
        address: String,
        role: String,
        version: String,
        votes: u32,
        state: String,
        lag: Nullable<u64>,
        detail: String,
    }

    /// One side of a split brain.
    struct QuorumSide from current::QuorumSide {
        members: Vec<String>,
        accepts_writes: bool,
    }

    /// Where a quorum check is defined, and for which nodes.
    struct QuorumCheck from current::QuorumCheck {
        name: String,
        origin: String,
        cluster: Option<String>,
        nodes: Vec<String>,
    }

    /// All checks, and the quorums of those that read a service or an expression.
    struct QuorumList {
        quorums: Vec<ServiceQuorum>,
        checks: Vec<QuorumCheck>,
    }

    /// A clustered service that no quorum covers.
    struct UncheckedService from current::UncheckedService {
        kind: String,
        nodes: Vec<String>,
        command: String,
    }
}

impl ServiceQuorum {
    /// `etcd`, or `db (patroni)`.
    pub(crate) fn title(&self) -> String {
        if self.name.contains(&self.kind) || self.kind == self.basis {
            return self.name.clone();
        }
        format!("{} ({})", self.name, self.kind)
    }
}

impl ClusterHealth {
    /// Whether its figures are those of its declared voters, and not those of a service.
    pub(crate) fn has_own_count(&self) -> bool {
        !self
            .quorums
            .iter()
            .any(|service| service.status == self.quorum_status && service.quorum == self.quorum)
    }
}

impl HealthReport {
    /// The quorums of all clusters, each once and by name.
    pub(crate) fn quorums(&self) -> Vec<ServiceQuorum> {
        let mut quorums: Vec<_> = self.clusters.iter().flat_map(|cluster| cluster.quorums.clone()).collect();
        quorums.sort_by(|left, right| left.name.cmp(&right.name));
        quorums.dedup_by(|left, right| left.name == right.name);
        quorums
    }
}
