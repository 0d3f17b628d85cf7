//! How many hosts, and which zones, a service can lose. Pure.

use super::fleet::Fleet;
use crate::probes::vote::as_liveness;
use crate::quorum::{Vote, quorum};
use quorate_common::model::cluster::{Quorum, QuorumStatus};
use quorate_common::model::findings::VoteState;
use quorate_common::model::service_quorum::{QuorumMember, Requirement, ServiceQuorum};
use std::collections::BTreeMap;

/// The hosts of the members that work, by member ID.
type Hosts<'a> = BTreeMap<&'a str, &'a str>;

/// Counts the votes of a service. The status is left unknown.
pub(super) fn count(service: &ServiceQuorum, accepts_writes: bool, fleet: &Fleet<'_>) -> Quorum {
    let zone = |node: &str| fleet.node(node).and_then(|node| node.verdict.member.zone.clone());
    let voters = service.members.iter().filter(|member| member.votes > 0);
    let votes = voters.map(|member| Vote {
        weight: member.votes,
        zone: zone(&member.node),
        state: as_liveness(member.state),
    });
    let mut counted = quorum(&votes.collect::<Vec<_>>(), None);

    let working = service.members.iter().filter(|member| member.state == VoteState::Voting);
    let hosts: Hosts<'_> = working.map(|member| (&*member.id, host(member))).collect();
    let requirements = &service.rules.requirements;
    for risk in &mut counted.zones {
        let works = |id: &str| hosts.get(id).is_some_and(|host| zone(host).as_deref() != Some(&risk.zone));
        let survives =
            || requirements.iter().all(|requirement| requirement.is_met(&works, &service.rules.broken_links));
        risk.decides = accepts_writes && !risk.zone.is_empty() && !survives();
    }

    let margin = requirements.iter().map(|requirement| margin(requirement, &hosts, service)).min();
    let margin = accepts_writes.then(|| u32::try_from(margin.unwrap_or_default()).unwrap_or(u32::MAX));
    Quorum { status: QuorumStatus::Unknown, need: service.quorum.need, margin, ..counted }
}

fn host(member: &QuorumMember) -> &str {
    let address = member.address.rsplit_once(':').map_or(&*member.name, |(host, _)| host);
    if member.node.is_empty() { address } else { &member.node }
}

/// Fails the host that costs a requirement most, until it no longer holds.
fn margin(requirement: &Requirement, hosts: &Hosts<'_>, service: &ServiceQuorum) -> usize {
    // A requirement that applies only when one member stops starts with the failure of that member's host.
    let first_failed = requirement.when_stopping.as_deref().and_then(|id| hosts.get(id));
    let working_host = |id: &str| hosts.get(id).filter(|host| Some(*host) != first_failed);

    let mut weights: BTreeMap<&str, u64> = BTreeMap::new();
    for (id, weight) in &requirement.providers {
        if let Some(host) = working_host(id) {
            *weights.entry(host).or_default() += u64::from(*weight);
        }
    }
    let mut weights: Vec<u64> = weights.into_values().collect();
    weights.sort_unstable();

    let mut left = requirement.remaining(&|id| working_host(id).is_some(), &service.rules.broken_links);
    let mut failed = usize::from(first_failed.is_some());
    while left >= u64::from(requirement.need) {
        let Some(heaviest) = weights.pop() else { return hosts.len().saturating_sub(1) };
        left = left.saturating_sub(heaviest);
        failed += 1;
    }
    failed.saturating_sub(1)
}
