//! A new installation enables only the default presets, and a reload applies changes to them. Also covers the commands
//! that a user runs on the resulting alerts.

use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, until_some};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::BTreeSet;

async fn client(cluster: &Cluster, args: &[&str]) -> Value {
    let ended = cluster.run_client(&[args, &["-o", "json"]].concat()).await;
    assert_eq!(ended.code, Some(0), "{args:?}: {}", ended.stderr);
    serde_json::from_str(&ended.stdout).unwrap()
}

/// The general ones, and that of each kind of server with rules.
fn default_presets() -> BTreeSet<String> {
    let kinds = quorate_servers::KINDS.iter().filter(|kind| !kind.rules.is_empty()).map(|kind| kind.name);
    ["checks", "cluster", "host", "quorate", "scrape", "coverage"]
        .into_iter()
        .chain(kinds)
        .map(String::from)
        .collect()
}

async fn values(cluster: &Cluster, field: &str) -> BTreeSet<String> {
    let rules = client(cluster, &["rules"]).await["rules"].take();
    rules.as_array().unwrap().iter().map(|rule| rule[field].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn reload_applies_presets_and_resolves_alerts_of_removed_rules() {
    let cluster = Cluster::configured(programs!(), &[], Some("")).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let agent = cluster.start_agent("n1");
    assert_eq!(values(&cluster, "preset").await, default_presets());
    let presets = client(&cluster, &["rules", "presets"]).await["presets"].take();
    let redis = presets.as_array().unwrap().iter().find(|preset| preset["name"] == "redis").unwrap();
    assert!(redis["enabled_rules"].as_array().unwrap().contains(&json!("RedisDown")), "{redis}");
    assert_eq!(redis["disabled_rules"], json!(["LowCacheHitRate"]));
    assert_eq!(client(&cluster, &["rules", "show", "LowCacheHitRate"]).await["rule"]["disabled"], true);
    assert_eq!(client(&cluster, &["version"]).await["aggregator"], env!("CARGO_PKG_VERSION"));

    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    agent.kill();
    let fires = async || {
        let list = client(&cluster, &["alerts", "list", "--name", "NodeDown", "--state", "firing"]).await;
        list["alerts"][0]["id"].as_str().map(str::to_owned)
    };
    let id = until_some("the alert fires", fires).await;
    let prefix = &id[..8];
    assert!(cluster.run_client(&["ack", &id[..3]]).await.stderr.contains("give at least four digits"));
    assert_eq!(client(&cluster, &["ack", prefix]).await["id"], id);
    assert_eq!(client(&cluster, &["explain", prefix]).await["rule"], "cluster/NodeDown");

    cluster.configure(
        "[rules]\npresets = ['postgresql']\nenabled = ['RedisDown']\ndisabled = ['ChatAppDown']\n",
    );
    cluster.aggregator.signal(Signal::HUP);
    let ending = async || client(&cluster, &["alerts", "show", prefix]).await.get("ending").cloned();
    assert_eq!(until_some("the alert resolves", ending).await, "rule_gone");
    let mut names = values(&cluster, "name").await;
    assert!(names.contains("PostgreSQLDown"), "{names:?}");
    names.retain(|name| !name.to_lowercase().contains("postgresql"));
    assert_eq!(names, ["RedisDown".to_owned()].into());
}

#[tokio::test]
async fn new_installation_stays_new_after_restore() {
    let mut cluster = Cluster::start(programs!()).await;
    let backup = cluster.dir().join("backup.tar");
    let backup = backup.to_str().unwrap();
    client(&cluster, &["backup", backup]).await;
    cluster.aggregator.signal(Signal::TERM);
    cluster.aggregator.ended().await;
    let restored = cluster.run_aggregator(&["restore", "--force", backup]).await;
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);
    let cluster = cluster.revive_aggregator().await;
    assert_eq!(values(&cluster, "preset").await, default_presets());

    cluster.configure("[notify.receiver.hook.webhook]\nurl = 'http://127.0.0.1:9/'\n");
    let config = cluster.dir().join("aggregator.toml");
    let checked = cluster.run_aggregator(&["check-config", "--config", config.to_str().unwrap()]).await;
    let warning =
        "`notify.receiver.hook.webhook.url`: blocked 127.0.0.1 (loopback): add it to `notify.egress.allow`";
    assert!(checked.code == Some(0) && checked.stderr.contains(warning), "{}", checked.stderr);
}
