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

/// What a round has found so far.
struct RoundResults {
    endpoint: Endpoint,
    /// The result of the aggregator's own probe.
    own: Option<Status>,
    /// Whether a peer has probed the host.
    has_peers: bool,
    responds_to_peer: bool,
    is_over: bool,
}

impl Round {
    /// Requests its probes, and returns their latest results.
    fn ask(&self, sweep: &mut Sweep<'_>) -> RoundResults {
        let target = Target::Host { endpoint: self.endpoint.clone(), round: self.number };
        let mut ask = |from| sweep.exchange.ask(from, target.clone()).map(|outcome| outcome.status);
        let own = ask(None);
        let peers: Vec<Status> = self.peers.iter().filter_map(|peer| ask(Some(*peer))).collect();

        RoundResults {
            endpoint: self.endpoint.clone(),
            own,
            has_peers: peers.iter().any(|status| *status <= Status::Silent),
            responds_to_peer: peers.iter().any(|status| status.is_response()),
            is_over: sweep.now.boot >= self.ends,
        }
    }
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
                if node.found != Liveness::Up {
                    node.verdict.reasons.extend(host.reason.clone());
                }
            }
        }
    }

    fn start_rounds(&mut self, nodes: &[EvaluatedNode], sweep: &Sweep<'_>) {
        let addresses = Addresses::new(nodes.iter(), &sweep.exchange.addresses, &sweep.config.address_label);
        let running = self.0.values().filter(|host| host.round.is_some()).count();
        let mut free = HOSTS_MAX.saturating_sub(running);

        for node in self.due(nodes, sweep.now.boot) {
            let Some(lost) = self.0.get_mut(&node.verdict.member.id) else { continue };
            match addresses.of(node) {
                // A loopback address always responds, so only the way the session ended says something.
                _ if addresses.is_local(node) => {
                    if node.is_closed {
                        lost.found = Some(HostProbe { liveness: Liveness::AgentDead, has_peers: false });
                    }
                }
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

    /// The lost nodes whose next round is due: those that have waited longest first, and among them voters.
    fn due<'n>(&self, nodes: &'n [EvaluatedNode], now: BootTime) -> Vec<&'n EvaluatedNode> {
        let mut due = Vec::new();
        for node in nodes.iter().filter(|node| node.found != Liveness::Up) {
            if let Some(lost) = self.0.get(&node.verdict.member.id)
                && lost.last_round.is_none_or(|last| now.since(last) >= EVERY)
            {
                due.push((lost.last_round, node));
            }
        }

        due.sort_by_key(|(last, node)| (*last, node.verdict.member.role != MemberRole::Voter));
        due.into_iter().map(|(_, node)| node).collect()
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
        let Some(round) = &self.round else { return };
        let results = round.ask(sweep);

        if node.found != Liveness::Up
            && let Some((liveness, reason)) = self.conclude(node, &results, sweep.now.boot)
        {
            let has_peers = results.has_peers && liveness != Liveness::AgentDead;
            self.found = Some(HostProbe { liveness, has_peers });
            self.reason = Some(reason);
        }

        if results.own == Some(Status::Silent) {
            self.responding_since = None;
        }
        if results.is_over {
            self.round = None;
        }
    }

    /// The host's state and its reason; `None` while the earlier result stands.
    fn conclude(
        &mut self,
        node: &EvaluatedNode,
        results: &RoundResults,
        now: BootTime,
    ) -> Option<(Liveness, String)> {
        let endpoint = &results.endpoint;
        let own = results.own?;

        if own.is_response() {
            let since = *self.responding_since.get_or_insert(now);
            let was_isolated = self.found.is_some_and(|found| found.liveness == Liveness::Isolated);
            if was_isolated && now.since(since) < RECONNECT {
                return None;
            }
            return Some((
                Liveness::AgentDead,
                format!("host responds at {endpoint}, but its agent does not"),
            ));
        }

        if results.responds_to_peer && node.is_closed {
            let reason = format!("host closed the session and responds to its peers at {endpoint}");
            return Some((Liveness::AgentDead, reason));
        }
        if results.responds_to_peer {
            let reason = format!("host responds at {endpoint} to its peers, but not to the aggregator");
            return Some((Liveness::Isolated, reason));
        }

        // An earlier result stands until the peers have reported, unless it says no more than this one.
        let knows_more = self.found.is_some_and(|found| found.liveness != Liveness::Down || found.has_peers);
        if own != Status::Silent || (knows_more && !results.is_over) {
            return None;
        }
        let to = if results.has_peers {
            "the aggregator or its peers"
        } else {
            "the aggregator; no peer probed it"
        };
        Some((Liveness::Down, format!("host does not respond at {endpoint} to {to}")))
    }
}
