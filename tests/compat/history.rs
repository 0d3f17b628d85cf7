//! The gaps and the state history of release 7011a342 are read without loss.
//!
//! The fixture has no recorded responses for them. The expected values are its rows in the tables `gaps` and
//! `chronicle`, which `postgres/dump.sql` shows as text.

use crate::release::Release;
use crate::upgrade::{Source, Upgrade};
use serde_json::{Value, json};

const RELEASE: &str = "0.1.0-7011a342";

/// The start, end, cause and time of back-fill of each gap of `n1`, oldest first.
const GAPS: [(&str, &str, &str, Option<&str>); 10] = [
    ("11:05:20.591", "11:09:53.896", "agent_stopped", None),
    ("11:09:53.896", "11:10:00.192", "aggregator_down", Some("11:10:05.154")),
    ("11:10:00.192", "11:10:04.796", "agent_stopped", None),
    ("11:10:14.903", "14:01:51.198", "agent_stopped", None),
    ("14:01:51.198", "14:01:54.905", "aggregator_down", Some("14:02:15.708")),
    ("14:01:54.905", "14:02:14.772", "agent_stopped", None),
    // The rest is from after the release had migrated to PostgreSQL.
    ("14:08:27.398", "14:08:52.397", "aggregator_down", Some("14:09:06.860")),
    ("14:08:52.397", "14:09:06.516", "host_down", None),
    ("14:09:08.385", "14:09:08.385", "aggregator_down", Some("14:09:14.968")),
    ("14:09:08.385", "14:09:14.477", "agent_stopped", None),
];
const SQLITE_GAP_COUNT: usize = 6;

/// A time on the fixture's date, as the CLI prints it.
fn at(time: &str) -> String {
    format!("2026-12-27T{time}Z")
}

/// The given fields of each object in `list`.
fn columns(list: &Value, keys: &[&str]) -> Vec<Value> {
    list.as_array().unwrap().iter().map(|row| keys.iter().map(|key| row[key].clone()).collect()).collect()
}

async fn check(source: Source, gap_count: usize) {
    let upgrade = Upgrade::start(&Release::named(RELEASE), source).await;

    // The end excludes a gap that the upgrade itself causes.
    let (start, end) = (at("11:00:00"), at(GAPS[gap_count - 1].1));
    let listed = upgrade.request(&format!("gaps --start {start} --end {end}")).await;
    let newest_first = GAPS[..gap_count].iter().rev();
    let expected: Vec<_> = newest_first
        .map(|(from, to, cause, filled)| json!(["n1", at(from), at(to), cause, filled.map(at)]))
        .collect();
    assert_eq!(columns(&listed["gaps"], &["node", "from", "to", "cause", "filled"]), expected);

    // Only the state history has the time at which a notification was routed, queued and delivered.
    let explained = upgrade.request(&format!("explain Firing --at {}", at("14:02:10"))).await;
    let reasons = columns(&explained["reasons"], &["stage", "at", "text"]);
    for expected in [
        json!(["route", at("14:02:05.092"), "route `file` matched"]),
        json!([
            "page",
            at("14:02:05.169"),
            "page `firing` queued for file, key 50e4fafd010b0f53f3f5d772395a10c5"
        ]),
        json!(["page", at("14:02:05.208"), "`firing` delivered to file"]),
    ] {
        assert!(reasons.contains(&expected), "{expected} is not in {explained:#}");
    }
}

#[tokio::test]
async fn a_state_directory_keeps_gaps_and_state_history() {
    check(Source::StateDirectory, SQLITE_GAP_COUNT).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_migration_to_postgresql_keeps_gaps_and_state_history() {
    check(Source::Postgres, SQLITE_GAP_COUNT).await;
}

#[tokio::test]
async fn a_backup_keeps_gaps_and_state_history() {
    check(Source::Backup, SQLITE_GAP_COUNT).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_postgresql_database_keeps_gaps_and_state_history() {
    check(Source::PostgresDump, GAPS.len()).await;
}
