//! Migrates what 0.1.1 stored as text, and runs its statements on the result.

use super::*;
use crate::migrations::POSTGRES_REGISTRY;
use sqlx::migrate::Migrator;

const PAUSE: &str = r#"{"overrides":"g/A","paused":"nul \u0000"}"#;
const RESERVATIONS: &str =
    "SELECT node || ' ' || reserved_by || ' ' || holder FROM reservations ORDER BY node";
const OVERRIDES: &str = "SELECT rule || ' ' || changes FROM rule_overrides";
const OLD_RULES: &str = "SELECT name, definition FROM rules ORDER BY name";
const OLD_INSERT: &str =
    "INSERT INTO rules (name, definition, changed_ms, changed_by) VALUES ($1, $2, 1, 'ann')";

fn up_to(migrator: &Migrator, version: i64) -> Migrator {
    Migrator::with_migrations(migrator.iter().filter(|step| step.version <= version).cloned().collect())
}

async fn texts(pool: &Pool, sql: &'static str) -> Vec<String> {
    query_scalar(sql).fetch_all(pool).await.unwrap()
}

async fn populate(pool: &Pool) {
    let reasons = [
        "[reserved by ann, holder run-1] é [reserved by bob, holder x]",
        "[reserved by bob@example.org, holder b]",
        "new fan",
        "[reserved by ann] a, holder b]",
        "[reserved by ann, holder ]",
        "[reserved by ann, holder -x]",
        "[reserved by ann, holder a, holder b]",
        "[reserved by ann, holder x",
        "[RESERVED by ann, holder x]",
    ];
    let sql = "INSERT INTO nodes (id, name, cluster, role, weight, state, spki_sha256, created_ms, enrolled_ms, \
               maintenance, maintenance_reason) VALUES ($1, $2, 'c', 'voter', 1, 'active', $2, 0, 0, 1, $3)";
    for (id, reason) in (1_i64..).zip(reasons) {
        query(sql).bind(id).bind(format!("n{id}")).bind(reason).execute(pool).await.unwrap();
    }
    for (name, definition) in [("overrides g/A", PAUSE), ("overrides real", "{}"), ("Broken", "{")] {
        query(OLD_INSERT).bind(name).bind(definition).execute(pool).await.unwrap();
    }
    for text in ["a ended and was restarted automatically 2 times", "b was restarted"] {
        let insert = query("INSERT INTO events VALUES ($1, 0, 'restart', '', '', '', $2, '')");
        insert.bind(&text[..1]).bind(text).execute(pool).await.unwrap();
    }
}

async fn check_migrated(pool: &Pool) {
    assert_eq!(texts(pool, RESERVATIONS).await, ["1 ann run-1", "2 bob@example.org b"]);
    assert_eq!(texts(pool, OVERRIDES).await, [format!("g/A {PAUSE}")]);
    assert_eq!(texts(pool, "SELECT name FROM api_rules ORDER BY name").await, ["Broken", "overrides real"]);
    assert_eq!(texts(pool, "SELECT id FROM events WHERE automatic = 1").await, ["a"]);
}

/// A migrated database, and a connection that prepared its statements before the migration.
async fn migrated(server: &TestServer) -> (Postgres, Pool) {
    let postgres = Postgres::from_url(&server.url(), "default").unwrap();
    postgres.migrate(Schema::Registry, &up_to(&POSTGRES_REGISTRY, 3)).await.unwrap();
    let old = Pool::for_postgres(&postgres, 1).await;
    populate(&old).await;
    let read = async || {
        let rules: Vec<(String, String)> = query_as(OLD_RULES).fetch_all(&old).await.unwrap();
        (rules, query("SELECT * FROM nodes ORDER BY name").fetch_all(&old).await.unwrap().len())
    };
    let before = read().await;
    postgres.prepare().await.unwrap();
    assert_eq!(read().await, before);
    (postgres, old)
}

#[tokio::test]
async fn sqlite_moves_reservations_and_overrides_to_their_tables() {
    let dir = tempfile::tempdir().unwrap();
    let options =
        SqliteConnectOptions::new().filename(dir.path().join("registry.db")).create_if_missing(true);
    let pool = Pool::from(
        sqlx::sqlite::SqlitePoolOptions::new().max_connections(1).connect_with(options).await.unwrap(),
    );
    up_to(&SQLITE_REGISTRY, 17).run(pool.sqlite()).await.unwrap();
    populate(&pool).await;
    SQLITE_REGISTRY.run(pool.sqlite()).await.unwrap();
    check_migrated(&pool).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn migrated_rows_survive_a_backup_and_a_restore() {
    let (server, dir) = (TestServer::start(), tempfile::tempdir().unwrap());
    let (postgres, pool) = migrated(&server).await;
    let copy = Sqlite::create(dir.path(), "copy").await;
    transfer::export(&postgres, copy.files()).await.unwrap();
    check_migrated(&copy.0[0].1).await;
    transfer::import(&postgres, copy.files(), &["root".to_owned()], Existing::Replace).await.unwrap();
    check_migrated(&pool).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn automatic_restarts_of_an_older_leader_are_marked() {
    let server = TestServer::start();
    let (postgres, local) = migrated(&server).await;
    server.sql("INSERT INTO quorate_ha.leases VALUES ('default', 1, 'a', now(), false)");
    let leader = Pool::for_postgres(&postgres.with_term(1), 1).await;
    for (pool, text) in [
        (&leader, "c ended and was restarted automatically"),
        (&leader, "d was restarted"),
        (&local, "e ended and was restarted automatically"),
    ] {
        let insert = query("INSERT INTO events VALUES ($1, 0, 'restart', '', '', '', $2, '')");
        insert.bind(&text[..1]).bind(text).execute(pool).await.unwrap();
    }
    assert_eq!(texts(&local, "SELECT id FROM events WHERE automatic = 1 ORDER BY id").await, ["a", "c"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_older_leader_shares_reservations_and_overrides() {
    let server = TestServer::start();
    let (postgres, old) = migrated(&server).await;
    for (name, reason) in [("n1", None), ("n2", Some("disk")), ("n3", Some("[reserved by eve, holder e]"))] {
        let update = query("UPDATE nodes SET maintenance = $1, maintenance_reason = $2 WHERE name = $3");
        update.bind(i64::from(reason.is_some())).bind(reason).bind(name).execute(&old).await.unwrap();
    }
    assert_eq!(texts(&old, RESERVATIONS).await, ["3 eve e"]);

    let delete = || query("DELETE FROM rules WHERE name = 'overrides g/A'");
    assert_eq!(delete().execute(&old).await.unwrap(), 1);
    assert!(texts(&old, OVERRIDES).await.is_empty());
    let revision = server.sql("SELECT rules FROM quorate.revisions");
    query(OLD_INSERT).bind("overrides g/A").bind(PAUSE).execute(&old).await.unwrap();
    assert_ne!(server.sql("SELECT rules FROM quorate.revisions"), revision);
    query(OLD_INSERT).bind("New").bind("{}").execute(&old).await.unwrap();
    assert_eq!(texts(&old, OVERRIDES).await, [format!("g/A {PAUSE}")]);

    let deposed = Pool::for_postgres(&postgres.with_term(7), 1).await;
    assert!(is_fenced(&delete().execute(&deposed).await.unwrap_err()));
    let mut backup = old.begin_snapshot().await.unwrap();
    let mut scan = Scan::new("rules", "name, definition, changed_ms, changed_by");
    assert_eq!(scan.next(&mut backup).await.unwrap().unwrap().len(), 4);
}
