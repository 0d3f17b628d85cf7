//! Where a node is probed: at a configured address, at its address label, or at its session's source address.

use crate::EvaluatedNode;
use quorate_common::model::node::{NodeId, is_name};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// An IP address or a DNS name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Host {
    Ip(IpAddr),
    Name(Arc<str>),
}

/// A host and a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Endpoint {
    pub(crate) host: Host,
    pub(crate) port: u16,
}

impl Host {
    pub(super) const LOOPBACK: Host = Host::Ip(IpAddr::V4(Ipv4Addr::LOCALHOST));

    /// Reads `host` or `host:port`. Nothing else may pass, because the host becomes part of a URL.
    pub(super) fn parse(text: &str) -> Option<(Host, Option<u16>)> {
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Some((Host::Ip(address.ip()), Some(address.port())));
        }
        if let Ok(ip) = text.trim_start_matches('[').trim_end_matches(']').parse() {
            return Some((Host::Ip(ip), None));
        }
        let (name, port) = match text.split_once(':') {
            Some((name, port)) => (name, Some(port.parse().ok()?)),
            None => (text, None),
        };
        is_name(name).then(|| (Host::Name(name.into()), port))
    }

    /// Whether it means a different host to everyone who connects to it.
    pub(super) fn is_loopback(&self) -> bool {
        match self {
            Host::Ip(ip) => ip.is_loopback(),
            Host::Name(name) => name.eq_ignore_ascii_case("localhost"),
        }
    }
}

/// Splits `HOST` or `HOST:PORT`. An IPv6 address loses its brackets.
pub fn split_address(address: &str) -> Option<(String, Option<u16>)> {
    Host::parse(address).map(|(host, port)| (host.to_string().replace(['[', ']'], ""), port))
}

/// The form used in URLs.
impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Ip(IpAddr::V6(ip)) => write!(f, "[{ip}]"),
            Host::Ip(ip) => ip.fmt(f),
            Host::Name(name) => f.write_str(name),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// Resolves the addresses of a group of nodes.
pub(super) struct Addresses {
    label: String,
    sessions: BTreeMap<NodeId, IpAddr>,
    users: BTreeMap<IpAddr, usize>,
}

impl Addresses {
    pub(super) fn new<'n>(
        nodes: impl Iterator<Item = &'n EvaluatedNode>,
        known: &BTreeMap<NodeId, IpAddr>,
        label: &str,
    ) -> Addresses {
        let ids = nodes.map(|node| node.verdict.member.id);
        let sessions: BTreeMap<_, _> = ids.filter_map(|id| Some((id, *known.get(&id)?))).collect();
        let mut users = BTreeMap::new();
        for ip in sessions.values() {
            *users.entry(*ip).or_default() += 1;
        }
        Addresses { label: label.to_owned(), sessions, users }
    }

    /// The source address of a node's last session.
    pub(super) fn source_of(&self, node: NodeId) -> Option<IpAddr> {
        self.sessions.get(&node).copied()
    }

    /// A node's host, or why it has none. A shared source address is that of a NAT gateway or a proxy.
    pub(super) fn of(&self, node: &EvaluatedNode) -> Result<Host, String> {
        let member = &node.verdict.member;
        let label = &*self.label;
        let problem = match (member.labels().get(label), self.sessions.get(&member.id)) {
            (Some(text), _) => match Host::parse(text) {
                Some((host, None)) => return Ok(host),
                _ => format!("its label `{label}` is not an IP address or a host name"),
            },
            (None, Some(ip)) if self.users.get(ip) == Some(&1) => return Ok(Host::Ip(*ip)),
            (None, Some(ip)) => format!("it shares the source address {ip} with other nodes"),
            (None, None) => "its address is not known".to_owned(),
        };
        Err(format!("{problem}: run `quorate nodes edit {} --label {label}=HOST`", member.name))
    }

    /// Whether a node connects from the aggregator's own host, directly or through a tunnel, and has no other address.
    pub(super) fn is_local(&self, node: &EvaluatedNode) -> bool {
        let member = &node.verdict.member;
        member.labels().get(&self.label).is_none()
            && self.sessions.get(&member.id).is_some_and(IpAddr::is_loopback)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_hosts_and_nothing_that_changes_a_url() {
        let check = |text| Host::parse(text).map(|(host, port)| (host.to_string(), port));
        for (text, host, port) in [
            ("10.0.0.1", "10.0.0.1", None),
            ("10.0.0.1:2379", "10.0.0.1", Some(2379)),
            ("fd00::1", "[fd00::1]", None),
            ("[fd00::1]", "[fd00::1]", None),
            ("[fd00::1]:80", "[fd00::1]", Some(80)),
            ("db-1.example:80", "db-1.example", Some(80)),
        ] {
            assert_eq!(check(text), Some((host.to_owned(), port)), "{text}");
        }
        for text in ["", "a/b", "user@a", "a:x", "a:70000", "a?b", "a b", "http://a"] {
            assert_eq!(check(text), None, "{text}");
        }
    }
}
