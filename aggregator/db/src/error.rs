//! Errors of opening PostgreSQL. No message contains the URL, which may hold a password.

use crate::Postgres;
use sqlx::migrate::MigrateError;

/// The SQLSTATE that `quorate_ha.check_term` raises.
const FENCED: &str = "QH001";

/// Why the settings for PostgreSQL are invalid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// The URL cannot be parsed.
    #[error("the database URL {0}")]
    Url(String),
    /// The shard's name cannot be part of a schema's name.
    #[error("invalid shard name {0:?}: use 1 to 40 lowercase letters, digits and underscores")]
    Shard(String),
}

/// Why PostgreSQL cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The URL cannot be parsed.
    #[error("the database URL {0}")]
    Url(&'static str),
    /// The shard's name cannot be part of a schema's name.
    #[error("invalid shard name {0:?}: use 1 to 40 lowercase letters, digits and underscores")]
    Shard(String),
    /// No server is reachable, accepts the login, and is a primary that accepts writes.
    #[error("failed to connect to PostgreSQL at {server}")]
    Connect {
        /// The user, host, port and database.
        server: String,
        /// The underlying error.
        #[source]
        source: sqlx::Error,
    },
    /// A later release has migrated the schema.
    #[error(
        "the PostgreSQL schema `{schema}` has migration {version}, which this release does not know: upgrade this aggregator"
    )]
    Newer {
        /// The schema.
        schema: String,
        /// The unknown migration.
        version: i64,
    },
    /// The database cannot store all text.
    #[error("the PostgreSQL database has the encoding {0}: create it with ENCODING 'UTF8'")]
    Encoding(String),
    /// The database was initialised with another CA.
    #[error(
        "the PostgreSQL database belongs to another CA: use an empty database, or `ca import` what `ca export` writes on one of its aggregators"
    )]
    OtherAuthority,
    /// A migration failed.
    #[error("failed to migrate the PostgreSQL schema")]
    Migrate(#[from] MigrateError),
    /// A statement failed.
    #[error("PostgreSQL failed")]
    Failed(#[from] sqlx::Error),
}

/// Whether a write was refused because another aggregator has taken the lease.
pub fn is_fenced(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == FENCED)
}

/// Whether PostgreSQL is unreachable, overloaded or read-only, or has another leader. A later attempt may succeed.
pub fn is_unavailable(error: &sqlx::Error) -> bool {
    match error {
        sqlx::Error::Io(error) => error.get_ref().is_some_and(|cause| cause.is::<Unavailable>()),
        _ => is_fenced(error),
    }
}

/// A failure of the server or the network, rather than of a statement.
#[derive(Debug, thiserror::Error)]
#[error("PostgreSQL at {server} is unavailable: {reason}")]
pub(crate) struct Unavailable {
    server: String,
    reason: String,
}

impl Unavailable {
    pub(crate) fn error(postgres: &Postgres, reason: String) -> sqlx::Error {
        let reason = postgres.explain(reason);
        std::io::Error::other(Unavailable { server: postgres.to_string(), reason }).into()
    }

    pub(crate) fn because(postgres: &Postgres, cause: &sqlx::Error) -> sqlx::Error {
        let reason = match cause {
            sqlx::Error::Io(error) => error.to_string(),
            sqlx::Error::Database(error) => error.message().to_owned(),
            _ => cause.to_string(),
        };
        Unavailable::error(postgres, reason)
    }

    pub(crate) fn is_cause(error: &sqlx::Error) -> bool {
        // Connection failures, exhausted resources, shutdowns and timeouts, a replica, and an idle transaction's end.
        const CODES: [&str; 5] = ["08", "53", "57", "25006", "25P03"];
        match error {
            sqlx::Error::Database(error) => {
                error.code().is_some_and(|code| CODES.iter().any(|prefix| code.starts_with(prefix)))
            }
            _ => matches!(error, sqlx::Error::Io(_) | sqlx::Error::Tls(_)),
        }
    }
}
