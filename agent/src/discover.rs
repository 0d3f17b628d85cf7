//! Lists the services on this host and what is monitored of each. The list comes from files alone.
//!
//! ```text
//!   listening sockets + processes ─► services ─► compared with the configuration ─► a drop-in file and its grants
//! ```

mod coverage;
mod program;
mod recipe;
mod sockets;

pub(crate) use coverage::Coverage;
pub(crate) use recipe::{Recipe, log_grant, redis_needs_password};
pub(crate) use sockets::{Socket, listening};

use crate::sample::HostPaths;
use program::{Kind, Process, Program};
use quorate_probe::ListeningService;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// A Redis in a cluster also listens this far above its port.
const CLUSTER_BUS_OFFSET: u16 = 10_000;
const ADDRESSES_MAX: usize = 32;

/// A program with its listening sockets. Each port of a database or of an unknown process is a service of its own.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Service {
    /// The name of its process; empty if that is unknown.
    process: String,
    program: Option<&'static Program>,
    /// At least one, sorted by port.
    addresses: Vec<SocketAddr>,
    is_socket_activated: bool,
}

/// The services behind some sockets, known programs first. Blocks.
pub(crate) fn services(sockets: &[Socket], paths: &HostPaths) -> Vec<Service> {
    group(sockets, &program::processes(paths))
}

fn group(sockets: &[Socket], processes: &[Process]) -> Vec<Service> {
    let mut groups: BTreeMap<_, Service> = BTreeMap::new();
    for socket in sockets {
        let process = program::owner(socket, processes).unwrap_or_default();
        let program = Program::of(process);
        let is_single =
            process.is_empty() || program.is_some_and(|it| matches!(it.kind, Kind::Postgres | Kind::Redis));
        let key = (program.is_none(), process.is_empty(), process, is_single.then(|| socket.address.port()));
        let service = groups.entry(key).or_insert_with(|| Service {
            process: process.to_owned(),
            program,
            addresses: Vec::new(),
            is_socket_activated: program::is_held_by_systemd(socket, processes),
        });
        if service.addresses.len() < ADDRESSES_MAX && !service.addresses.contains(&socket.address) {
            service.addresses.push(socket.address);
        }
    }
    let all: Vec<Service> = groups.into_values().collect();
    let is_bus = |service: &Service| {
        let is_redis = |it: &Service| it.kind() == Some(Kind::Redis);
        let own_port = service.port().checked_sub(CLUSTER_BUS_OFFSET).filter(|_| is_redis(service));
        all.iter().any(|other| is_redis(other) && Some(other.port()) == own_port)
    };
    all.iter().filter(|service| !is_bus(service)).take(ListeningService::MAX).cloned().collect()
}

impl Service {
    /// The name of its program, such as `postgresql`.
    pub(crate) fn name(&self) -> &str {
        self.program.map_or(&self.process, |program| program.name)
    }

    fn kind(&self) -> Option<Kind> {
        self.program.map(|program| program.kind)
    }

    fn port(&self) -> u16 {
        self.local_address().port()
    }

    /// Where this host reaches it on its lowest port, over loopback if possible.
    fn local_address(&self) -> SocketAddr {
        let on_loopback = |address: &SocketAddr| match address.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => (Ipv4Addr::LOCALHOST, address.port()).into(),
            IpAddr::V6(ip) if ip.is_unspecified() => (Ipv6Addr::LOCALHOST, address.port()).into(),
            _ => *address,
        };
        let best = self
            .addresses
            .iter()
            .map(on_loopback)
            .min_by_key(|it: &SocketAddr| (it.port(), !it.ip().is_loopback(), it.is_ipv6()));
        best.unwrap_or((Ipv4Addr::LOCALHOST, 0).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_owners_without_access_to_their_descriptors() {
        let process =
            |name: &str, uid, sockets: &[u64]| Process { name: name.into(), uid, sockets: sockets.into() };
        let processes = [
            process("psql", 101, &[]),
            process("postgres", 101, &[]),
            process("valkey-server", 102, &[]),
            process("nginx", 0, &[]),
            process("sshd", 0, &[]),
            process("redis-server", 1000, &[]),
            process("bash", 1000, &[]),
            process("shop", 103, &[]),
            process("python3", 0, &[7]),
        ];
        let sockets = [
            ("[::]:22", 0, 0),
            ("0.0.0.0:80", 0, 0),
            ("0.0.0.0:81", 0, 0),
            ("0.0.0.0:443", 0, 7),
            ("[::1]:5432", 101, 0),
            ("127.0.0.1:5432", 101, 0),
            ("10.0.0.1:5433", 101, 0),
            ("0.0.0.0:7000", 102, 0),
            ("0.0.0.0:8000", 1000, 0),
            ("0.0.0.0:9000", 103, 0),
            ("0.0.0.0:17000", 102, 0),
        ];
        let sockets =
            sockets.map(|(address, uid, inode)| Socket { address: address.parse().unwrap(), uid, inode });
        let found = group(&sockets, &processes);
        let found: Vec<String> =
            found.iter().map(|it| format!("{} {}", it.name(), it.local_address())).collect();
        let known = [
            "nginx 127.0.0.1:80",
            "postgresql 127.0.0.1:5432",
            "postgresql 10.0.0.1:5433",
            "sshd [::1]:22",
            "redis 127.0.0.1:7000",
        ];
        let others = ["python3 127.0.0.1:443", "shop 127.0.0.1:9000", " 127.0.0.1:81", " 127.0.0.1:8000"];
        assert_eq!(found, [&known[..], &others].concat());
    }
}
