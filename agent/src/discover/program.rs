//! The programs that the agent knows, and which process owns a socket.

use super::sockets::Socket;
use crate::sample::HostPaths;
use std::collections::BTreeSet;
use std::path::Path;

/// A server opens its listeners first, so its later descriptors are not read.
const DESCRIPTORS_MAX: usize = 256;
/// Users below this run one service each.
const FIRST_PERSON_UID: u32 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Postgres,
    Redis,
    Nginx,
    /// It has no built-in collector.
    Other,
}

#[derive(Debug, PartialEq)]
pub(super) struct Program {
    pub name: &'static str,
    pub kind: Kind,
    /// The kernel's names for its processes.
    processes: &'static [&'static str],
    /// Its usual ports.
    pub ports: &'static [u16],
    /// The usual port of its exporter.
    pub exporter: Option<u16>,
    /// Where packages put its `*.log` files, below `/var/log`.
    pub logs: &'static [&'static str],
}

const WEB: &[u16] = &[80, 443];

#[rustfmt::skip]
const PROGRAMS: &[Program] = &[
    Program { name: "postgresql", kind: Kind::Postgres, processes: &["postgres", "postmaster"], ports: &[5432], exporter: Some(9187), logs: &["postgresql"] },
    Program { name: "redis", kind: Kind::Redis, processes: &["redis-server", "valkey-server"], ports: &[6379], exporter: Some(9121), logs: &["redis", "valkey"] },
    Program { name: "nginx", kind: Kind::Nginx, processes: &["nginx"], ports: WEB, exporter: Some(9113), logs: &["nginx"] },
    Program { name: "apache", kind: Kind::Other, processes: &["apache2", "httpd"], ports: WEB, exporter: Some(9117), logs: &["apache2"] },
    Program { name: "caddy", kind: Kind::Other, processes: &["caddy"], ports: WEB, exporter: None, logs: &["caddy"] },
    Program { name: "haproxy", kind: Kind::Other, processes: &["haproxy"], ports: WEB, exporter: Some(9101), logs: &[] },
    Program { name: "mysql", kind: Kind::Other, processes: &["mysqld", "mariadbd"], ports: &[3306], exporter: Some(9104), logs: &["mysql"] },
    Program { name: "mongodb", kind: Kind::Other, processes: &["mongod"], ports: &[27017], exporter: Some(9216), logs: &["mongodb"] },
    Program { name: "memcached", kind: Kind::Other, processes: &["memcached"], ports: &[11211], exporter: Some(9150), logs: &[] },
    Program { name: "etcd", kind: Kind::Other, processes: &["etcd"], ports: &[2379, 2380], exporter: None, logs: &[] },
    Program { name: "patroni", kind: Kind::Other, processes: &["patroni"], ports: &[8008], exporter: None, logs: &["patroni"] },
    Program { name: "sshd", kind: Kind::Other, processes: &["sshd"], ports: &[22], exporter: None, logs: &[] },
];

pub(super) struct Process {
    pub name: String,
    pub uid: u32,
    /// The inodes of its sockets. Only root and its own user can read them.
    pub sockets: Vec<u64>,
}

impl Program {
    pub(super) fn of(process: &str) -> Option<&'static Program> {
        PROGRAMS.iter().find(|program| program.processes.contains(&process))
    }
}

/// The host's processes. Blocks.
pub(super) fn processes(paths: &HostPaths) -> Vec<Process> {
    let entries = std::fs::read_dir(&paths.procfs).into_iter().flatten().flatten();
    let is_pid =
        |entry: &std::fs::DirEntry| entry.file_name().as_encoded_bytes().iter().all(u8::is_ascii_digit);
    entries.filter(is_pid).filter_map(|entry| read(&entry.path())).collect()
}

fn read(directory: &Path) -> Option<Process> {
    let status = std::fs::read(directory.join("status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
    let descriptors =
        std::fs::read_dir(directory.join("fd")).into_iter().flatten().flatten().take(DESCRIPTORS_MAX);
    let inode = |entry: std::fs::DirEntry| {
        std::fs::read_link(entry.path())
            .ok()?
            .to_str()?
            .strip_prefix("socket:[")?
            .strip_suffix(']')?
            .parse()
            .ok()
    };
    Some(Process {
        name: field("Name:")?.trim().to_owned(),
        uid: field("Uid:")?.split_whitespace().nth(1)?.parse().ok()?,
        sockets: descriptors.filter_map(inode).collect(),
    })
}

/// Whether systemd listens on the socket, to start its program on demand.
pub(super) fn is_held_by_systemd(socket: &Socket, processes: &[Process]) -> bool {
    processes.iter().any(|process| process.name == "systemd" && process.sockets.contains(&socket.inode))
}

/// The name of the process that listens on a socket. Without root, it follows from the socket's user or port.
pub(super) fn owner<'a>(socket: &Socket, processes: &'a [Process]) -> Option<&'a str> {
    // With socket activation, systemd holds it too.
    if let Some(holder) = processes.iter().rfind(|process| process.sockets.contains(&socket.inode)) {
        return Some(&holder.name);
    }
    let names: BTreeSet<&str> =
        processes.iter().filter(|it| it.uid == socket.uid).map(|it| &*it.name).collect();
    let known = || names.iter().copied().filter_map(|name| Some((name, Program::of(name)?)));
    let only = |mut names: Vec<&'a str>| names.pop().filter(|_| names.is_empty());
    let by_port = known().filter(|(_, program)| program.ports.contains(&socket.address.port()));
    only(by_port.map(|(name, _)| name).collect()).or_else(|| match socket.uid {
        0 => None,
        // Patroni runs as the user of its PostgreSQL.
        1..FIRST_PERSON_UID if known().next().is_some() => {
            only(known().map(|(name, _)| name).filter(|name| *name != "patroni").collect())
        }
        _ => only(names.iter().copied().collect()),
    })
}
