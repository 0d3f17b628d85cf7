//! The nodes' reports, as one decision sees them.

use super::index::{Index, Place};
use super::working::Doubts;
use crate::SafetyCheck;
use quorate_common::model::node::{Liveness, Member, NodeId};
use quorate_common::model::time::WallTime;
use quorate_probe::host_services::{HostService, HostServices, Pool, ServicesRequest};
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};

/// What the agents and the checks say about the hosts' services.
#[derive(Default)]
#[non_exhaustive]
pub struct HostEvidence<'a> {
    /// The latest report of each node that has one.
    pub reports: HashMap<NodeId, &'a HostServices>,
    /// The endpoints of all checks that have a port.
    pub checks: &'a [EndpointCheck],
    /// The request that a report must answer. While it is `None`, the verdict is provisional.
    pub request: Option<ServicesRequest>,
    pub(in crate::safety) index: Option<Index<'a>>,
}

/// The latest result of one endpoint from one location.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EndpointCheck {
    /// The name of its check.
    pub name: String,
    /// The node that runs it, or `aggregator`.
    pub location: String,
    /// A name, or an IP address without brackets.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// Whether its last run has sent a request, and has passed.
    pub has_answer: bool,
    /// Whether its last run has failed.
    pub is_failing: bool,
    /// When its last run ended; `None` if it runs too rarely to be waited for.
    pub checked_at: Option<WallTime>,
}

/// A service on a node.
#[derive(Clone, Copy)]
pub(super) struct Instance<'a> {
    pub node: &'a Member,
    pub report: &'a HostServices,
    pub service: &'a HostService,
}

/// A pool, and the proxy that has it.
#[derive(Clone, Copy)]
pub(super) struct ProxyPool<'a> {
    pub proxy: Instance<'a>,
    pub pool: &'a Pool,
}

pub(in crate::safety) struct Fleet<'a> {
    pub(super) check: &'a SafetyCheck<'a>,
    pub(super) evidence: &'a HostEvidence<'a>,
    pub(super) stopping: &'a [&'a Member],
    stopping_names: BTreeSet<&'a str>,
    index: Cow<'a, Index<'a>>,
    /// The other nodes on whose reports the verdict depends.
    consulted: RefCell<BTreeSet<NodeId>>,
    pub(super) doubts: Cell<Doubts>,
}

impl<'a> Fleet<'a> {
    pub(in crate::safety) fn new(
        check: &'a SafetyCheck<'a>,
        evidence: &'a HostEvidence<'a>,
        stopping: &'a [&'a Member],
    ) -> Fleet<'a> {
        let index = match &evidence.index {
            Some(index) => Cow::Borrowed(index),
            None => Cow::Owned(Index::new(check.members, evidence)),
        };
        let stopping_names = stopping.iter().map(|node| node.name.as_str()).collect();
        Fleet {
            check,
            evidence,
            stopping,
            stopping_names,
            index,
            consulted: RefCell::default(),
            doubts: Cell::default(),
        }
    }

    /// The other nodes that should be asked before the verdict is final.
    pub(in crate::safety) fn consulted(&self) -> BTreeSet<NodeId> {
        self.consulted.borrow().clone()
    }

    pub(super) fn report(&self, node: &Member) -> Option<&'a HostServices> {
        self.evidence.reports.get(&node.id).copied()
    }

    /// Has another node's report asked for again.
    pub(super) fn consult(&self, node: &Member) {
        if self.is_up(node) && !self.is_stopping(node.name.as_str()) {
            self.consulted.borrow_mut().insert(node.id);
        }
    }

    /// The services of another node, whose report is then asked for again.
    pub(super) fn services_of(&self, node: &'a Member) -> Vec<Instance<'a>> {
        let Some(report) = self.report(node) else { return Vec::new() };
        self.consult(node);
        report.services.iter().map(|service| Instance { node, report, service }).collect()
    }

    pub(super) fn is_fresh(&self, report: &HostServices) -> bool {
        self.evidence.request.is_none_or(|asked| report.answers(asked))
    }

    pub(super) fn is_stopping(&self, node: &str) -> bool {
        self.stopping_names.contains(node)
    }

    pub(super) fn is_up(&self, node: &Member) -> bool {
        self.check.snapshot.node(node.name.as_str()).is_some_and(|node| node.liveness == Liveness::Up)
    }

    /// Whether a node has been silent for so long that its services' clusters have noticed too.
    pub(super) fn is_gone(&self, node: &Member) -> bool {
        let snapshot = self.check.snapshot;
        let last_heard = snapshot.node(node.name.as_str()).and_then(|node| node.last_heard);
        let is_long_ago =
            |at: WallTime| snapshot.at.as_secs_f64() - at.as_secs_f64() >= HostServices::NOTICE_S_MAX;
        !self.is_up(node) && last_heard.is_none_or(is_long_ago)
    }

    /// Whether a node takes floating addresses that are not known.
    pub(super) fn has_unread_addresses(&self, name: &str) -> bool {
        let node = self.check.members.iter().find(|node| node.name.as_str() == name);
        let is_unread = |service: &HostService| service.floating.as_ref().is_some_and(BTreeSet::is_empty);
        node.and_then(|node| self.report(node)).is_some_and(|report| report.services.iter().any(is_unread))
    }

    /// Why other nodes cannot rely on this one during the stop.
    pub(super) fn why_out(&self, node: &Member) -> Option<String> {
        let name = node.name.as_str();
        if self.is_stopping(name) {
            Some(format!("{name} stops too"))
        } else if self.check.is_in_maintenance(name) {
            Some(format!("{name} is in maintenance"))
        } else if !self.is_up(node) {
            Some(format!("{name} is not up"))
        } else {
            None
        }
    }

    /// A node that stops or is in maintenance, and whose addresses are not known.
    pub(super) fn unplaced_stop(&self) -> Option<&'a Member> {
        let is_stopped = |name: &str| self.is_stopping(name) || self.check.is_in_maintenance(name);
        self.check.members.iter().find(|node| self.report(node).is_none() && is_stopped(node.name.as_str()))
    }

    /// The one node that has an address.
    pub(super) fn node_at(&self, address: IpAddr) -> Option<&'a Member> {
        match self.index.by_address.get(&address)?[..] {
            [node] => Some(node),
            _ => None,
        }
    }

    /// The name of the node that has an address, or else the address.
    pub(super) fn name_of(&self, address: IpAddr) -> String {
        self.node_at(address).map_or_else(|| address.to_string(), |node| node.name.to_string())
    }

    pub(super) fn running(&self, program: &str) -> &[Instance<'a>] {
        self.index.by_program.get(program).map_or(&[], Vec::as_slice)
    }

    /// The services that can take an address; empty unless it floats.
    pub(super) fn takers_of(&self, address: IpAddr) -> &[Instance<'a>] {
        self.index.floating.get(&address).map_or(&[], Vec::as_slice)
    }

    /// The pools that list an instance, each with the address under which they do.
    pub(super) fn pools_of(&self, instance: Instance<'a>) -> Vec<(SocketAddr, ProxyPool<'a>)> {
        let mut found = Vec::new();
        if instance.service.is_isolated {
            return found;
        }

        let own = instance.report.addresses.iter();
        for ip in own.filter(|ip| self.node_at(**ip).is_some() || !self.takers_of(**ip).is_empty()) {
            let addresses =
                instance.service.reachable_ports().into_iter().map(|port| SocketAddr::new(*ip, port));
            for address in addresses.filter(|address| instance.service.accepts(*address)) {
                found.extend(
                    self.index.pools.get(&address).into_iter().flatten().map(|pool| (address, *pool)),
                );
            }
        }
        found
    }

    /// Whether a server has just passed the health check of a pool of this name, in any proxy.
    pub(super) fn has_passed(&self, name: &str, member: SocketAddr) -> bool {
        let mut pools = self.index.pools.get(&member).into_iter().flatten().filter(|it| it.pool.name == name);
        !member.ip().is_loopback()
            && pools.any(|it| self.is_fresh(it.proxy.report) && it.pool.passing.contains(&member))
    }

    /// The checks of an instance at its node's own name or address.
    pub(super) fn checks_of(&self, instance: Instance<'a>) -> Vec<&'a EndpointCheck> {
        if instance.service.is_isolated {
            return Vec::new();
        }

        let node = instance.node.name.as_str();
        let facts = self.check.snapshot.node(node).and_then(|node| node.facts.as_ref());
        let mut places = vec![Place::Local(node), Place::Name(node)];
        places.extend(facts.map(|facts| Place::Name(&facts.hostname)));
        places.extend(instance.report.addresses.iter().copied().map(Place::Address));

        let ports: BTreeSet<u16> = instance.service.listeners.iter().map(SocketAddr::port).collect();
        let keys = places.iter().flat_map(|place| ports.iter().map(move |port| (*place, *port)));
        keys.filter_map(|key| self.index.checks.get(&key)).flatten().copied().collect()
    }
}

impl Instance<'_> {
    /// The floating addresses that its host can take.
    pub(super) fn floating_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.report.services.iter().flat_map(|service| service.floating.iter().flatten().copied())
    }

    /// Whether it can be reached at an address of its host.
    pub(super) fn accepts(&self, address: SocketAddr) -> bool {
        !self.service.is_isolated && self.service.accepts(address)
    }

    /// Whether both may run one program. If either is unknown, a common port is the sign.
    pub(super) fn is_like(&self, other: Instance<'_>) -> bool {
        let own = self.service;
        let other = other.service;
        let shares_port = !own.reachable_ports().is_disjoint(&other.reachable_ports())
            || !own.udp_ports.is_disjoint(&other.udp_ports);
        if own.program.is_empty() || other.program.is_empty() {
            return shares_port;
        }

        own.program == other.program && (shares_port || stem(&own.supervisor) == stem(&other.supervisor))
    }

    /// Whether both are surely one service: they have one program, and units or containers of one name.
    pub(super) fn is_twin(&self, other: Instance<'_>) -> bool {
        !self.service.program.is_empty()
            && self.service.program == other.service.program
            && stem(&self.service.supervisor) == stem(&other.service.supervisor)
    }
}

/// The name of a unit or container without its number or instance.
fn stem(supervisor: &str) -> &str {
    let template = supervisor.split('@').next().unwrap_or(supervisor);
    template.trim_end_matches(|c: char| c.is_ascii_digit() || "-_.".contains(c))
}
