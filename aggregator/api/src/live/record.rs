//! The JSON records of live updates, in the formats that external consumers expect. Every record has a timestamp, and a
//! node if it concerns one.

use quorate_common::model::cluster::{ClusterVerdict, NodeVerdict, QuorumStatus};
use quorate_common::model::node::{Liveness, NodeName};
use quorate_common::model::resource::ResourceUsage;
use quorate_common::model::time::WallTime;
use serde_json::{Value, json};

/// A cluster's health. `quorum_status` is simplified to `available` or `lost`; `quorum` has the exact status.
pub fn cluster_health(cluster: &ClusterVerdict, at: WallTime) -> Value {
    let quorum_status = match cluster.quorum.status {
        QuorumStatus::Available | QuorumStatus::AtRisk => Some("available"),
        QuorumStatus::Lost => Some("lost"),
        QuorumStatus::Unknown | QuorumStatus::NotApplicable => None,
    };
    json!({
        "cluster": &*cluster.name,
        "status": cluster.health.as_str(),
        "healthy_nodes": cluster.healthy_nodes,
        "total_nodes": cluster.total_nodes,
        "degraded_nodes": names(&cluster.degraded_nodes),
        "unhealthy_nodes": names(&cluster.unhealthy_nodes),
        "unknown_nodes": names(&cluster.unknown_nodes),
        "quorum_status": quorum_status,
        "quorum": cluster.quorum.status.as_str(),
        "reasons": cluster.reasons,
        "timestamp": at.to_string(),
    })
}

fn names(nodes: &[NodeName]) -> Vec<&str> {
    nodes.iter().map(NodeName::as_str).collect()
}

/// Usage of one resource on one node. Unknown values are null.
pub fn resource_usage(usage: &ResourceUsage) -> Value {
    json!({
        "node": usage.node.as_str(),
        "resource_type": usage.resource_type.as_str(),
        "usage_percent": usage.usage_percent,
        "total_available": usage.total_available,
        "current_used": usage.current_used,
        "timestamp": usage.timestamp.to_string(),
    })
}

/// A node failure or recovery. `outage_s` is the recovery time estimated from the node's past outages.
pub fn node_failure(
    node: &NodeVerdict,
    cluster: Option<&ClusterVerdict>,
    outage_s: Option<f64>,
    at: WallTime,
) -> Value {
    let is_up = node.liveness == Liveness::Up;
    let name = node.member.name.as_str();
    let mut record = json!({
        "node": name,
        "alert_type": "node_failure",
        "severity": if is_up { "info" } else if node.liveness == Liveness::Suspect { "warning" } else { "critical" },
        "message": format!("node {name} is {}", node.liveness),
        "context": {
            "failed_node": name,
            "liveness": node.liveness.as_str(),
            "reasons": node.reasons,
            "cluster": &*node.member.cluster,
            "cluster_size": cluster.map(|cluster| cluster.total_nodes),
            "quorum_status": cluster.map(|cluster| cluster.quorum.status.as_str()),
        },
        "timestamp": at.to_string(),
    });

    if let Some(seconds) = outage_s {
        record["context"]["estimated_recovery_time"] = seconds.into();
    }
    record
}

/// A storage failure or recovery. `failed` is the number of failed commits since startup.
pub fn persistence_failure(is_failing: bool, failed: u64, at: WallTime) -> Value {
    json!({
        "node": null,
        "alert_type": "persistence_failure",
        "severity": if is_failing { "critical" } else { "info" },
        "message": if is_failing { "samples cannot be written to disk" } else { "writes to disk have recovered" },
        "context": { "failed_commits": failed },
        "timestamp": at.to_string(),
    })
}
