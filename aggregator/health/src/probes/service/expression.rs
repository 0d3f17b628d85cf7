//! Votes that follow a PromQL expression. Pure.

use super::observe::{Observation, text};
use crate::probes::quorum_check::ServiceDefinition;
use crate::{EvaluatedNode, ExpressionResult};
use quorate_common::model::findings::VoteState;
use quorate_common::model::node::Liveness;
use quorate_common::model::service_quorum::{QuorumMember, Requirement};
use quorate_probe::adapter::Writes;

/// `results` are those of `expr` and `need_expr`, or empty if they are outdated.
pub(super) fn observe(
    definition: &ServiceDefinition,
    nodes: &[&EvaluatedNode],
    results: &[ExpressionResult],
) -> Observation {
    let rows = results.first().and_then(|result| result.as_deref().ok()).unwrap_or_default();
    let members: Vec<QuorumMember> = nodes.iter().map(|node| member(node, rows)).collect();

    let mut votes = Requirement::majority("votes", members.iter().map(|member| (&*member.id, member.votes)));
    let majority = votes.need;
    let need = results.get(1).and_then(highest_need);
    votes.need = need.unwrap_or(majority);

    let mut writes = count_votes(&members, votes.need);
    if let Some(error) = results.iter().find_map(|result| result.as_ref().err()) {
        writes = Writes::Unknown(format!("its expression fails: {}", text(error)));
    } else if writes == Writes::Accepted && results.len() > 1 && need.is_none() {
        writes = Writes::Unknown("`need_expr` has no result of 1 or more".into());
    }

    let mut observation = Observation::new(definition, writes);
    let is_constant =
        definition.config.expressions().nth(1).is_some_and(|need| need.trim().parse::<f64>().is_ok());
    if votes.need > majority && !is_constant {
        let warning =
            format!("it needs {} votes, so it expects more than its declared nodes have", votes.need);
        observation.warnings.push(warning);
    }

    let age = definition.config.period();
    let quorum = &mut observation.quorum;
    quorum.quorum.need = votes.need;
    quorum.members = members;
    quorum.rules.requirements.push(votes);
    quorum.notes.push(format!("its votes follow an expression, on samples that are up to {age:?} old"));

    observation.doubt_refusal(false);
    observation
}

/// The highest value of `need_expr`, if it has one of 1 or more.
fn highest_need(result: &ExpressionResult) -> Option<u32> {
    let needs = result.iter().flatten().map(|(_, value)| *value).filter(|need| *need >= 1.0);
    needs.reduce(f64::max).map(|need| need.ceil() as u32)
}

fn count_votes(members: &[QuorumMember], need: u32) -> Writes {
    let weigh = |state| -> u64 {
        members.iter().filter(|member| member.state == state).map(|member| u64::from(member.votes)).sum()
    };
    let voting = weigh(VoteState::Voting);

    if voting + weigh(VoteState::Unknown) < u64::from(need) {
        Writes::Refused("too few votes".into())
    } else if voting < u64::from(need) {
        Writes::Unknown("too few nodes have a result of `expr`".into())
    } else {
        Writes::Accepted
    }
}

fn member(node: &EvaluatedNode, rows: &[(String, f64)]) -> QuorumMember {
    let name = node.verdict.member.name.as_str();
    let values = || rows.iter().filter(|(node, _)| node == name).map(|(_, value)| *value);
    let (state, detail) = if node.verdict.host.is_some_and(|host| host.liveness == Liveness::Down) {
        (VoteState::Unreachable, "its host is down")
    } else if values().any(|value| value == 0.0) {
        (VoteState::Failing, "`expr` is 0")
    } else if values().next().is_none() || values().any(f64::is_nan) {
        (
            VoteState::Unknown,
            "`expr` has no series with its `node` label: check its scrape, and that `interval` covers it",
        )
    } else {
        (VoteState::Voting, "")
    };

    let mut member = QuorumMember::default();
    member.id = name.to_owned();
    member.name = name.to_owned();
    member.node = name.to_owned();
    member.role = "voter".into();
    member.votes = node.verdict.member.weight;
    member.state = state;
    member.detail = detail.into();
    member.is_needed = true;
    member
}
