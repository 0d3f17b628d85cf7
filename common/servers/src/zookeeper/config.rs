//! Parses the membership in the znode `/zookeeper/config`.

use super::Details;
use quorate_common::model::service_quorum::Peer;
use std::collections::BTreeMap;

/// `None` if it is malformed, or lists no server.
pub(super) fn parse(text: &str) -> Option<(Vec<Peer>, Details)> {
    let entries = |prefix: &str| -> BTreeMap<&str, &str> {
        text.lines().filter_map(|line| line.strip_prefix(prefix)?.split_once('=')).collect()
    };

    let weights = entries("weight.");
    let mut members = Vec::new();
    let mut election_ports = BTreeMap::new();
    for (id, server) in entries("server.") {
        let (addresses, client) = server.split_once(';').unwrap_or((server, ""));
        let (addresses, kind) = addresses.rsplit_once(':')?;
        let (host, ports) = match addresses.strip_prefix('[') {
            Some(bracketed) => bracketed.split_once("]:")?,
            None => addresses.split_once(':')?,
        };

        let name = format!("server.{id}");
        let mut peer = match kind {
            "participant" => {
                Peer::new(id, &name, host, "follower", weights.get(id).unwrap_or(&"1").parse().ok()?)
            }
            "observer" => Peer::new(id, &name, host, "observer", 0),
            _ => return None,
        };
        peer.port = client.split(';').next()?.rsplit(':').next()?.parse().ok();
        peer.link_port = ports.split(':').next()?.parse().ok();
        election_ports.insert(id.to_owned(), ports.split([':', '|']).nth(1)?.parse().ok()?);
        members.push(peer);
    }

    let groups = entries("group.").values().map(|ids| ids.split(':').map(str::to_owned).collect()).collect();
    (!members.is_empty()).then_some((members, Details { groups, election_ports, ..Details::default() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_take_several_forms() {
        let text =
            "server.1=[fd00::1]:2888:3888:participant;[::]:2182\nserver.2=a:1:2|b:1:2:observer\nweight.1=3";
        let (members, _) = parse(text).unwrap();
        let found: Vec<_> = members.iter().map(|peer| (&*peer.host, peer.port, peer.votes)).collect();
        assert_eq!(found, [("fd00::1", Some(2182), 3), ("a", None, 0)]);
        assert_eq!(members[0].link_port, Some(2888));
        assert!(parse("server.1=a:1:2:witness").is_none());
    }
}
