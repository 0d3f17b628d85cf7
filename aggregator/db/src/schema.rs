//! The migrations of both backends, and the CA that a PostgreSQL database belongs to.
//!
//! A change to a table needs a migration for each backend.

use crate::error::Unavailable;
use crate::migrations::{LEASE_MIGRATIONS, POSTGRES_REGISTRY, POSTGRES_SHARD};
use crate::session::DEADLINE;
use crate::{OpenError, Pool, Postgres, Schema, Transaction, query, query_scalar};
use sqlx::Connection;
use sqlx::migrate::Migrator;
use std::time::Duration;

/// In the order in which they depend on each other.
static MIGRATIONS: [(Schema, &Migrator); 3] = [
    (Schema::Leases, &LEASE_MIGRATIONS),
    (Schema::Registry, &POSTGRES_REGISTRY),
    (Schema::Shard, &POSTGRES_SHARD),
];

/// A migration may rewrite a large table.
const MIGRATION_DEADLINE: Duration = Duration::from_secs(600);

impl Postgres {
    /// Checks that this release can use the database, and returns the fingerprints of its CA's root certificates: none
    /// if it is not initialised. Changes nothing.
    pub async fn inspect(&self) -> Result<Vec<String>, OpenError> {
        self.within(DEADLINE, async {
            let mut connection = self.connect(Schema::Registry).await?;
            let encoding: String =
                sqlx::query_scalar("SHOW server_encoding").fetch_one(&mut connection).await?;
            if !["UTF8", "SQL_ASCII"].contains(&&*encoding) {
                return Err(OpenError::Encoding(encoding));
            }

            let mut roots = Vec::new();
            for (schema, migrator) in MIGRATIONS {
                if self.applied(&mut connection, schema, migrator).await? > 0 && schema == Schema::Registry {
                    roots = sqlx::query_scalar("SELECT sha256 FROM roots").fetch_all(&mut connection).await?;
                }
            }

            connection.close().await?;
            Ok(roots)
        })
        .await
    }

    /// Creates or migrates all schemas.
    pub async fn prepare(&self) -> Result<(), OpenError> {
        // Usually nothing is pending. A takeover then costs one connection, and waits for no migration's deadline.
        let pending = self.within(DEADLINE, async {
            let mut connection = self.connect(Schema::Registry).await?;
            let mut pending = Vec::new();
            for (schema, migrator) in MIGRATIONS {
                if self.applied(&mut connection, schema, migrator).await? < migrator.iter().count() {
                    pending.push((schema, migrator));
                }
            }
            connection.close().await?;
            Ok(pending)
        });
        for (schema, migrator) in pending.await? {
            self.within(MIGRATION_DEADLINE, self.migrate_one(schema, migrator)).await?;
        }
        Ok(())
    }

    /// Records the root certificates of the database's CA. Fails if it has others and none of these.
    pub async fn set_roots(&self, roots: &[String]) -> Result<(), OpenError> {
        let pool = Pool::for_postgres(self, 1).await;
        let mut change = pool.begin_exclusive().await?;
        set_roots(&mut change, roots).await?;
        change.commit().await?;
        pool.close().await;
        Ok(())
    }

    /// Runs `work` until a deadline. A server that is lost meanwhile counts as unreachable.
    pub(crate) async fn within<T>(
        &self,
        deadline: Duration,
        work: impl Future<Output = Result<T, OpenError>>,
    ) -> Result<T, OpenError> {
        let source = match tokio::time::timeout(deadline, work).await {
            Ok(Err(OpenError::Failed(error))) if Unavailable::is_cause(&error) => error,
            Ok(result) => return result,
            Err(_) => std::io::Error::from(std::io::ErrorKind::TimedOut).into(),
        };
        Err(OpenError::Connect { server: self.to_string(), source })
    }
}

/// As [`Postgres::set_roots`]. Returns whether the database was initialised before.
pub(crate) async fn set_roots(change: &mut Transaction, roots: &[String]) -> Result<bool, OpenError> {
    let before: Vec<String> =
        query_scalar("DELETE FROM roots RETURNING sha256").fetch_all(&mut *change).await?;
    if !before.is_empty() && !before.iter().any(|root| roots.contains(root)) {
        return Err(OpenError::OtherAuthority);
    }
    for root in roots {
        query("INSERT INTO roots VALUES ($1) ON CONFLICT DO NOTHING")
            .bind(root)
            .execute(&mut *change)
            .await?;
    }
    Ok(!before.is_empty())
}
