//! The `nodes` of a test: enrolled nodes, whose alerts get their labels as on a running aggregator.

use super::test_file::labels;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::node::{Health, Liveness, Member, MemberRole, NodeId};
use quorate_common::model::node_attributes::{NodeAttributes, node_labels};
use quorate_common::model::time::WallTime;
use quorate_rules::document::Node;
use quorate_rules::field_reader::{Findings, Table};

/// Reads the list. Only the declarations of the nodes are meaningful.
pub(super) fn read(list: &[Node], findings: &mut Findings<'_>) -> Snapshot {
    let verdict = |member| NodeVerdict {
        member,
        liveness: Liveness::Up,
        health: Health::Healthy,
        reasons: Vec::new(),
        since: WallTime(0),
        last_heard: None,
        flapping: false,
        facts: None,
        is_folded: false,
    };
    let mut nodes: Vec<NodeVerdict> =
        list.iter().filter_map(|it| member(it, findings)).map(verdict).collect();
    nodes.sort_by(|a, b| a.member.name.cmp(&b.member.name));
    Snapshot { nodes, ..Snapshot::empty() }
}

fn member(node: &Node, findings: &mut Findings<'_>) -> Option<Member> {
    let table = Table::read(node, ("a node", &["name", "cluster", "zone", "labels"]), findings)?;
    let (name, place) = table.required("name", findings)?;
    let name = name.parse().map_err(|error| findings.add(place, error)).ok()?;
    let own = labels(table.get("labels"), findings);
    let own = node_labels(own.iter()).map_err(|error| findings.add(table.place, error)).ok()?;

    let member = Member {
        id: NodeId(0),
        name,
        cluster: table.text("cluster", findings).map_or("default", |(text, _)| text).into(),
        role: MemberRole::Observer,
        zone: table.text("zone", findings).map(|(text, _)| text.into()),
        weight: 1,
        maintenance: None,
        barred: None,
    };
    Some(member.with_attributes(NodeAttributes::new(own, None)))
}
