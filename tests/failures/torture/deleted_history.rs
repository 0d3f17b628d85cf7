//! The history directory is deleted under a running aggregator. It reports the fault and keeps evaluating health, and
//! after a restart it stores what the agents still hold.

use quorate_proto::v1::Liveness;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, until};

#[tokio::test]
async fn deleted_history_is_reported_and_health_continues() {
    let (cluster, agents) = Cluster::with_voters(programs!(), &["n1", "n2"]).await;
    let history = cluster.take_history();
    cluster.aggregator.until_logged("failed to write samples to disk").await;
    let begin = now();
    agents[1].freeze();
    cluster.until_became("n2", Liveness::Down, begin, WAIT_MAX).await;
    agents[1].thaw();
    cluster.until_all("is up", &["n2"], Liveness::Up, WAIT_MAX).await;
    let cluster = cluster.restart_aggregator().await;
    cluster.until_all("are up", &["n1", "n2"], Liveness::Up, WAIT_MAX).await;
    until("stored samples", async || {
        cluster.node("n1").await.delivery.is_some_and(|delivery| delivery.stored > 0)
    })
    .await;
    assert!(history.is_dir());
}
