//! Cluster health and quorum metrics.

use super::family::{Family, yes};
use quorate_alerting::health_series::{self, NUMBERS, Value};
use quorate_common::catalog;
use quorate_common::catalog::MetricDef;
use quorate_common::model::cluster::{QuorumStatus, Snapshot};
use quorate_common::model::node::Health;

/// The labels of derived metrics. A node's zone and own labels are added when its series are stored.
const LABELS: [&str; 8] = ["cluster", "node", "check", "members", "peer", "probed_by", "state", "status"];
/// Those of service quorums. A node may have its own labels of these names.
const QUORUM_LABELS: [&str; 9] =
    ["quorum", "basis", "kind", "leader", "member", "modes", "reason", "role", "unit"];

/// Collects the cluster metric families.
pub(crate) fn families(snapshot: &Snapshot) -> Vec<Family> {
    let mut families: Vec<Family> =
        NUMBERS.iter().map(|(def, value)| number(snapshot, def, *value)).collect();

    let mut health = Family::of(&catalog::CLUSTER_HEALTH);
    let mut quorum = Family::of(&catalog::QUORUM_STATUS);
    for cluster in &snapshot.clusters {
        for word in Health::ALL {
            let labels = [("cluster", &*cluster.name), ("health", word.as_str())];
            health.push(&labels, yes(cluster.health == *word));
        }
        for word in QuorumStatus::ALL {
            let labels = [("cluster", &*cluster.name), ("status", word.as_str())];
            quorum.push(&labels, yes(cluster.quorum.status == *word));
        }
    }

    families.extend([health, quorum]);
    families
        .extend(health_series::OUTAGE.iter().chain(health_series::PROBES).map(|def| derived(snapshot, def)));
    families
}

/// A metric exactly as rules see it.
fn derived(snapshot: &Snapshot, def: &'static MetricDef) -> Family {
    let own = if health_series::PROBES.contains(&def) { &LABELS[..] } else { &LABELS[..2] };
    health_series::series(snapshot, def.name).into_iter().fold(Family::of(def), |family, (labels, value)| {
        let of_quorum = if labels.get("node").is_empty() { &QUORUM_LABELS[..] } else { &[] };
        let all = own.iter().chain(of_quorum).map(|name| (*name, labels.get(name)));
        family.with(&all.filter(|(_, value)| !value.is_empty()).collect::<Vec<_>>(), value)
    })
}

fn number(snapshot: &Snapshot, def: &'static MetricDef, value: Value) -> Family {
    snapshot.clusters.iter().fold(Family::of(def), |family, cluster| match value(cluster) {
        Some(value) => family.with(&[("cluster", &cluster.name)], value),
        None => family,
    })
}
