//! The lines about votes and partitions among a cluster's reasons.

use crate::EvaluatedNode;
use quorate_common::model::cluster::{Quorum, QuorumStatus};
use quorate_common::model::findings::{LinkState, Side, VoteState};
use quorate_common::model::node::NodeName;
use quorate_common::model::service_quorum::{QuorumMember, ServiceQuorum};
use std::collections::BTreeSet;

/// One line for a partition or else for each broken link, and one for each vote that is not certain to count.
pub(crate) fn reasons(members: &[&EvaluatedNode]) -> Vec<String> {
    let sides: BTreeSet<&Side> = members.iter().filter_map(|node| node.verdict.side.as_ref()).collect();
    let mut lines = if sides.iter().filter(|side| side.is_reachable).count() > 1 {
        vec![format!("partition: {}", sides.into_iter().map(side).collect::<Vec<_>>().join("; "))]
    } else {
        broken_links(members)
    };

    for node in members.iter().filter(|node| !node.verdict.is_service_voter()) {
        if let Some(vote) = node.verdict.vote.as_ref().filter(|vote| vote.state != VoteState::Voting) {
            lines.push(format!(
                "{} on {} is {}: {}",
                vote.check, node.verdict.member.name, vote.state, vote.detail
            ));
        }
    }
    lines
}

/// What is wrong with a service, and one line for each member that does not work.
pub(crate) fn service_reasons(service: &ServiceQuorum) -> Vec<String> {
    let Quorum { status, alive, total, need, .. } = service.quorum;
    let title = service.title();
    let mut reasons = service.reasons.iter();
    let mut lines = Vec::new();
    if status != QuorumStatus::Available {
        // A rule besides the count of votes may have used up the margin.
        let count = if alive == need {
            format!("{alive} of {total} votes, {need} needed")
        } else {
            "one more failure can end its writes".into()
        };
        let cause = reasons.next().cloned().unwrap_or(count);
        lines.push(format!("quorum {title} is {}: {cause}", status.as_str().replace('_', " ")));
    }

    lines.extend(reasons.map(|reason| format!("quorum {title}: {reason}")));
    lines.extend(service.failed().map(|member| describe_member(service, member)));
    lines
}

pub(crate) fn describe_member(service: &ServiceQuorum, member: &QuorumMember) -> String {
    format!("{} on {} is {}: {}", service.kind, member.name, member.state, member.detail)
}

fn side(side: &Side) -> String {
    let members: Vec<&str> = side.members.iter().map(NodeName::as_str).collect();
    format!("quorum {} on {}", side.quorum, members.join(", "))
}

/// A link to a node without contact is part of that node's outage.
fn broken_links(members: &[&EvaluatedNode]) -> Vec<String> {
    let has_contact =
        |name: &NodeName| members.iter().any(|node| node.verdict.member.name == *name && node.has_contact());
    let mut lines = Vec::new();
    for node in members {
        let broken = node
            .verdict
            .links
            .iter()
            .filter(|(peer, state)| **state == LinkState::Broken && has_contact(peer));
        lines.extend(broken.map(|(peer, _)| format!("{} cannot reach {peer}", node.verdict.member.name)));
    }
    lines
}
