//! Judges a database that has no failover manager.
//!
//! Two databases that one client uses may hold different data, and a floating address promotes no replica. So only a
//! replica can be covered, and only a proxy's pool replaces it for its readers.

use super::answer::{Answer, Verdict};
use super::cluster::links;
use super::fleet::{Fleet, Instance};
use super::peers;
use std::net::SocketAddr;

/// `None` if it does not serve.
pub(super) fn judge<'a>(fleet: &Fleet<'a>, instance: Instance<'a>) -> Option<Verdict> {
    let links = links(fleet, instance);
    let is_primary = instance.service.replication.as_ref().is_some_and(|role| role.is_primary);
    if links.servers.is_empty() || is_primary {
        return as_primary(fleet, instance, links.clients.first());
    }

    let mut verdicts = Vec::new();
    for address in &instance.service.servers {
        if links.servers.contains(&fleet.name_of(address.ip())) {
            let Some(source) = source_at(fleet, instance, *address) else { continue };
            verdicts.push(fleet.with_doubts(|| commits_go_on(fleet, source, *address)));
        }
    }
    if verdicts.is_empty() {
        verdicts.push(Verdict::unknown("it replicates from a server that is on no known node".to_owned()));
    }

    verdicts.extend(peers::judge_readers(fleet, instance));
    peers::worst(verdicts)
}

fn as_primary<'a>(fleet: &Fleet<'a>, instance: Instance<'a>, replica: Option<&String>) -> Option<Verdict> {
    if let Some(replica) = replica {
        return Some(Verdict::interrupts(format!(
            "it is the primary of {replica}, which nothing would promote"
        )));
    }

    let verdict = peers::judge(fleet, instance)?;
    let is_used = verdict.answer == Answer::Covered || !instance.service.clients.is_empty();
    if is_used && verdict.answer != Answer::Interrupts {
        return Some(Verdict::interrupts(
            "it is a primary, and nothing shows that another has its data".to_owned(),
        ));
    }
    Some(verdict)
}

/// The like of a replica that listens at an address.
fn source_at<'a>(fleet: &Fleet<'a>, replica: Instance<'a>, address: SocketAddr) -> Option<Instance<'a>> {
    let services = fleet.services_of(fleet.node_at(address.ip())?);
    services.into_iter().find(|it| it.accepts(address) && it.is_like(replica))
}

/// Whether the server at `address` keeps committing without the stopping replicas.
fn commits_go_on<'a>(fleet: &Fleet<'a>, source: Instance<'a>, address: SocketAddr) -> Verdict {
    let name = source.node.name.as_str();

    if let Err(why) = fleet.working_on(name, |it| it.service.name == source.service.name) {
        return Verdict::interrupts(format!("it may be the last copy of its primary's data: {why}"));
    }

    let Some(role) = &source.service.replication else {
        let basis =
            format!("it is a replica of {name}, whose commits may wait for it, and no collector reads that");
        let mut verdict = Verdict::unknown(basis);
        verdict.command = Some(peers::discover_command(name));
        return verdict;
    };

    // The collector's list may be a minute old, so each other replica must be connected now.
    let is_connected = |it: Instance<'_>| it.is_like(source) && it.service.servers.contains(&address);
    let others = role.counted.iter().filter_map(|ip| fleet.node_at(*ip));
    let remaining = others.filter(|node| fleet.working_on(node.name.as_str(), is_connected).is_ok()).count();

    let needed = role.replicas_needed;
    if needed == 0 {
        Verdict::covered(format!("it is a replica, and commits on {name} do not wait for it"))
    } else if remaining >= needed as usize {
        Verdict::covered(format!(
            "it is a replica, and {name} keeps {remaining} of those that its commits wait for"
        ))
    } else {
        Verdict::interrupts(format!(
            "commits on {name} need {needed} of its replicas, and {remaining} would remain"
        ))
    }
}
