//! The statements on a shard's lease row. Callers decide when to run them, and set their own timeouts.

use crate::migrations::LEASE_MIGRATIONS;
use crate::{OpenError, Postgres, Schema};
use sqlx::PgConnection;
use std::time::Duration;

/// A shard's lease row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Increases with every takeover, from 1.
    pub term: u64,
    /// The name of the aggregator that took it.
    pub holder: String,
    /// Increases with every renewal.
    pub renewals: u64,
    /// Whether its time is over.
    pub is_expired: bool,
    /// Whether the holder has stopped serving, and is about to release it.
    pub is_stopping: bool,
    /// Whether the holder gave it up.
    pub is_released: bool,
}

/// One connection for lease statements. Drop it after an error or a timeout.
#[derive(Debug)]
pub struct LeaseClient {
    postgres: Postgres,
    connection: PgConnection,
}

impl LeaseClient {
    /// Creates or migrates the lease tables.
    pub async fn prepare(postgres: &Postgres) -> Result<(), OpenError> {
        postgres.migrate(Schema::Leases, &LEASE_MIGRATIONS).await
    }

    /// Connects to a prepared database.
    pub async fn connect(postgres: &Postgres) -> Result<LeaseClient, OpenError> {
        // Without a term, so that a takeover does not end this connection: a former leader learns of it here.
        let postgres = postgres.with_term(0);
        Ok(LeaseClient { connection: postgres.connect(Schema::Leases).await?, postgres })
    }

    /// Makes the server cancel slow statements, which would otherwise pile up after their callers' timeouts.
    pub async fn limit_statements(&mut self, timeout: Duration) -> sqlx::Result<()> {
        let set = sqlx::query("SELECT set_config('statement_timeout', $1, false)");
        set.bind(timeout.as_millis().to_string()).execute(&mut self.connection).await.map(drop)
    }

    /// Reads the lease. `None` if the shard never had a leader.
    pub async fn read(&mut self) -> sqlx::Result<Option<Lease>> {
        let sql = "SELECT term, holder, renewals, expires <= clock_timestamp(), stopping, released \
                   FROM leases WHERE shard = $1";
        let row = sqlx::query_as::<_, (i64, String, i64, bool, bool, bool)>(sql).bind(self.postgres.shard());
        let row = row.fetch_optional(&mut self.connection).await?;
        Ok(row.map(|(term, holder, renewals, is_expired, is_stopping, is_released)| Lease {
            term: term.cast_unsigned(),
            holder,
            renewals: renewals.cast_unsigned(),
            is_expired,
            is_stopping,
            is_released,
        }))
    }

    /// Takes the lease if it is still at term `seen` (0 for none) and has expired. Returns the new term.
    pub async fn acquire(
        &mut self,
        seen: u64,
        holder: &str,
        duration: Duration,
    ) -> sqlx::Result<Option<u64>> {
        let shard = self.postgres.shard();

        // A frozen leader's open transaction would hold up the takeover.
        let sql = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity, leases \
                   WHERE shard = $1 AND term = $2 AND expires <= clock_timestamp() AND application_name = $3 \
                   AND datname = current_database() AND usename = current_user";
        let former = self.postgres.with_term(seen).application_name();
        sqlx::query(sql)
            .bind(shard)
            .bind(seen.cast_signed())
            .bind(former)
            .execute(&mut self.connection)
            .await?;

        let sql = "INSERT INTO leases VALUES ($1, $2 + 1, $3, clock_timestamp() + make_interval(secs => $4), false) \
                   ON CONFLICT (shard) DO UPDATE SET term = excluded.term, holder = excluded.holder, \
                   expires = clock_timestamp() + make_interval(secs => $4), released = false, stopping = false \
                   WHERE leases.term = $2 AND leases.expires <= clock_timestamp()";
        let take =
            sqlx::query(sql).bind(shard).bind(seen.cast_signed()).bind(holder).bind(duration.as_secs_f64());
        let taken = take.execute(&mut self.connection).await?;
        Ok((taken.rows_affected() == 1).then_some(seen + 1))
    }

    /// Begins the term after `term` for the same holder, whose previous process has ended. Returns whether it did.
    pub async fn resume(&mut self, term: u64, duration: Duration) -> sqlx::Result<bool> {
        let sql = "UPDATE leases SET term = term + 1, stopping = false, \
                   expires = clock_timestamp() + make_interval(secs => $3) \
                   WHERE shard = $1 AND term = $2 AND NOT released";
        let resume = sqlx::query(sql).bind(self.postgres.shard()).bind(term.cast_signed());
        Ok(resume.bind(duration.as_secs_f64()).execute(&mut self.connection).await?.rows_affected() == 1)
    }

    /// Extends the lease, even after it has expired. Returns false if it has another term.
    pub async fn renew(&mut self, term: u64, duration: Duration) -> sqlx::Result<bool> {
        let sql = "UPDATE leases SET expires = clock_timestamp() + make_interval(secs => $3), renewals = renewals + 1 \
                   WHERE shard = $1 AND term = $2 AND NOT released";
        let renew = sqlx::query(sql).bind(self.postgres.shard()).bind(term.cast_signed());
        Ok(renew.bind(duration.as_secs_f64()).execute(&mut self.connection).await?.rows_affected() == 1)
    }

    /// Announces that the lease will be released soon.
    pub async fn announce_stop(&mut self, term: u64) -> sqlx::Result<()> {
        let sql = "UPDATE leases SET stopping = true WHERE shard = $1 AND term = $2";
        let announce = sqlx::query(sql).bind(self.postgres.shard()).bind(term.cast_signed());
        announce.execute(&mut self.connection).await.map(drop)
    }

    /// Gives up the lease, so that a standby need not wait for it to expire.
    pub async fn release(&mut self, term: u64) -> sqlx::Result<()> {
        let sql = "UPDATE leases SET expires = '-infinity', released = true WHERE shard = $1 AND term = $2";
        let release = sqlx::query(sql).bind(self.postgres.shard()).bind(term.cast_signed());
        release.execute(&mut self.connection).await.map(drop)
    }

    /// Records that the standby `name` is ready to take over.
    pub async fn announce_standby(&mut self, name: &str) -> sqlx::Result<()> {
        let sql = "INSERT INTO standbys VALUES ($1, $2, clock_timestamp()) \
                   ON CONFLICT (shard, name) DO UPDATE SET seen = excluded.seen";
        sqlx::query(sql).bind(self.postgres.shard()).bind(name).execute(&mut self.connection).await.map(drop)
    }

    /// Lists all aggregators that have stood by, each with whether it announced itself recently. That can include the
    /// leader.
    pub async fn standbys(&mut self, within: Duration) -> sqlx::Result<Vec<(String, bool)>> {
        let sql = "SELECT name, seen > clock_timestamp() - make_interval(secs => $2) \
                   FROM standbys WHERE shard = $1 ORDER BY name";
        let list = sqlx::query_as(sql).bind(self.postgres.shard()).bind(within.as_secs_f64());
        list.fetch_all(&mut self.connection).await
    }
}
