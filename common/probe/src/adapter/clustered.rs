//! Recognises the members of clustered services among the listeners that an agent reports.

use std::net::SocketAddr;

/// A kind, a default port that only its clustered servers open, and their programs. An agent that cannot name a
/// program reports an empty name, and an older one takes Patroni for PostgreSQL.
const SIGNS: &[(&str, u16, &[&str])] = &[
    ("etcd", 2380, &["etcd", ""]),
    ("patroni", 8008, &["patroni", "postgresql"]),
    ("consul", 8300, &["consul", ""]),
    ("zookeeper", 3888, &["java", ""]),
    ("sentinel", 26379, &["redis", "redis-sentinel", "valkey-sentinel", ""]),
    ("galera", 4567, &["mysql"]),
    ("nats", 6222, &["nats-server", ""]),
];

/// The kind of clustered service that listens at these addresses.
pub fn kind(program: &str, addresses: &[String]) -> Option<&'static str> {
    let has_port = |port: u16| {
        addresses.iter().flat_map(|text| text.parse::<SocketAddr>()).any(|address| address.port() == port)
    };
    SIGNS
        .iter()
        .find(|(_, port, programs)| programs.contains(&program) && has_port(*port))
        .map(|(kind, ..)| *kind)
}

/// Whether Patroni can keep its state in this kind of service.
pub fn is_dcs(kind: &str) -> bool {
    ["etcd", "consul", "zookeeper"].contains(&kind)
}

/// The command that adds a quorum check for the service on a node.
pub fn add_command(kind: &str, node: &str) -> String {
    format!("quorate quorum add {kind} localhost --node {node}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needs_the_program_and_its_cluster_port() {
        assert_eq!(kind("consul", &["[::]:8300".into()]), Some("consul"));
        assert_eq!(kind("consul", &["127.0.0.1:8500".into(), "[::]:8301".into()]), None);
        assert_eq!(kind("nginx", &["0.0.0.0:8008".into()]), None);
    }
}
