//! Other shards' nodes and clusters that no shard reported. They come from the shared registry, and are `unknown`.

use super::describe;
use quorate_common::model::cluster::{ClusterVerdict, NodeVerdict, Quorum, QuorumStatus};
use quorate_common::model::node::{Health, Liveness, Member, MemberRole};
use quorate_common::model::time::WallTime;
use quorate_identity::auth_cache::AuthCache;
use quorate_proto::convert::wall_time;
use quorate_proto::v1::UnreachableShard;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

pub(super) struct Unknown<'a> {
    pub auth_cache: Arc<AuthCache>,
    pub unreachable: &'a [UnreachableShard],
    pub now: WallTime,
}

/// Selects nodes by name order. Empty texts select all.
#[derive(Clone, Copy)]
pub(super) struct NodePage<'a> {
    pub cluster: &'a str,
    pub after: &'a str,
    pub size: usize,
}

impl Unknown<'_> {
    /// The nodes that may belong on a page besides those reported, and one more to show that a page follows.
    pub(crate) fn nodes(&self, page: NodePage<'_>, reported: &HashSet<&str>) -> Vec<NodeVerdict> {
        let members = self.members(page.cluster).filter(|member| member.name.as_str() > page.after);
        let members = members.take(page.size.saturating_add(1));

        let node = |member: &Member| {
            let (reason, since) = self.cause(&member.cluster);
            NodeVerdict {
                member: member.clone(),
                liveness: Liveness::Unknown,
                health: Health::Unknown,
                reasons: vec![reason],
                since,
                last_heard: None,
                flapping: false,
                facts: None,
                is_folded: false,
            }
        };

        members.filter(|member| !reported.contains(member.name.as_str())).map(node).collect()
    }

    /// The clusters besides those reported. `only` is a cluster's name, or empty for all.
    pub(crate) fn clusters(&self, only: &str, reported: &HashSet<&str>) -> Vec<ClusterVerdict> {
        let mut clusters: BTreeMap<&str, Vec<&Member>> = BTreeMap::new();
        for member in self.members(only).filter(|member| !reported.contains(&*member.cluster)) {
            clusters.entry(&member.cluster).or_default().push(member);
        }
        clusters.into_iter().map(|(name, members)| self.cluster(name, &members)).collect()
    }

    fn members(&self, cluster: &str) -> impl Iterator<Item = &Member> {
        self.auth_cache
            .foreign_members()
            .iter()
            .filter(move |it| cluster.is_empty() || *it.cluster == *cluster)
    }

    fn cluster(&self, name: &str, members: &[&Member]) -> ClusterVerdict {
        let voters = members.iter().filter(|member| member.role == MemberRole::Voter);
        let total = voters.fold(0_u32, |sum, member| sum.saturating_add(member.weight));
        let (status, need) = if total == 0 {
            (QuorumStatus::NotApplicable, 0)
        } else {
            (QuorumStatus::Unknown, total / 2 + 1)
        };

        let (reason, since) = self.cause(name);
        ClusterVerdict {
            name: name.into(),
            health: Health::Unknown,
            reasons: vec![reason],
            quorum: Quorum { status, total, need, alive: 0, unknown: total, margin: None, zones: Vec::new() },
            total_nodes: u32::try_from(members.len()).unwrap_or(u32::MAX),
            healthy_nodes: 0,
            degraded_nodes: Vec::new(),
            unhealthy_nodes: Vec::new(),
            unknown_nodes: members.iter().map(|member| member.name.clone()).collect(),
            mass_loss: None,
            since,
        }
    }

    fn cause(&self, cluster: &str) -> (String, WallTime) {
        let owner = self.auth_cache.placement().map_or("", |placement| &placement.owner(cluster).name);
        match self.unreachable.iter().find(|shard| shard.name == owner) {
            Some(shard) => (describe(shard), shard.since.as_ref().map_or(self.now, wall_time)),
            None => {
                let advice = "if this lasts, compare `[[shard]]` on all aggregators";
                (format!("shard {owner} does not monitor it: {advice}"), self.now)
            }
        }
    }
}
