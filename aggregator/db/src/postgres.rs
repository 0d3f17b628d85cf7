//! Connections to PostgreSQL, and the migration of its schemas.

use crate::OpenError;
use crate::migrations::LEASE_MIGRATIONS;
use sqlx::migrate::Migrator;
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, PgConnection};
use std::fmt;
use std::time::Duration;
use tokio::sync::watch;

pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Leaves room for prefixes and the term within PostgreSQL's 63 bytes for a name.
const SHARD_BYTES_MAX: usize = 40;
/// The advisory lock that serializes migrations.
const MIGRATION_LOCK: i64 = 0x7175_6f72_6174_6501;
/// The URL parameters that the driver knows. It would log the value of any other.
const PARAMETERS: [&str; 17] = [
    "sslmode",
    "ssl-mode",
    "sslrootcert",
    "ssl-root-cert",
    "ssl-ca",
    "sslcert",
    "ssl-cert",
    "sslkey",
    "ssl-key",
    "statement-cache-capacity",
    "host",
    "hostaddr",
    "port",
    "dbname",
    "user",
    "password",
    "options",
];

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
    options: PgConnectOptions,
    shard: String,
    term: Option<u64>,
    /// Whether the last attempt of any pool to connect timed out.
    pub(crate) is_silent: watch::Sender<bool>,
}

impl Postgres {
    /// Parses a `postgres://` URL.
    pub fn parse(url: &str, shard: &str) -> Result<Postgres, OpenError> {
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        if !(1..=SHARD_BYTES_MAX).contains(&shard.len()) || !shard.bytes().all(is_plain) {
            return Err(OpenError::Shard(shard.to_owned()));
        }
        let unreadable =
            OpenError::Url("cannot be parsed (percent-encode special characters in the password)");
        let Ok(url) = url::Url::parse(url.trim()) else { return Err(unreadable) };
        if !["postgres", "postgresql"].contains(&url.scheme()) {
            return Err(OpenError::Url("is not a PostgreSQL URL"));
        }
        // An unescaped `/`, `?` or `#` in the password turns its parts into the port and path, which messages show.
        if url.path().contains('@') || url.fragment().is_some() {
            return Err(unreadable);
        }
        if url.query_pairs().any(|(name, _)| !PARAMETERS.contains(&&*name)) {
            return Err(OpenError::Url(
                "has an unsupported parameter (for TLS: sslmode, sslrootcert, sslcert, sslkey)",
            ));
        }
        let options =
            PgConnectOptions::from_url(&url).map_err(|_| OpenError::Url("has an invalid parameter"))?;
        let (options, is_silent) = (options.disable_statement_logging(), watch::Sender::new(false));
        Ok(Postgres { options, shard: shard.to_owned(), term: None, is_silent })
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

    /// Options for connections whose table names resolve in `schema`, and then in the registry.
    pub fn options(&self, schema: Schema) -> PgConnectOptions {
        let settings = [
            ("search_path", format!("{},{}", self.schema_name(schema), self.schema_name(Schema::Registry))),
            ("quorate.shard", self.shard.clone()),
            ("quorate.term", self.term.unwrap_or_default().to_string()),
            ("client_min_messages", "warning".to_owned()),
            // A frozen aggregator must not hold the registry's lock against other shards.
            ("idle_in_transaction_session_timeout", "30s".to_owned()),
        ];
        self.options.clone().application_name(&self.application_name()).options(settings)
    }

    /// Opens one connection.
    pub async fn connect(&self, schema: Schema) -> Result<PgConnection, OpenError> {
        let options = self.options(schema);
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, options.connect()).await;
        let connected =
            connected.unwrap_or_else(|_| Err(std::io::Error::from(std::io::ErrorKind::TimedOut).into()));
        connected.map_err(|source| OpenError::Connect { server: self.to_string(), source })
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
        let (name, mut connection) = (self.schema_name(schema), self.connect(schema).await?);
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
        let (options, user) = (&self.options, self.options.get_username());
        let host = options.get_socket().map_or(options.get_host().into(), |path| path.to_string_lossy());
        write!(f, "{user}@{host}:{}/{}", options.get_port(), options.get_database().unwrap_or(user))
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
