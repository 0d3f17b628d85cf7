//! Database access below the registry and the alerts, and the lease that makes one aggregator of a shard its leader.
//!
//! ```text
//!   PostgreSQL ─┬─ quorate               the registry, shared by all shards
//!               ├─ quorate_shard_NAME    one shard's alerts, silences and outbox
//!               └─ quorate_ha            leases, standbys and delivery checkpoints
//! ```
//!
//! Statements are written once and run through a [`Pool`] on PostgreSQL or on the SQLite files `registry.db` and
//! `alerts.db`.

mod compat;
mod connect;
pub mod election;
mod error;
mod lease;
mod migrations;
mod other_shards;
mod pool;
mod postgres;
mod query;
mod replication;
mod schema;
mod session;
mod table;
#[doc(hidden)]
pub mod testing;
mod timings;
pub mod transfer;
mod value;

pub use error::{OpenError, SettingsError, is_fenced, is_unavailable};
pub use lease::{Lease, LeaseClient};
pub use migrations::{SQLITE_ALERTS, SQLITE_REGISTRY};
pub use other_shards::last_frames_on_other_shards;
pub use pool::{Location, Pool, Transaction};
pub use postgres::{Postgres, Schema};
pub use query::{Executor, FromRow, Query, query, query_as, query_scalar};
pub use table::{ColumnType, Scan, Table};
pub use timings::{Timings, statement_timings};
pub use value::{FromValue, Row, Value};

#[cfg(test)]
mod tests;
