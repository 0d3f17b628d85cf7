//! The HTTP routes behind the browser's planned work, and windows on chosen days.

use quorate_proto::v1::{Liveness, MemberRole, Role};
use quorate_tests::cluster::Cluster;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use quorate_tests::{http, programs};
use serde_json::{Value, json};

const CONFIG: &str = "
[[stops.declare]]
service = '*'

[[notify.window]]
name = 'always'
match = ['node=absent']
from = '00:00'
to = '00:00'
zone = 'UTC'
";

async fn call(cluster: &Cluster, token: &str, line: &str, body: Value) -> Value {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let response = http::request(&cluster.ports.http, token, line, &body).await;
    assert_eq!(response.status, 200, "{line}: {response:?}");
    response.json()["data"].take()
}

async fn until_refused(cluster: &Cluster, token: &str, expected: [bool; 3]) {
    eventually("the forecast", async || {
        // It is unavailable until the health evaluation has settled.
        let answer = http::get(&cluster.ports.http, "/api/v1/stop-forecast", token).await;
        let all = require(answer, |answer| answer.status != 503)?.json()["data"].take();
        let is_refused = |name: &str| {
            all.as_array().unwrap().iter().find(|it| it["node"] == name).unwrap()["refused"] == true
        };
        if ["n1", "n2", "n3"].map(is_refused) == expected { Ok(()) } else { Err(all.to_string()) }
    })
    .await
}

#[tokio::test]
async fn a_reservation_refuses_the_next_voter_and_shows_in_the_forecast() {
    let cluster = Cluster::configured(programs!(), &[], Some(CONFIG)).await;
    let names = ["n1", "n2", "n3"];
    let mut agents = Vec::new();
    for name in names {
        cluster.enrol(name, MemberRole::Voter, "").await;
        agents.push(cluster.start_agent_with(name, &[]));
    }
    cluster.until_all("up", &names, Liveness::Up, WAIT_MAX).await;
    let token = cluster.http_token("browser", Role::Operator).await.token;
    until_refused(&cluster, &token, [false; 3]).await;

    let body = json!({"holder": "tab", "reason": "new disk", "lasts": "1h", "strict": true});
    let first = call(&cluster, &token, "PUT /api/v1/nodes/n1/reservation", body.clone()).await;
    assert!(first["held"] == true && first["safety"]["safe"] == true, "{first}");
    let second = call(&cluster, &token, "PUT /api/v1/nodes/n2/reservation", body).await;
    assert!(second["held"] == false && second["safety"]["safe"] == false, "{second}");
    until_refused(&cluster, &token, [false, true, true]).await;

    let listed = cluster.cli("maintenance").await;
    assert!(listed.lines().any(|line| line.starts_with("n1") && line.contains("new disk")), "{listed}");
    call(&cluster, &token, "DELETE /api/v1/nodes/n1/maintenance", Value::Null).await;
    until_refused(&cluster, &token, [false; 3]).await;
}

#[tokio::test]
async fn edits_a_node_and_lists_every_kind_of_window() {
    let cluster = Cluster::configured(programs!(), &[], Some(CONFIG)).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let token = cluster.http_token("browser", Role::Admin).await.token;

    let change = json!({"cluster": "db", "role": "observer", "labels": {"rack": "7"}});
    let changes = call(&cluster, &token, "PATCH /api/v1/nodes/n1", change).await;
    assert_eq!(changes.as_array().unwrap().len(), 3, "{changes}");

    let configured = call(&cluster, &token, "GET /api/v1/notify-windows", Value::Null).await;
    assert!(configured[0]["name"] == "always" && configured[0]["running"] == true, "{configured}");

    cluster.cli("maintenance add --node n1 --for 15m --weekdays thu,mon --time-zone UTC").await;
    let cluster = cluster.restart_aggregator().await;
    let stored = call(&cluster, &token, "GET /api/v1/maintenance-windows", Value::Null).await;
    assert_eq!(stored[0]["weekdays"], json!(["thu", "mon"]));

    let id = stored[0]["id"].as_str().unwrap();
    let edited = cluster.cli(&format!("maintenance edit {id} --month-day 31 --time-zone UTC")).await;
    assert!(edited.contains("monthly on day 31, UTC"), "{edited}");
}

#[tokio::test]
async fn a_built_in_rule_keeps_its_default_threshold_beside_an_override() {
    let cluster = Cluster::start(programs!()).await;
    let token = cluster.http_token("browser", Role::Operator).await.token;

    let body = json!({"thresholds": [{"match": {}, "value": 97}]});
    let rule = call(&cluster, &token, "PATCH /api/v1/alert-rules/DiskUsageHigh", body).await;
    assert_eq!(rule["default_threshold"], json!({"value": 90.0, "operator": ">", "unit": "percent"}));
    assert_eq!((&rule["preset"], &rule["thresholds"][0]["value"]), (&json!("host"), &json!(97.0)));

    let fixed = call(&cluster, &token, "GET /api/v1/alert-rules/NodeDown", Value::Null).await;
    assert!(fixed["default_threshold"].is_null() && fixed["annotations"]["summary"].is_string(), "{fixed}");
}
