//! Connections to PostgreSQL, and the migration of its schemas.

use crate::connect::{Config, Connector, Setup};
use crate::migrations::LEASE_MIGRATIONS;
use crate::{OpenError, SettingsError};
use quorate_common::config::Environment;
use quorate_common::net::resolve::Resolver;
use sqlx::migrate::Migrator;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;

/// Leaves room for prefixes and the term within PostgreSQL's 63 bytes for a name.
const SHARD_BYTES_MAX: usize = 40;
/// The advisory lock that serializes migrations.
const MIGRATION_LOCK: i64 = 0x7175_6f72_6174_6501;

/// One of Quorate's schemas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schema {
    /// The registry, which all shards share.
    Registry,
    /// This shard's alerts and notifications.
    Shard,
    /// Leases, standbys and delivery checkpoints.
    Leases,
}

/// A PostgreSQL database, as one shard sees it. Displays without the password.
#[derive(Clone)]
pub struct Postgres {
    pub(crate) connector: Arc<Connector>,
    shard: String,
    term: Option<u64>,
    /// Whether the last attempt of any pool to connect timed out.
    pub(crate) is_silent: watch::Sender<bool>,
}

impl Postgres {
    /// Parses a `postgres://` URL with libpq's parameters.
    pub fn from_url(url: &str, shard: &str) -> Result<Postgres, SettingsError> {
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        if !(1..=SHARD_BYTES_MAX).contains(&shard.len()) || !shard.bytes().all(is_plain) {
            return Err(SettingsError::Shard(shard.to_owned()));
        }
        let config = Config::parse(url, &Environment::capture()).map_err(SettingsError::Url)?;
        let connector = Connector::new(config, Resolver::system());
        let is_silent = watch::Sender::new(false);
        Ok(Postgres { connector, shard: shard.to_owned(), term: None, is_silent })
    }

    /// The same database for the leader of `term`. PostgreSQL refuses its writes once the lease has a later term.
    pub fn with_term(&self, term: u64) -> Postgres {
        Postgres { term: Some(term), ..self.clone() }
    }

    /// The shard's name.
    pub fn shard(&self) -> &str {
        &self.shard
    }

    /// The term that fences writes. `None` for commands that run beside the leader.
    pub fn term(&self) -> Option<u64> {
        self.term
    }

    /// A schema's name in SQL. It needs no quotes.
    pub fn schema_name(&self, schema: Schema) -> String {
        match schema {
            Schema::Registry => "quorate".to_owned(),
            Schema::Shard => format!("quorate_shard_{}", self.shard),
            Schema::Leases => "quorate_ha".to_owned(),
        }
    }

    /// Identifies a leader's connections in `pg_stat_activity`.
    pub(crate) fn application_name(&self) -> String {
        format!("quorate {} {}", self.shard, self.term.unwrap_or_default())
    }

    /// For connections whose table names resolve in `schema`, and then in the registry.
    pub(crate) fn setup(&self, schema: Schema) -> Setup {
        let settings = vec![
            ("search_path", format!("{},{}", self.schema_name(schema), self.schema_name(Schema::Registry))),
            ("quorate.shard", self.shard.clone()),
            ("quorate.term", self.term.unwrap_or_default().to_string()),
            ("client_min_messages", "warning".to_owned()),
            // A frozen aggregator must not hold the registry's lock against other shards.
            ("idle_in_transaction_session_timeout", "30s".to_owned()),
        ];
        Setup { application_name: self.application_name(), settings, may_be_read_only: false }
    }

    /// Opens one connection to the primary. Dropping it ends its statement.
    pub async fn connect(&self, schema: Schema) -> Result<PgConnection, OpenError> {
        let connected = self.connector.connect(self.setup(schema)).await;
        connected.map_err(|error| OpenError::Connect { server: self.to_string(), source: error.into() })
    }

    /// Adds the probable causes to a failure: commits that wait for a synchronous standby, and servers' refusals.
    pub fn explain(&self, reason: String) -> String {
        self.connector.explain(reason)
    }

    /// Fails if a later release has migrated `schema` or the leases. Changes nothing.
    pub async fn check(&self, schema: Schema, migrator: &Migrator) -> Result<(), OpenError> {
        let mut connection = self.connect(schema).await?;
        for (schema, migrator) in [(Schema::Leases, &LEASE_MIGRATIONS), (schema, migrator)] {
            self.applied(&mut connection, schema, migrator).await?;
        }
        Ok(connection.close().await?)
    }

    /// Creates or migrates `schema` in one transaction, and fences every table in it.
    pub async fn migrate(&self, schema: Schema, migrator: &Migrator) -> Result<(), OpenError> {
        if schema != Schema::Leases {
            self.migrate_one(Schema::Leases, &LEASE_MIGRATIONS).await?;
        }
        self.migrate_one(schema, migrator).await
    }

    pub(crate) async fn migrate_one(&self, schema: Schema, migrator: &Migrator) -> Result<(), OpenError> {
        let name = self.schema_name(schema);
        let mut connection = self.connect(schema).await?;
        if self.applied(&mut connection, schema, migrator).await? < migrator.iter().count() {
            let mut change = connection.begin().await?;
            sqlx::query("SELECT pg_advisory_xact_lock($1)")
                .bind(MIGRATION_LOCK)
                .execute(&mut *change)
                .await?;
            let create = format!("CREATE SCHEMA IF NOT EXISTS {name}");
            sqlx::query(AssertSqlSafe(create)).execute(&mut *change).await?;
            migrator.run_direct(None, &mut *change, false).await?;
            sqlx::query("SELECT quorate_ha.fence_tables($1)").bind(name).execute(&mut *change).await?;
            change.commit().await?;
        }

        Ok(connection.close().await?)
    }

    /// The number of migrations that `schema` has.
    pub(crate) async fn applied(
        &self,
        connection: &mut PgConnection,
        schema: Schema,
        migrator: &Migrator,
    ) -> Result<usize, OpenError> {
        let schema = self.schema_name(schema);
        let table = format!("{schema}._sqlx_migrations");
        let exists = sqlx::query_scalar::<_, bool>("SELECT to_regclass($1) IS NOT NULL").bind(&table);
        if !exists.fetch_one(&mut *connection).await? {
            return Ok(0);
        }
        let versions = sqlx::query_scalar::<_, i64>(AssertSqlSafe(format!("SELECT version FROM {table}")));
        let versions = versions.fetch_all(connection).await?;
        match versions.iter().find(|version| !migrator.version_exists(**version)) {
            Some(&version) => Err(OpenError::Newer { schema, version }),
            None => Ok(versions.len()),
        }
    }
}

impl fmt::Display for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.connector.config.fmt(f)
    }
}

impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::error::chain;

    #[test]
    fn displays_server_without_password() {
        let postgres = Postgres::parse("postgresql://app:hunter2@db.example:6543/state\n", "eu_1").unwrap();
        assert_eq!(format!("{postgres} {postgres:?}"), "app@db.example:6543/state app@db.example:6543/state");
        assert_eq!(postgres.schema_name(Schema::Shard), "quorate_shard_eu_1");
    }

    #[test]
    fn refuses_bad_urls_without_quoting_them() {
        for (url, expect) in [
            ("mysql://app:hunter2@db.example/state", "is not a PostgreSQL URL"),
            ("host=db.example password=hunter2", "cannot be parsed"),
            ("postgres://app:hunter2/x@db.example/state", "percent-encode"),
            ("postgres://app:12/hunter2@db.example/state", "percent-encode"),
            ("postgres://app:12#hunter2@db.example/state", "percent-encode"),
            ("postgres://app@db.example/state?pasword=hunter2", "unsupported parameter"),
            ("postgres://app@db.example/state?sslmode=hunter2", "invalid parameter"),
        ] {
            let text = chain(&Postgres::parse(url, "default").unwrap_err());
            assert!(text.contains(expect) && !text.contains("hunter2"), "{url}: {text}");
        }
    }

    #[test]
    fn refuses_shard_names_that_need_quotes() {
        for shard in ["", "EU", "a;b", "a b", &"a".repeat(41)] {
            assert!(matches!(Postgres::parse("postgres://db.example", shard), Err(OpenError::Shard(_))));
        }
    }
}
