//! Finds the nodes that take over a floating address, and whether they serve it.

use super::answer::Verdict;
use super::cluster::propose_peers;
use super::fleet::{Fleet, Instance};
use super::peers::{by_untested_peers, worst};
use super::{StopDeclaration, has_gate_or_peers};
use quorate_common::model::node::Member;
use quorate_common::terminal::text::abridge;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

/// The verdict on the program that moves the addresses.
pub(super) fn judge_holder<'a>(
    fleet: &Fleet<'a>,
    instance: Instance<'a>,
    addresses: &BTreeSet<IpAddr>,
) -> Verdict {
    let verdicts = addresses.iter().map(|address| match successors(fleet, *address) {
        Ok(names) if !has_proven_taker(fleet, *address, &names) => {
            let names = names.join(", ");
            let basis = format!(
                "{names} may not take {address}: it has tests of its own, or files that are newer than it"
            );
            propose_peers(instance, fleet.takers_of(*address), Verdict::unknown(basis))
        }
        Ok(names) => Verdict::covered(format!("{} can hold {address}", names.join(", "))),
        Err(why) => Verdict::interrupts(why),
    });

    let unread = "its floating addresses are not known: let the agent's user read its configuration";
    worst(verdicts.collect()).unwrap_or_else(|| Verdict::unknown(unread.to_owned()))
}

/// Whether one of these nodes holds the address already, or takes it without a condition.
fn has_proven_taker(fleet: &Fleet<'_>, address: IpAddr, names: &[&str]) -> bool {
    let mut takers = fleet.takers_of(address).iter().filter(|it| names.contains(&it.node.name.as_str()));
    takers.any(|it| !it.service.is_takeover_conditional || it.report.addresses.contains(&address))
}

/// The nodes that do not stop, and are configured to take an address.
fn other_takers<'a>(fleet: &Fleet<'a>, address: IpAddr) -> Vec<&'a Member> {
    let nodes = fleet.takers_of(address).iter().map(|taker| taker.node);
    nodes.filter(|node| !fleet.is_stopping(node.name.as_str())).collect()
}

/// The nodes that can hold a floating address after the stop, or why there is none.
fn successors<'a>(fleet: &Fleet<'a>, address: IpAddr) -> Result<Vec<&'a str>, String> {
    let takes = |it: Instance<'_>| it.service.floating.as_ref().is_some_and(|all| all.contains(&address));
    let mut names = Vec::new();
    let mut doubts = vec![format!("no other node would hold {address}")];
    for node in other_takers(fleet, address) {
        match fleet.working_on(node.name.as_str(), takes) {
            Ok(()) => names.push(node.name.as_str()),
            Err(why) => doubts.push(why),
        }
    }

    // Holders that do not hear each other leave the clients with the one that stops.
    let holds = |it: &&Instance<'_>| fleet.is_up(it.node) && it.report.addresses.contains(&address);
    let holders: BTreeSet<&str> =
        fleet.takers_of(address).iter().filter(holds).map(|it| it.node.name.as_str()).collect();
    if let [first, second, ..] = Vec::from_iter(holders)[..] {
        return Err(
            fleet.absent(format!("{first} and {second} both hold {address}: let them reach each other"))
        );
    }

    // A standby is known only while it runs, and an acceptance would outlast its absence.
    if fleet.takers_of(address).len() == 1 {
        doubts
            .push(fleet.absent("start its standby, or use `quorate stops accept` if it has none".to_owned()));
    }
    if names.is_empty() { Err(abridge(doubts, 4).join("; ")) } else { Ok(names) }
}

pub(super) fn by_floating_address<'a>(
    fleet: &Fleet<'a>,
    instance: Instance<'a>,
    address: SocketAddr,
) -> Verdict {
    match served_by(fleet, address, |peer| peer.is_like(instance)) {
        Ok(basis) => by_untested_peers(fleet, instance, &untested_takers(fleet, address))
            .unwrap_or(Verdict::covered(basis)),
        Err(why) => Verdict::interrupts(why),
    }
}

/// The nodes to which the stop may move an address, and whose server only listens.
fn untested_takers<'a>(fleet: &Fleet<'a>, address: SocketAddr) -> Vec<(&'a Member, SocketAddr)> {
    if fleet.node_at(address.ip()).is_some_and(|holder| fleet.why_out(holder).is_none()) {
        return Vec::new();
    }

    let mut takers = other_takers(fleet, address.ip());
    takers.retain(|node| fleet.is_up(node) && !fleet.is_tested(node, address));
    takers.into_iter().map(|node| (node, address)).collect()
}

/// Any node that is up may get the address, also one in maintenance, so each must serve it.
fn served_by<'a>(
    fleet: &Fleet<'a>,
    address: SocketAddr,
    is_wanted: impl Fn(Instance<'a>) -> bool,
) -> Result<String, String> {
    let names = successors(fleet, address.ip())?;
    for node in other_takers(fleet, address.ip()).into_iter().filter(|node| fleet.is_up(node)) {
        let works = fleet.running_on(node, |peer| peer.accepts(address) && is_wanted(peer));
        works.map_err(|why| format!("{} would not serve {address}: {why}", node.name))?;
    }
    Ok(format!("{} can serve the floating address {address}", names.join(", ")))
}

/// Whether a server has a gate, or a declared peer whose floating addresses cannot be read.
fn may_have_unseen_taker(fleet: &Fleet<'_>, server: Instance<'_>, declared: &[StopDeclaration]) -> bool {
    let groups = declared.iter().filter(|it| it.need > 0 && server.is_declared_by(it));
    server.gate().is_some()
        || groups.flat_map(|group| &group.nodes).any(|node| fleet.has_unread_addresses(node))
}

/// What the stop does to an address that is not a node's first: `Err` if it ends, and `None` if it is on no node.
pub(in crate::safety) fn why_address_ends(
    fleet: &Fleet<'_>,
    address: SocketAddr,
    declared: &[StopDeclaration],
) -> Option<Result<String, String>> {
    // Its former holder may still list it too.
    let has_it = |node: &&&Member| fleet.report(node).is_some_and(|it| it.addresses.contains(&address.ip()));
    let holder = fleet.stopping.iter().find(has_it);

    let takers = fleet.takers_of(address.ip());
    let is_taker_stopping = takers.iter().any(|taker| fleet.is_stopping(taker.node.name.as_str()));
    let mut servers = holder.map(|holder| fleet.services_of(holder)).unwrap_or_default();
    servers.retain(|server| server.accepts(address));

    let has_unseen_taker = servers.iter().any(|server| may_have_unseen_taker(fleet, *server, declared));
    if is_taker_stopping && (takers.len() > 1 || !has_unseen_taker) {
        let is_declared = servers.iter().any(|server| has_gate_or_peers(*server, declared));
        return Some(served_by(fleet, address, |_| true).and_then(|basis| match untested_takers(fleet, address).first() {
            Some((node, _)) if !is_declared => Err(format!(
                "{} would take {address}, but no check shows that it answers requests: add one, or run `quorate stops peers`",
                node.name
            )),
            _ => Ok(basis),
        }));
    }

    let Some(holder) = holder else {
        let node = fleet.node_at(address.ip())?;
        fleet.consult(node);

        let place = format!("{address} is on {}", node.name);
        return Some(match fleet.why_out(node) {
            Some(_) if !takers.is_empty() => served_by(fleet, address, |_| true),
            Some(why) => Err(format!("{place}, and {why}")),
            None => Ok(place),
        });
    };

    // A gate or declared peers refuse the stop themselves.
    let place = format!("{address} is on {}", holder.name);
    if servers.iter().any(|server| has_gate_or_peers(*server, declared)) {
        return Some(Ok(format!("{place}, whose gate or declared peers answer for it")));
    }
    Some(Err(format!(
        "{place}; if another node takes it over, declare its servers with `quorate stops peers`"
    )))
}
