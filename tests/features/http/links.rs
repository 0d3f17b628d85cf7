//! Links to the web dashboard from a real aggregator, before and after `http.url` is set.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{ask, get, post};
use quorate_tests::programs;
use quorate_tests::sink::{Sink, Turn, always};
use serde_json::{Value, json};

const JSON: &str = "application/json";

/// Posts a critical alert, and returns its notification.
async fn notification(cluster: &Cluster, sink: &Sink, token: &str, name: &str) -> Value {
    let alerts = json!([{"labels": {"alertname": name, "severity": "critical"}}]).to_string();
    let answer = post(&cluster.ports.http, "/api/v2/alerts", token, (JSON, &alerts)).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    let is_it = |body: &Value| body["commonLabels"]["alertname"] == name;
    let received = sink.until(|all| all.iter().any(|one| is_it(&one.json()))).await;
    received.iter().map(|one| one.json()).find(is_it).unwrap()
}

#[tokio::test]
async fn links_use_the_listener_and_then_a_reloaded_url() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let cluster = Cluster::configured(programs!(), &[], Some(&sink.receiver())).await;
    let (address, admin) = (&cluster.ports.http, cluster.http_token("deploy", v1::Role::Admin).await.token);
    let check = async |name: &str, base: &str| {
        let body = notification(&cluster, &sink, &admin, name).await;
        assert_eq!(body["externalURL"], base);
        let url = body["dashboardURL"].as_str().unwrap();
        let id = url.strip_prefix(&format!("{base}/#/alerts/")).expect(url);
        let alert = get(address, &format!("/api/v1/alerts/{id}"), &admin).await;
        assert!(alert.status == 200 && alert.body.contains(name), "{alert:?}");
        let link = cluster.run_client(&["web", url]).await.stdout;
        assert!(link.starts_with(&format!("{base}/#link=qrl_")), "{link}");
        assert!(link.ends_with(&format!("&next=%2Falerts%2F{id}\n")), "{link}");
    };
    check("Before", &format!("http://{address}")).await;

    let head = "GET /quorate/ HTTP/1.0\r\nHost: ops.example\r\nAccept: text/html";
    assert_eq!(ask(address, head, "").await.status, 421);
    cluster.configure(&format!("{}[http]\nurl = \"https://ops.example/quorate/\"\n", sink.receiver()));
    assert_eq!(post(address, "/-/reload", &admin, (JSON, "")).await.status, 200);
    check("After", "https://ops.example/quorate").await;
    assert_eq!(ask(address, head, "").await.status, 200);
    assert!(!cluster.aggregator.log().contains("needs a restart"), "{}", cluster.aggregator.log());
}
