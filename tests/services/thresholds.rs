//! Thresholds from the environment and the configuration, and host statistics of a node that has just started.

use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::wait::until_some;
use quorate_tests::{http, programs};

#[tokio::test]
async fn thresholds_reach_the_rules_and_a_new_node_has_history() {
    let variables = [
        ("CPU_ALERT_THRESHOLD", "92.5"),
        ("MEMORY_ALERT_THRESHOLD", "60.0"),
        ("QUORATE_RULES__MEMORY_THRESHOLD", "70"),
    ];
    let config = "[rules]\ncpu_threshold = 50\ndisk_threshold = 95\n";
    let cluster = Cluster::configured(programs!(), &variables, Some(config)).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let _agent = cluster.start_agent("n1");
    let api = PrometheusApi::of(&cluster).await;
    let get = async |path: &str| http::get(&api.address, path, &api.token).await.json()["data"].take();
    for (rule, end) in [("CpuUsageHigh", "> 92.5"), ("HighMemoryUsage", "> 70"), ("DiskUsageHigh", "> 95")] {
        let rule = get(&format!("/api/v1/alert-rules/{rule}")).await;
        assert!(rule["expr"].as_str().unwrap().ends_with(end), "{rule}");
    }

    // The only point covers two minutes, which is longer than the node has existed.
    let now = get("/api/v1/query?query=time()").await["result"][0].as_f64().unwrap();
    let path = format!("/api/v1/metrics/system?metric_type=cpu_usage_percent&limit=1&from={}", now - 120.0);
    let point = until_some("CPU usage has a point", async || get(&path).await.get(0).cloned()).await;
    assert!((0.0..=100.0).contains(&point["value"].as_f64().unwrap()), "{point}");
}
