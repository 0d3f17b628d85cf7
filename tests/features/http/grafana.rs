//! Runs every query of the host dashboards, and those a well-known node_exporter dashboard needs, against a live
//! aggregator with Grafana's intervals. No panel may be empty.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::dashboard::{Choice, Wanted, assert_data, filled, panels, sampled_every_s, values};
use quorate_tests::http::escape;
use quorate_tests::http::post;
use quorate_tests::programs;
use quorate_tests::wait::{eventually, until_some};

/// Queries that cover the series, labels and functions of dashboard 1860's open rows.
const EXPORTER: &[&str] = &[
    r#"100 * (1 - avg(rate(node_cpu_seconds_total{mode="idle", instance="$node"}[$__rate_interval])))"#,
    r#"sum by (instance) (rate(node_cpu_seconds_total{mode="system", instance="$node", job="$job"}[$__rate_interval]))"#,
    r#"sum without (cpu) (rate(node_cpu_seconds_total{mode="user", instance="$node"}[$__rate_interval])) / on (instance) group_left () count by (instance) (node_cpu_seconds_total{instance="$node", mode="user"})"#,
    r#"scalar(node_load1{instance="$node", job="$job"}) * 100 / count(count by (cpu) (node_cpu_seconds_total{instance="$node"}))"#,
    r#"node_load5{instance="$node"} + node_load15{instance="$node"}"#,
    r#"clamp_min((1 - node_memory_MemAvailable_bytes{instance="$node"} / node_memory_MemTotal_bytes{instance="$node"}) * 100, 0)"#,
    r#"node_memory_MemTotal_bytes{instance="$node"} - node_memory_MemFree_bytes{instance="$node"} - (node_memory_Cached_bytes{instance="$node"} + node_memory_Buffers_bytes{instance="$node"} + node_memory_SReclaimable_bytes{instance="$node"})"#,
    r#"node_memory_SwapTotal_bytes{instance="$node"} - node_memory_SwapFree_bytes{instance="$node"}"#,
    r#"100 - node_filesystem_avail_bytes{instance="$node", fstype!="rootfs"} * 100 / node_filesystem_size_bytes{instance="$node", fstype!="rootfs"}"#,
    r#"rate(node_network_receive_bytes_total{instance="$node"}[$__rate_interval]) * 8"#,
    r#"rate(node_network_transmit_bytes_total{instance="$node"}[$__rate_interval]) * 8"#,
    r#"node_time_seconds{instance="$node"} - node_boot_time_seconds{instance="$node"}"#,
    r#"rate(node_pressure_cpu_waiting_seconds_total{instance="$node"}[$__rate_interval])"#,
    r#"rate(node_pressure_memory_waiting_seconds_total{instance="$node"}[$__rate_interval])"#,
    r#"rate(node_pressure_io_waiting_seconds_total{instance="$node"}[$__rate_interval])"#,
];

/// The variables of dashboard 1860, each depending on the previous ones.
const CHAIN: &[(&str, &str)] = &[
    ("$job", "label_values(node_uname_info, job)"),
    ("$nodename", r#"label_values(node_uname_info{job="$job"}, nodename)"#),
    ("$node", r#"label_values(node_uname_info{job="$job", nodename="$nodename"}, instance)"#),
];

/// A dashboard's default variable values.
async fn chosen(address: &str, token: &str) -> Vec<Choice> {
    let mut chosen = vec![("$cluster", "default".to_owned()), ("$groupname", ".*".to_owned())];
    for &(name, query) in CHAIN {
        let query = filled(query, &chosen);
        let first =
            until_some(&query, async || values(address, token, &query).await.into_iter().next()).await;
        chosen.push((name, first));
    }
    chosen
}

#[tokio::test]
async fn every_dashboard_panel_has_data() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let token = cluster.http_token("grafana", v1::Role::Viewer).await.token;
    let chosen = chosen(&cluster.ports.http, &token).await;
    assert!(chosen.ends_with(&[("$node", "n1".to_owned())]), "{chosen:?}");
    let every_s = sampled_every_s();
    let of_others =
        EXPORTER.iter().map(|query| Wanted::new("dashboard 1860".into(), query, &chosen, every_s, true));
    let wanted: Vec<Wanted> =
        panels(&["cluster", "node", "process"], &chosen).into_iter().chain(of_others).collect();
    assert!(wanted.len() > 60, "the dashboards were found");
    assert_data(&cluster.ports.http, &token, wanted).await;
}

#[tokio::test]
async fn the_rates_of_a_dead_node_end() {
    let (cluster, agents) = Cluster::with_voters(programs!(), &["n1", "n2", "n3"]).await;
    let token = cluster.http_token("grafana", v1::Role::Viewer).await.token;
    let board = include_str!("../../../deploy/grafana/dashboards/quorate-cluster.json");
    let board: serde_json::Value = serde_json::from_str(board).unwrap();
    let panels = board["panels"].as_array().unwrap().iter();
    let mut queries = panels.filter_map(|panel| panel["targets"][0]["expr"].as_str());
    let cpu = queries.find(|query| query.contains("irate(node_cpu")).unwrap();
    let query = filled(cpu, &[("$cluster", "default".to_owned()), ("$__rate_interval", "4s".to_owned())]);
    let form = format!("query={}", escape(&query));
    let until_lines = async |count: usize| {
        eventually("the CPU lines", async || {
            let body = ("application/x-www-form-urlencoded", &*form);
            let answer = post(&cluster.ports.http, "/api/v1/query", &token, body).await.json();
            let lines = answer["data"]["result"].as_array().unwrap().len();
            (lines == count).then_some(()).ok_or_else(|| answer.to_string())
        })
        .await;
    };
    until_lines(3).await;
    agents[0].kill();
    until_lines(2).await;
}
