//! The quorum on each side of a partition.

use super::link::split;
use super::quorum_check::Availability;
use crate::EvaluatedNode;
use crate::quorum::{Vote, quorum};
use quorate_common::model::cluster::{Quorum, QuorumStatus};
use quorate_common::model::findings::Side;
use quorate_common::model::node::Liveness;
use std::cmp::Reverse;

/// Adds its side to each voter of a split cluster. Votes that follow heartbeats then count only on the strongest side,
/// because voters that cannot reach each other form no quorum together.
pub(super) fn evaluate(voters: &mut [&mut EvaluatedNode], check: Option<Availability>, need: Option<u32>) {
    let has_contact: Vec<bool> = voters.iter().map(|node| node.has_contact()).collect();
    let link =
        |from: usize, to: usize| voters[from].verdict.links.get(&voters[to].verdict.member.name).copied();
    let split = split(&has_contact, link);
    let groups = split.sides.len() + usize::from(!split.unreachable.is_empty());
    if groups < 2 {
        return;
    }

    let counts: Vec<Quorum> =
        split.sides.iter().map(|side| count(voters, side, need, EvaluatedNode::vote)).collect();
    let needs_leader = check == Some(Availability::Leader);
    for (side, count) in split.sides.iter().zip(&counts) {
        let status = match count.status {
            _ if side.iter().any(|at| voters[*at].proves_quorum) => QuorumStatus::Available,
            _ if needs_leader && voters.iter().any(|node| node.proves_quorum) => QuorumStatus::Lost,
            QuorumStatus::AtRisk => QuorumStatus::Available,
            status => status,
        };
        assign(voters, side, status, true);
    }

    let unseen = count(voters, &split.unreachable, need, |_| Liveness::Unknown);
    assign(voters, &split.unreachable, unseen.status, false);

    if check.is_none() {
        discount_weaker_sides(voters, &split.sides, &counts);
    }
}

/// Counts only the votes of the strongest side, or of the first among equals.
fn discount_weaker_sides(voters: &mut [&mut EvaluatedNode], sides: &[Vec<usize>], counts: &[Quorum]) {
    let strongest =
        (0..counts.len()).min_by_key(|index| Reverse((counts[*index].alive, counts[*index].unknown)));

    for (index, side) in sides.iter().enumerate() {
        if Some(index) == strongest {
            continue;
        }
        for &at in side {
            voters[at].probed_vote = Some(Liveness::Down);
            voters[at].verdict.is_failed_voter = Some(true);
        }
    }
}

/// The quorum if only `side` could vote.
fn count(
    voters: &[&mut EvaluatedNode],
    side: &[usize],
    need: Option<u32>,
    state: impl Fn(&EvaluatedNode) -> Liveness,
) -> Quorum {
    let vote = |(at, node): (usize, &&mut EvaluatedNode)| Vote {
        weight: node.verdict.member.weight,
        zone: None,
        state: if side.contains(&at) { state(node) } else { Liveness::Down },
    };
    quorum(&voters.iter().enumerate().map(vote).collect::<Vec<_>>(), need)
}

fn assign(voters: &mut [&mut EvaluatedNode], side: &[usize], quorum: QuorumStatus, is_reachable: bool) {
    let members = || side.iter().map(|at| &voters[*at].verdict.member);
    let found = Side {
        members: members().map(|member| member.name.clone()).collect(),
        votes: members().fold(0u32, |sum, member| sum.saturating_add(member.weight)),
        quorum,
        is_reachable,
    };
    for at in side {
        voters[*at].verdict.side = Some(found.clone());
    }
}
