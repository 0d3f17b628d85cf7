//! Replacing a node and restoring a backup change nothing that the operator did not ask for.

use quorate_tests::cluster::Cluster;
use quorate_tests::process::Ended;
use quorate_tests::wait::WAIT_MAX;
use quorate_tests::{http, programs};
use rustix::process::Signal;
use serde_json::Value;
use std::ffi::OsStr;

async fn client(cluster: &Cluster, words: &str) -> Ended {
    let ended = cluster.run_client(&words.split(' ').collect::<Vec<_>>()).await;
    assert_eq!(ended.code, Some(0), "{words}: {}", ended.stderr);
    ended
}

async fn create_token(cluster: &Cluster, flags: &str) -> (Value, String) {
    let ended = client(cluster, &format!("token create {flags} -o json")).await;
    (serde_json::from_str(&ended.stdout).unwrap(), ended.stderr)
}

/// Enrols a new key, and returns the messages of `token create`.
async fn enrol(cluster: &Cluster, node: &str, flags: &str) -> String {
    let (token, messages) = create_token(cluster, &format!("--node {node} {flags}")).await;
    let dir = cluster.agent_dir(token["token_id"].as_str().unwrap());
    let words = ["enroll", "--token", token["token"].as_str().unwrap(), "--dir"].map(OsStr::new);
    let ended = cluster.run_agent("enroll", &[&words[..], &[dir.as_os_str()]].concat()).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    messages
}

#[tokio::test]
async fn a_replaced_node_keeps_the_settings_that_no_flag_changes() {
    let cluster = Cluster::start(programs!()).await;
    let settings = async || {
        // The node is listed from the first health sweep after its enrolment.
        cluster.until("`n1` is listed", WAIT_MAX, |record| record.nodes.contains_key("n1")).await;
        let node = cluster.node("n1").await.node.unwrap();
        let labels: std::collections::BTreeMap<_, _> = node.labels.iter().collect();
        format!("{} {} {:?} {} {labels:?}", node.cluster, node.zone, node.role(), node.weight)
    };
    let flags = "--cluster db --zone a --role observer --weight 3 --label env=prod --label team=data";
    enrol(&cluster, "n1", flags).await;
    assert!(!enrol(&cluster, "n1", "--replace").await.contains("warning"));
    let messages = enrol(&cluster, "n1", "--replace --zone b --label env=test").await;
    assert!(messages.contains("zone from `a` to `b`; label env from `prod` to `test`"), "{messages}");
    let expect = r#"db b Observer 3 {"env": "test", "team": "data"}"#;
    quorate_tests::wait::eventually("the new settings", async || {
        quorate_tests::wait::require(settings().await, |found| found == expect)
    })
    .await;
}

#[tokio::test]
async fn a_restore_keeps_the_revocations_of_the_registry_that_it_replaces() {
    let mut cluster = Cluster::start(programs!()).await;
    for node in ["kept", "revoked", "forgotten", "replaced", "revoked-before"] {
        enrol(&cluster, node, "--role observer").await;
    }
    client(&cluster, "nodes revoke revoked-before --yes").await;
    enrol(&cluster, "revoked-before", "--replace").await;
    cluster.person("ann", quorate_proto::v1::Role::Operator).await;
    let (leaked, _) = create_token(&cluster, "--http leaked --role admin").await;
    let (kept, _) = create_token(&cluster, "--http grafana --role viewer").await;
    let (join, _) = create_token(&cluster, "--join").await;
    let archive = cluster.dir().join("backup.tar").display().to_string();
    client(&cluster, &format!("backup {archive}")).await;

    let [leaked_id, join_id] = [&leaked, &join].map(|token| token["token_id"].as_str().unwrap());
    for words in [
        "nodes revoke revoked --yes",
        "nodes forget forgotten --yes",
        "users revoke ann --yes",
        &format!("token revoke {leaked_id}"),
        &format!("token revoke {join_id}"),
    ] {
        client(&cluster, words).await;
    }
    enrol(&cluster, "replaced", "--replace").await;
    cluster.aggregator.signal(Signal::TERM);
    cluster.aggregator.ended().await;
    let ended = cluster.run_aggregator(&["restore", "--force", &archive]).await;
    assert!(ended.code == Some(0) && ended.stderr.contains("node revoked"), "{}", ended.stderr);

    let cluster = cluster.revive_aggregator().await;
    let audit = client(&cluster, "audit -o csv").await.stdout;
    let expect = format!(
        "node revoked, node forgotten, node replaced, user ann, API token leaked ({leaked_id}), enrolment token {join_id}"
    );
    assert!(audit.contains(&expect), "{audit}");
    for (token, status) in [(leaked, 401), (kept, 200)] {
        let answer = http::get(&cluster.ports.http, "/api/v1/nodes", token["token"].as_str().unwrap()).await;
        assert_eq!(answer.status, status);
    }
}
