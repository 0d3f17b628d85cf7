//! `quorate explain` shows why one dead node paged and another did not, and `quorate plan` with the shipped rules
//! reproduces what happened.

use quorate_proto::v1::{self, Liveness};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, until_some};
use serde_json::Value;
use std::collections::BTreeSet;

async fn client(cluster: &Cluster, args: &[&str]) -> Value {
    let ended = cluster.run_client(&[args, &["-o", "json"]].concat()).await;
    assert_eq!(ended.code, Some(0), "{args:?}: {}", ended.stderr);
    serde_json::from_str(&ended.stdout).unwrap()
}

/// Polls for this outcome, because a page's result is recorded after delivery.
async fn explained(cluster: &Cluster, node: &str, outcome: &str) -> Value {
    let ask = async || {
        let reported = client(cluster, &["explain", "NodeDown", "--node", node]).await;
        (reported["outcome"] == *outcome).then_some(reported)
    };
    until_some(&format!("{node} is {outcome}"), ask).await
}

/// Keys of the pages with this status for a node.
fn keys(received: &[Received], status: &str, node: &str) -> BTreeSet<String> {
    let reports = |one: &&Received| {
        one.json()["alerts"].as_array().unwrap().iter().any(|alert| {
            let labels = &alert["labels"];
            labels["alertname"] == "NodeDown" && labels["node"] == *node && alert["status"] == *status
        })
    };
    received
        .iter()
        .filter(|it| !it.is_follow_up())
        .filter(reports)
        .map(|page| page.header("idempotency-key").unwrap().to_owned())
        .collect()
}

#[tokio::test]
async fn explain_and_plan_reproduce_node_failure() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "[notify.egress]\nallow = [\"127.0.0.0/8\"]\n[notify.receiver.team.webhook]\nurl = \"http://{}/\"\n",
        sink.address
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let names = ["n1", "n2"];
    let mut agents = Vec::new();
    for name in names {
        cluster.enrol(name, v1::MemberRole::Observer, "").await;
        agents.push(cluster.start_agent(name));
    }
    cluster.until_all("up", &names, Liveness::Up, WAIT_MAX).await;
    explained(&cluster, "n1", "quiet").await;

    agents[0].kill();
    sink.until(|received| !keys(received, "firing", "n1").is_empty()).await;
    let body = explained(&cluster, "n1", "told").await;
    assert!(body["summary"].as_str().unwrap().contains("team was notified"), "{body:#}");
    assert!(body["reasons"].as_array().unwrap().iter().all(|reason| reason["mark"] != "stop"), "{body:#}");

    client(&cluster, &["silence", "add", "node=n2", "--for", "1h", "--comment", "new disk"]).await;
    agents[1].kill();
    let muted = explained(&cluster, "n2", "muted").await;
    assert!(muted["summary"].as_str().unwrap().contains("new disk"), "{muted:#}");

    let _agent = cluster.start_agent("n1");
    let received = sink.until(|received| !keys(received, "resolved", "n1").is_empty()).await;
    let really = [keys(&received, "firing", "n1").len(), keys(&received, "resolved", "n1").len()];
    let rules = cluster.dir().join("shipped.toml");
    std::fs::write(&rules, quorate_tests::built_in::as_rule_file().to_string()).unwrap();
    let planned = async || {
        let plan = client(&cluster, &["plan", rules.to_str().unwrap(), "--since", "1h"]).await;
        let of_rule = |rule: &&Value| rule["name"] == "NodeDown";
        let after = plan["rules"].as_array().unwrap().iter().find(of_rule)?["after"].clone();
        // The resolution may not be recorded yet.
        (after["endings"] == 1).then_some((plan, after))
    };
    let (plan, after) = until_some("the plan has the end", planned).await;
    assert_eq!((&after["alerts"], &after["pages"]), (&2.into(), &really[0].into()), "{plan:#}");
    assert_eq!((really, &plan["same"]), ([1, 1], &true.into()), "{plan:#}");
    assert!(keys(&received, "firing", "n2").is_empty(), "{received:#?}");
}

#[tokio::test]
async fn plan_replays_without_nodes() {
    let cluster = Cluster::start(programs!()).await;
    let rules = cluster.dir().join("always.yml");
    let text = "groups:\n- name: always\n  rules:\n  - {alert: Always, expr: vector(1), for: 5m}\n";
    std::fs::write(&rules, text).unwrap();
    let plan = client(&cluster, &["plan", rules.to_str().unwrap(), "--since", "10m"]).await;
    let rule = plan["rules"].as_array().unwrap().iter().find(|rule| rule["name"] == "Always");
    assert_eq!(rule.map(|rule| &rule["after"]["alerts"]), Some(&1.into()), "{plan:#}");
}
