//! One-line summaries: cluster status for `systemctl status`, and the limits for the log.

use quorate_common::model::cluster::{QuorumStatus, Snapshot};
use quorate_common::model::node::Liveness;
use quorate_limits::{Bound, Limits};

/// `3/3 nodes up, quorum available, 1 alert`. With several clusters, counts them by quorum status.
pub(crate) fn line(snapshot: &Snapshot, alerts: usize) -> String {
    if snapshot.nodes.is_empty() {
        return "no nodes are declared".to_owned();
    }

    let up = snapshot.nodes.iter().filter(|node| node.liveness == Liveness::Up).count();
    let quorum = match &snapshot.clusters[..] {
        [one] => one.quorum.status.to_string(),
        several => {
            let count = |status| several.iter().filter(|one| one.quorum.status == status).count();
            let counted = WORST_FIRST.map(|status| (status, count(status)));
            let describe = counted.iter().filter(|(_, count)| *count > 0);
            describe.map(|(status, count)| format!("{status} in {count}")).collect::<Vec<_>>().join(", ")
        }
    };

    let alerts = match alerts {
        0 => String::new(),
        1 => ", 1 alert".to_owned(),
        more => format!(", {more} alerts"),
    };
    format!("{up}/{} nodes up, quorum {quorum}{alerts}", snapshot.nodes.len())
}

/// All limits: `door.connections_max=20000 …`.
pub(crate) fn limits(limits: &Limits) -> String {
    let pair = |bound: Bound| format!("{}={}", bound.key.trim_start_matches("limits."), bound.value);
    limits.bounds().into_iter().map(pair).collect::<Vec<_>>().join(" ")
}

const WORST_FIRST: [QuorumStatus; 5] = [
    QuorumStatus::Lost,
    QuorumStatus::Unknown,
    QuorumStatus::AtRisk,
    QuorumStatus::Available,
    QuorumStatus::NotApplicable,
];

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::node::{Member, MemberRole, NodeId};
    use quorate_common::model::time::{BootTime, Now, WallTime};
    use quorate_health::{Config, HealthEvaluator};

    /// Declares one node per entry of `clusters` and checks the line just after startup.
    fn check(clusters: &[&str], alerts: usize, expect: &str) {
        let now = Now { boot: BootTime(1_000_000_000), wall: WallTime(1_000_000_000) };
        let mut evaluator = HealthEvaluator::new(Config::default(), now);
        let member = |(at, cluster): (usize, &&str)| Member {
            id: NodeId(at as i64),
            name: format!("n{at}").parse().unwrap(),
            cluster: (*cluster).into(),
            role: if *cluster == "watched" { MemberRole::Observer } else { MemberRole::Voter },
            zone: None,
            weight: 1,
            maintenance: None,
            barred: None,
        };
        let members: Vec<Member> = clusters.iter().enumerate().map(member).collect();
        evaluator.declare(&members);
        assert_eq!(line(&evaluator.sweep(&|_| None, now), alerts), expect);
    }

    #[test]
    fn summarises_nodes_quorum_and_alerts() {
        check(&[], 0, "no nodes are declared");
        check(&["a", "a", "a"], 0, "0/3 nodes up, quorum unknown");
        check(&["a", "a", "a"], 1, "0/3 nodes up, quorum unknown, 1 alert");
        check(&["a", "b", "watched"], 0, "0/3 nodes up, quorum unknown in 2, not_applicable in 1");
    }
}
