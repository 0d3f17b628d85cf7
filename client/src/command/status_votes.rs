//! The lines of `quorate status` about votes that follow a check, the sides of a partition and the reachability matrix.

use super::quorum::draw::state_style;
use super::status::field;
use crate::mark::Marks;
use crate::text::{Style, Text};
use crate::view::{ClusterHealth, Link, Side, Vote};
use quorate_common::model::service_quorum::basis;
use std::collections::BTreeSet;

/// Renders whichever of the three a cluster has.
pub(crate) fn draw(cluster: &ClusterHealth, marks: Marks) -> Vec<Text> {
    let sides = cluster.sides.iter().map(|one| side(one, marks)).collect();

    // The members of a service are listed with its quorum.
    let is_checked = cluster.quorums.is_empty() || cluster.basis.as_deref() == Some(basis::CHECK);
    let checked = if is_checked { &cluster.votes[..] } else { &[] };
    let blocks =
        [("votes", votes(checked, marks)), ("sides", sides), ("links", links(&cluster.links, marks))];

    let label = |(name, lines): (&'static str, Vec<Text>)| {
        lines
            .into_iter()
            .enumerate()
            .map(move |(index, line)| field(if index == 0 { name } else { "" }).then(line))
    };
    blocks.into_iter().flat_map(label).collect()
}

/// The check's name, then the members in each state. The cluster's reasons have the errors.
fn votes(votes: &[Vote], marks: Marks) -> Vec<Text> {
    let Some(first) = votes.first() else { return Vec::new() };
    let states: BTreeSet<&str> = votes.iter().map(|vote| vote.state.as_str()).collect();

    let members = |state: &str| {
        let style = state_style(state);
        let name = |vote: &Vote| format!("{}{}", vote.node, if vote.leader { " (leader)" } else { "" });
        let names: Vec<String> = votes.iter().filter(|vote| vote.state == state).map(name).collect();
        Text::new()
            .with(style, format!("{} {state}", marks.of(style)))
            .with(Style::Plain, format!("  {}", names.join(", ")))
    };
    std::iter::once(Text::plain(format!("follow the check {}", first.check)))
        .chain(states.into_iter().map(members))
        .collect()
}

/// One side of a partition, with its votes.
pub(crate) fn side(side: &Side, marks: Marks) -> Text {
    let note = if side.reachable { "" } else { " (down or cut off)" };
    let votes = format!("{} vote{}", side.votes, if side.votes == 1 { "" } else { "s" });
    Text::plain(format!("{}{note}: {votes}, quorum ", side.members.join(", ")))
        .then(marks.word(side.quorum_status))
}

/// One row per probing voter, or one line if every probe succeeds.
fn links(links: &[Link], marks: Marks) -> Vec<Text> {
    if !links.is_empty() && links.iter().all(|link| link.state == "reachable") {
        return vec![Text::plain(format!("{0} of {0} probes between voters succeed", links.len()))];
    }

    let nodes: BTreeSet<&str> = links.iter().map(|link| link.node.as_str()).collect();
    let row = |node: &str| {
        links.iter().filter(|link| link.node == node).fold(Text::plain(format!("{node} to")), |row, link| {
            let (style, note) = match link.state.as_str() {
                "reachable" => (Style::Good, ""),
                "blocked" => (Style::Warn, " (never reached)"),
                _ => (Style::Bad, ""),
            };
            row.with(style, format!("  {} {}{note}", marks.of(style), link.peer))
        })
    };
    nodes.into_iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::fake;
    use quorate_proto::{current, v1};

    #[test]
    fn renders_votes_sides_and_links() {
        let vote = |node: &str, state: &str| v1::Vote {
            node: node.into(),
            check: "patroni".into(),
            state: state.into(),
            leader: node == "a",
            ..v1::Vote::default()
        };
        let link =
            |peer: &str, state: &str| v1::Link { node: "a".into(), peer: peer.into(), state: state.into() };
        let lost = v1::QuorumStatus::Lost.into();
        let cluster = v1::ClusterHealth {
            votes: vec![vote("a", "voting"), vote("b", "voting"), vote("c", "dead")],
            links: vec![link("b", "reachable"), link("c", "broken")],
            sides: vec![v1::Side {
                members: vec!["c".into()],
                votes: 1,
                quorum_status: lost,
                reachable: false,
            }],
            ..fake::health().clusters.remove(0)
        };
        let lines = draw(
            &current::recode::<current::ClusterHealth>(&cluster).into(),
            Marks { unicode: true, width: None },
        );
        let expect = [
            "  votes     follow the check patroni",
            "            ✖ dead  c",
            "            ✔ voting  a (leader), b",
            "  sides     c (down or cut off): 1 vote, quorum ✖ lost",
            "  links     a to  ✔ b  ✖ c",
        ];
        assert_eq!(lines.iter().map(|line| line.paint(false)).collect::<Vec<_>>(), expect);
    }
}
