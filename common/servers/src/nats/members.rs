//! Derives the members of the meta group and their addresses.

use super::Servers;
use quorate_common::model::service_quorum::Peer;
use std::collections::{BTreeMap, BTreeSet};

/// `leader` is the ID of the meta leader, if that responds.
pub(super) fn derive(servers: &Servers<'_>, leader: Option<&str>, known: &[Peer]) -> Vec<Peer> {
    let followers = leader.and_then(|id| servers.get(id)).map(|server| &server.followers);
    let ids: BTreeSet<&str> = match followers {
        Some(followers) => followers.keys().map(String::as_str).chain(leader).collect(),
        None => {
            let responding = servers.iter().filter(|(_, server)| server.size > 0).map(|(id, _)| *id);
            known.iter().filter(|peer| peer.votes > 0).map(|peer| &*peer.id).chain(responding).collect()
        }
    };

    let mut routes: BTreeMap<_, _> = servers.values().flat_map(|server| &server.routes).collect();
    let mut members = Vec::new();
    for id in ids {
        let before = known.iter().find(|peer| peer.id == id);
        let mut peer = before.cloned().unwrap_or_else(|| Peer::new(id, "", "", "", 1));
        let server = servers.get(id);
        if let Some(name) = server.map(|server| &server.name).or_else(|| followers?.get(id)?.name.as_ref()) {
            peer.name.clone_from(name);
        }
        if let Some(route) = server.and_then(|server| routes.remove(&server.server_id)) {
            peer.host.clone_from(&route.ip);
        }
        if let Some(server) = server.filter(|server| server.size > 0) {
            peer.is_sole_holder = server.placements.iter().any(|placement| placement.holders.len() == 1);
        }

        let role = if leader == Some(id) { "leader" } else { "follower" };
        peer.role = format!("{role}{}", if peer.is_sole_holder { " with R1 streams" } else { "" });
        members.push(peer);
    }

    // A route may not name its other end. That is listed without a vote, so that it is read and names itself.
    let is_incomplete = servers.values().any(|server| server.size as usize > members.len())
        || members.iter().any(|peer| !servers.contains_key(&*peer.id));
    routes.retain(|_, route| is_incomplete && members.iter().all(|peer| peer.host != route.ip));
    members
        .extend(routes.into_iter().map(|(server_id, route)| Peer::new(server_id, "", &route.ip, "route", 0)));
    members
}
