//! The lease row and its fence, without an aggregator.

use quorate_common::error::chain;
use quorate_db::testing::{PASSWORD, TestServer};
use quorate_db::{LeaseClient, Postgres, Schema, is_fenced};
use sqlx::migrate::{Migration, MigrationType, Migrator};
use sqlx::{Connection, SqlSafeStr};
use std::time::Duration;

const LONG: Duration = Duration::from_secs(3600);

fn migrator(count: usize) -> Migrator {
    let statements = ["CREATE TABLE first (n BIGINT)", "CREATE TABLE second (n BIGINT)"];
    let migration = |(version, sql): (i64, &'static str)| {
        Migration::new(version, "test".into(), MigrationType::Simple, sql.into_sql_str(), false)
    };
    Migrator::with_migrations((1..).zip(statements).take(count).map(migration).collect())
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn former_leader_commits_nothing() {
    let server = TestServer::start();
    let postgres = Postgres::parse(&server.url(), "default").unwrap();
    postgres.migrate(Schema::Registry, &migrator(0)).await.unwrap();
    for count in [1, 2] {
        postgres.migrate(Schema::Shard, &migrator(count)).await.unwrap();
    }
    let mut lease = LeaseClient::connect(&postgres).await.unwrap();
    assert_eq!(lease.read().await.unwrap(), None);
    assert_eq!(lease.acquire(0, "a", LONG).await.unwrap(), Some(1));
    assert_eq!(lease.acquire(0, "b", LONG).await.unwrap(), None, "the term has changed");
    assert_eq!(lease.acquire(1, "b", LONG).await.unwrap(), None, "the lease has not expired");

    let mut leader = postgres.with_term(1).connect(Schema::Shard).await.unwrap();
    sqlx::query("INSERT INTO first VALUES (1)").execute(&mut leader).await.unwrap();
    let mut frozen = leader.begin().await.unwrap();
    sqlx::query("INSERT INTO first VALUES (2)").execute(&mut *frozen).await.unwrap();
    assert!(lease.renew(1, Duration::ZERO).await.unwrap(), "an open transaction blocks no renewal");
    assert_eq!(lease.acquire(1, "b", LONG).await.unwrap(), Some(2));
    assert!(frozen.commit().await.is_err());
    assert!(!lease.renew(1, LONG).await.unwrap());

    let mut leader = postgres.with_term(1).connect(Schema::Shard).await.unwrap();
    for sql in
        ["INSERT INTO second VALUES (3)", "UPDATE first SET n = 4", "DELETE FROM quorate_ha.checkpoints"]
    {
        assert!(is_fenced(&sqlx::query(sql).execute(&mut leader).await.unwrap_err()), "{sql}");
    }
    assert_eq!(server.sql("SELECT n FROM quorate_shard_default.first"), "1");

    lease.release(1).await.unwrap();
    assert!(!lease.read().await.unwrap().unwrap().is_expired, "only the holder can release it");
    lease.release(2).await.unwrap();
    assert_eq!(lease.acquire(2, "a", LONG).await.unwrap(), Some(3));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn newer_schema_and_bad_password_are_explained() {
    let server = TestServer::start();
    let postgres = Postgres::parse(&server.url(), "default").unwrap();
    postgres.check(Schema::Shard, &migrator(1)).await.unwrap();
    assert_eq!(server.sql("SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'quorate%'"), "0");
    postgres.migrate(Schema::Shard, &migrator(2)).await.unwrap();
    let error = chain(&postgres.check(Schema::Shard, &migrator(1)).await.unwrap_err());
    assert!(error.contains("`quorate_shard_default` has migration 2"), "{error}");

    let wrong = Postgres::parse(&server.url().replace(PASSWORD, "hunter2"), "default").unwrap();
    let error = chain(&wrong.check(Schema::Shard, &migrator(2)).await.unwrap_err());
    assert!(error.contains("password authentication failed") && !error.contains("hunter2"), "{error}");
}
