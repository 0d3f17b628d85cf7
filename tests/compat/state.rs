//! A release's state directory, backup and spool are read without loss.
//!
//! The expected values are the responses that the release itself gave.

use crate::release::Release;
use crate::upgrade::{Source, Upgrade};
use quorate_tests::cluster::UP_MAX;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

/// A line of `state.jsonl` or `spool.jsonl`.
#[derive(Deserialize)]
struct Recorded {
    request: String,
    response: Value,
}

fn recorded(release: &Release, name: &str) -> Vec<Recorded> {
    let mut all: Vec<Recorded> =
        release.text(name).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    // HTTP requests go last: they need a new token, which shows in the token list and the audit log.
    all.sort_by_key(|recorded| recorded.request.starts_with('/'));
    all
}

/// Where `new` differs from `old`. Objects may have more fields; arrays must keep their length and order.
fn differences(path: &str, old: &Value, new: &Value) -> Vec<String> {
    match (old, new) {
        (Value::Object(old), Value::Object(_)) => {
            old.iter().flat_map(|(key, old)| differences(&format!("{path}.{key}"), old, &new[key])).collect()
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            let pairs = old.iter().zip(new).enumerate();
            pairs.flat_map(|(at, (old, new))| differences(&format!("{path}[{at}]"), old, new)).collect()
        }
        (Value::Array(old), Value::Array(new)) => {
            vec![format!("{path}: {} elements instead of {}", new.len(), old.len())]
        }
        // `jq`, which wrote the fixture, prints 1.0 as 1.
        (Value::Number(old), Value::Number(new)) if old.as_f64() == new.as_f64() => Vec::new(),
        _ if old == new => Vec::new(),
        _ => vec![format!("{path}: {new} instead of {old}")],
    }
}

async fn replay(upgrade: &Upgrade, requests: &[Recorded]) -> Vec<String> {
    let mut found = Vec::new();
    for Recorded { request, response } in requests {
        found.extend(differences(&format!("`{request}` "), response, &upgrade.request(request).await));
    }
    found
}

/// Polls until `problems` returns none, or returns the last ones after a timeout.
async fn settle(problems: impl AsyncFn() -> Vec<String>) -> Vec<String> {
    let mut interval = tokio::time::interval(Duration::from_millis(100));
    let poll = async {
        while !problems().await.is_empty() {
            interval.tick().await;
        }
    };
    tokio::time::timeout(UP_MAX, poll).await.ok();
    problems().await
}

/// The id that the release gave to an alert.
fn alert_id(state: &[Recorded], name: &str) -> String {
    let mut alerts = state.iter().map(|recorded| &recorded.response);
    alerts.find(|alert| alert["name"] == name).unwrap()["id"].as_str().unwrap().to_owned()
}

/// Checks everything that the release recorded, and that notifications continue where it stopped.
async fn check_state(release: &Release, upgrade: &Upgrade) {
    let state = recorded(release, "state.jsonl");
    release.assert_kept(&replay(upgrade, &state).await);

    let active = upgrade.request("rules").await["rules"].take();
    let is_active = |name: &&str| active.as_array().unwrap().iter().any(|rule| rule["name"] == *name);
    let names = release.text("rules.txt");
    let config = release.text("aggregator.toml");
    let lost = names.lines().filter(|name| !is_active(name) && !config.contains(&format!("\"{name}\"")));
    release.assert_kept(&lost.map(str::to_owned).collect::<Vec<_>>());

    let id = alert_id(&state, "Undelivered");
    let heard = upgrade.webhook.until(|heard| heard.iter().any(|one| one.body.contains(&id))).await;
    // The same key shows that this is the queued notification, not a new one.
    assert_eq!(heard[0].header("idempotency-key"), Some(release.text("pending-key.txt").trim()));
    assert_eq!(heard[0].json()["kind"], "firing");

    let events = |name: &str| -> Vec<Value> {
        let log =
            std::fs::read_to_string(upgrade.cluster.dir().join("notifications.log")).unwrap_or_default();
        let records = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        records.filter(|one| one["labels"]["alertname"] == name).map(|one| one["event"].clone()).collect()
    };
    // Only a receiver that was notified of an alert is notified of its end.
    for name in ["Acknowledged", "Firing"] {
        upgrade.request(&format!("resolve {}", alert_id(&state, name))).await;
        settle(async || Vec::from_iter(events(name).is_empty().then(|| name.to_owned()))).await;
        assert_eq!(events(name).first(), Some(&json!("resolved")), "{name}");
    }
    assert!(events("Silenced").is_empty() && events("Resolved").is_empty());
}

#[tokio::test]
async fn a_state_directory_opens_without_loss() {
    for release in Release::all() {
        check_state(&release, &Upgrade::start(&release, Source::StateDirectory).await).await;
    }
}

#[tokio::test]
async fn a_state_directory_migrates_to_postgresql_without_loss() {
    for release in Release::all() {
        check_state(&release, &Upgrade::start(&release, Source::Postgres).await).await;
    }
}

#[tokio::test]
async fn a_backup_is_verified_and_restored_without_loss() {
    for release in Release::all() {
        let upgrade = Upgrade::start(&release, Source::Backup).await;
        let archive = release.path("backup.tar");
        let archive = archive.to_str().unwrap();
        let verified = upgrade.cluster.run_client(&["backup", "--verify", archive]).await;
        let checked = upgrade.cluster.run_aggregator(&["restore", "--check", archive]).await;
        for ended in [verified, checked] {
            assert_eq!(ended.code, Some(0), "{}", ended.stderr);
        }
        check_state(&release, &upgrade).await;
    }
}

#[tokio::test]
async fn unsent_samples_in_a_spool_are_delivered_once() {
    for release in Release::all() {
        let upgrade = Upgrade::start(&release, Source::StateDirectory).await;
        let spool = recorded(&release, "spool.jsonl");
        assert!(!replay(&upgrade, &spool).await.is_empty(), "the fixture has no unsent samples");

        let _agent = upgrade.cluster.start_agent("n1");
        release.assert_kept(&settle(async || replay(&upgrade, &spool).await).await);
        let dropped = upgrade.cluster.node("n1").await.delivery.unwrap().dropped_by_cause;
        assert!(dropped.values().all(|count| *count == 0), "{dropped:?}");
    }
}

#[test]
fn planted_data_loss_is_detected() {
    let old = json!({"ack": {"by": "admin"}, "values": [[1, "0.5"], [2, "0.25"]]});
    for (pointer, value, expect) in [
        ("/ack", json!({}), vec![r#".ack.by: null instead of "admin""#]),
        ("/ack", json!({"by": "admin", "added": 1}), vec![]),
        ("/values", json!([[1, "0.5"]]), vec![".values: 1 elements instead of 2"]),
        ("/values", json!([[1, "0.5"], [1, "0.5"], [2, "0.25"]]), vec![".values: 3 elements instead of 2"]),
        ("/values/1/1", json!("0.26"), vec![r#".values[1][1]: "0.26" instead of "0.25""#]),
    ] {
        let mut new = old.clone();
        *new.pointer_mut(pointer).unwrap() = value;
        assert_eq!(differences("", &old, &new), expect);
    }
}
