//! Chooses between the SQLite files and PostgreSQL.

use quorate_common::program::Failure;
use quorate_db::{Postgres, Schema};

/// Fails if this aggregator cannot use the database. Changes nothing.
pub(super) async fn check(postgres: &Postgres) -> Result<(), Failure> {
    postgres.connect(Schema::Registry).await.map(drop).map_err(|error| Failure::failed(&error))
}
