//! The migrations that `build.rs` embeds.

use sqlx::SqlStr;
use sqlx::migrate::{Migration, MigrationType, Migrator};
use std::borrow::Cow;

macro_rules! migrator {
    ($name:literal) => {
        Migrator {
            migrations: Cow::Borrowed(include!(concat!(env!("OUT_DIR"), "/", $name, ".rs"))),
            ..Migrator::DEFAULT
        }
    };
}

/// The migrations of `registry.db`.
pub static SQLITE_REGISTRY: Migrator = migrator!("sqlite_registry");
/// The migrations of `alerts.db`.
pub static SQLITE_ALERTS: Migrator = migrator!("sqlite_alerts");
pub(crate) static LEASE_MIGRATIONS: Migrator = migrator!("leases");
pub(crate) static POSTGRES_REGISTRY: Migrator = migrator!("postgres_registry");
pub(crate) static POSTGRES_SHARD: Migrator = migrator!("postgres_shard");

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// Databases record each migration's version, description and checksum as sqlx derives them.
    #[tokio::test]
    async fn embedded_migrations_equal_those_that_sqlx_reads() {
        for (embedded, directory) in [
            (&LEASE_MIGRATIONS, ""),
            (&SQLITE_REGISTRY, "sqlite/registry"),
            (&SQLITE_ALERTS, "sqlite/alerts"),
            (&POSTGRES_REGISTRY, "postgres/registry"),
            (&POSTGRES_SHARD, "postgres/shard"),
        ] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("migrations").join(directory);
            let fields = |one: &Migration| {
                let Migration { version, description, migration_type, sql, checksum, no_tx } = one.clone();
                (version, description, migration_type, sql.as_str().to_owned(), checksum, no_tx)
            };
            let read: Vec<_> = Migrator::new(path).await.unwrap().iter().map(fields).collect();
            assert!(!read.is_empty(), "{directory}");
            assert_eq!(embedded.iter().map(fields).collect::<Vec<_>>(), read, "{directory}");
        }
    }
}
