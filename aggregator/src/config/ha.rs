//! The section `[ha]`.

use quorate_common::quantity::Period;
use std::ops::RangeInclusive;

/// At most a minute, because a start after a crash waits for the lease, within systemd's 90 s.
const LEASE_MS: RangeInclusive<u64> = 1_000..=60_000;

/// The section `[ha]`. It applies only with PostgreSQL.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Ha {
    /// The shard that this aggregator belongs to. One aggregator of a shard is its leader, and the others stand by.
    pub shard: String,
    /// How long a standby waits for a leader that has stopped renewing its lease: 1s to 1m. Use the same value on
    /// every aggregator of a shard.
    pub lease: Period,
}

impl Default for Ha {
    fn default() -> Self {
        Ha { shard: "default".to_owned(), lease: Period::from_secs(5) }
    }
}

impl Ha {
    /// Each numeric key, with its value and its allowed range.
    pub(super) fn bounds(&self) -> [(&'static str, u64, RangeInclusive<u64>); 1] {
        [("ha.lease", self.lease.as_millis(), LEASE_MS)]
    }
}
