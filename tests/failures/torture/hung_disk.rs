//! A hung disk blocks only the writer, and no data is missing afterwards.

use crate::torture::fleet::{Fleet, Wrong};
use crate::torture::full_disk::evaluates_health;
use crate::torture::verdict::{is_long, verdict};
use crate::torture::volume::Volume;
use quorate_proto::v1::Role;
use quorate_tests::cluster::Cluster;
use quorate_tests::wait::{WAIT_MAX, until};
use quorate_tests::{http, programs};
use std::time::Duration;

#[tokio::test]
#[ignore = "needs root"]
async fn hung_disk_blocks_only_the_writer() {
    let volume = Volume::ext4().unwrap();
    let cluster = Cluster::start_in(programs!(), &volume.state()).await;
    // By default, the log store would not write to a volume this small.
    cluster.configure("logs.disk_free_min = '1MiB'");
    let cluster = cluster.restart_aggregator().await;
    let mut fleet = Fleet::start(&cluster, 10, 50, 2).await;
    fleet.until_durable().await;
    let token = cluster.http_token("probe", Role::Viewer).await.token;
    let get = async |path: &str| http::get(&cluster.ports.http, path, &token).await;

    // A node is suspect once its session ends. Only `real-1` is stopped.
    let ended = || {
        let mut lines = cluster.recorder.record().logged("session ended");
        lines.retain(|line| line["name"] != "real-1");
        lines
    };
    let ended_before = ended();

    volume.freeze();
    evaluates_health(&cluster, &mut fleet).await;
    for _ in 0..if is_long() { 30 } else { 5 } {
        // The disk hangs until after this loop, so a request that needed it would never be answered.
        tokio::time::timeout(WAIT_MAX, cluster.node("swarm-00")).await.expect("an answer from memory");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(get("/metrics").await.status, 200);
    if is_long() {
        until("the self-check", async || get("/health").await.body.contains("storage does not answer")).await;
        assert_eq!(get("/health").await.status, 503);
        for alert in ["HistoryNotDurable", "LogStoreFailing"] {
            until(alert, async || cluster.run_client(&["alerts"]).await.stdout.contains(alert)).await;
        }
        let doctor = cluster.run_client(&["doctor", "-o", "json"]).await.stdout;
        assert!(doctor.contains("samples are not written to disk"), "{doctor}");
    }
    assert_eq!(ended(), ended_before);
    volume.thaw();
    until("health", async || get("/health").await.status == 200).await;

    let took = fleet.until_durable().await;
    fleet.until_up(&cluster).await;
    let wrong = fleet.verify(&cluster, &[0, 7, 49]).await;
    assert_eq!(wrong, Wrong::default());
    verdict("P13", &[("hung", &1), ("recovered_ms", &took.as_millis()), ("missing", &wrong.missing)]);
}
