//! Ages the aggregator's state, and checks its tables and files against the default retention.

use super::events::Event;
use super::world::{AGGREGATOR, VOTERS, World};
use super::{EVENTS, STEP_DAYS, subject};
use Bound::{Days, Rows};
use quorate_common::clock::Clock;
use quorate_common::model::time::{BootTime, Now};
use quorate_common::quantity::Period;
use quorate_common::rng::{Rng, SeededRng};
use quorate_tests::cluster;
use quorate_tsdb::db::{Config, Db, FileNameRngs, file_time_range};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, Connection, SqliteConnection};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// History is trimmed once a minute.
const TRIMMED_WITHIN: Duration = Duration::from_secs(70);

enum Bound {
    /// No row satisfies the condition, in which `$1` is the time this many days ago.
    Days(i64, &'static str),
    Rows(i64),
}

/// The bound of a table in this test. A table that is not listed must stay empty.
fn bound(table: &str) -> Bound {
    match table {
        "alerts" => Days(730, "resolved_ms < $1"),
        "transitions" => Days(730, "at_ms < $1 AND alert NOT IN (SELECT id FROM alerts)"),
        "gaps" => Days(730, "to_ms < $1"),
        "chronicle" => Days(400, "at_ms < $1 AND (kind IN ('alert', 'page', 'run') OR body = 'null')"),
        "tokens" => Days(400, "expires_ms < $1 AND name NOT IN ('n1', 'n2', 'n3', 'ann')"),
        "access_tokens" => Days(30, "revoked_ms < $1"),
        "expired_nodes" => Days(30, "expired_ms < $1"),
        "alert_causes" => Days(30, "at_ms < $1"),
        // Their limits are counts that the test does not reach. These only catch runaway growth.
        "audit" | "events" => Rows(2_000),
        "evidence" | "alert_evidence" | "_sqlx_migrations" => Rows(100),
        "page_incidents" | "page_cases" | "page_letters" => Rows(20),
        "service_state" => Rows(20),
        "nodes" | "heard" | "users" | "revoked_keys" | "clock_jumps" | "sequences" => Rows(5),
        // One row for each default of a new installation.
        "enabled_defaults" => Rows(2),
        "ran" | "judged" | "page_mark" | "default_presets" => Rows(1),
        _ => Rows(0),
    }
}

struct FixedClock(Now);

impl Clock for FixedClock {
    fn now(&self) -> Now {
        self.0
    }
}

/// Makes the stopped aggregator's state look as if it had run until now, because downtime ages nothing.
pub async fn simulate_running_time(world: &World) {
    roll_up(world);
    let ran = format!("UPDATE ran SET at_ms = {}", world.now().as_millis());
    // A resolved alert is remembered for some minutes of running time, to detect flapping.
    let settled = "UPDATE alerts SET life = NULL WHERE resolved_ms IS NOT NULL".to_owned();
    for (name, sql) in [("registry", ran), ("alerts", settled)] {
        let mut database = SqliteConnection::connect_with(&options(world, name)).await.unwrap();
        sqlx::query(AssertSqlSafe(sql)).execute(&mut database).await.unwrap();
        database.close().await.unwrap();
    }
}

/// A rollup waits for five minutes of boot time, which no step lasts. Expiry is left to the aggregator.
fn roll_up(world: &World) {
    let (wall, long) = (world.now(), Period::from_secs(3_650 * 86_400));
    let config =
        Config { system: long, process: long, other: long, minutes: long, hours: long, ..Config::default() };
    let seed = wall.0.cast_unsigned();
    let rngs: FileNameRngs = [seed, !seed].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
    let (history, clock) = (world.path("aggregator/history"), FixedClock(Now { boot: BootTime(0), wall }));
    let (store, report) = Db::open(Path::new(&history), config, Arc::new(clock), rngs).unwrap();
    assert!(report.damaged.is_empty() && report.quarantined.is_empty(), "{report:?}");
    for hour in 0..24 {
        let errors = store.keep_up(Now { boot: BootTime(hour * 3_600_000_000_000), wall });
        assert!(errors.is_empty(), "{errors:?}");
    }
    // It lists the files that sealing and compaction have just replaced.
    fs::remove_dir_all(world.path("aggregator/manifest")).unwrap();
}

fn options(world: &World, database: &str) -> SqliteConnectOptions {
    SqliteConnectOptions::new().filename(world.path(&format!("aggregator/{database}.db")))
}

/// Reports what has outlived its retention, and history that is gone too soon.
pub async fn check(world: &mut World) {
    world.progress("checking retention");
    let began = cluster::now();
    let findings = loop {
        let found =
            [old_files(world), excess_rows(world, "registry").await, excess_rows(world, "alerts").await]
                .concat();
        if found.is_empty() || cluster::now().since(began) > TRIMMED_WITHIN {
            break found;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    };
    findings.iter().for_each(|finding| world.report(finding));
    let expr = format!(r#"max_over_time(queued_jobs{{queue="{}"}}[1d])"#, subject(world.step - 5));
    let value = world.query(&expr, 5 * STEP_DAYS * 86_400 - 43_200).await;
    if value != Some(7.0) {
        world.report(&format!("{expr} is {value:?} after five steps, expected 7"));
    }
}

/// The start of a retention period, with a day to spare. The live step is a clock jump, which does not count.
fn limit_ms(world: &World, days: i64) -> i64 {
    let jump_day = EVENTS.iter().position(|event| *event == Event::LiveStep).unwrap() as i64 * STEP_DAYS;
    let skipped = if (jump_day..=jump_day + days).contains(&world.day()) { STEP_DAYS } else { 0 };
    world.now().as_millis() - (days + skipped + 1) * 86_400_000
}

fn old_files(world: &World) -> Vec<String> {
    let is_old = |name: &String| {
        let periods = [("chunks-hours", 730), ("chunks-minutes", 90), ("block", 7)];
        let days =
            periods.into_iter().find(|(start, _)| name.starts_with(*start)).map_or(30, |(_, days)| days);
        let range = file_time_range(name).or_else(|| quorate_logstore::file_time_range(name));
        range.is_some_and(|(_, end)| end.as_millis() < limit_ms(world, days))
    };
    let files = ["aggregator/history", "aggregator/logs"].map(|dir| fs::read_dir(world.path(dir)).unwrap());
    let names = files.into_iter().flatten().map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(is_old).map(|name| format!("the file {name} has outlived its retention")).collect()
}

async fn excess_rows(world: &World, name: &str) -> Vec<String> {
    let mut database = SqliteConnection::connect_with(&options(world, name).read_only(true)).await.unwrap();
    let list = "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite%'";
    let tables: Vec<String> = sqlx::query_scalar(list).fetch_all(&mut database).await.unwrap();
    let mut findings = Vec::new();
    for table in tables {
        let (condition, rows_max) = match bound(&table) {
            Days(days, condition) => (condition.replace("$1", &limit_ms(world, days).to_string()), 0),
            Rows(rows_max) => ("TRUE".to_owned(), rows_max),
        };
        let sql = AssertSqlSafe(format!("SELECT COUNT(*) FROM {table} WHERE {condition}"));
        let rows: i64 = sqlx::query_scalar(sql).fetch_one(&mut database).await.unwrap();
        if rows > rows_max {
            findings.push(format!("{table} has {rows} rows where {condition}, expected at most {rows_max}"));
        }
    }
    database.close().await.unwrap();
    findings
}

/// The files and bytes in the state directories of the aggregator and the voters.
pub fn usage(world: &World) -> [u64; 2] {
    let mut total = [0; 2];
    for name in VOTERS.into_iter().chain([AGGREGATOR]) {
        add_usage(Path::new(&world.path(name)), &mut total);
    }
    world.progress(&format!("{} files, {} bytes", total[0], total[1]));
    total
}

fn add_usage(dir: &Path, total: &mut [u64; 2]) {
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        // A running program may have deleted it.
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.is_dir() {
            add_usage(&entry.path(), total);
        } else {
            *total = [total[0] + 1, total[1] + metadata.len()];
        }
    }
}
