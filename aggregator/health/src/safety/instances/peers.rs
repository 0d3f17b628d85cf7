//! Finds another way for each use of an instance. It is covered only if all of them have one.

use super::answer::{Answer, Verdict};
use super::cluster::{propose_likes, propose_peers};
use super::fleet::{Fleet, Instance, ProxyPool};
use super::floating::{by_floating_address, judge_holder};
use quorate_common::model::node::Member;
use quorate_common::terminal::text::abridge;
use quorate_probe::host_services::ServiceClient;
use quorate_servers::program::Program;
use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};

/// The peers that are read again for one use. The first may turn out not to work.
const CANDIDATES_MAX: usize = 8;

/// How other hosts reach an instance.
#[derive(Default)]
struct Uses<'a> {
    floating: BTreeSet<SocketAddr>,
    pools: Vec<ProxyPool<'a>>,
    /// The clients at its node's own addresses that no pool accounts for.
    direct: Vec<ServiceClient>,
    /// Such addresses with more clients than are known.
    crowded: Vec<SocketAddr>,
    ports: BTreeSet<u16>,
}

/// `None` if it does not serve.
pub(super) fn judge<'a>(fleet: &Fleet<'a>, instance: Instance<'a>) -> Option<Verdict> {
    let service = instance.service;
    if let Some(addresses) = &service.floating {
        return Some(fleet.with_doubts(|| judge_holder(fleet, instance, addresses)));
    }

    let mut uses = Uses::of(fleet, instance);
    if uses.ports.is_empty() && why_it_may_serve(fleet, instance).is_some() {
        uses.add_standby(fleet, instance);
    }

    let mut verdicts = uses.verdicts(fleet, instance);
    verdicts.extend(by_direct_clients(fleet, instance, &uses));
    if let Some(port) = service.udp_ports.difference(&uses.ports).next() {
        let basis = format!("who needs its UDP port {port} cannot be seen");
        verdicts.push(propose_likes(fleet, instance, Verdict::unknown(basis)));
    }
    worst(verdicts).or_else(|| why_it_may_serve(fleet, instance))
}

/// The verdicts on the clients of a database's replica.
pub(super) fn judge_readers<'a>(fleet: &Fleet<'a>, instance: Instance<'a>) -> Vec<Verdict> {
    let uses = Uses::of(fleet, instance);
    let mut verdicts = uses.verdicts(fleet, instance);
    if let Some(client) = uses.direct.first() {
        let client = fleet.name_of(client.from);
        verdicts.push(Verdict::interrupts(format!("it is a replica to which {client} connects directly")));
    }
    verdicts
}

/// The first of the worst verdicts. If all are covered, it has each basis.
pub(super) fn worst(verdicts: Vec<Verdict>) -> Option<Verdict> {
    let answer = verdicts.iter().map(|verdict| verdict.answer).max()?;
    if answer != Answer::Covered {
        return verdicts.into_iter().find(|verdict| verdict.answer == answer);
    }

    let bases: BTreeSet<String> = verdicts.into_iter().map(|verdict| verdict.basis).collect();
    Some(Verdict::covered(abridge(bases, 2).join("; ")))
}

/// The verdict on an instance without a known client; `None` if it is known to have none.
fn why_it_may_serve<'a>(fleet: &Fleet<'a>, instance: Instance<'a>) -> Option<Verdict> {
    if let Some(check) = fleet.checks_of(instance).first() {
        let basis = format!("it has the check {}, and no instance is known to take its place", check.name);
        return Some(Verdict::interrupts(basis));
    }

    if !instance.report.sees_short_connections {
        return Some(Verdict::unknown(
            "it has no known client, but short connections cannot be seen".to_owned(),
        ));
    }
    if !instance.service.is_watched_long {
        return Some(Verdict::unknown(
            "it has no known client, but has been watched for under a day".to_owned(),
        ));
    }
    None
}

impl<'a> Uses<'a> {
    fn of(fleet: &Fleet<'a>, instance: Instance<'a>) -> Uses<'a> {
        let mut uses = Uses::default();
        let floats = |address: SocketAddr| !fleet.takers_of(address.ip()).is_empty();

        let mut proxies = BTreeSet::new();
        for (address, pool) in fleet.pools_of(instance) {
            if floats(address) {
                uses.floating.insert(address);
            } else if !fleet.is_stopping(pool.proxy.node.name.as_str()) {
                uses.pools.push(pool);
            }
            // A pool that is not listed may need the instance at the same address.
            if !pool.proxy.service.has_unread_pools {
                proxies.insert((pool.proxy.node.id, address));
            }
            uses.ports.insert(address.port());
        }

        let is_proxy = |client: &ServiceClient| {
            fleet.node_at(client.from).is_some_and(|node| proxies.contains(&(node.id, client.to)))
        };
        for client in
            instance.service.clients.iter().filter(|it| !is_proxy(it) && !is_partner(fleet, it, instance))
        {
            if floats(client.to) {
                uses.floating.insert(client.to);
            } else {
                uses.direct.push(*client);
            }
            uses.ports.insert(client.to.port());
        }

        // A single command of some time ago says nothing, unless it is all that is known.
        let is_current = |client: &ServiceClient| client.is_recent || client.is_regular;
        if uses.has_peers() || uses.direct.iter().any(is_current) {
            uses.direct.retain(is_current);
        }

        uses.crowded = instance.service.crowded.iter().copied().filter(|address| !floats(*address)).collect();
        uses
    }

    fn has_peers(&self) -> bool {
        !self.floating.is_empty() || !self.pools.is_empty()
    }

    /// An instance without clients may wait for a floating address.
    fn add_standby(&mut self, fleet: &Fleet<'a>, instance: Instance<'a>) {
        for ip in instance.floating_addresses().filter(|ip| fleet.takers_of(*ip).len() > 1) {
            let addresses =
                instance.service.reachable_ports().into_iter().map(|port| SocketAddr::new(ip, port));
            self.floating.extend(addresses.filter(|address| instance.accepts(*address)));
        }
        self.ports.extend(self.floating.iter().map(SocketAddr::port));
    }

    /// Those on all but the direct clients.
    fn verdicts(&self, fleet: &Fleet<'a>, instance: Instance<'a>) -> Vec<Verdict> {
        let mut verdicts = Vec::new();
        for pool in &self.pools {
            verdicts.push(fleet.with_doubts(|| by_pool(fleet, instance, *pool)));
        }
        for address in &self.floating {
            verdicts.push(fleet.with_doubts(|| by_floating_address(fleet, instance, *address)));
        }

        if let Some(address) = self.crowded.first() {
            let basis = format!("many clients connect to {address}, which no other node takes over");
            verdicts.push(Verdict::interrupts(basis));
        }
        verdicts
    }
}

/// Whether the client is the other proxy of a pair, which only shares its state.
fn is_partner<'a>(fleet: &Fleet<'a>, client: &ServiceClient, instance: Instance<'a>) -> bool {
    let Some(node) = fleet.node_at(client.from) else { return false };
    let shares_address = instance
        .floating_addresses()
        .any(|ip| fleet.takers_of(ip).iter().any(|taker| taker.node.id == node.id));

    let connects = |it: &Instance<'_>| it.is_twin(instance) && it.service.servers.contains(&client.to);
    shares_address
        && instance.program().is_some_and(Program::is_web_server)
        && fleet.services_of(node).iter().any(connects)
}

fn by_pool<'a>(
    fleet: &Fleet<'a>,
    instance: Instance<'a>,
    ProxyPool { proxy, pool }: ProxyPool<'a>,
) -> Verdict {
    // Asking the proxy's agent makes it repeat the pool's health checks.
    fleet.consult(proxy.node);
    let is_final = fleet.evidence.request.is_some();
    let has_results = is_final && fleet.is_fresh(proxy.report);
    let has_passed = |member: &SocketAddr| {
        if fleet.is_up(proxy.node) {
            has_results && pool.passing.contains(member)
        } else {
            fleet.has_passed(&pool.name, *member)
        }
    };
    let is_checked = |member: &SocketAddr| pool.failing.contains(member) || pool.passing.contains(member);
    let lacks_pass = |member: &SocketAddr| {
        is_checked(member) && is_final && fleet.is_up(proxy.node) && !has_passed(member)
    };
    let title = format!("pool {} of {} on {}", pool.name, proxy.service.name, proxy.node.name);

    for node in pool.members.iter().filter_map(|member| fleet.node_at(member.ip())).take(CANDIDATES_MAX) {
        fleet.consult(node);
    }

    let mut doubts = Vec::new();
    let mut has_unseen = false;
    let mut untested = Vec::new();
    for member in &pool.members {
        let node = if member.ip().is_loopback() { Some(proxy.node) } else { fleet.node_at(member.ip()) };
        let name = node.map_or_else(|| member.to_string(), |node| node.name.to_string());
        if fleet.is_stopping(&name) {
            continue;
        }

        let works = match node {
            _ if lacks_pass(member) => {
                has_unseen |= !has_results;
                Err(fleet.absent(format!("{name} has not passed its health check")))
            }
            Some(_) => fleet.working_on(&name, |peer| peer.accepts(*member) || is_unlisted(peer, *member)),
            None if has_passed(member) => match fleet.unplaced_stop() {
                Some(node) => {
                    has_unseen = true;
                    Err(format!("{name} may be on {}, whose agent has not listed its addresses", node.name))
                }
                None => Ok(()),
            },
            None => {
                has_unseen = true;
                Err(format!("{name} is on no known node"))
            }
        };
        if let Err(why) = works {
            doubts.push(why);
            continue;
        }

        let has_proxy_test = if is_final { has_passed(member) } else { is_checked(member) };
        match node {
            Some(node) if !has_proxy_test && !fleet.is_tested(node, *member) => {
                untested.push((node, *member))
            }
            _ => return Verdict::covered(format!("{name} stays in {title}")),
        }
    }

    if let Some(verdict) = by_untested_peers(fleet, instance, &untested) {
        return verdict;
    }
    if doubts.is_empty() {
        return Verdict::interrupts(format!("no other server is known to take over in {title}"));
    }
    let basis = format!("no other server is known to work in {title}: {}", abridge(doubts, 3).join("; "));
    if has_unseen { Verdict::unknown(basis) } else { Verdict::interrupts(basis) }
}

/// The verdict if the peers at these addresses only listen; `None` if there are none.
pub(super) fn by_untested_peers<'a>(
    fleet: &Fleet<'a>,
    instance: Instance<'a>,
    untested: &[(&'a Member, SocketAddr)],
) -> Option<Verdict> {
    let mut peers = Vec::new();
    for (node, address) in untested {
        peers.extend(fleet.services_of(node).into_iter().filter(|peer| peer.accepts(*address)));
    }

    let (first, address) = untested.first()?;
    let name = &first.name;
    let mut verdict = Verdict::unknown(format!(
        "{name} would take over, but no check shows that its port {} answers requests: add one, or use `quorate stops peers`",
        address.port()
    ));
    verdict.command = Some(discover_command(name.as_str()));
    if peers.first().is_some_and(|peer| fleet.checks_of(*peer).is_empty()) {
        return Some(verdict);
    }

    peers.push(instance);
    Some(propose_peers(instance, &peers, verdict))
}

/// Gives the servers on a node their checks and collectors.
pub(super) fn discover_command(node: &str) -> String {
    format!("ssh {node} 'sudo quorate-agent discover --write && sudo systemctl reload quorate-agent'")
}

/// A server on the proxy's loopback is not reported, so the proxy stands for it if its health check passes.
fn is_unlisted(proxy: Instance<'_>, member: SocketAddr) -> bool {
    member.ip().is_loopback() && proxy.service.pools.iter().any(|pool| pool.passing.contains(&member))
}

/// The verdicts on the clients at its node's own addresses.
///
/// A client that uses two instances may be a monitor, or need both. So it counts only for those that are peers already.
fn by_direct_clients<'a>(fleet: &Fleet<'a>, instance: Instance<'a>, uses: &Uses<'a>) -> Vec<Verdict> {
    if uses.direct.is_empty() {
        return Vec::new();
    }

    let mut of_twins: HashMap<(IpAddr, u16), Vec<Instance<'a>>> = HashMap::new();
    let twins = fleet.running(&instance.service.program).iter().filter(|peer| peer.is_twin(instance));
    for twin in twins.filter(|twin| twin.node.id != instance.node.id) {
        for client in twin.service.clients.iter().filter(|client| client.is_recent) {
            of_twins.entry((client.from, client.to.port())).or_default().push(*twin);
        }
    }

    let mut verdicts = Vec::new();
    for client in &uses.direct {
        let from = fleet.name_of(client.from);
        let of_client = fleet.node_at(client.from).map(|node| fleet.services_of(node)).unwrap_or_default();
        let twins = of_twins.get(&(client.from, client.to.port()));

        let verdict = match (of_client.iter().find(|it| it.service.has_unread_pools), twins) {
            (Some(proxy), _) => Verdict::unknown(format!(
                "{from} uses it, and not all pools of its {} are known: reload that after a change of its files, \
                 and let the agent's user read them",
                proxy.service.name
            )),
            (None, Some(twins)) if uses.has_peers() => fleet.with_doubts(|| by_twins(fleet, &from, twins)),
            (None, Some(twins)) => {
                let basis =
                    format!("{from} also uses it on another node, but may need both, or be a monitor");
                propose_peers(instance, &[&twins[..], &[instance][..]].concat(), Verdict::unknown(basis))
            }
            (None, None) => Verdict::interrupts(format!("{from} uses it, and is not known to use another")),
        };
        verdicts.push(verdict);
    }
    verdicts
}

/// Whether one of the other instances that a client uses works.
fn by_twins<'a>(fleet: &Fleet<'a>, client: &str, twins: &[Instance<'a>]) -> Verdict {
    let mut candidates = twins.to_vec();
    candidates.sort_by_cached_key(|twin| fleet.why_out(twin.node).is_some());
    candidates.truncate(CANDIDATES_MAX);
    for twin in &candidates {
        fleet.consult(twin.node);
    }

    let mut doubts = vec![format!("{client} uses it, and is not known to use another that works")];
    for twin in candidates {
        let name = twin.node.name.as_str();
        match fleet.working_on(name, |it| it.service.name == twin.service.name) {
            Ok(()) => return Verdict::covered(format!("{client} also uses it on {name}")),
            Err(why) => doubts.push(why),
        }
    }
    Verdict::interrupts(abridge(doubts, 4).join("; "))
}
