//! Uptime and outages across an edit, a restart and a failover, and the alerts of a service that is edited or flaps.

use super::service_state::{TIMES, cli, server, until_pages, until_status};
use quorate_proto::v1::{Liveness, MemberRole, ServiceStatus};
use quorate_tests::cluster::Cluster;
use quorate_tests::deployment::Deployment;
use quorate_tests::programs;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::sink::{Sink, Turn, always, notified_alerts};
use quorate_tests::wait::{WAIT_MAX, eventually};
use serde_json::Value;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

const SLOW_IS_UP: &str = "--set degraded_after=20s --set down_after=20s";

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("{value} is not a number"))
}

fn seconds(time: Option<prost_types::Timestamp>) -> f64 {
    quorate_proto::convert::wall_time(&time.unwrap()).as_secs_f64()
}

/// Fails `shop` for some seconds, and returns how long the aggregator showed it as down.
async fn outage(cluster: &Cluster, status: &AtomicU16) -> f64 {
    until_status(cluster, "shop", ServiceStatus::Up, "").await;
    tokio::time::sleep(Duration::from_secs(8)).await;
    status.store(503, Ordering::Relaxed);
    let from = until_status(cluster, "shop", ServiceStatus::Down, "").await.since;
    tokio::time::sleep(Duration::from_secs(2)).await;
    status.store(200, Ordering::Relaxed);
    seconds(until_status(cluster, "shop", ServiceStatus::Up, "").await.since) - seconds(from)
}

/// Waits until the service and its list of outages both have these outages, and returns the service's day.
async fn until_outages(cluster: &Cluster, api: &PrometheusApi, expect: &[f64]) -> Value {
    let is_near = |found: &Value, expect: f64| found.as_f64().is_some_and(|it| (it - expect).abs() < 1.0);
    let service = eventually(&format!("outages of {expect:?} s"), async || {
        let (service, list) = (api.get("services/shop").await, api.get("services/shop/outages").await);
        let outages = list["outages"].as_array().cloned().unwrap_or_default();
        let totals = [&service["uptime"]["24h"], &service["uptime"]["30d"], &list["uptime"]];
        let is_it = outages.len() == expect.len()
            && outages.iter().zip(expect).all(|(it, seconds)| is_near(&it["down_seconds"], *seconds))
            && totals.iter().all(|it| is_near(&it["down_seconds"], expect.iter().sum()));
        is_it.then(|| service.clone()).ok_or_else(|| format!("{service} {list}"))
    })
    .await;
    let day = &service["uptime"]["24h"];
    let share = 1.0 - number(&day["down_seconds"]) / number(&day["observed_seconds"]);
    assert!(
        (number(&service["uptime_24h"]) - 100.0 * share).abs() < 1e-6 && day["partial"] == true,
        "{service}"
    );
    let over_grpc = until_status(cluster, "shop", ServiceStatus::Up, "").await.uptime_24h.unwrap();
    assert!((100.0 * share..100.0).contains(&(over_grpc + 1e-6)), "{over_grpc} {service}");
    day.clone()
}

#[tokio::test]
async fn uptime_survives_an_edit_and_a_restart() {
    let ((web, status), cluster) = (server(200).await, Cluster::start(programs!()).await);
    cli(&cluster, &format!("services add shop http://{}/a --interval 1s {SLOW_IS_UP}", web.address)).await;
    let first = outage(&cluster, &status).await;
    let api = PrometheusApi::of(&cluster).await;
    let before = until_outages(&cluster, &api, &[first]).await;
    let edit = format!(
        "services add shop http://{}/b --interval 2s --label team=web {SLOW_IS_UP} --replace",
        web.address
    );
    cli(&cluster, &edit).await;
    let cluster = cluster.restart_aggregator().await;
    let second = outage(&cluster, &status).await;
    let api = PrometheusApi { address: cluster.ports.http.clone(), ..api };
    let after = until_outages(&cluster, &api, &[first, second]).await;
    assert_eq!(after["since"], before["since"]);
    assert!(number(&after["observed_seconds"]) >= first + second + 15.0, "{after}");

    // Rollups and Grafana read the same time from these series.
    let stored = api.query("sum_over_time(quorate_service_down_seconds[1h])").await[0].1;
    assert!((stored - first - second).abs() < 1.0, "{stored}");
    let csv = cli(&cluster, "services outages shop --last 1h -o csv").await;
    assert!(csv.lines().count() == 3 && csv.lines().next().unwrap().contains("down_seconds"), "{csv}");
    let none = cli(&cluster, "services outages shop --from -2d --to -1d -o csv").await;
    assert_eq!(none.lines().collect::<Vec<_>>(), csv.lines().take(1).collect::<Vec<_>>());
    let csv = cli(&cluster, "services show shop -o csv").await;
    assert!(csv.contains(",results,history,timestamp,uptime.24h.percent,"), "{csv}");
    let shown = cli(&cluster, "services show shop --last 30d").await;
    assert!(shown.contains("2 outages of shop") && shown.contains("% since "), "{shown}");
    assert!(cli(&cluster, "services").await.contains("%*"));
    cli(&cluster, "services remove shop").await;
    assert_eq!(api.get("services/shop/outages").await["outages"].as_array().unwrap().len(), 2);
    assert_eq!(api.get("services/other/outages").await, Value::Null);
}

#[tokio::test]
#[ignore = "needs PostgreSQL and VictoriaMetrics"]
async fn uptime_is_the_same_after_a_failover() {
    let ((web, status), mut deployment) =
        (server(200).await, Deployment::start(programs!(), "flush_delay = '1s'").await);
    let cluster = &deployment.cluster;
    cli(cluster, &format!("services add shop http://{}/ --interval 1s {SLOW_IS_UP}", web.address)).await;
    let (down, api) = (outage(cluster, &status).await, PrometheusApi::of(cluster).await);
    let before = until_outages(cluster, &api, &[down]).await;
    eventually("the export of the recovery", async || {
        let exported = deployment.victoria.export("quorate_service_up").await;
        let values: Vec<f64> = exported.values().flat_map(|samples| samples.values().copied()).collect();
        (values.contains(&0.0) && values.last() == Some(&1.0))
            .then_some(())
            .ok_or_else(|| format!("{values:?}"))
    })
    .await;
    deployment.cluster.aggregator.kill();
    deployment.follow_standby().await;
    let api = PrometheusApi { address: deployment.cluster.ports.http.clone(), ..api };
    assert_eq!(until_outages(&deployment.cluster, &api, &[down]).await["since"], before["since"]);
}

#[tokio::test]
async fn an_edit_of_the_node_replaces_the_alert_and_the_node_is_not_healthy_beside_it() {
    let (sink, (web, _)) = (Sink::web(None, always(Turn::status(200))).await, server(503).await);
    let cluster = Cluster::configured(programs!(), &[], Some(&sink.receiver())).await;
    let mut agents = Vec::new();
    for name in ["n1", "n2"] {
        cluster.enrol(name, MemberRole::Observer, "").await;
        agents.push(cluster.start_agent(name));
    }
    cluster.until_all("up", &["n1", "n2"], Liveness::Up, WAIT_MAX).await;
    let add = format!("services add shop http://{}/ --interval 1s --for 0s --replace", web.address);
    cli(&cluster, &format!("{add} --label node=n1")).await;
    let old = until_pages(&sink, "firing", 1).await.remove(0).remove(0);
    assert_eq!(old["labels"]["node"], "n1");
    for command in ["status", "node n1"] {
        let shown = cli(&cluster, command).await;
        assert!(shown.lines().next().unwrap().contains("alerting"), "{shown}");
    }
    let nodes = cli(&cluster, "nodes").await;
    assert!(nodes.lines().any(|line| line.starts_with("n1") && line.contains("alerting")), "{nodes}");
    assert!(!cli(&cluster, "status -o json").await.contains("alerting"));
    let doctor = cluster.run_client(&["doctor", "-o", "json"]).await.stdout;
    assert!(doctor.contains("up, healthy") && !doctor.contains("alert"), "{doctor}");
    let doctor = cluster.run_client(&["doctor"]).await.stdout;
    assert!(doctor.contains("up, healthy; an alert is firing"), "{doctor}");

    cli(&cluster, &format!("{add} --label node=n2")).await;
    let new = until_pages(&sink, "firing", 2).await.remove(1).remove(0);
    assert!(new["labels"]["node"] == "n2" && new["fingerprint"] != old["fingerprint"], "{new}");
    let resolved = until_pages(&sink, "resolved", 1).await.remove(0).remove(0);
    assert_eq!(resolved["fingerprint"], old["fingerprint"]);
    assert_eq!(
        resolved["annotations"]["summary"],
        "The check of shop was replaced; no recovery was observed"
    );
}

#[tokio::test]
#[ignore = "needs minutes"]
async fn long_a_service_that_fails_every_second_run_is_degraded() {
    let (sink, runs) = (Sink::web(None, always(Turn::status(200))).await, AtomicU16::new(0));
    let answer = move || Turn::status(if runs.fetch_add(1, Ordering::Relaxed) % 2 == 0 { 503 } else { 200 });
    let web = Sink::web(None, Box::new(answer)).await;
    let times = TIMES.replace("'1s'", "'3s'");
    let config = format!(
        "{}[[check]]\nname = 'shop'\nurl = 'http://{}/'\n{times}for = '30s'",
        sink.receiver(),
        web.address
    );
    let _cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    let is_degraded = |alert: &Value| {
        let summary = alert["annotations"]["summary"].as_str().unwrap_or_default();
        summary.starts_with("shop is degraded: it has failed intermittently") && summary.contains("503")
    };
    sink.until(|received| notified_alerts(received).iter().any(is_degraded)).await;
}
