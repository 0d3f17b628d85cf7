//! Paused processes: no duplicates, no loss while the aggregator is paused, and no catch-up burst from a paused
//! agent.

use crate::torture::fleet::{Fleet, Wrong};
use crate::torture::verdict::{is_long, verdict};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use std::time::Duration;

#[tokio::test]
async fn paused_processes_cause_no_loss_or_duplicates() {
    let still = Duration::from_secs(if is_long() { 60 } else { 12 });
    let cluster = Cluster::start(programs!()).await;
    let mut fleet = Fleet::start(&cluster, 10, 50, 2).await;
    cluster.aggregator.freeze();
    tokio::time::sleep(still).await;
    cluster.aggregator.thaw();
    fleet.until_up(&cluster).await;
    fleet.agents[1].freeze();
    tokio::time::sleep(still).await;
    fleet.agents[1].thaw();
    let name = fleet.agents[1].name.clone();
    fleet.stood_still(&name);
    fleet.until_up(&cluster).await;
    fleet.until_durable().await;
    let wrong = fleet.verify(&cluster, &[0, 7, 49]).await;
    assert_eq!(wrong, Wrong::default());
    verdict(
        "P14",
        &[("stopped_s", &still.as_secs()), ("missing", &wrong.missing), ("duplicate", &wrong.duplicate)],
    );
}
