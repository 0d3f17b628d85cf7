//! Alertmanager API compatibility: `amtool` works, and alerts from a real Prometheus page once.

use crate::http::remote_write::relay;
use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::get;
use quorate_tests::programs;
use quorate_tests::servers::Server;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::until;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::process::Command;
use tokio::sync::watch;

/// Pages to this address.
fn paged_to(sink: &Sink) -> String {
    format!(
        "[notify.egress]\nallow = [\"127.0.0.0/8\"]\n[notify.receiver.team.webhook]\nurl = \"http://{}/\"\n",
        sink.address
    )
}

/// Runs amtool with the token in the URL and returns its output.
async fn amtool(url: &str, args: &[&str]) -> String {
    let flag = format!("--alertmanager.url={url}");
    let output =
        Command::new("amtool").arg(flag).args(args).output().await.expect("package prometheus-alertmanager");
    let written = [&output.stdout[..], &output.stderr[..]].concat();
    let text = String::from_utf8_lossy(&written).trim().to_owned();
    assert!(output.status.success(), "{args:?}: {text}");
    text
}

/// The names of alerts that amtool finds.
async fn found(url: &str, args: &[&str]) -> Vec<String> {
    let text = amtool(url, &[&["alert", "query", "-o", "json"], args].concat()).await;
    let all: Vec<Value> = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
    all.iter().map(|alert| alert["labels"]["alertname"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
#[ignore = "needs Alertmanager"]
async fn amtool_is_compatible() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let cluster = Cluster::configured(programs!(), &[], Some(&paged_to(&sink))).await;
    let token = cluster.http_token("amtool", v1::Role::Operator).await.token;
    let url = &format!("http://any:{token}@{}/alertmanager", cluster.ports.http);
    amtool(url, &["alert", "add", "Hot", "node=db-1", "severity=page", "--annotation=summary=too hot"]).await;
    amtool(url, &["alert", "add", "Cold", "node=db-2"]).await;
    assert_eq!(found(url, &["Hot"]).await, ["Hot"]);
    assert_eq!(found(url, &["node=~db-.*", "severity!=page"]).await, ["Cold"]);

    let id =
        amtool(url, &["silence", "add", "Hot", "--author=ada", "--comment=new fan", "--duration=1h"]).await;
    let both = "alertname=~Hot|Cold";
    assert_eq!(found(url, &[both]).await, ["Cold"]);
    assert_eq!(found(url, &["--silenced", both]).await, ["Hot"]);
    let listed = amtool(url, &["silence", "query"]).await;
    assert!(listed.contains(&id) && listed.contains("ada") && listed.contains("new fan"), "{listed}");
    amtool(url, &["silence", "update", "--comment=two fans", "--duration=2h", &id]).await;
    let listed = amtool(url, &["silence", "query", "Hot"]).await;
    assert!(listed.contains(&id) && listed.contains("two fans"), "{listed}");
    amtool(url, &["silence", "expire", &id]).await;
    assert_eq!(found(url, &["Hot"]).await, ["Hot"]);

    assert_eq!(amtool(url, &["config", "routes", "test", "severity=critical"]).await, "team");
    assert!(amtool(url, &["config", "routes", "show"]).await.contains("receiver: team"));
    assert!(amtool(url, &["cluster", "show"]).await.contains("disabled"));

    // Also with the token in a file, the safer setup.
    let file = cluster.dir().join("http.yml");
    std::fs::write(&file, format!("authorization: {{credentials: '{token}'}}\n")).unwrap();
    let file = format!("--http.config.file={}", file.display());
    let bare = format!("http://{}", cluster.ports.http);
    assert_eq!(found(&bare, &[&file, "Cold"]).await, ["Cold"]);
}

/// The pages with this status about the shop.
fn pages(received: &[Received], status: &str) -> BTreeSet<String> {
    let is_it = |alert: &Value| alert["labels"]["alertname"] == "ShopDown" && alert["status"] == *status;
    let reports = received.iter().filter(|one| one.json()["alerts"].as_array().unwrap().iter().any(is_it));
    reports.map(|one| one.header("idempotency-key").unwrap().to_owned()).collect()
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn prometheus_alert_pages_and_resolves_once_across_kill() {
    let is_open = Arc::new(AtomicBool::new(false));
    let shown = is_open.clone();
    let answer = move || match shown.load(Ordering::Relaxed) {
        true => Turn::with_body(200, ""),
        false => Turn::status(500),
    };
    let shop = Sink::web(None, Box::new(answer)).await;
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let mut cluster = Cluster::configured(programs!(), &[], Some(&paged_to(&sink))).await;
    let token = cluster.http_token("prometheus", v1::Role::Operator).await.token;
    let (target, targets) = watch::channel(cluster.ports.http.clone());
    let address = relay(targets).await;
    let rules = cluster.dir().join("shop.yml");
    let rule = "{alert: ShopDown, expr: up == 0, labels: {severity: page}, annotations: {summary: closed}}";
    std::fs::write(&rules, format!("groups: [{{name: shop, rules: [{rule}]}}]\n")).unwrap();
    let text = format!(
        "global: {{scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}}\n\
         rule_files: ['{}']\n\
         alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{address}']}}], authorization: {{credentials: '{token}'}}}}]}}\n\
         scrape_configs: [{{job_name: shop, static_configs: [{{targets: ['{}']}}]}}]\n",
        rules.display(),
        shop.address
    );
    // Resend lost alerts soon; each stays valid for four times this delay.
    let _prometheus = Server::prometheus(cluster.dir(), &text, "--rules.alert.resend-delay=10s").await;
    sink.until(|received| !pages(received, "firing").is_empty()).await;

    cluster.aggregator.kill();
    cluster = cluster.revive_aggregator().await;
    target.send_replace(cluster.ports.http.clone());
    let body = get(&cluster.ports.http, "/api/v2/alerts", &token).await.json();
    let reported = body.as_array().unwrap().iter().find(|alert| alert["labels"]["alertname"] == "ShopDown");
    let source = reported.unwrap()["generatorURL"].as_str().unwrap().to_owned();
    assert!(source.contains("/graph?g0.expr=up"), "{source}");

    is_open.store(true, Ordering::Relaxed);
    let received = sink.until(|received| !pages(received, "resolved").is_empty()).await;
    assert_eq!(
        (pages(&received, "firing").len(), pages(&received, "resolved").len()),
        (1, 1),
        "{received:#?}"
    );
    until("it is over", async || {
        let body = get(&cluster.ports.http, "/api/v2/alerts", &token).await.json();
        !body.to_string().contains("ShopDown")
    })
    .await;
}
