//! Log rules page and resolve like any other, and evidence has the node's last error lines.

use quorate_common::atomic_file;
use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::diagnostic_service_client::DiagnosticServiceClient;
use quorate_proto::v1::{self, Liveness, MemberRole};
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{get, post};
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, eventually};
use serde_json::{Value, json};

/// Also valid PromQL. A line resolves the alert, so that the test does not depend on a range running out.
const LOKI_RULES: &str = r#"
groups:
  - name: chat
    rules:
      - alert: ChatErrors
        expr: |
          sum by (node) (count_over_time({job="chat"}[1h])) > 2
          unless sum by (node) (count_over_time({job="deploy"}[1h]))
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} lines on {{ $labels.node }}"}
"#;
const LINES: [&str; 3] =
    ["level=error msg=first-secret", "level=info msg=fine", "level=fatal msg=last-secret"];

struct Api {
    cluster: Cluster,
    token: String,
}

impl Api {
    async fn get(&self, path: &str) -> Value {
        get(&self.cluster.ports.http, path, &self.token).await.json()["data"].take()
    }

    async fn post(&self, path: &str, body: Value) -> (u16, String) {
        let answer =
            post(&self.cluster.ports.http, path, &self.token, ("application/json", &body.to_string())).await;
        (answer.status, answer.body)
    }

    /// Pushes lines of `n1` that are already older than the query offset of log rules.
    async fn push(&self, job: &str, lines: &[&str]) {
        let at = crate::logs::client::now_ns() - 4_000_000_000;
        let values: Vec<_> = (at..).zip(lines).map(|(ns, line)| json!([ns.to_string(), line])).collect();
        let streams = json!({"streams": [{"stream": {"job": job, "node": "n1"}, "values": values}]});
        assert_eq!(self.post("/loki/api/v1/push", streams).await, (204, String::new()));
    }

    /// Polls a route until `pick` finds something in its answer.
    async fn until(&self, path: &str, pick: impl Fn(&Value) -> Option<&Value>) -> Value {
        eventually(path, async || {
            let answer = self.get(path).await;
            pick(&answer).cloned().ok_or_else(|| answer.to_string())
        })
        .await
    }

    async fn error_lines(&self, alert: &str) -> Value {
        let path = format!("/api/v1/alerts/{alert}");
        self.until(&path, |alert| {
            Some(&alert["evidence"][0]["error_lines"]).filter(|lines| lines[0].is_object())
        })
        .await
    }
}

/// Waits for a notification of an alert, and returns the alert.
pub async fn notified(sink: &Sink, name: &str, status: &str) -> Value {
    let find = |received: &[Received]| {
        let mut alerts = received.iter().flat_map(|page| page.json()["alerts"].as_array().unwrap().clone());
        alerts.find(|alert| alert["labels"]["alertname"] == name && alert["status"] == status)
    };
    find(&sink.until(|received| find(received).is_some()).await).unwrap()
}

#[tokio::test]
async fn log_rule_pages_and_evidence_has_error_lines() {
    let (sink, dir) = (Sink::web(None, always(Turn::status(200))).await, tempfile::tempdir().unwrap());
    atomic_file::create(&dir.path().join("loki.yml"), LOKI_RULES.as_bytes(), 0o600).unwrap();
    let config = format!(
        "[rules]\nlog_files = [\"{}/*.yml\"]\ninterval = \"250ms\"\npresets = [\"cluster\"]\n\
         [notify.egress]\nallow = [\"127.0.0.0/8\"]\n[notify.receiver.team.webhook]\nurl = \"http://{}/\"\n\
         [[notify.route]]\nname = \"all\"\nreceivers = [\"team\"]\n",
        dir.path().display(),
        sink.address
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", MemberRole::Observer, "east").await;
    let agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    let api = Api { token: cluster.http_token("tool", v1::Role::Operator).await.token, cluster };
    let rule = api.get("/api/v1/alert-rules/ChatErrors").await;
    assert_eq!(
        (&rule["language"], &rule["unmatched_selectors"][0]),
        (&json!("logql"), &json!(r#"{job="chat"}"#))
    );

    api.push("chat", &LINES).await;
    let alert = notified(&sink, "ChatErrors", "firing").await;
    assert_eq!(alert["annotations"]["summary"], "3 lines on n1");
    assert!(alert["labels"]["zone"] == "east" && alert["labels"]["cluster"].is_string(), "{alert}");
    let id = alert["fingerprint"].as_str().unwrap();
    let lines = api.error_lines(id).await;
    assert_eq!(
        (&lines[0]["line"], &lines[1]["line"], &lines[2]),
        (&json!(LINES[0]), &json!(LINES[2]), &Value::Null)
    );
    assert_eq!((&lines[1]["level"], &lines[1]["labels"]["job"]), (&json!("fatal"), &json!("chat")));
    let explained = api.cluster.run_client(&["explain", id]).await.stdout;
    assert!(explained.contains(r#"{job="deploy"}"#) && explained.contains("was 3"), "{explained}");

    rules_from_the_api_record_and_warn(&api).await;
    a_plan_replays_the_lines(&api).await;

    let api = Api { cluster: api.cluster.restart_aggregator().await, token: api.token };
    assert_eq!(api.error_lines(id).await, lines);
    api.push("deploy", &["rolled back"]).await;
    // The node is up before its spooled lines have arrived, so a new run does not trust a missing result at once.
    api.cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    api.until(&format!("/api/v1/alerts/{id}"), |alert| Some(&alert["stale"]).filter(|stale| **stale == true))
        .await;
    assert_eq!(notified(&sink, "ChatErrors", "resolved").await["fingerprint"], id);

    agent.kill();
    a_dead_node_keeps_its_error_lines(&api, &sink, &lines).await;
    assert!(sink.received().iter().all(|page| !page.json().to_string().contains("-secret")));
}

async fn rules_from_the_api_record_and_warn(api: &Api) {
    let create = async |rule: Value| api.post("/api/v1/alert-rules", rule).await;
    let expr = r#"sum(count_over_time({job="chat"} |= "secret" [1h]))"#;
    let (status, body) = create(json!({"record": "chat:secrets", "expr": expr})).await;
    assert!(status == 200 && body.contains(r#""language":"logql""#), "{status} {body}");
    assert_eq!(
        api.until("/api/v1/query?query=chat:secrets", |data| data["result"][0]["value"].get(1)).await,
        "2"
    );
    let listed = api.get("/api/v1/rules?type=record").await["groups"][0]["rules"][0].take();
    assert_eq!([&listed["language"], &listed["query"], &listed["health"]], ["logql", expr, "ok"]);

    let (status, body) = create(json!({"name": "Lines", "expr": r#"{job="chat"} |= "secret""#})).await;
    assert!(status == 400 && body.contains("count_over_time"), "{status} {body}");
    let (_, body) = create(json!({"name": "Doubtful", "expr": r#"rate({job="chat"}[1m]) > 1"#})).await;
    assert!(body.contains("looks like LogQL"), "{body}");
}

async fn a_plan_replays_the_lines(api: &Api) {
    let plan = json!({"files": {"loki.yml": LOKI_RULES.replace("> 2", "> 5")}});
    let plan: Value = serde_json::from_str(&api.post("/api/v1/rules/plan", plan).await.1).unwrap();
    assert_eq!([&plan["data"]["before"]["alerts"], &plan["data"]["after"]["alerts"]], [1, 0], "{plan}");
}

async fn a_dead_node_keeps_its_error_lines(api: &Api, sink: &Sink, lines: &Value) {
    let down = notified(sink, "NodeDown", "firing").await;
    let down = down["fingerprint"].as_str().unwrap();
    assert_eq!(api.error_lines(down).await, *lines);
    assert_eq!(api.get("/api/v1/nodes/n1/snapshot").await["error_lines"], *lines);
    let channel = api.cluster.channel.clone();
    let stored = AlertServiceClient::new(channel.clone())
        .get_alert(v1::GetAlertRequest { alert_id: down.into() })
        .await;
    let taken = DiagnosticServiceClient::new(channel)
        .get_snapshot(v1::GetSnapshotRequest { node: "n1".into() })
        .await;
    for snapshot in
        [stored.unwrap().into_inner().evidence.remove(0), taken.unwrap().into_inner().snapshot.unwrap()]
    {
        assert_eq!((&*snapshot.snapshot_type, &*snapshot.error_lines[1].line), ("last_known", LINES[2]));
    }
}

#[tokio::test]
async fn a_line_that_arrives_after_its_range_pages_as_late() {
    let (sink, dir) = (Sink::web(None, always(Turn::status(200))).await, tempfile::tempdir().unwrap());
    let rules = "groups: [{name: g, rules: [{alert: Fatal, for: 2s, \
                 expr: 'sum(count_over_time({job=\"app\"} [8s])) > 0'}]}]";
    atomic_file::create(&dir.path().join("loki.yml"), rules.as_bytes(), 0o600).unwrap();
    let config = format!(
        "[rules]\nlog_files = [\"{}/*.yml\"]\ninterval = \"250ms\"\npresets = [\"cluster\"]\n\
         [notify.egress]\nallow = [\"127.0.0.0/8\"]\n[notify.receiver.team.webhook]\nurl = \"http://{}/\"\n\
         [[notify.route]]\nname = \"all\"\nreceivers = [\"team\"]\ngroup_wait = \"0s\"\n",
        dir.path().display(),
        sink.address
    );
    // The restart stores the time from which the outage counts.
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await.restart_aggregator().await;
    let token = cluster.http_token("tool", v1::Role::Operator).await.token;
    let written = crate::logs::client::now_ns().to_string();
    cluster.aggregator.kill();
    // The outage outlasts the range and the query offset.
    tokio::time::sleep(std::time::Duration::from_secs(12)).await;
    let api = Api { cluster: cluster.revive_aggregator().await, token };
    let streams = json!({"streams": [{"stream": {"job": "app"}, "values": [[written, "FATAL"]]}]});
    assert_eq!(api.post("/loki/api/v1/push", streams).await.0, 204);
    let alert = notified(&sink, "Fatal", "firing").await;
    assert!(alert["annotations"]["detected_late"].is_string(), "{alert}");
    notified(&sink, "Fatal", "resolved").await;
}
