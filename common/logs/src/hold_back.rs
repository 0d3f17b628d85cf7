//! What agents and leaders exchange so that log lines survive a takeover.

/// One run of a leader's process. It has every batch that it has acknowledged; another run may not.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[non_exhaustive]
pub struct LeaderRun {
    /// Random; 0 for an aggregator without a lease.
    pub id: u64,
    /// Its shard; empty for an aggregator without a lease.
    pub shard: String,
}

impl LeaderRun {
    /// The response metadata that carries `id`.
    pub const ID_KEY: &str = "quorate-run";
    /// The response metadata that carries `shard`.
    pub const SHARD_KEY: &str = "quorate-shard";

    /// A leader's run.
    pub fn new(id: u64, shard: &str) -> LeaderRun {
        LeaderRun { id, shard: shard.to_owned() }
    }
}

/// Which stored batches an agent still has to keep. The times are on the leader's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HoldBack {
    /// Every batch that was acknowledged so far was stored before this time.
    pub now_ns: i64,
    /// The agent may delete the batches that were stored before this time.
    pub released_ns: i64,
    /// The batches that were stored before this time are exported.
    pub exported_ns: i64,
}

impl HoldBack {
    /// A leader's report.
    pub fn new(now_ns: i64, released_ns: i64, exported_ns: i64) -> HoldBack {
        HoldBack { now_ns, released_ns, exported_ns }
    }
}

/// Consecutive batches that a spool has deleted. A leader that lacks them learns which time range is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[non_exhaustive]
pub struct DeletedBatches {
    /// The number of the first.
    pub first: u64,
    /// The number of the last.
    pub last: u64,
    /// The time of their oldest line.
    pub from_ns: i64,
    /// The time of their newest line.
    pub to_ns: i64,
    /// Whether the log export is known to have sent them.
    pub is_exported: bool,
    /// The shard that stored them; empty for an aggregator without a lease.
    pub shard: String,
}
