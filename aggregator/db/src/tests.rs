//! Tests that need both backends at once.

mod upgrade;

use crate::testing::TestServer;
use crate::transfer::{self, Existing, Files, TransferError};
use crate::*;
use sqlx::SqlitePool;
use sqlx::sqlite::SqliteConnectOptions;
use std::path::{Path, PathBuf};

async fn prepared(server: &TestServer, shard: &str) -> (Postgres, Pool) {
    let postgres = Postgres::parse(&server.url(), shard).unwrap();
    postgres.prepare().await.unwrap();
    let pool = Pool::for_postgres(&postgres, 1).await;
    (postgres, pool)
}

/// The two migrated SQLite files.
struct Sqlite([(PathBuf, Pool); 2]);

impl Sqlite {
    async fn create(dir: &Path, name: &str) -> Sqlite {
        let open = async |kind: &str, migrator: &sqlx::migrate::Migrator| {
            let file = dir.join(format!("{name}-{kind}.db"));
            let options = SqliteConnectOptions::new().filename(&file).create_if_missing(true);
            let pool = SqlitePool::connect_with(options.pragma("synchronous", "OFF")).await.unwrap();
            migrator.run(&pool).await.unwrap();
            (file, pool.into())
        };
        Sqlite([open("registry", &SQLITE_REGISTRY).await, open("alerts", &SQLITE_ALERTS).await])
    }

    fn files(&self) -> Files<'_> {
        Files { registry: &self.0[0].0, alerts: &self.0[1].0 }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn both_backends_have_the_same_tables_and_columns() {
    let (server, dir) = (TestServer::start(), tempfile::tempdir().unwrap());
    let (_, postgres) = prepared(&server, "default").await;
    let (mut tables, mut details) = (Vec::new(), Vec::new());
    for (_, pool) in Sqlite::create(dir.path(), "new").await.0 {
        tables.extend(Table::list(&mut pool.begin().await.unwrap()).await.unwrap());
        let sql = "SELECT t.name || '.' || c.name || ' ' || c.\"notnull\" || ' ' || COALESCE(c.dflt_value, '') \
                   FROM sqlite_schema t, pragma_table_info(t.name) c WHERE t.type = 'table' AND t.name != '_sqlx_migrations'";
        details.extend(query_scalar::<String>(sql).fetch_all(&pool).await.unwrap());
    }
    tables.sort_by(|left, right| left.name.cmp(&right.name));
    assert_eq!(Table::list(&mut postgres.begin().await.unwrap()).await.unwrap(), tables);
    assert!(tables.len() > 20, "{tables:?}");

    let columns = "FROM information_schema.columns WHERE table_schema IN ('quorate', 'quorate_shard_default') \
                   AND table_name NOT IN ('_sqlx_migrations', 'roots', 'intermediates', 'revisions', 'rules')";
    let sql = format!(
        "SELECT table_name || '.' || column_name || ' ' || (is_nullable = 'NO')::int || ' ' \
         || replace(COALESCE(column_default, ''), '::text', '') {columns}"
    );
    let mut found: Vec<String> = server.sql(&sql).lines().map(|line| line.trim_end().to_owned()).collect();
    details.iter_mut().for_each(|line| line.truncate(line.trim_end().len()));
    found.sort();
    details.sort();
    assert_eq!(found, details, "NOT NULL and defaults");
    let sql = format!(
        "SELECT column_name {columns} AND data_type = 'text' AND collation_name IS DISTINCT FROM 'C'"
    );
    assert_eq!(server.sql(&sql), "", "text must sort by bytes");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn transfers_keep_every_value_or_change_nothing() {
    let (server, dir) = (TestServer::start(), tempfile::tempdir().unwrap());
    let (postgres, pool) = prepared(&server, "default").await;
    let original = Sqlite::create(dir.path(), "original").await;
    let [(_, registry), (_, alerts)] = &original.0;
    let text = "NUL \0, escapes \u{1}\u{2}\u{1}\u{1}, 'quotes' \\ $1 ? and é🔥";
    let mut audit = query("INSERT INTO audit (id, at_ms, actor, action, subject, detail)");
    let row =
        |id: i64| [(3 * id).into(), i64::MIN.into(), "".into(), "a".into(), "s".into(), Value::from(text)];
    audit.push_values((1..=1_201).map(row));
    audit.execute(registry).await.unwrap();
    let evidence = query("INSERT INTO evidence VALUES ('k', 1, '', $1)").bind(vec![0, 1, 255]);
    evidence.execute(alerts).await.unwrap();
    query("INSERT INTO alerts VALUES ('a', 'r', 's', 0, 1, NULL, 2, '{}', NULL)")
        .execute(alerts)
        .await
        .unwrap();

    let roots = ["root".to_owned()];
    let import = async |files, existing| transfer::import(&postgres, files, &roots, existing).await;
    let counts = import(original.files(), Existing::Refuse).await.unwrap();
    assert!(counts.contains(&("audit".to_owned(), 1_201)) && counts.contains(&("evidence".to_owned(), 1)));
    assert_eq!(postgres.inspect().await.unwrap(), roots);
    assert!(matches!(import(original.files(), Existing::Refuse).await, Err(TransferError::NotEmpty)));
    let foreign =
        transfer::import(&postgres, original.files(), &["other".to_owned()], Existing::Replace).await;
    assert!(matches!(foreign, Err(TransferError::Open(OpenError::OtherAuthority))));

    let copy = Sqlite::create(dir.path(), "copy").await;
    assert_eq!(transfer::export(&postgres, copy.files()).await.unwrap(), counts);
    let details = query_scalar::<String>("SELECT DISTINCT detail FROM audit").fetch_all(&copy.0[0].1);
    assert_eq!(details.await.unwrap(), [text]);

    // The failure comes after the registry's tables have been replaced.
    query("DELETE FROM audit").execute(&copy.0[0].1).await.unwrap();
    query("UPDATE evidence SET at_ms = 'text'").execute(&copy.0[1].1).await.unwrap();
    let error = import(copy.files(), Existing::Replace).await.unwrap_err();
    assert_eq!(error.to_string(), "failed to copy the table `evidence`");
    assert_eq!(transfer::verify(&postgres, original.files()).await.unwrap(), counts);

    query("UPDATE alerts SET life = ''").execute(&pool).await.unwrap();
    let error = transfer::verify(&postgres, original.files()).await.unwrap_err();
    assert_eq!(error.to_string(), "the table `alerts` differs between SQLite and PostgreSQL");
    let sql =
        "INSERT INTO audit (at_ms, actor, action, subject, detail) VALUES (0, '', '', '', '') RETURNING id";
    assert!(query_scalar::<i64>(sql).fetch_one(&pool).await.unwrap() > 3 * 1_201, "the sequence continues");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn shards_change_the_registry_in_turn_and_survive_a_restart() {
    let mut server = TestServer::start();
    let ((_, first), (_, second)) = (prepared(&server, "a").await, prepared(&server, "b").await);
    let increment = async |pool: &Pool| {
        for _ in 0..20 {
            let mut change = pool.begin_exclusive().await.unwrap();
            let last: i64 = query_scalar("SELECT last FROM sequences").fetch_one(&mut change).await.unwrap();
            query("UPDATE sequences SET last = $1").bind(last + 1).execute(&mut change).await.unwrap();
            change.commit().await.unwrap();
        }
    };
    tokio::join!(increment(&first), increment(&second));

    let mut abandoned = first.begin_exclusive().await.unwrap();
    query("UPDATE sequences SET last = 0").execute(&mut abandoned).await.unwrap();
    drop(abandoned);
    let mut failed = second.begin_exclusive().await.unwrap();
    query("UPDATE sequences SET last = 0").execute(&mut failed).await.unwrap();
    assert!(!is_unavailable(&query("SELECT 1 / 0").execute(&mut failed).await.unwrap_err()));
    assert!(failed.commit().await.is_err(), "PostgreSQL itself reports this rollback as a success");

    let last = async || query_scalar::<i64>("SELECT last FROM sequences").fetch_one(&first).await;
    assert_eq!(last().await.unwrap(), 40);
    server.stop();
    server.resume();
    assert_eq!(last().await.unwrap(), 40, "a dead idle connection is replaced");
    server.stop();
    assert!(is_unavailable(&last().await.unwrap_err()));
}
