//! Logs in a backup of a running aggregator.

use crate::logs::storage::{Shipper, gap_causes, start};
use rustix::process::Signal;

#[tokio::test]
async fn a_restore_returns_the_lines_and_declares_the_later_ones() {
    let (mut cluster, loki) = start(&[], "").await;
    let mut shipper = Shipper::connect(&cluster).await;
    shipper.ship(1, &[("app", 0, "before the backup")]).await.unwrap();
    let archive = cluster.dir().join("backup.tar");
    let archive = archive.to_str().unwrap();
    let taken = cluster.run_client(&["backup", archive]).await;
    assert_eq!(taken.code, Some(0), "{}", taken.stderr);
    shipper.ship(2, &[("app", 0, "after the backup")]).await.unwrap();

    cluster.aggregator.signal(Signal::TERM);
    assert!(cluster.aggregator.ended().await.success());
    let restored = cluster.run_aggregator(&["restore", "--force", archive]).await;
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);
    let cluster = cluster.revive_aggregator().await;

    let loki = loki.at(&cluster);
    Shipper::connect(&cluster).await.ship(3, &[("app", 0, "after the restore")]).await.unwrap();
    assert_eq!(loki.lines(r#"{job="app"}"#).await, ["before the backup", "after the restore"]);
    assert_eq!(gap_causes(&loki).await, ["restored"]);
}
