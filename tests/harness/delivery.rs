//! Reads how many of a node's samples were collected, stored and dropped.

use crate::cluster::Cluster;
use crate::wait::{eventually, require};
use quorate_proto::v1;

/// A node's sample counts. Stored plus dropped must never exceed collected.
pub async fn delivery(cluster: &Cluster, node: &str) -> Option<v1::Delivery> {
    let delivery = cluster.node(node).await.delivery?;
    let dropped: u64 = delivery.dropped_by_cause.values().sum();
    assert!(delivery.stored + dropped <= delivery.collected, "{delivery:?}");
    Some(delivery)
}

/// Waits until a node's sample counts add up. A session stops waiting for interrupted frames after ten seconds.
pub async fn settled(cluster: &Cluster, node: &str) -> v1::Delivery {
    let is_settled = |delivery: &v1::Delivery| {
        delivery.collected == delivery.stored + delivery.dropped_by_cause.values().sum::<u64>()
    };
    eventually(&format!("the counts of {node} to add up"), async || {
        require(delivery(cluster, node).await.ok_or("no counts")?, is_settled)
    })
    .await
}
