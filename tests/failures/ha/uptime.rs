//! Uptime and service alerts across a handover.

use quorate_tests::cluster::Cluster;
use quorate_tests::deployment::Deployment;
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use rustix::process::Signal;
use serde_json::Value;

/// Waits until the details of the service `job` satisfy `holds`.
async fn until(cluster: &Cluster, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    eventually(what, async || {
        require(serde_json::from_str(&cluster.cli("services show job -o json").await).unwrap(), &holds)
    })
    .await
}

/// Waits until the service `late` has an alert, or none.
async fn until_alerting(cluster: &Cluster, is_wanted: bool) {
    let holds = |alerts: &String| alerts.contains("late is down") == is_wanted;
    eventually("the alert to change", async || require(cluster.cli("alerts -o json").await, holds)).await;
}

fn seconds(service: &Value, key: &str) -> f64 {
    service["uptime"]["24h"][key].as_f64().unwrap_or(0.0)
}

#[tokio::test]
#[ignore = "needs PostgreSQL and VictoriaMetrics"]
async fn the_next_leader_has_the_same_outage_or_says_that_history_is_missing() {
    let mut pair = Deployment::start(programs!(), "batch_send_deadline = '200ms'").await;
    for service in ["job", "late"] {
        pair.cluster.cli(&format!("services add {service} push: --interval 1h")).await;
        pair.cluster.cli(&format!("services heartbeat {service} --failed")).await;
    }
    until(&pair.cluster, "an outage", |it| seconds(it, "down_seconds") > 2.0).await;
    pair.cluster.cli("services heartbeat job").await;
    let has_recovered = |it: &Value| seconds(it, "observed_seconds") > seconds(it, "down_seconds") + 1.0;
    let before = until(&pair.cluster, "the recovery", has_recovered).await;
    eventually("the recovery in the remote store", async || {
        let stored = pair.victoria.export("quorate_service_up").await;
        require(stored, |all| all.values().any(|samples| samples.values().next_back() == Some(&1.0)))
    })
    .await;

    until_alerting(&pair.cluster, true).await;
    pair.victoria.stop(Signal::INT).await;
    pair.cluster.aggregator.signal(Signal::TERM);
    pair.follow_standby().await;
    let is_missing = |it: &Value| it["warnings"][0].as_str().is_some_and(|it| it.contains("lacks history"));
    until(&pair.cluster, "the warning", is_missing).await;

    pair.cluster.cli("services heartbeat late").await;
    until_alerting(&pair.cluster, false).await;

    pair.victoria.resume().await;
    let after = until(&pair.cluster, "the merged history", |it| it["warnings"].is_null()).await;
    let [down_before, down_after] = [&before, &after].map(|it| seconds(it, "down_seconds"));
    assert!((down_before - down_after).abs() < 0.01, "{before}\n{after}");
    assert_eq!(before["uptime"]["24h"]["since"], after["uptime"]["24h"]["since"]);
}
