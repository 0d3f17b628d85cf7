//! Evidence beyond heartbeats: probes of lost hosts, links between voters, service quorums, and votes that follow a check.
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
mod service;
mod side;
mod vote;

#[cfg(test)]
mod tests;

pub use address::split_address;
pub(crate) use driver::Driver;
pub use quorum_check::QuorumCheck;
pub(crate) use reason::{describe_member, reasons, service_reasons};
pub(crate) use vote::mark_failed;

use crate::stall::StallDetector;
use crate::{Config, EvaluatedNode, HealthSnapshot};
use address::Addresses;
use exchange::Exchange;
use quorate_common::model::node::{Liveness, MemberRole, NodeId};
use quorate_common::model::time::Now;
use quorum_check::{Availability, Definition};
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
    pub(crate) services: service::ServiceQuorums,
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
        let counting = config.quorum.iter().filter(|(_, check)| check.can_count_passes());
        self.definitions =
            counting.map(|(cluster, check)| (cluster.clone(), Definition::new(check))).collect();
        self.services.configure(config);
    }

    /// Continues from the last snapshot of an earlier run, which knows the addresses of nodes that cannot reconnect
    /// and which probes used to succeed.
    pub(crate) fn restore(&mut self, snapshot: &HealthSnapshot) {
        self.services.restore(snapshot);

        for node in &snapshot.nodes {
            let id = node.member.id;
            if let Some(address) = node.address {
                self.exchange.addresses.insert(id, address);
            }
            if let Some(host) = node.host {
                self.hosts.restore(id, host);
            }
            if let Some(vote) = &node.vote {
                self.votes.restore(id, vote);
            }
            for (peer, state) in &node.links {
                if let Some(peer) = snapshot.node(peer.as_str()) {
                    self.links.restore((id, peer.member.id), *state);
                }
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
        self.services.evaluate(nodes, &mut sweep);

        let mut clusters: BTreeMap<Arc<str>, Vec<&mut EvaluatedNode>> = BTreeMap::new();
        for node in nodes {
            let member = &node.verdict.member;
            let is_down = node.verdict.liveness == Liveness::Down;
            let is_voter = member.role == MemberRole::Voter;
            node.verdict.address = sweep
                .exchange
                .addresses
                .get(&member.id)
                .copied()
                .filter(|_| is_voter || is_down || node.verdict.vote.is_some());
            if is_voter {
                clusters.entry(member.cluster.clone()).or_default().push(node);
            }
        }

        for (cluster, mut voters) in clusters {
            let check = self.definitions.get(&*cluster).filter(|_| !self.services.reads(&cluster));
            let has_matrix = (2..=link::VOTERS_MAX).contains(&voters.len());
            let is_covered = check.is_none() && voters.iter().all(|node| node.verdict.is_service_voter());
            if is_covered {
                for node in &mut voters {
                    vote::follow_service(node);
                }
            }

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
                let availability =
                    check.map(|check| check.availability).or(is_covered.then_some(Availability::Majority));
                let need = config.need_of(&cluster).filter(|_| !is_covered);
                side::evaluate(&mut voters, availability, need);
            }
        }
    }
}
