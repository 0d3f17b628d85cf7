//! Recovering `alerts.db` from its copy may repeat a page, but loses none.

use quorate_proto::v1::Role;
use quorate_tests::cluster::Cluster;
use quorate_tests::sink::{Sink, Turn, always, notified_alerts};
use quorate_tests::wait::until;
use quorate_tests::{http, programs};
use serde_json::{Value, json};

fn config(sink: &Sink) -> String {
    let route = "name = 'all'\nreceivers = ['team']\ngroup_by = ['alertname']\ngroup_wait = '0s'";
    format!("{}[[notify.route]]\n{route}\n", sink.receiver())
}

async fn raise(cluster: &Cluster, token: &str, name: &str) {
    let body = json!([{"labels": {"alertname": name, "severity": "critical"}}]).to_string();
    let answer = http::post(&cluster.ports.http, "/api/v2/alerts", token, ("application/json", &body)).await;
    assert_eq!(answer.status, 200, "{answer:?}");
}

async fn id_of(cluster: &Cluster, name: &str) -> String {
    let listed = cluster.run_client(&["alerts", "--name", name, "-o", "json"]).await.stdout;
    serde_json::from_str::<Value>(&listed).unwrap()["alerts"][0]["id"].as_str().unwrap().to_owned()
}

async fn paged(sink: &Sink, name: &str, status: &str) {
    let is_it = |alert: &Value| alert["labels"]["alertname"] == name && alert["status"] == status;
    until(&format!("{name} to be {status}"), async || notified_alerts(&sink.received()).iter().any(is_it))
        .await;
}

#[tokio::test]
async fn open_alerts_and_queued_pages_outlive_the_database() {
    let working = Sink::web(None, always(Turn::status(200))).await;
    let cluster = Cluster::configured(programs!(), &[], Some(&config(&working))).await;
    let token = cluster.http_token("sender", Role::Admin).await.token;
    for name in ["Told", "Acked"] {
        raise(&cluster, &token, name).await;
        paged(&working, name, "firing").await;
    }

    let failing = Sink::web(None, always(Turn::status(503))).await;
    cluster.configure(&config(&failing));
    let mut cluster = cluster.restart_aggregator().await;
    let state = cluster.dir().join("aggregator");
    let copy = state.join("copies/alerts.db");
    // What follows must cause a copy by itself.
    std::fs::remove_file(&copy).ok();
    until("the first copy", async || copy.is_file()).await;
    raise(&cluster, &token, "Queued").await;
    paged(&failing, "Queued", "firing").await;
    cluster.cli(&format!("resolve {}", id_of(&cluster, "Queued").await)).await;
    cluster.cli(&format!("ack {} --message the-last-change", id_of(&cluster, "Acked").await)).await;
    until("another copy", async || {
        String::from_utf8_lossy(&std::fs::read(&copy).unwrap()).contains("the-last-change")
    })
    .await;
    cluster.aggregator.kill();
    cluster.aggregator.ended().await;
    std::fs::write(state.join("alerts.db"), "").unwrap();

    let sink = Sink::web(None, always(Turn::status(200))).await;
    cluster.configure(&config(&sink));
    let cluster = cluster.revive_aggregator().await;
    for name in ["Queued", "Told", "Acked"] {
        paged(&sink, name, "firing").await;
    }
    // The page can precede the engine's first tick, which ends the acknowledgement.
    until("the acknowledgement's end", async || {
        cluster.run_client(&["alerts", "--state", "firing", "-o", "json"]).await.stdout.contains("Acked")
    })
    .await;
    cluster.cli(&format!("resolve {}", id_of(&cluster, "Told").await)).await;
    for name in ["Queued", "Told"] {
        paged(&sink, name, "resolved").await;
    }
}
