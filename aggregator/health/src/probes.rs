//! Evidence beyond heartbeats: probes of lost hosts, links between voters, service quorums, and votes that follow a check.
//!
//! Everything here is pure except `driver`, which runs what the others request through `exchange`.

mod address;
mod driver;
mod evidence;
mod exchange;
mod host;
mod link;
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
        record_addresses(nodes, sweep.exchange);

        for (cluster, mut voters) in voters_by_cluster(nodes) {
            let check = if self.services.reads(&cluster) { None } else { self.definitions.get(&*cluster) };
            let follows_services =
                check.is_none() && voters.iter().all(|node| node.verdict.is_service_voter());
            if follows_services {
                for node in &mut voters {
                    vote::follow_service(node);
                }
            }

            let has_matrix = (2..=link::VOTERS_MAX).contains(&voters.len());
            if check.is_none() && !has_matrix {
                continue;
            }

            let shared = voters.iter().map(|node| &**node);
            let addresses = Addresses::new(shared, &sweep.exchange.addresses, &config.address_label);
            if let Some(check) = check {
                self.votes.evaluate(&mut voters, check, &addresses, &mut sweep);
            }
            if !has_matrix {
                continue;
            }

            self.links.evaluate(&mut voters, &addresses, &mut sweep);
            if follows_services {
                side::evaluate(&mut voters, Some(Availability::Majority), None);
            } else {
                side::evaluate(&mut voters, check.map(|check| check.availability), config.need_of(&cluster));
            }
        }
    }
}

/// Adds the addresses that the next run needs, because it probes those nodes before they connect.
fn record_addresses(nodes: &mut [EvaluatedNode], exchange: &Exchange) {
    for node in nodes.iter_mut().map(|node| &mut node.verdict) {
        if node.member.role == MemberRole::Voter || node.liveness == Liveness::Down || node.vote.is_some() {
            node.address = exchange.addresses.get(&node.member.id).copied();
        }
    }
}

fn voters_by_cluster(nodes: &mut [EvaluatedNode]) -> BTreeMap<Arc<str>, Vec<&mut EvaluatedNode>> {
    let mut clusters: BTreeMap<Arc<str>, Vec<&mut EvaluatedNode>> = BTreeMap::new();
    for node in nodes {
        if node.verdict.member.role == MemberRole::Voter {
            clusters.entry(node.verdict.member.cluster.clone()).or_default().push(node);
        }
    }
    clusters
}
