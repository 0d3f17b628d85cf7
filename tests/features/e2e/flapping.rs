//! A node that dies repeatedly, and the labels and explanations of its alerts.

use quorate_proto::v1::{self, Liveness};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, eventually};
use serde_json::Value;

async fn start(route: &str) -> (Cluster, Sink) {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "[notify.egress]\nallow = ['127.0.0.0/8']\n[notify.receiver.team.webhook]\nurl = 'http://{}/'\n\
         [[notify.route]]\nname = 'all'\nreceivers = ['team']\n{route}",
        sink.address
    );
    (Cluster::configured(programs!(), &[], Some(&config)).await, sink)
}

/// The `NodeDown` alerts in the pages of this kind.
fn alerts(received: &[Received], kind: &str) -> Vec<Value> {
    let pages = received.iter().map(Received::json).filter(|page| page["kind"] == kind);
    let alerts = pages.flat_map(|page| page["alerts"].as_array().unwrap().clone());
    alerts.filter(|alert| alert["labels"]["alertname"] == "NodeDown").collect()
}

async fn until_explained(cluster: &Cluster, node: &str, text: &str) {
    eventually(text, async || {
        let ended = cluster.run_client(&["explain", "NodeDown", "--node", node, "-o", "json"]).await;
        let answer = serde_json::from_str::<Value>(&ended.stdout).map_err(|_| ended.stderr)?;
        answer["summary"].as_str().unwrap().contains(text).then_some(()).ok_or(ended.stdout)
    })
    .await;
}

#[tokio::test]
async fn each_acknowledged_failure_resolves_and_the_next_one_pages() {
    let (mut cluster, sink) = start("").await;
    cluster.enrol("n1", v1::MemberRole::Observer, "").await;
    for count in 1..=3 {
        let agent = cluster.start_agent("n1");
        cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
        sink.until(|received| alerts(received, "resolved").len() == count - 1).await;
        agent.kill();
        let received = sink.until(|received| alerts(received, "firing").len() == count).await;
        let alert = alerts(&received, "firing").pop().unwrap();
        let acknowledged = cluster.run_client(&["ack", alert["fingerprint"].as_str().unwrap()]).await;
        assert_eq!(acknowledged.code, Some(0), "{}", acknowledged.stderr);
        until_explained(&cluster, "n1", "acknowledged it, which holds its pages until it recovers").await;
        if count == 2 {
            cluster = cluster.restart_aggregator().await;
        }
    }
}

#[tokio::test]
async fn routes_and_silences_match_node_down_by_instance() {
    let route = "group_by = ['instance']\ngroup_wait = '1h'\n[notify]\ndelay_critical = true\n";
    let (cluster, _sink) = start(route).await;
    let mut agents = Vec::new();
    for name in ["n1", "n2"] {
        cluster.enrol(name, v1::MemberRole::Observer, "").await;
        agents.push(cluster.start_agent(name));
    }
    cluster.until_all("up", &["n1", "n2"], Liveness::Up, WAIT_MAX).await;
    cluster.run_client(&["silence", "add", "instance=n2", "--for", "1h"]).await;
    agents[0].kill();
    until_explained(&cluster, "n1", "by `group_wait` of route `all`").await;
    agents[1].kill();
    until_explained(&cluster, "n2", "no page was sent: silence").await;
    let explained = cluster.run_client(&["explain", "NodeDown", "--node", "n2"]).await.stdout;
    assert!(explained.contains("route `all` matched") && !explained.contains("grouped into"), "{explained}");
}
