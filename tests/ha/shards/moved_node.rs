//! A node that is down while it moves to another shard.

use super::NODE_DOWN;
use super::fleet::{Fleet, column};
use quorate_proto::v1::Liveness;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::WAIT_MAX;
use std::collections::BTreeSet;

/// The clusters under which `NodeDown` was notified with this status.
fn clusters(received: &[Received], status: &str) -> BTreeSet<String> {
    let alerts = received.iter().flat_map(|page| page.json()["alerts"].as_array().unwrap().clone());
    let own = alerts.filter(|alert| alert["labels"]["alertname"] == "NodeDown" && alert["status"] == status);
    own.map(|alert| alert["labels"]["cluster"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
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
