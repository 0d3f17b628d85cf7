//! The answers of the monitoring port that the reader uses.

use serde::Deserialize;
use sha2::{Digest, Sha256};

/// A leader sends a heartbeat every second, and an election starts after four at the earliest.
const SILENCE_NS_MAX: u64 = 4_000_000_000;
/// Under load, a sound follower is often some entries behind.
const LAG_MAX: u64 = 1000;

#[derive(Deserialize)]
pub(super) struct Varz {
    pub server_id: String,
    pub server_name: String,
    pub version: String,
    #[serde(default)]
    pub cluster: Named,
    #[serde(default)]
    pub gateway: Named,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Named {
    pub name: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Jsz {
    pub server_id: String,
    pub disabled: bool,
    pub config: Limits,
    pub memory: i128,
    pub storage: i128,
    pub streams: usize,
    pub meta_cluster: Option<Group>,
    pub account_details: Vec<Account>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Limits {
    pub max_memory: i128,
    pub max_storage: i128,
}

#[derive(Deserialize)]
pub(super) struct Account {
    pub name: String,
    #[serde(default)]
    pub stream_detail: Vec<Stream>,
}

#[derive(Deserialize)]
pub(super) struct Stream {
    pub name: String,
    #[serde(default)]
    pub cluster: Group,
    pub config: StreamConfig,
}

#[derive(Deserialize)]
pub(super) struct StreamConfig {
    pub num_replicas: usize,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Group {
    /// A server's name, or empty.
    pub leader: String,
    pub replicas: Vec<Replica>,
    pub cluster_size: u32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Replica {
    pub name: String,
    pub peer: String,
    pub lag: u64,
    current: bool,
    offline: bool,
    /// The nanoseconds since it was heard; 0 for never.
    active: u64,
}

#[derive(Deserialize)]
pub(super) struct Routez {
    pub routes: Option<Vec<RouteConnection>>,
}

#[derive(Deserialize)]
pub(super) struct RouteConnection {
    pub remote_id: String,
    pub ip: String,
    pub in_msgs: u64,
    pub out_msgs: u64,
}

#[derive(Deserialize)]
pub(super) struct Healthz {
    pub status: String,
    pub error: Option<String>,
}

impl Group {
    /// Whether this server, as its leader, hears enough followers for a group of `size`.
    pub(super) fn has_majority(&self, size: usize) -> bool {
        let heard = self.replicas.iter().filter(|replica| replica.name != self.leader && replica.is_heard());
        heard.count() >= size / 2
    }
}

impl Replica {
    pub(super) fn id(&self) -> String {
        if self.peer.is_empty() { peer_id(&self.name) } else { self.peer.clone() }
    }

    pub(super) fn is_heard(&self) -> bool {
        !self.offline && (1..=SILENCE_NS_MAX).contains(&self.active)
    }

    pub(super) fn is_current(&self) -> bool {
        self.is_heard() && (self.current || self.lag <= LAG_MAX)
    }
}

/// The Raft ID that follows from a server's name. No answer has a follower's own.
pub(super) fn peer_id(name: &str) -> String {
    const DIGITS: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    Sha256::digest(name)
        .iter()
        .take(8)
        .map(|byte| char::from(DIGITS[usize::from(*byte) % DIGITS.len()]))
        .collect()
}
