//! Connections and transactions on either backend.

use crate::Postgres;
use crate::session::{Session, Sessions};
use crate::timings::{POSTGRESQL, SQLITE, Timings};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{Sqlite, SqlitePool};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The server's default isolation level may be another one.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";
/// The lock's number is arbitrary.
const BEGIN_EXCLUSIVE: &str =
    "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT pg_advisory_xact_lock(8175563244202059010)";
const BEGIN_SNAPSHOT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

/// Where the registry or the alerts are stored.
#[derive(Clone, Debug)]
pub enum Location {
    /// A SQLite file, which is created or migrated when it is opened.
    File(PathBuf),
    /// A PostgreSQL database after [`Postgres::prepare`].
    Postgres(Box<Postgres>),
}

impl Location {
    /// PostgreSQL if it is configured, and otherwise `file`.
    pub fn new(postgres: Option<&Postgres>, file: &Path) -> Location {
        postgres
            .map_or_else(|| Location::File(file.to_owned()), |it| Location::Postgres(Box::new(it.clone())))
    }
}

/// Connections to SQLite or PostgreSQL. Clones share them.
#[derive(Clone)]
pub struct Pool(pub(crate) Backend);

#[derive(Clone)]
pub(crate) enum Backend {
    Sqlite(SqlitePool),
    /// With the closed pool that [`Pool::sqlite`] returns.
    Postgres(Arc<Sessions>, SqlitePool),
}

/// A transaction. Dropping it rolls it back. After a failed statement it can only be dropped.
pub struct Transaction(pub(crate) Open);

pub(crate) enum Open {
    Sqlite(sqlx::Transaction<'static, Sqlite>),
    Postgres(Session),
}

impl From<SqlitePool> for Pool {
    fn from(pool: SqlitePool) -> Pool {
        Pool(Backend::Sqlite(pool))
    }
}

impl Pool {
    /// Connections that see the shard's tables and the registry. They are opened on demand.
    pub async fn for_postgres(postgres: &Postgres, connections: usize) -> Pool {
        let closed = SqlitePool::connect_lazy_with(SqliteConnectOptions::new());
        closed.close().await;
        Pool(Backend::Postgres(Sessions::new(postgres, connections), closed))
    }

    /// The database, if it is PostgreSQL.
    pub fn postgres(&self) -> Option<&Postgres> {
        match &self.0 {
            Backend::Sqlite(_) => None,
            Backend::Postgres(sessions, _) => Some(&sessions.postgres),
        }
    }

    /// The SQLite connections. With PostgreSQL, a pool that is closed.
    pub fn sqlite(&self) -> &SqlitePool {
        let (Backend::Sqlite(pool) | Backend::Postgres(_, pool)) = &self.0;
        pool
    }

    /// Begins a transaction.
    pub async fn begin(&self) -> sqlx::Result<Transaction> {
        self.begin_with(BEGIN).await
    }

    /// Begins a transaction that changes the registry. These run one at a time, in all shards and commands. A SQLite
    /// pool must have a single connection for that.
    pub async fn begin_exclusive(&self) -> sqlx::Result<Transaction> {
        self.begin_with(BEGIN_EXCLUSIVE).await
    }

    /// Begins a transaction whose reads all see the same moment.
    pub async fn begin_snapshot(&self) -> sqlx::Result<Transaction> {
        self.begin_with(BEGIN_SNAPSHOT).await
    }

    async fn begin_with(&self, on_postgres: &'static str) -> sqlx::Result<Transaction> {
        let begin = async {
            Ok(Transaction(match &self.0 {
                Backend::Sqlite(pool) => Open::Sqlite(pool.begin().await?),
                Backend::Postgres(sessions, _) => {
                    let mut session = sessions.acquire().await?;
                    session.control(on_postgres, true).await?;
                    Open::Postgres(session)
                }
            }))
        };
        self.timings().measure(begin).await
    }

    pub(crate) fn timings(&self) -> &'static Timings {
        if self.postgres().is_some() { &POSTGRESQL } else { &SQLITE }
    }

    /// Closes the connections.
    pub async fn close(&self) {
        match &self.0 {
            Backend::Sqlite(pool) => pool.close().await,
            Backend::Postgres(sessions, _) => sessions.close().await,
        }
    }
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.postgres() {
            Some(postgres) => postgres.fmt(f),
            None => self.sqlite().fmt(f),
        }
    }
}

impl Transaction {
    /// Whether statements need PostgreSQL's dialect.
    pub fn is_postgres(&self) -> bool {
        matches!(self.0, Open::Postgres(_))
    }

    /// Commits. After an error, the changes may or may not be stored.
    pub async fn commit(self) -> sqlx::Result<()> {
        match self.0 {
            Open::Sqlite(transaction) => SQLITE.measure(transaction.commit()).await,
            Open::Postgres(mut session) => POSTGRESQL.measure(session.control("COMMIT", false)).await,
        }
    }
}
