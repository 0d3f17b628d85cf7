//! Probes the hosts of lost nodes, to tell a dead agent and a broken path from a dead host.
//!
//! ```text
//!   the host responds to the aggregator           agent_dead
//!   it responds to a peer only                    isolated; agent_dead if it closed the session itself
//!   it responds to neither                        down
//! ```
//!
//! Probing starts when a node turns suspect, so the result is ready when it is down. It never delays that transition.

use super::Sweep;
use super::address::{Addresses, Endpoint, Host};
use super::exchange::{Status, Target};
use crate::EvaluatedNode;
use quorate_common::model::findings::HostProbe;
use quorate_common::model::node::{Liveness, MemberRole, NodeId};
use quorate_common::model::time::BootTime;
use std::collections::BTreeMap;
use std::time::Duration;

/// Hosts that are probed at the same time. The others wait, voters first.
pub(super) const HOSTS_MAX: usize = 32;
/// Peers that probe one host.
pub(super) const PEERS_MAX: usize = 3;
/// How long a round waits for results.
const ROUND: Duration = Duration::from_secs(3);
/// Time between the starts of a host's rounds.
const EVERY: Duration = Duration::from_secs(10);
/// Time for the agent of an isolated host to reconnect once the path works again.
const RECONNECT: Duration = Duration::from_secs(30);

/// The state of all lost nodes.
#[derive(Debug, Default)]
pub(super) struct Hosts(BTreeMap<NodeId, LostHost>);

#[derive(Debug, Default)]
struct LostHost {
    round: Option<Round>,
    last_round: Option<BootTime>,
    rounds: usize,
    found: Option<HostProbe>,
    reason: Option<String>,
    /// Since when the host has responded to the aggregator.
    responding_since: Option<BootTime>,
}

#[derive(Debug)]
struct Round {
    endpoint: Endpoint,
    number: i64,
    peers: Vec<NodeId>,
    ends: BootTime,
}

impl Hosts {
    /// Continues from an earlier run's result.
    pub(super) fn restore(&mut self, node: NodeId, found: HostProbe) {
        self.0.insert(node, LostHost { found: Some(found), ..LostHost::default() });
    }

    /// Probes the lost nodes and adds the results to those that are down.
    pub(super) fn evaluate(&mut self, nodes: &mut [EvaluatedNode], sweep: &mut Sweep<'_>) {
        let mut before = std::mem::take(&mut self.0);
        for node in nodes.iter().filter(|node| is_lost(node)) {
            let id = node.verdict.member.id;
            self.0.insert(id, before.remove(&id).unwrap_or_default());
        }

        if self.0.is_empty() {
            return;
        }

        self.start_rounds(nodes, sweep);
        for node in nodes {
            let Some(host) = self.0.get_mut(&node.verdict.member.id) else { continue };
            host.follow_round(node, sweep);
            if node.verdict.liveness == Liveness::Down {
                node.verdict.host = host.found;
                node.verdict.reasons.extend(host.reason.clone().filter(|_| node.found != Liveness::Up));
            }
        }
    }

    fn start_rounds(&mut self, nodes: &[EvaluatedNode], sweep: &Sweep<'_>) {
        let addresses = Addresses::new(nodes.iter(), &sweep.exchange.addresses, &sweep.config.address_label);
        let mut free = HOSTS_MAX.saturating_sub(self.0.values().filter(|host| host.round.is_some()).count());
        let last_round = |node: &EvaluatedNode| Some(self.0.get(&node.verdict.member.id)?.last_round);
        let mut due: Vec<_> = nodes.iter().filter_map(|node| Some((last_round(node)?, node))).collect();
        due.retain(|(last, node)| {
            node.found != Liveness::Up && last.is_none_or(|last| sweep.now.boot.since(last) >= EVERY)
        });
        due.sort_by_key(|(last, node)| (*last, node.verdict.member.role != MemberRole::Voter));

        for (_, node) in due {
            let Some(lost) = self.0.get_mut(&node.verdict.member.id) else { continue };
            match addresses.of(node) {
                // A loopback address always responds, so only the way the session ended says something.
                _ if addresses.is_local(node) && node.is_closed => {
                    lost.found = Some(HostProbe { liveness: Liveness::AgentDead, has_peers: false });
                }
                _ if addresses.is_local(node) => {}
                Ok(host) if host.is_loopback() => {}
                Ok(_) if free == 0 => continue,
                Ok(host) => {
                    free -= 1;
                    lost.round = Some(round(node, host, lost.rounds, nodes, sweep));
                    lost.rounds += 1;
                }
                Err(problem) => {
                    lost.found = None;
                    lost.reason = Some(format!("host not probed, because {problem}"));
                }
            }

            lost.last_round = Some(sweep.now.boot);
        }
    }
}

/// An absent ephemeral node is no outage, and its address may have been reused.
fn is_lost(node: &EvaluatedNode) -> bool {
    matches!(node.verdict.liveness, Liveness::Suspect | Liveness::Down) && !node.verdict.is_departed()
}

/// Peers rotate, which spreads the load and eventually includes those whose configuration allows the probe.
fn round(
    node: &EvaluatedNode,
    host: Host,
    rounds: usize,
    nodes: &[EvaluatedNode],
    sweep: &Sweep<'_>,
) -> Round {
    let member = &node.verdict.member;
    let peers = nodes
        .iter()
        .filter(|peer| peer.found == Liveness::Up && peer.verdict.member.cluster == member.cluster);
    let peers: Vec<NodeId> = peers.map(|peer| peer.verdict.member.id).collect();
    let first = (usize::try_from(member.id.0).unwrap_or(0) + rounds) * PEERS_MAX % peers.len().max(1);
    Round {
        endpoint: Endpoint { host, port: sweep.config.probe_port_of(&member.cluster) },
        number: sweep.now.wall.as_millis(),
        peers: peers.iter().cycle().skip(first).take(PEERS_MAX.min(peers.len())).copied().collect(),
        ends: sweep.now.boot + ROUND,
    }
}

impl LostHost {
    fn follow_round(&mut self, node: &EvaluatedNode, sweep: &mut Sweep<'_>) {
        let now = sweep.now.boot;
        let Some(Round { endpoint, number, peers, ends }) = &self.round else { return };
        let target = Target::Host { endpoint: endpoint.clone(), round: *number };
        let mut ask = |from| sweep.exchange.ask(from, target.clone()).map(|outcome| outcome.status);
        let own = ask(None);

        let peers: Vec<Option<Status>> = peers.iter().map(|peer| ask(Some(*peer))).collect();
        let is_over = now >= *ends;
        let has_peers = peers.iter().flatten().any(|status| *status <= Status::Silent);
        let peer_reaches = peers.iter().flatten().any(|status| status.is_response());
        let was_isolated = self.found.is_some_and(|found| found.liveness == Liveness::Isolated);
        let found = match own {
            _ if node.found == Liveness::Up => None,
            Some(status) if status.is_response() => {
                let since = *self.responding_since.get_or_insert(now);
                (!was_isolated || now.since(since) >= RECONNECT).then(|| {
                    (Liveness::AgentDead, format!("host responds at {endpoint}, but its agent does not"))
                })
            }
            Some(_) if peer_reaches && node.is_closed => Some((
                Liveness::AgentDead,
                format!("host closed the session and responds to its peers at {endpoint}"),
            )),
            Some(_) if peer_reaches => Some((
                Liveness::Isolated,
                format!("host responds at {endpoint} to its peers, but not to the aggregator"),
            )),
            // An earlier result stands until the peers have reported.
            Some(Status::Silent)
                if is_over
                    || self
                        .found
                        .is_none_or(|found| found.liveness == Liveness::Down && !found.has_peers) =>
            {
                let to = if has_peers {
                    "the aggregator or its peers"
                } else {
                    "the aggregator; no peer probed it"
                };
                Some((Liveness::Down, format!("host does not respond at {endpoint} to {to}")))
            }
            _ => None,
        };

        if let Some((liveness, reason)) = found {
            let has_peers = has_peers && liveness != Liveness::AgentDead;
            self.found = Some(HostProbe { liveness, has_peers });
            self.reason = Some(reason);
        }

        if own == Some(Status::Silent) {
            self.responding_since = None;
        }
        if is_over {
            self.round = None;
        }
    }
}
