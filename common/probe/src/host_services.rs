//! The records in which an agent says what its host serves, and to whom. A stop is decided on them.

use crate::upkeep::Obstacle;
use quorate_common::quantity::Period;
use quorate_common::records::Record;
use quorate_servers::redundancy::Replication;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

/// Asks an agent to read its host again. It names no command, argument or path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ServicesRequest {
    /// Differs for each run of an aggregator, whose numbers start again.
    pub epoch: u64,
    /// Grows with each request.
    pub number: u64,
    /// The latest request for which the host's gates are due; 0 before the first.
    pub gates_number: u64,
}

impl Record for ServicesRequest {
    const KIND: &'static str = "services_request";
}

/// Everything on a host that other hosts can reach. It is one record, so that it arrives whole.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct HostServices {
    /// The latest request that had arrived before the host was read.
    pub request: ServicesRequest,
    /// Without SSH, exporters and the like, which serve only the host's own operation.
    pub services: Vec<HostService>,
    /// The addresses that the host has now.
    pub addresses: BTreeSet<IpAddr>,
    /// The names and programs of the services that have ended or halted in the last minute.
    pub just_lost: BTreeSet<String>,
    /// The gates that its configuration defines.
    pub gates: Vec<GateReport>,
    /// Whether a short connection would have been noticed.
    pub sees_short_connections: bool,
    /// Why services may be missing, each with its fix.
    pub unseen: Vec<String>,
    /// Changes with each boot.
    pub boot_id: Option<[u8; 16]>,
    /// What would keep it or its services from coming back.
    pub obstacles: Vec<Obstacle>,
    /// The units that have failed, or that wait for an automatic restart.
    pub failed_units: BTreeSet<String>,
}

impl HostServices {
    /// The most services of one host.
    pub const SERVICES_MAX: usize = 200;
    /// Longer than a cluster takes to give up on a silent member.
    pub const NOTICE_S_MAX: f64 = 60.0;

    /// Whether the host was read after a request had arrived.
    pub fn answers(&self, request: ServicesRequest) -> bool {
        self.request.epoch == request.epoch && self.request.number >= request.number
    }
}

impl Record for HostServices {
    const KIND: &'static str = "host_services";
}

/// A unit, a container or a process.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct HostService {
    /// That of its unit, container or program, or else `port-N`. It is unique on its host.
    pub name: String,
    /// Its unit or container; empty if it has none.
    pub supervisor: String,
    /// The name of its known program, or else its process with the script that it runs; empty if that is unknown.
    pub program: String,
    /// The kind of cluster of which it is a recognised member; empty if there is none.
    pub member_of: String,
    /// Whether it has a network of its own, so that its addresses and ports are not those of its host.
    pub is_isolated: bool,
    /// Its TCP listeners, also those on loopback.
    pub listeners: BTreeSet<SocketAddr>,
    /// The UDP ports that other hosts can reach. The kernel does not tell who uses them.
    pub udp_ports: BTreeSet<u16>,
    /// Its clients on other hosts.
    pub clients: Vec<ServiceClient>,
    /// Whether they have been watched for as long as they are remembered.
    pub is_watched_long: bool,
    /// The local addresses that have more clients than are listed.
    pub crowded: BTreeSet<SocketAddr>,
    /// The servers on other hosts to which it is connected now.
    pub servers: BTreeSet<SocketAddr>,
    /// Whether it may be connected to more than are listed.
    pub has_more_servers: bool,
    /// Whether its process is stopped, as by `SIGSTOP`.
    pub is_halted: bool,
    /// Why else it cannot take over another's work now; `None` if nothing shows that.
    pub problem: Option<String>,
    /// The addresses that it moves between hosts; `None` unless that is its job. Empty if they cannot be read.
    pub floating: Option<BTreeSet<IpAddr>>,
    /// Whether its takeover depends on what cannot be read: a test of its own, or a reload.
    pub is_takeover_conditional: bool,
    /// If it is a proxy, the pools of its configuration.
    pub pools: Vec<Pool>,
    /// Whether it is a proxy with a pool, or a server of one, that is not listed.
    pub has_unread_pools: bool,
    /// If it is a database, what its collector has read.
    pub replication: Option<Replication>,
}

impl HostService {
    /// The TCP ports that other hosts can reach.
    pub fn reachable_ports(&self) -> BTreeSet<u16> {
        let reachable = self.listeners.iter().filter(|address| !address.ip().is_loopback());
        reachable.map(SocketAddr::port).collect()
    }

    /// Whether it accepts connections to this address, provided that its host has it.
    pub fn accepts(&self, address: SocketAddr) -> bool {
        self.listeners.iter().any(|listener| {
            listener.port() == address.port()
                && (listener.ip().is_unspecified() || listener.ip() == address.ip())
        })
    }
}

/// A host that has connected to a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServiceClient {
    /// Its address.
    pub from: IpAddr,
    /// The address to which it connects.
    pub to: SocketAddr,
    /// Whether it has connected in the last minutes.
    #[serde(default)]
    pub is_recent: bool,
    /// Whether it has used the service for longer than a single command does.
    #[serde(default)]
    pub is_regular: bool,
}

impl ServiceClient {
    /// A client that is neither recent nor regular.
    pub fn new(from: IpAddr, to: SocketAddr) -> ServiceClient {
        ServiceClient { from, to, is_recent: false, is_regular: false }
    }
}

/// Servers among which a proxy fails over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Pool {
    /// The proxy's name for it.
    pub name: String,
    /// The addresses of its servers.
    pub members: BTreeSet<SocketAddr>,
    /// Those that have not just passed their health check, which runs only when the aggregator asks, and those on the
    /// proxy's host that do not listen.
    pub failing: BTreeSet<SocketAddr>,
    /// Those that have just passed it.
    pub passing: BTreeSet<SocketAddr>,
}

/// A URL or a script that must pass before its node stops.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct GateReport {
    /// Of the nodes that have a gate of this name, one stops at a time.
    pub name: String,
    /// The names or programs of the services for which it answers. A `*` stands for any text.
    pub covers: Vec<String>,
    /// When a run is abandoned.
    pub timeout: Period,
    /// `None` until it has been due.
    pub outcome: Option<GateOutcome>,
    /// The first line of its output, or why it has none.
    pub message: String,
}

/// What a gate has answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum GateOutcome {
    /// The node may stop.
    Open,
    /// It may not.
    Closed,
    /// It gave no answer that can be trusted.
    #[serde(other)]
    Unknown,
}
