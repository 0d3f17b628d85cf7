//! Node labels and ephemeral nodes, from the token to queries and notifications.

use quorate_proto::v1::{self, Liveness};
use quorate_tests::cluster::Cluster;
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always, notified_alerts};
use quorate_tests::wait::{WAIT_MAX, until};
use std::ffi::OsStr;

async fn quorate(cluster: &Cluster, line: &str) -> String {
    let ended = cluster.run_client(&line.split(' ').collect::<Vec<_>>()).await;
    assert_eq!(ended.code, Some(0), "{line}: {}", ended.stderr);
    ended.stdout
}

/// Enrols and starts a node with a new join token that has these flags.
async fn join(cluster: &Cluster, name: &str, flags: &str) -> Process {
    let created = quorate(cluster, &format!("token create --join -o json {flags}")).await;
    let created: serde_json::Value = serde_json::from_str(&created).unwrap();
    let dir = cluster.agent_dir(name);
    let token = created["token"].as_str().unwrap();
    let args = ["enroll", "--token", token, "--name", name, "--dir", dir.to_str().unwrap()];
    let ended = cluster.run_agent("enroll", &args.map(OsStr::new)).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    cluster.start_agent(name)
}

/// The nodes in a query's result.
async fn nodes(cluster: &Cluster, query: &str) -> Vec<String> {
    let request = v1::EvaluateRequest { query: query.into(), ..Default::default() };
    let series = cluster.query_service().evaluate(request).await.unwrap().into_inner().series;
    series.iter().map(|series| series.labels["node"].clone()).collect()
}

/// `name node status` of each notified alert about a node's state.
fn notified(received: &[Received]) -> Vec<String> {
    let alerts = notified_alerts(received).into_iter();
    let lines = alerts.map(|alert| {
        let parts = [&alert["labels"]["alertname"], &alert["labels"]["node"], &alert["status"]];
        parts.map(|part| part.as_str().unwrap_or("-")).join(" ")
    });
    lines.filter(|line| line.starts_with("Node") || line.starts_with("MassLoss")).collect()
}

#[tokio::test]
async fn labels_route_alerts_and_an_ephemeral_node_expires_quietly_with_its_history() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "[notify.egress]\nallow = ['127.0.0.0/8']\n[notify.receiver.team.webhook]\nurl = 'http://{}/'\n\
         [[notify.route]]\nname = 'prod'\nmatch = ['env=\"prod\"']\nreceivers = ['team']\n",
        sink.address
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let db = join(&cluster, "DB_1.example.net", "--label env=prod").await;
    let lab = join(&cluster, "lab-1", "--label env=lab").await;
    let web =
        join(&cluster, "web-1", "--label env=prod --label role=web --ephemeral --expire-after 2s").await;
    cluster.until_all("are up", &["DB_1.example.net", "lab-1", "web-1"], Liveness::Up, WAIT_MAX).await;
    assert_eq!(nodes(&cluster, r#"node_load1{env="prod"}"#).await, ["DB_1.example.net", "web-1"]);

    web.kill();
    cluster.until("web-1 has expired", WAIT_MAX, |record| !record.nodes.contains_key("web-1")).await;
    let history = r#"count_over_time(node_load1{role="web"}[1h])"#;
    assert_eq!(nodes(&cluster, history).await, ["web-1"]);
    assert!(quorate(&cluster, "audit").await.contains("expire_node"));

    db.kill();
    sink.until(|received| !notified(received).is_empty()).await;
    quorate(&cluster, "nodes edit DB_1.example.net --label team=storage --cluster db --zone b").await;
    let has_label = async || nodes(&cluster, r#"up{team="storage",zone="b"} == 0"#).await.len() == 1;
    until("`up` has the new label", has_label).await;
    assert_eq!(nodes(&cluster, r#"node_load1{team="storage"} offset 1s"#).await, ["DB_1.example.net"]);

    lab.kill();
    cluster.until_all("is down", &["lab-1"], Liveness::Down, WAIT_MAX).await;
    let cluster = cluster.restart_aggregator().await;
    quorate(&cluster, "nodes edit DB_1.example.net --label team=dba").await;
    let explained = quorate(&cluster, "explain NodeDown --node DB_1.example.net").await;
    assert!(explained.contains("`quorate_node_up` was 0"), "{explained}");
    let _db = cluster.start_agent("DB_1.example.net");
    let received = sink.until(|received| notified(received).len() > 1).await;
    assert_eq!(
        notified(&received),
        ["NodeDown DB_1.example.net firing", "NodeDown DB_1.example.net resolved"]
    );
    assert_eq!(nodes(&cluster, history).await, ["web-1"]);
    // An edit makes the aggregator record `up` without waiting for its interval.
    quorate(&cluster, "nodes edit lab-1 --zone a").await;
    let is_replaced = async || {
        let (old, new) =
            (nodes(&cluster, r#"up{team="storage"}"#).await, nodes(&cluster, r#"up{team="dba"}"#).await);
        old.is_empty() && new.len() == 1
    };
    until("the `up` of the previous run has ended", is_replaced).await;
}
