//! Errors of opening PostgreSQL. No message contains the URL, which may hold a password.

use sqlx::migrate::MigrateError;

/// The SQLSTATE that `quorate_ha.check_term` raises.
const FENCED: &str = "QH001";

/// Why PostgreSQL cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The URL cannot be parsed.
    #[error("the database URL {0}: expected postgres://USER:PASSWORD@HOST:5432/DATABASE")]
    Url(&'static str),
    /// The shard's name cannot be part of a schema's name.
    #[error("invalid shard name {0:?}: use 1 to 40 lowercase letters, digits and underscores")]
    Shard(String),
    /// The server is unreachable, or refused the login.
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
