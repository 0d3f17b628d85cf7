//! Recognises the members of clustered services among the listeners that an agent reports.

use std::net::SocketAddr;

/// A kind, the default port that its clustered servers open, and their programs. An agent that cannot name a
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

/// The same, if other hosts can reach its cluster port.
pub fn reachable_kind(program: &str, addresses: &[String]) -> Option<&'static str> {
    let is_reachable = |text: &&String| {
        text.parse::<SocketAddr>().is_ok_and(|address| !address.ip().to_canonical().is_loopback())
    };
    kind(program, &addresses.iter().filter(is_reachable).cloned().collect::<Vec<_>>())
}

/// Whether a standalone server of this kind opens the cluster port too.
pub fn may_be_standalone(kind: &str) -> bool {
    ["etcd", "consul"].contains(&kind)
}

/// Whether Patroni can keep its state in this kind of service.
pub fn is_dcs(kind: &str) -> bool {
    ["etcd", "consul", "zookeeper"].contains(&kind)
}

/// Whether this kind keeps its state in a DCS.
pub fn needs_dcs(kind: &str) -> bool {
    kind == "patroni"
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

    #[test]
    fn a_cluster_port_on_loopback_is_not_reachable() {
        for (host, expect) in [("127.0.0.1", None), ("[::ffff:127.0.0.1]", None), ("[::]", Some("etcd"))] {
            assert_eq!(reachable_kind("etcd", &["0.0.0.0:2379".into(), format!("{host}:2380")]), expect);
        }
    }
}
