//! Runs Debian's promtool with a token as its password.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use tokio::process::Command;

/// What promtool prints.
async fn promtool(args: &[&str]) -> (bool, String) {
    let output = Command::new("promtool").args(args).output().await.expect("package prometheus");
    let written = [&output.stdout[..], &output.stderr[..]].concat();
    (output.status.success(), String::from_utf8_lossy(&written).into_owned())
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn promtool_authenticates_with_token_as_password() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let viewer = cluster.http_token("promtool", v1::Role::Viewer).await.token;
    let url = format!("http://any:{viewer}@{}", cluster.ports.http);
    let text = eventually("a sample", async || {
        let (is_done, text) = promtool(&["query", "instant", &url, "node_load1"]).await;
        assert!(is_done, "{text}");
        require(text, |text| text.contains("node_load1{"))
    })
    .await;
    assert!(text.contains(r#"node="n1""#), "{text}");
    for args in [
        vec!["query", "range", &url, "sum by (node) (node_load1)"],
        vec!["query", "series", "--match=node_load1", &url],
        vec!["query", "labels", &url, "node"],
    ] {
        let (is_done, text) = promtool(&args).await;
        assert!(is_done && !text.trim().is_empty(), "{args:?}: {text}");
    }
    let (is_done, text) = promtool(&["query", "instant", &url, "rate(node_load1)"]).await;
    assert!(!is_done && text.contains("bad_data"), "{text}");
    let wrong = format!("http://any:qrt_wrong@{}", cluster.ports.http);
    let (is_done, text) = promtool(&["query", "instant", &wrong, "1"]).await;
    assert!(!is_done, "{text}");
}
