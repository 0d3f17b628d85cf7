//! Says what a restore leaves muted, and which reservations and settings it undoes.
//!
//! It reads SQLite files without changing them. They may be damaged, or from a release that lacks a table.

use quorate_checks::MaintenanceWindow;
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Pool};
use quorate_identity::init::StatePaths;
use quorate_identity::registry::storage::from_millis;
use serde::Deserialize;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePoolOptions};
use std::collections::BTreeMap;
use std::path::Path;

/// Each table of settings, and a query for the name and content of its items.
const SETTINGS: &[(&str, &str)] = &[
    (
        "reservations",
        "SELECT 'reservation of node ' || name || ' by ' || reserved_by || ', holder ' || holder, '' \
         FROM reservations JOIN nodes ON node = id",
    ),
    ("settings", "SELECT trim(replace(kind, '_', ' ') || ' ' || name), definition FROM settings"),
    ("checks", "SELECT 'check ' || name, definition FROM checks"),
    ("quorums", "SELECT 'quorum ' || name, definition FROM quorums"),
    ("stop_declarations", "SELECT 'stop declaration of ' || service, definition FROM stop_declarations"),
    ("rollouts", "SELECT 'rollout ' || id, body FROM rollouts WHERE id NOT LIKE 'guard-%'"),
    ("enabled_defaults", "SELECT 'default ' || name || ' = true', '' FROM enabled_defaults"),
    ("maintenance_windows", "SELECT 'maintenance window ' || id, definition FROM maintenance_windows"),
    ("api_rules", "SELECT 'rule ' || name, definition FROM api_rules"),
    ("rule_overrides", "SELECT 'rule overrides ' || rule, changes FROM rule_overrides"),
    // Up to 0.1.1, it holds both, and an override is named `overrides ID`.
    ("rules", "SELECT 'rule ' || name, definition FROM rules"),
];

/// The reservations and stored settings of a registry, by name. They hold secrets, so there is no `Debug`.
pub(super) struct Settings(BTreeMap<String, String>);

/// The consequences of one restore.
pub(super) struct Effects {
    muted: Result<Vec<String>, sqlx::Error>,
    /// What happens to each item that has changed since the backup. `None` if either side is unknown.
    undone: Option<Vec<(String, &'static str)>>,
}

/// A silence as it is stored, with its matchers as text.
#[derive(Deserialize)]
struct Silence {
    id: String,
    matchers: Vec<String>,
    from: WallTime,
    until: WallTime,
}

/// The pause and thresholds of a rule as they are stored.
#[derive(Deserialize)]
struct RuleOverride {
    #[serde(rename = "overrides")]
    rule: String,
    /// By whom, and when.
    paused: Option<String>,
}

impl Settings {
    /// `None` if the registry cannot be read.
    pub(super) async fn read(registry: &Path) -> Option<Settings> {
        let pool = open(registry);
        let settings = read_settings(&pool).await;
        pool.close().await;
        settings.ok()
    }

    fn changes_from(&self, replaced: &Settings) -> Vec<(String, &'static str)> {
        let mut changes = Vec::new();
        for (name, content) in &replaced.0 {
            match self.0.get(name) {
                None => changes.push((name.clone(), "is not in the backup, and is dropped")),
                Some(restored) if restored != content => {
                    changes.push((name.clone(), "was changed after the backup, and is reverted"));
                }
                Some(_) => {}
            }
        }

        for name in self.0.keys().filter(|name| !replaced.0.contains_key(*name)) {
            changes.push((name.clone(), "was removed after the backup, and is back"));
        }
        changes
    }
}

impl Effects {
    /// Compares the unpacked backup with the settings that it replaces.
    pub(super) async fn read(staged: &StatePaths, replaced: Option<Settings>, now: WallTime) -> Effects {
        let registry = open(&staged.registry);
        let alerts = open(&staged.alerts);
        let muted = read_muted(&registry, &alerts, now).await;
        registry.close().await;
        alerts.close().await;

        let restored = Settings::read(&staged.registry).await;
        let undone = restored.zip(replaced).map(|(restored, replaced)| restored.changes_from(&replaced));
        Effects { muted, undone }
    }

    pub(super) fn log(&self) {
        match &self.muted {
            Ok(muted) => {
                for what in muted {
                    tracing::warn!(class = "action", what, "mutes alerts again, as it did in the backup");
                }
            }
            Err(error) => {
                let advice = "see `quorate nodes`, `quorate silence` and `quorate maintenance`";
                tracing::warn!(class = "action", %error, advice, "failed to list what the backup mutes");
            }
        }

        let Some(undone) = &self.undone else {
            let advice =
                "stop jobs that reserved a node since then, and add later receivers, routes and checks again";
            tracing::warn!(
                class = "action",
                advice,
                "reservations and settings from after the backup are missing"
            );
            return;
        };
        for (what, outcome) in undone {
            tracing::warn!(class = "action", what, "{outcome}");
        }
    }
}

fn open(file: &Path) -> Pool {
    let options = SqliteConnectOptions::new().filename(file).read_only(true);
    Pool::from(SqlitePoolOptions::new().max_connections(1).connect_lazy_with(options))
}

async fn has_table(pool: &Pool, table: &str) -> sqlx::Result<bool> {
    let query = db::query("SELECT name FROM sqlite_master WHERE name = $1").bind(table);
    Ok(query.fetch_optional(pool).await?.is_some())
}

async fn read_settings(registry: &Pool) -> sqlx::Result<Settings> {
    let mut items = BTreeMap::new();
    for &(table, select) in SETTINGS {
        if has_table(registry, table).await? {
            items.extend(db::query_as::<(String, String)>(select).fetch_all(registry).await?);
        }
    }
    Ok(Settings(items))
}

/// Describes all that mutes alerts now or later.
async fn read_muted(registry: &Pool, alerts: &Pool, now: WallTime) -> sqlx::Result<Vec<String>> {
    let mut muted = nodes_in_maintenance(registry, now).await?;
    muted.extend(windows(registry, now).await?);
    muted.extend(silences(alerts, now).await?);
    muted.extend(paused_rules(registry).await?);
    Ok(muted)
}

async fn nodes_in_maintenance(registry: &Pool, now: WallTime) -> sqlx::Result<Vec<String>> {
    let select = "SELECT name, maintenance_until_ms FROM nodes WHERE maintenance <> 0 AND revoked_ms IS NULL \
                  AND (maintenance_until_ms IS NULL OR maintenance_until_ms > $1) ORDER BY name";
    let nodes =
        db::query_as::<(String, Option<i64>)>(select).bind(now.as_millis()).fetch_all(registry).await?;

    let describe = |(name, until_ms): (String, Option<i64>)| match until_ms {
        Some(until_ms) => format!("maintenance of node {name}, until {}", from_millis(until_ms)),
        None => format!("maintenance of node {name}, with no end"),
    };
    Ok(nodes.into_iter().map(describe).collect())
}

async fn windows(registry: &Pool, now: WallTime) -> sqlx::Result<Vec<String>> {
    if !has_table(registry, "maintenance_windows").await? {
        return Ok(Vec::new());
    }

    let select = "SELECT id, definition FROM maintenance_windows ORDER BY id";
    let mut lines = Vec::new();
    for (id, json) in db::query_as::<(String, String)>(select).fetch_all(registry).await? {
        // The aggregator skips a damaged window too.
        let Ok(window) = serde_json::from_str::<MaintenanceWindow>(&json) else { continue };
        let Some(next) = window.next(now) else { continue };

        let names: Vec<&str> = window.nodes.iter().chain(&window.services).map(String::as_str).collect();
        lines.push(format!(
            "maintenance window {id} of {}, from {} until {}",
            names.join(", "),
            next.start,
            next.end
        ));
    }
    Ok(lines)
}

async fn silences(alerts: &Pool, now: WallTime) -> sqlx::Result<Vec<String>> {
    let select = "SELECT body FROM silences WHERE until_ms > $1 ORDER BY id";
    let mut lines = Vec::new();
    for json in db::query_scalar::<String>(select).bind(now.as_millis()).fetch_all(alerts).await? {
        let Ok(Silence { id, matchers, from, until }) = serde_json::from_str(&json) else { continue };
        lines.push(format!("silence {id} of {}, from {from} until {until}", matchers.join(" ")));
    }
    Ok(lines)
}

async fn paused_rules(registry: &Pool) -> sqlx::Result<Vec<String>> {
    let select = if has_table(registry, "rule_overrides").await? {
        "SELECT changes FROM rule_overrides ORDER BY rule"
    } else {
        "SELECT definition FROM rules ORDER BY name"
    };

    let mut lines = Vec::new();
    for json in db::query_scalar::<String>(select).fetch_all(registry).await? {
        if let Ok(RuleOverride { rule, paused: Some(paused) }) = serde_json::from_str(&json) {
            lines.push(format!("rule {rule}, {paused}"));
        }
    }
    Ok(lines)
}
