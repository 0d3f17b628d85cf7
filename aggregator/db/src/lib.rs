//! Database access below the registry and the alerts, and the lease that makes one aggregator of a shard its leader.
//!
//! ```text
//!   PostgreSQL ─┬─ quorate               the registry, shared by all shards
//!               ├─ quorate_shard_NAME    one shard's alerts, silences and outbox
//!               └─ quorate_ha            leases, standbys and delivery checkpoints
//! ```

pub mod election;
mod error;
mod lease;
mod postgres;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use error::{OpenError, is_fenced};
pub use lease::{Lease, LeaseClient};
pub use postgres::{Postgres, Schema};
