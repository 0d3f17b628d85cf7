//! The aggregator's own status.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::Stamp;
use serde::Serialize;
use std::collections::BTreeMap;

/// The aggregator.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Aggregator {
    pub name: String,
    pub version: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resident_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration: Option<Configuration>,
    pub certificates: Vec<Certificate>,
    #[serde(rename = "doors")]
    pub listeners: Vec<Listener>,
    pub limits: Vec<Limit>,
    pub refused: BTreeMap<String, u64>,
    pub newer_agents: u32,
    pub clock_ahead_ms: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<StoredHistory>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease: Option<Lease>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<ShardStatus>,
}

/// The leader's lease.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Lease {
    pub leader: String,
    pub term: u64,
    pub is_held: bool,
    pub standbys: Vec<Standby>,
}

/// Another aggregator of the leader's shard.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Standby {
    pub name: String,
    pub is_ready: bool,
}

/// A shard, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ShardStatus {
    pub name: String,
    pub is_local: bool,
    pub addresses: Vec<String>,
    pub clusters: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<String>,
    pub config_differs: bool,
}

/// The history on disk.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct StoredHistory {
    pub files: u64,
    pub bytes: u64,
    pub verified: u64,
    pub damaged: Vec<CorruptFile>,
    pub quarantined: Vec<CorruptFile>,
    pub is_failing: bool,
}

/// A corrupt file.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct CorruptFile {
    pub name: String,
    pub bytes: u64,
}

/// The active configuration.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Configuration {
    pub revision: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Stamp>,
    pub files: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_reload: Option<Reload>,
    pub needs_restart: Vec<String>,
}

/// The result of a reload.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Reload {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Stamp>,
    pub ok: bool,
    pub text: String,
}

/// The aggregator's certificate, or a CA certificate that verifies it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Certificate {
    pub subject: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Stamp>,
}

/// A listener.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Listener {
    pub name: String,
    pub address: String,
    pub open: u64,
    pub accepted: u64,
    pub handshakes: u64,
    pub accept_errors: u64,
}

/// A limit and how often it was reached.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Limit {
    pub key: String,
    pub value: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "bitten")]
    pub hits: Option<u64>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}
