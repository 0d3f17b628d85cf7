//! Thresholds from the environment and the configuration, and host statistics of a node that has just started.

use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::wait::{eventually, require, until_some};
use quorate_tests::{http, programs};
use serde_json::Value;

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

#[tokio::test]
async fn thresholds_by_label_decide_alerts_across_a_reload_an_export_and_a_pause() {
    let config = |zone: &str| {
        format!(
            "[[rules.threshold]]\nrule = 'DiskUsageHigh'\nvalue = 100\n\
             [[rules.threshold]]\nrule = 'DiskUsageHigh'\nmatch = {{ zone = '{zone}', mountpoint = '/' }}\nvalue = 1\n"
        )
    };
    let cluster = Cluster::configured(programs!(), &[], Some(&config("a"))).await;
    let mut agents = Vec::new();
    for (node, zone) in [("n1", "a"), ("n2", "a"), ("n3", "b")] {
        cluster.enrol(node, MemberRole::Observer, zone).await;
        agents.push(cluster.start_agent(node));
    }
    let rules = async |cluster: &Cluster, args: &str| {
        let ended =
            cluster.run_client(&["rules"].into_iter().chain(args.split(' ')).collect::<Vec<_>>()).await;
        assert_eq!(ended.code, Some(0), "{args}: {}", ended.stderr);
        ended.stdout
    };
    let until_alerts = async |cluster: &Cluster, expected: &[&str]| {
        eventually("the alerts", async || {
            let listed = cluster.run_client(&["alerts", "-o", "json"]).await.stdout;
            let listed: Value = serde_json::from_str(&listed).unwrap();
            let own = listed["alerts"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|it| it["labels"]["alertname"] == "DiskUsageHigh");
            require(own.map(|it| it["labels"]["node"].clone()).collect::<Vec<_>>(), |nodes| nodes == expected)
        })
        .await;
    };
    rules(&cluster, "thresholds set DiskUsageHigh 100 node=n2").await;
    until_alerts(&cluster, &["n1"]).await;
    let listed = rules(&cluster, "thresholds set DiskUsageHigh 97 node=n9").await;
    assert_eq!(listed.matches("no series of the rule match").count(), 1, "{listed}");

    // The recovery condition holds exactly where the value is below that series' own threshold.
    let exported = rules(&cluster, "export DiskUsageHigh").await;
    let file: toml::Table = exported.parse().unwrap();
    let recover = format!(
        "({}) and node_filesystem_size_bytes{{mountpoint='/'}}",
        file["rule"][0]["recover"].as_str().unwrap()
    );
    let recovered = PrometheusApi::of(&cluster).await.query(&recover).await;
    let mut nodes: Vec<_> = recovered.iter().map(|(labels, _)| labels["node"].as_str().unwrap()).collect();
    nodes.sort_unstable();
    assert_eq!(nodes, ["n2", "n3"], "{exported}");

    cluster.configure(&config("b"));
    cluster.aggregator.signal(rustix::process::Signal::HUP);
    until_alerts(&cluster, &["n3"]).await;
    rules(&cluster, "pause DiskUsageHigh").await;
    until_alerts(&cluster, &[]).await;
    let cluster = cluster.restart_aggregator().await;
    let listed = rules(&cluster, "list").await;
    assert_eq!(
        listed.lines().filter(|line| line.contains("DiskUsageHigh") && line.contains("paused by")).count(),
        1,
        "{listed}"
    );
    assert!(rules(&cluster, "export DiskUsageHigh").await.contains(r#""node", "n9""#));
}
