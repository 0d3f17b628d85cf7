//! A release's stored receivers, routes, quorum and incident go on working, with their secrets.

use crate::release::Release;
use crate::upgrade::Upgrade;
use quorate_tests::consul::Consul;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{eventually, require};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, Connection, Executor, SqliteConnection};
use std::path::Path;

/// What `pin` gave to the webhook, to ntfy and to Consul.
const TOKEN: &str = "fixture-token";

/// Stand-ins for the servers that the stored settings name.
pub struct Servers {
    sink: Sink,
    consul: Consul,
    /// The address of the receivers in the fixture.
    pinned_sink: String,
}

impl Servers {
    /// `None` if the release has no stored settings.
    pub async fn start(release: &Release) -> Option<Servers> {
        if !release.has("sink.txt") {
            return None;
        }
        let sink =
            Sink::web(None, always(Turn::with_body(200, r#"{"ok": true, "result": {"message_id": 1}}"#)))
                .await;
        let consul = Consul::start(&["n1"]).await;
        consul.state().token = Some(TOKEN.to_owned());
        Some(Servers { sink, consul, pinned_sink: release.text("sink.txt").trim().to_owned() })
    }

    /// Keeps the aggregator from contacting the members that the release last saw.
    pub fn config(&self) -> String {
        format!("\n[api_checks]\nallow = ['{}']\n", self.consul.address(0))
    }

    /// Puts their addresses in a registry, with plain SQL. Returns that SQL, for PostgreSQL.
    pub async fn replace_addresses(&self, registry: &Path) -> String {
        let consul = self.consul.address(0);
        let sql = format!(
            "UPDATE settings SET definition = replace(definition, '{}/', '{}/'); \
             UPDATE quorums SET definition = replace(replace(definition, '8500', '{}'), '127.0.0.2', '{}')",
            self.pinned_sink,
            self.sink.address,
            consul.port(),
            consul.ip()
        );

        let options = SqliteConnectOptions::new().filename(registry);
        let mut registry = SqliteConnection::connect_with(&options).await.unwrap();
        registry.execute(AssertSqlSafe(sql.clone())).await.unwrap();
        registry.close().await.unwrap();
        sql
    }

    /// A response with the address that the release had.
    pub fn as_pinned(&self, response: &str) -> String {
        response.replace(&self.sink.address.to_string(), &self.pinned_sink)
    }

    async fn request_with(&self, path: &str, text: &str) -> Received {
        let is_wanted = |it: &Received| it.head.split(' ').nth(1) == Some(path) && it.body.contains(text);
        self.sink.until(|all| all.iter().any(is_wanted)).await.into_iter().find(is_wanted).unwrap()
    }
}

/// Checks what no listing shows. `alert` is one of the incident that the stored route has notified.
pub async fn check(upgrade: &Upgrade, servers: &Servers, alert: &str) {
    check_incident(upgrade, servers, alert).await;
    check_receivers(upgrade, servers).await;

    // Consul answers only with the stored token.
    eventually("the quorum", async || {
        let quorums = upgrade.request("quorum").await["quorums"].take();
        require(quorums, |it| it[0]["status"] == "available" && it[0]["leader"] == "n1")
    })
    .await;
}

async fn check_incident(upgrade: &Upgrade, servers: &Servers, alert: &str) {
    let incident = upgrade.request(&format!("incidents {alert}")).await;
    for id in incident["alert_ids"].as_array().unwrap() {
        upgrade.request(&format!("resolve {}", id.as_str().unwrap())).await;
    }

    // Only a receiver that was notified of an alert is notified of its end.
    let notified = servers.request_with("/team?key=fixture", "Grouped").await;
    assert_eq!(notified.json()["kind"], "resolved");
    assert_eq!(notified.header("authorization"), Some(format!("Bearer {TOKEN}").as_str()));
}

async fn check_receivers(upgrade: &Upgrade, servers: &Servers) {
    for (receiver, path, text) in [
        ("chat", "/slack", "#ops"),
        ("duty", "/pagerduty", "fixture-key"),
        ("phone", "/", "fixture-topic"),
        ("bot", "/telegram/bot1:fixture/sendMessage", "-100"),
        ("guild", "/discord?wait=true", "@here"),
        ("office", "/teams", ""),
        ("switch", "/heartbeat", ""),
    ] {
        upgrade.cluster.cli(&format!("receivers test {receiver}")).await;
        servers.request_with(path, text).await;
    }
}
