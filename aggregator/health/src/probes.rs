//! Evidence beyond heartbeats: probes of lost hosts, links between voters, and votes that follow a check.
//!
//! Everything here is pure except `driver`, which runs what the others request through `exchange`.

mod address;
mod driver;
mod evidence;
mod exchange;
mod host;
mod link;
mod patroni;
mod quorum_check;
mod reason;
mod side;
mod vote;

#[cfg(test)]
mod tests;

pub(crate) use driver::Driver;
pub use quorum_check::QuorumCheck;
pub(crate) use reason::reasons;
pub(crate) use vote::mark_failed;

use crate::stall::StallDetector;
use crate::{Config, EvaluatedNode};
use address::Addresses;
use exchange::Exchange;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::{Liveness, MemberRole, NodeId};
use quorate_common::model::time::Now;
use quorum_check::Definition;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The state of all probes between sweeps.
#[derive(Debug, Default)]
pub(crate) struct Probes {
    exchange: Exchange,
    definitions: BTreeMap<String, Definition>,
    hosts: host::Hosts,
    links: link::Links,
    votes: vote::Votes,
}

/// What every step of one sweep needs.
struct Sweep<'a> {
    exchange: &'a mut Exchange,
    config: &'a Config,
    lateness: &'a StallDetector,
    now: Now,
}

impl Probes {
    /// Applies the quorum checks of a configuration.
    pub(crate) fn configure(&mut self, config: &Config) {
        self.definitions =
            config.quorum.iter().map(|(cluster, check)| (cluster.clone(), Definition::new(check))).collect();
    }

    /// Continues from the last snapshot of an earlier run, which knows the addresses of nodes that cannot reconnect
    /// and which probes used to succeed.
    pub(crate) fn restore(&mut self, snapshot: &Snapshot) {
        for node in &snapshot.nodes {
            let (id, findings) = (node.member.id, node.findings());
            self.exchange.addresses.extend(findings.address.map(|address| (id, address)));
            findings.host.iter().for_each(|host| self.hosts.restore(id, *host));
            findings.vote.iter().for_each(|vote| self.votes.restore(id, vote));
            for (peer, state) in &findings.links {
                snapshot
                    .node(peer.as_str())
                    .iter()
                    .for_each(|peer| self.links.restore((id, peer.member.id), *state));
            }
        }
    }

    /// Forgets the addresses of nodes that were removed.
    pub(crate) fn retain(&mut self, declared: &BTreeSet<NodeId>) {
        self.exchange.addresses.retain(|node, _| declared.contains(node));
    }

    /// Requests this sweep's probes, and adds their latest results to the nodes.
    pub(crate) fn evaluate(
        &mut self,
        nodes: &mut [EvaluatedNode],
        config: &Config,
        lateness: &StallDetector,
        now: Now,
    ) {
        self.exchange.requests.clear();
        self.links.begin();
        self.votes.begin();
        let mut sweep = Sweep { exchange: &mut self.exchange, config, lateness, now };
        self.hosts.evaluate(nodes, &mut sweep);
        let mut clusters: BTreeMap<Arc<str>, Vec<&mut EvaluatedNode>> = BTreeMap::new();
        for node in nodes {
            let (member, is_down) = (&node.verdict.member, node.verdict.liveness == Liveness::Down);
            let is_voter = member.role == MemberRole::Voter;
            node.findings.address =
                sweep.exchange.addresses.get(&member.id).copied().filter(|_| is_voter || is_down);
            if is_voter {
                clusters.entry(member.cluster.clone()).or_default().push(node);
            }
        }
        for (cluster, mut voters) in clusters {
            let (check, has_matrix) =
                (self.definitions.get(&*cluster), (2..=link::VOTERS_MAX).contains(&voters.len()));
            if check.is_none() && !has_matrix {
                continue;
            }
            let addresses = Addresses::new(
                voters.iter().map(|node| &**node),
                &sweep.exchange.addresses,
                &config.address_label,
            );
            if let Some(check) = check {
                self.votes.evaluate(&mut voters, check, &addresses, &mut sweep);
            }
            if has_matrix {
                self.links.evaluate(&mut voters, &addresses, &mut sweep);
                side::evaluate(&mut voters, check, config.need_of(&cluster));
            }
        }
    }
}
