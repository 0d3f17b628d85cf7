//! An alert's lifecycle as a user sees it: rule file, client, REST and state files.

use quorate_proto::v1::{self};
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{ask, get, post};
use quorate_tests::programs;
use quorate_tests::wait::until_some;
use serde_json::Value;

const RULES: &str = r#"
groups:
  - name: own
    rules:
      - alert: IsHere
        expr: quorate_node_up{node="n1"} == 1
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.node }} is here"}
"#;

async fn client(cluster: &Cluster, args: &[&str]) -> Value {
    let ended = cluster.run_client(&[args, &["-o", "json"]].concat()).await;
    assert_eq!(ended.code, Some(0), "{args:?}: {}", ended.stderr);
    serde_json::from_str(&ended.stdout).unwrap()
}

#[tokio::test]
async fn rule_file_alert_is_acknowledged_and_resolved() {
    let dir = tempfile::tempdir().unwrap();
    let rules = dir.path().join("own.yml");
    std::fs::write(&rules, RULES).unwrap();
    let config = format!("[rules]\nfiles = [{:?}]\n", rules.to_str().unwrap());
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", v1::MemberRole::Voter, "").await;
    let _agent = cluster.start_agent("n1");
    let fires = async || {
        let list = client(&cluster, &["alerts", "--name", "IsHere", "--state", "firing"]).await;
        list["alerts"].get(0).cloned()
    };
    let alert = until_some("an alert", fires).await;
    assert_eq!(
        (&alert["severity"], &alert["annotations"]["summary"]),
        (&"warning".into(), &"n1 is here".into())
    );
    let id = alert["id"].as_str().unwrap();
    let acked = client(&cluster, &["ack", id, "--message", "welcome", "--for", "2h"]).await;
    assert_eq!((&acked["state"], &acked["ack"]["ack_message"]), (&"acknowledged".into(), &"welcome".into()));

    let (address, token) = (&cluster.ports.http, cluster.http_token("tool", v1::Role::Operator).await.token);
    let path = format!("/api/v1/alerts/{id}");
    let detail = get(address, &path, &token).await.json();
    assert_eq!(detail["data"]["ack"]["auto_ack"], false, "{detail}");
    let groups = get(address, "/api/v1/rules?rule_name[]=IsHere", &token).await.json();
    assert_eq!(groups["data"]["groups"][0]["rules"][0]["state"], "firing", "{groups}");
    for (query, least) in [
        ("ALERTS{alertname='IsHere',alertstate='firing'}", 1.0),
        ("ALERTS_FOR_STATE{alertname='IsHere'}", 1.7e9),
    ] {
        let form = format!("query={query}");
        let value = async || {
            let answer =
                post(address, "/api/v1/query", &token, ("application/x-www-form-urlencoded", &form)).await;
            answer.json()["data"]["result"][0]["value"][1].as_str()?.parse::<f64>().ok()
        };
        assert!(until_some(query, value).await >= least, "{query}");
    }
    let rule = r#"{"name": "IsHere", "expr": "up"}"#;
    let refused = post(address, "/api/v1/alert-rules", &token, ("application/json", rule)).await;
    assert!(refused.status == 409 && refused.body.contains("own.yml"), "{refused:?}");

    let body = r#"{"status": "resolved", "message": "seen"}"#;
    let head = format!(
        "PATCH {path} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\nContent-Length: {}",
        body.len()
    );
    let resolved = ask(address, &head, body).await.json();
    assert_eq!(resolved["data"]["ending"], "by_hand", "{resolved}");
    let shown = client(&cluster, &["alerts", "show", id]).await;
    let history = shown["history"].as_array().unwrap();
    let changes: Vec<&str> = history.iter().map(|one| one["change"].as_str().unwrap()).collect();
    assert_eq!(changes, ["fired", "acknowledged", "resolved"]);

    let file = cluster.dir().join("aggregator/alerts.json");
    let describe = async || {
        let all: Value = serde_json::from_slice(&std::fs::read(&file).ok()?).unwrap();
        let is_its = |alert: &&Value| alert["id"] == id && alert["status"] == "resolved";
        all["alerts"].as_array().unwrap().iter().find(is_its).map(|_| ())
    };
    until_some("the file for tools", describe).await;
}
