//! Compares two snapshots. Only a user-visible difference makes a new revision.

use crate::{HealthSnapshot, NodeHealth};

/// Whether two snapshots are equal apart from their times and last-frame times.
pub(super) fn same(new: &HealthSnapshot, old: &HealthSnapshot) -> bool {
    let HealthSnapshot { revision: _, at: _, clusters, nodes, quorums, transitions } = new;
    transitions.is_empty()
        && old.revision > 0
        && *clusters == old.clusters
        && *quorums == old.quorums
        && nodes.len() == old.nodes.len()
        && nodes.iter().zip(&old.nodes).all(|(new, old)| same_node(new, old))
}

/// Destructures the state, so that adding a field forces a decision here.
fn same_node(new: &NodeHealth, old: &NodeHealth) -> bool {
    let NodeHealth {
        member,
        liveness,
        health,
        reasons,
        since,
        last_heard: _,
        flapping,
        facts,
        is_folded,
        address,
        host,
        vote,
        links,
        side,
        is_failed_voter,
    } = new;
    (member, liveness, health, reasons) == (&old.member, &old.liveness, &old.health, &old.reasons)
        && (since, flapping, facts, is_folded) == (&old.since, &old.flapping, &old.facts, &old.is_folded)
        && (address, host, vote) == (&old.address, &old.host, &old.vote)
        && (links, side, is_failed_voter) == (&old.links, &old.side, &old.is_failed_voter)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member;
    use quorate_common::model::cluster::{NodeVerdict, Snapshot, Transition};
    use quorate_common::model::node::{Health, Liveness};
    use quorate_common::model::time::WallTime;

    fn snapshot() -> HealthSnapshot {
        let node = NodeVerdict {
            member: member(1, "a", 1),
            liveness: Liveness::Up,
            health: Health::Healthy,
            reasons: Vec::new(),
            since: WallTime(1),
            last_heard: None,
            flapping: false,
            facts: None,
            is_folded: false,
        };
        HealthSnapshot::from(&Snapshot { revision: 1, nodes: vec![node], ..Snapshot::empty() })
    }

    #[test]
    fn ignores_only_timestamps() {
        let check = |change: &dyn Fn(&mut HealthSnapshot), expect| {
            let mut new = snapshot();
            change(&mut new);
            assert_eq!(same(&new, &snapshot()), expect, "{new:?}");
        };
        check(&|_| (), true);
        check(&|s| s.at = WallTime(9), true);
        check(&|s| s.nodes[0].last_heard = Some(WallTime(9)), true);
        check(&|s| s.nodes[0].member.maintenance = Some(Default::default()), false);
        check(&|s| s.nodes[0].liveness = Liveness::Down, false);
        check(&|s| s.nodes[0].health = Health::Degraded, false);
        check(&|s| s.nodes[0].reasons.push("x".to_owned()), false);
        check(&|s| s.nodes[0].since = WallTime(2), false);
        check(&|s| s.nodes[0].flapping = true, false);
        check(&|s| s.nodes[0].facts = Some(Default::default()), false);
        check(&|s| s.nodes[0].is_folded = true, false);
        check(&|s| s.nodes[0].is_failed_voter = Some(true), false);
        check(&|s| s.quorums.push(Default::default()), false);
        check(&|s| s.nodes.clear(), false);
        check(&|s| s.transitions.push(Transition::Rebooted { node: "n1".parse().unwrap() }), false);
        assert!(
            !same(&HealthSnapshot::default(), &HealthSnapshot::default()),
            "the first snapshot is always one"
        );
    }
}
