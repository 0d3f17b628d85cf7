//! A release's state directory, backup, database, spools and export cursors are read without loss.
//!
//! The expected values are the responses that the release itself gave.

use crate::release::Release;
use crate::stored;
use crate::upgrade::{Source, Upgrade, api_token};
use quorate_proto::v1::Role;
use quorate_tests::http::get;
use quorate_tests::wait::eventually;
use quorate_tests::web_session::log_in_from;
use serde::Deserialize;
use serde_json::{Value, json};

/// A line of a `.jsonl` fixture.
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

/// Waits until the responses are those in the fixture `name`.
async fn await_recorded(release: &Release, upgrade: &Upgrade, name: &str) {
    let requests = recorded(release, name);
    eventually(&format!("the responses in {}", release.path(name).display()), async || {
        let found = replay(upgrade, &requests).await;
        if found.is_empty() { Ok(()) } else { Err(found.join("\n")) }
    })
    .await;
}

/// The id that the release gave to an alert.
fn alert_id(state: &[Recorded], name: &str) -> String {
    let mut alerts = state.iter().map(|recorded| &recorded.response);
    alerts.find(|alert| alert["name"] == name).unwrap()["id"].as_str().unwrap().to_owned()
}

/// The events of an alert that the file receiver has got since the upgrade.
fn events(upgrade: &Upgrade, name: &str) -> Vec<Value> {
    let log = std::fs::read_to_string(upgrade.cluster.dir().join("notifications.log")).unwrap_or_default();
    let records = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    records.filter(|one| one["labels"]["alertname"] == name).map(|one| one["event"].clone()).collect()
}

async fn first_event(upgrade: &Upgrade, name: &str) -> Value {
    eventually(name, async || events(upgrade, name).first().cloned().ok_or("no notification".into())).await
}

/// The users `on-call` and `revoked` both set `password`.
async fn check_logins(Upgrade { cluster, .. }: &Upgrade, password: &str) {
    let login = log_in_from(cluster, "127.0.0.1", "on-call", password).await;
    assert_eq!(login.status, 200, "{login:?}");
    let session =
        get(&cluster.ports.http, "/auth/session", login.json()["data"]["token"].as_str().unwrap()).await;
    assert_eq!(session.json()["data"]["role"], "operator", "{session:?}");
    for (name, password) in [("on-call", "another password"), ("revoked", password)] {
        let refused = log_in_from(cluster, "127.0.0.1", name, password).await;
        assert_eq!(refused.status, 401, "{name}: {refused:?}");
    }
}

/// The holder is migrated from the reason, so an equal reason does not show that it is still recognised.
async fn check_reservation(upgrade: &Upgrade, holder: &str) {
    for (holder, code) in [("another-job", 1), (holder, 0)] {
        let ended =
            upgrade.cluster.run_client(&["nodes", "maintenance", "n3", "off", "--holder", holder]).await;
        assert_eq!(ended.code, Some(code), "{holder}: {}", ended.stderr);
    }
}

/// Checks what the release recorded in the fixture `name`, and that notifications continue where it stopped.
async fn check_state(release: &Release, upgrade: &Upgrade, name: &str) {
    let state = recorded(release, name);
    release.assert_kept(&replay(upgrade, &state).await);
    if release.has("services.jsonl") {
        await_recorded(release, upgrade, "services.jsonl").await;
    }

    let active = upgrade.request("rules").await["rules"].take();
    let is_active = |name: &&str| active.as_array().unwrap().iter().any(|rule| rule["name"] == *name);
    // In a release without presets, every built-in rule is active unless the configuration names it.
    let names = release.text(if release.has("active-rules.txt") { "active-rules.txt" } else { "rules.txt" });
    let config = release.text("aggregator.toml");
    let lost = names.lines().filter(|name| !is_active(name) && !config.contains(&format!("\"{name}\"")));
    release.assert_kept(&lost.map(str::to_owned).collect::<Vec<_>>());

    let id = alert_id(&state, "Undelivered");
    let received = upgrade.webhook.until(|received| received.iter().any(|one| one.body.contains(&id))).await;
    // The same key shows that this is the queued notification, not a new one.
    assert_eq!(received[0].header("idempotency-key"), Some(release.text("pending-key.txt").trim()));
    assert_eq!(received[0].json()["kind"], "firing");

    // Only a receiver that was notified of an alert is notified of its end.
    for name in ["Acknowledged", "Firing"] {
        upgrade.request(&format!("resolve {}", alert_id(&state, name))).await;
        assert_eq!(first_event(upgrade, name).await, "resolved", "{name}");
    }
    assert!(events(upgrade, "Silenced").is_empty() && events(upgrade, "Resolved").is_empty());

    if release.has("password.txt") {
        check_logins(upgrade, release.text("password.txt").trim()).await;
        check_reservation(upgrade, release.text("holder.txt").trim()).await;
    }
    if let Some(servers) = &upgrade.servers {
        let mut incidents = state.iter().filter_map(|recorded| recorded.request.strip_prefix("incidents "));
        stored::check(upgrade, servers, incidents.next().unwrap()).await;
    }
}

#[tokio::test]
async fn a_state_directory_opens_without_loss() {
    for release in Release::all() {
        check_state(&release, &Upgrade::start(&release, Source::StateDirectory).await, "state.jsonl").await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_state_directory_migrates_to_postgresql_without_loss() {
    for release in Release::all() {
        check_state(&release, &Upgrade::start(&release, Source::Postgres).await, "state.jsonl").await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_postgresql_database_opens_without_loss() {
    for release in Release::with("postgres") {
        let upgrade = Upgrade::start(&release, Source::PostgresDump).await;
        check_state(&release, &upgrade, "postgres/state.jsonl").await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn alerts_that_were_notified_during_a_database_outage_are_resolved() {
    for release in Release::with("postgres/standby-pages.json") {
        let upgrade = Upgrade::start(&release, Source::PostgresDump).await;
        for name in ["MonitoringStopped", "Unstored"] {
            assert_eq!(first_event(&upgrade, name).await, "resolved", "{name}");
        }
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
        check_state(&release, &upgrade, "state.jsonl").await;
    }
}

#[tokio::test]
async fn unsent_samples_and_lines_in_the_spools_are_delivered_once() {
    for release in Release::all() {
        let upgrade = Upgrade::start(&release, Source::StateDirectory).await;
        let spool = recorded(&release, "spool.jsonl");
        assert!(!replay(&upgrade, &spool).await.is_empty(), "the fixture has no unsent samples");

        // An agent opens its log spool only if it has a source. This one has no files.
        let source =
            format!("[{{ name = 'idle', paths = ['{}/idle.log'] }}]", upgrade.cluster.dir().display());
        let _agent = upgrade.cluster.start_agent_with("n1", &[("QUORATE_LOGS__FILE", &source)]);
        await_recorded(&release, &upgrade, "spool.jsonl").await;
        let dropped = upgrade.cluster.node("n1").await.delivery.unwrap().dropped_by_cause;
        assert!(dropped.values().all(|count| *count == 0), "{dropped:?}");
    }
}

/// The release sent some data before its remote store failed. An empty store must get the rest, and only that.
#[tokio::test]
async fn exports_resume_from_their_cursors() {
    for release in Release::with("export.jsonl") {
        let remote = Upgrade::start(&release, Source::Empty).await;
        let (dir, http) = (remote.cluster.dir(), &remote.cluster.ports.http);
        std::fs::write(dir.join("remote-token"), api_token(&remote.cluster, Role::Operator).await).unwrap();
        let export = release.text("export.toml").replace("/mnt", dir.to_str().unwrap());
        let export = export.replace("127.0.0.1:8444", http);

        let _exporter = Upgrade::configured(&release, Source::StateDirectory, &export).await;
        // Both exports send the oldest data first, so repeated data would be there before the rest is complete.
        await_recorded(&release, &remote, "export.jsonl").await;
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
