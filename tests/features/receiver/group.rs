//! Compares the webhook bodies of a real aggregator and a real Alertmanager for the same alerts.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::post;
use quorate_tests::programs;
use quorate_tests::servers::Server;
use quorate_tests::sink::{Received, Sink, Turn, always};
use serde_json::{Value, json};

/// The bodies about the test's alerts, without times and identifiers.
fn bodies(received: &[Received]) -> Vec<Value> {
    let keep = |value: &Value, names: &[&str]| -> Value {
        names.iter().map(|name| ((*name).to_owned(), value[*name].clone())).collect()
    };
    let reduce = |body: Value| {
        let names = [
            "version",
            "receiver",
            "status",
            "truncatedAlerts",
            "groupLabels",
            "commonLabels",
            "commonAnnotations",
        ];
        let mut reduced = keep(&body, &names);
        let alerts = body["alerts"].as_array().unwrap().iter();
        reduced["alerts"] = alerts.map(|alert| keep(alert, &["status", "labels", "annotations"])).collect();
        reduced
    };
    received
        .iter()
        .map(Received::json)
        .filter(|body| body["groupLabels"]["alertname"] == "ShopDown")
        .map(reduce)
        .collect()
}

#[tokio::test]
#[ignore = "needs Alertmanager"]
async fn a_webhook_gets_the_same_groups_as_from_alertmanager() {
    let dir = tempfile::tempdir().unwrap();
    let ours = Sink::web(None, always(Turn::status(200))).await;
    let theirs = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "route: {{receiver: team, group_by: [alertname, cluster], group_wait: 0s, group_interval: 200ms}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        theirs.address
    );
    let alertmanager = Server::alertmanager(dir.path(), &config).await;
    let cluster = Cluster::configured(programs!(), &[], Some(&ours.receiver())).await;
    let token = cluster.http_token("prometheus", v1::Role::Operator).await.token;
    let (theirs_at, end) = (alertmanager.address.to_string(), Some("2020-01-01T00:01:00Z"));

    for (step, (instance, end)) in
        [("n1", None), ("n2", None), ("n1", end), ("n2", end)].into_iter().enumerate()
    {
        let labels =
            json!({ "alertname": "ShopDown", "cluster": "eu", "instance": instance, "severity": "critical" });
        let annotations =
            json!({ "summary": format!("{instance} is down"), "runbook_url": "https://wiki/shop" });
        let mut alert = json!({ "labels": labels, "annotations": annotations });
        if let Some(end) = end {
            alert["endsAt"] = end.into();
        }
        let body = json!([alert]).to_string();
        for address in [&cluster.ports.http, &theirs_at] {
            let answer = post(address, "/api/v2/alerts", &token, ("application/json", &body)).await;
            assert_eq!(answer.status, 200, "{answer:?}");
        }
        let found = ours.until(|received| bodies(received).len() > step).await;
        let expect = theirs.until(|received| bodies(received).len() > step).await;
        assert_eq!(bodies(&found), bodies(&expect));
    }
}
