//! Calls the API from Python with Google's gRPC library and reflection, without any Quorate code.

use quorate_tests::cluster::Cluster;
use quorate_tests::process::{Ended, Process};
use quorate_tests::programs;
use serde_json::Value;
use std::ffi::OsStr;
use std::path::Path;

async fn reflect(cluster: &Cluster, own: bool) -> Ended {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("harness/python/reflect.py");
    let files = cluster.admin();
    let mut args = vec![script.as_os_str(), cluster.ports.grpc.as_ref(), files.ca.as_os_str()];
    if own {
        args.extend([files.cert.as_os_str(), files.key.as_os_str()]);
    }
    Process::run(
        cluster.dir(),
        "python",
        "python3".as_ref(),
        &args.into_iter().map(OsStr::new).collect::<Vec<_>>(),
    )
    .await
}

#[tokio::test]
#[ignore = "needs Python"]
async fn python_reads_the_state_by_reflection_alone() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1", "n2", "n3"]).await;
    let ended = reflect(&cluster, true).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let body: Value = serde_json::from_str(&ended.stdout).unwrap();
    let services = body["services"].as_array().unwrap();
    assert!(services.contains(&"quorate.v1.ClusterService".into()), "{services:?}");
    let health = &body["health"]["clusters"][0];
    assert_eq!((&health["cluster"], &health["total_nodes"]), (&"default".into(), &3.into()), "{health}");
    let nodes = body["nodes"]["nodes"].as_array().unwrap();
    for (node, name) in nodes.iter().zip(["n1", "n2", "n3"]) {
        assert_eq!((&node["name"], &node["liveness"]), (&name.into(), &"LIVENESS_UP".into()), "{node}");
    }
    assert_eq!(nodes.len(), 3);

    let stranger = reflect(&cluster, false).await;
    assert_eq!((stranger.code, stranger.stdout.as_str()), (Some(3), ""), "{stranger:?}");
    assert!(
        stranger.stderr.contains("UNAVAILABLE") || stranger.stderr.contains("UNAUTHENTICATED"),
        "{stranger:?}"
    );
}
