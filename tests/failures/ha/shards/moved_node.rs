//! Nodes that move to another shard.

use super::NODE_DOWN;
use super::fleet::{Fleet, column};
use quorate_common::model::session::ACK_EVERY;
use quorate_proto::v1::Liveness;
use quorate_tests::cluster::Ports;
use quorate_tests::programs;
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use std::collections::BTreeSet;

/// The clusters under which `NodeDown` was notified with this status.
fn clusters(received: &[Received], status: &str) -> BTreeSet<String> {
    let alerts = received.iter().flat_map(|page| page.json()["alerts"].as_array().unwrap().clone());
    let own = alerts.filter(|alert| alert["labels"]["alertname"] == "NodeDown" && alert["status"] == status);
    own.map(|alert| alert["labels"]["cluster"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn stays_down_and_resolves_only_when_it_returns() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let url = format!("url = 'http://{}/'", sink.address);
    let sections =
        format!("[notify.egress]\nallow = ['127.0.0.0/8']\n[notify.receiver.team.webhook]\n{url}\n");
    let fleet = Fleet::start_with(sections).await;
    fleet.enrol("n1", "web").await;
    let agent = fleet.main.start_agent("n1");
    fleet.main.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    agent.kill();
    sink.until(|received| !clusters(received, "firing").is_empty()).await;

    fleet.until_cli("nodes edit n1 --cluster db", 0).await;
    sink.until(|received| clusters(received, "firing").contains("db")).await;
    let fleet = fleet.reassign("db").await;
    let main = &fleet.main.ports;
    fleet.until(main, "/api/v1/nodes/n1", |it| it["data"]["liveness"] == "down").await;
    fleet.until(main, NODE_DOWN, |it| column(&it["data"]["alerts"], "/labels/cluster") == ["db"]).await;
    assert_eq!(clusters(&sink.until(|_| true).await, "resolved"), BTreeSet::new());

    let _agent = fleet.main.start_agent("n1");
    sink.until(|received| clusters(received, "resolved") == clusters(received, "firing")).await;
}

/// Waits until the agent of `n1` has deleted samples that only this leader has.
async fn until_acknowledged(fleet: &Fleet, leader: &Ports) {
    let is_stored = |line: &str| {
        line.starts_with("quorate_samples_stored_total") && line.contains("\"n1\"") && !line.ends_with(" 0")
    };
    let page = async || fleet.http(leader, "GET /metrics", "").await.body;
    eventually("a commit", async || require(page().await.lines().any(is_stored), |is| *is)).await;
    tokio::time::sleep(2 * ACK_EVERY).await;
}

/// Moves `n1`, and evaluates the rules once its new leader has counted samples as dropped.
async fn move_to(fleet: &Fleet, cluster: &str, leader: &Ports) {
    fleet.until_cli(&format!("nodes edit n1 --cluster {cluster}"), 0).await;
    let api = PrometheusApi { address: leader.http.clone(), token: fleet.token.clone() };
    api.until("sum(quorate_samples_dropped_total{node='n1'}) > bool 0", &[1.0]).await;
    assert_eq!(fleet.http(leader, "POST /api/v1/alerts/check", "{}").await.status, 200);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_running_node_moves_there_and_back_without_an_alert() {
    let fleet = Fleet::start().await;
    for (name, cluster) in [("db1", "db"), ("web1", "web"), ("n1", "web")] {
        fleet.enrol(name, cluster).await;
    }
    let _agents = ["db1", "web1"].map(|name| fleet.main.start_agent(name));
    // A spool deletes whole segments, which takes minutes.
    let _moving = start_agent(&fleet.main, &programs!().agent, "n1", "[spool]\nsize_max = '0B'\n");
    fleet.main.until_all("up", &["db1", "web1", "n1"], Liveness::Up, WAIT_MAX).await;
    let (main, east) = (&fleet.main.ports, &fleet.east.1);
    until_acknowledged(&fleet, main).await;
    tokio::join!(move_to(&fleet, "db", east), until_acknowledged(&fleet, east));
    move_to(&fleet, "web", main).await;
    let path = "/api/v1/alerts?status=pending,firing,resolved";
    let all = fleet.until(&fleet.main.ports, path, |it| it["warnings"].is_null()).await;
    let mut names = column(&all["data"]["alerts"], "/labels/alertname");
    // Other alerts are about the host that runs the test.
    names.retain(|name| {
        ["Node", "Quorum", "Samples", "Mass", "Cluster"].iter().any(|it| name.starts_with(it))
    });
    assert_eq!(names, [""; 0], "{all}");
}
