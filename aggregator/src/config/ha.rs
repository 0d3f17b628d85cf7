//! The section `[ha]`.

use quorate_common::quantity::Period;

/// The section `[ha]`. It applies only with PostgreSQL.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Ha {
    /// The shard that this aggregator belongs to. One aggregator of a shard is its leader, and the others stand by.
    pub shard: String,
    /// How long a standby waits for a leader that has stopped renewing its lease.
    pub lease: Period,
}

impl Default for Ha {
    fn default() -> Self {
        Ha { shard: "default".to_owned(), lease: Period::from_secs(5) }
    }
}
