//! A watcher receives only what it selected, and only on change.

use quorate_proto::v1;
use quorate_proto::v1::Liveness;
use quorate_proto::v1::watch_response::Event;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::WAIT_MAX;
use std::time::Duration;

#[tokio::test]
async fn watch_sends_only_changes_of_selected_cluster() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    cluster
        .enrol_as(v1::NodeDeclaration { name: "m1".into(), cluster: "other".into(), ..Default::default() })
        .await;
    let other = cluster.start_agent("m1");
    cluster.until_all("are up", &["n1", "m1"], Liveness::Up, WAIT_MAX).await;
    let request = v1::WatchRequest { cluster: "default".into() };
    let mut stream = cluster.cluster_service().watch(request).await.unwrap().into_inner();
    let Some(Event::Full(full)) = stream.message().await.unwrap().unwrap().event else {
        panic!("no full state")
    };
    assert_eq!(full.nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>(), ["n1"]);
    assert_eq!(full.clusters.iter().map(|cluster| cluster.cluster.as_str()).collect::<Vec<_>>(), ["default"]);
    other.kill();
    cluster.until_all("is down", &["m1"], Liveness::Down, WAIT_MAX).await;
    let more = tokio::time::timeout(Duration::from_secs(3), stream.message()).await;
    assert!(more.is_err(), "told of another cluster: {more:?}");
    let maintenance =
        v1::SetMaintenanceRequest { name: "n1".into(), maintenance: true, ..Default::default() };
    cluster.admin_service().set_maintenance(maintenance).await.unwrap();
    let result = tokio::time::timeout(WAIT_MAX, stream.message()).await.expect("it is still told");
    let Some(Event::Changes(changes)) = result.unwrap().unwrap().event else { panic!("no changes") };
    assert!(changes.nodes.iter().any(|node| node.name == "n1" && node.maintenance), "{changes:?}");
    let unknown =
        cluster.cluster_service().watch(v1::WatchRequest { cluster: "nope".into() }).await.unwrap_err();
    assert_eq!(unknown.code(), tonic::Code::NotFound);
}
