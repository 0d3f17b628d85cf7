//! The aggregator's own status.

use super::Stamp;
use super::wire::views;
use quorate_proto::v1;
use std::collections::BTreeMap;

views! {
    /// The aggregator.
    struct Aggregator from v1::GetStatusResponse {
        name: String,
        version: String,
        started: Option<Stamp>,
        timestamp: Option<Stamp>,
        resident_bytes: Option<u64>,
        configuration: Option<Configuration>,
        certificates: Vec<Certificate>,
        #[serde(rename = "doors")]
        listeners: Vec<Listener> = doors,
        limits: Vec<Limit>,
        refused: BTreeMap<String, u64>,
        newer_agents: u32,
        clock_ahead_ms: i64,
        history: Option<StoredHistory>,
        lease: Option<Lease>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        shards: Vec<ShardStatus>,
    }

    /// The leader's lease.
    struct Lease from v1::Lease {
        leader: String,
        term: u64,
        is_held: bool,
        standbys: Vec<Standby>,
    }

    /// Another aggregator of the leader's shard.
    struct Standby from v1::Standby {
        name: String,
        is_ready: bool,
    }

    /// A shard, as the leader sees it.
    struct ShardStatus from v1::ShardStatus {
        name: String,
        is_local: bool,
        addresses: Vec<String>,
        clusters: Vec<String>,
        unreachable: Option<String>,
        config_differs: bool,
    }

    /// The history on disk.
    struct StoredHistory from v1::StoredHistory {
        files: u64,
        bytes: u64,
        verified: u64,
        damaged: Vec<CorruptFile>,
        quarantined: Vec<CorruptFile>,
        is_failing: bool,
    }

    /// A corrupt file.
    struct CorruptFile from v1::SpoiltFile {
        name: String,
        bytes: u64,
    }

    /// The active configuration.
    struct Configuration from v1::Configuration {
        revision: u64,
        since: Option<Stamp>,
        files: Vec<String>,
        last_reload: Option<Reload>,
        needs_restart: Vec<String>,
    }

    /// The result of a reload.
    struct Reload from v1::Reload {
        at: Option<Stamp>,
        ok: bool,
        text: String,
    }

    /// The aggregator's certificate, or a CA certificate that verifies it.
    struct Certificate from v1::Certificate {
        subject: String,
        not_before: Option<Stamp>,
        not_after: Option<Stamp>,
    }

    /// A listener.
    struct Listener from v1::Door {
        name: String,
        address: String,
        open: u64,
        accepted: u64,
        handshakes: u64,
        accept_errors: u64,
    }

    /// A limit and how often it was reached.
    struct Limit from v1::Limit {
        key: String,
        value: u64,
        #[serde(rename = "bitten")]
        hits: Option<u64> = bitten,
        #[serde(skip_serializing_if = "String::is_empty")]
        reason: String,
    }
}
