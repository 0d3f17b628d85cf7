//! Finds the node that an address or a name belongs to.

use crate::EvaluatedNode;
use crate::probes::Sweep;
use crate::probes::address::{Addresses, Host};
use crate::probes::quorum_check::ServiceDefinition;
use quorate_common::model::node::Member;
use quorate_common::model::service_quorum::Peer;
use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

/// The nodes in one sweep.
pub(super) struct Fleet<'a> {
    /// Sorted by name.
    nodes: &'a [EvaluatedNode],
    pub foreign: &'a [Member],
    label: String,
    pub addresses: Addresses,
    indexes: OnceCell<Indexes>,
    by_cluster: BTreeMap<&'a str, Vec<&'a EvaluatedNode>>,
}

/// The keys by which a node is found, in the order of trust.
#[derive(Default)]
struct Indexes {
    address_labels: Index,
    sources: Index,
    names: Index,
    host_names: Index,
}

/// The position of the node that has a key; `None` if several share it.
#[derive(Default)]
struct Index(HashMap<String, Option<usize>>);

impl Index {
    fn add(&mut self, key: &str, at: usize) {
        let key = key.to_lowercase();
        if !key.is_empty() && key != "localhost" {
            self.0.entry(key).and_modify(|known| *known = None).or_insert(Some(at));
        }
    }

    /// `fallback` is asked only if this index lacks the key, and not if the key is ambiguous.
    fn get_or(&self, fallback: &Index, key: &str) -> Option<usize> {
        *self.0.get(key).or(fallback.0.get(key))?
    }
}

pub(super) fn position(nodes: &[EvaluatedNode], name: &str) -> Option<usize> {
    nodes.binary_search_by(|node| node.verdict.member.name.as_str().cmp(name)).ok()
}

impl<'a> Fleet<'a> {
    pub(super) fn new(nodes: &'a [EvaluatedNode], foreign: &'a [Member], sweep: &Sweep<'_>) -> Fleet<'a> {
        let label = sweep.config.address_label.clone();
        // A departed node may have left its address to another.
        let present = nodes.iter().filter(|node| !node.verdict.is_departed());
        let addresses = Addresses::new(present, &sweep.exchange.addresses, &label);
        let mut by_cluster: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for node in nodes {
            by_cluster.entry(&node.verdict.member.cluster).or_default().push(node);
        }
        Fleet { nodes, foreign, label, addresses, indexes: OnceCell::new(), by_cluster }
    }

    pub(super) fn node(&self, name: &str) -> Option<&'a EvaluatedNode> {
        position(self.nodes, name).map(|at| &self.nodes[at])
    }

    /// The nodes that a quorum expects to have members.
    pub(super) fn declared(&self, definition: &ServiceDefinition) -> Vec<&'a EvaluatedNode> {
        let ServiceDefinition { name, config, .. } = definition;
        let Some(cluster) = config.cluster(name) else {
            let listed = config.nodes().iter().filter_map(|name| Some((name, self.node(name)?)));
            return listed.collect::<BTreeMap<_, _>>().into_values().collect();
        };
        let members = self.by_cluster.get(cluster).into_iter().flatten().copied();
        members.filter(|node| config.declares(name, &node.verdict.member)).collect()
    }

    /// The node of a member, by its address, the address that its host resolves to, or its names.
    pub(super) fn find(
        &self,
        peer: &Peer,
        resolved: Option<IpAddr>,
        definition: &ServiceDefinition,
    ) -> Option<&'a EvaluatedNode> {
        if let Some(name) = configured_node(peer, definition) {
            return self.node(name);
        }

        let Indexes { address_labels, sources, names, host_names } =
            self.indexes.get_or_init(|| self.index());
        let addresses = [Some(peer.host.to_lowercase()), resolved.map(|ip| ip.to_string())];
        let by_address = addresses.iter().flatten().find_map(|key| address_labels.get_or(sources, key));
        let by_name = || names_of(peer).find_map(|key| names.get_or(host_names, &key));
        by_address.or_else(by_name).map(|at| &self.nodes[at])
    }

    /// The node of another shard that a member seems to be on.
    pub(super) fn find_foreign(&self, peer: &Peer) -> Option<&'a Member> {
        let names: Vec<String> = names_of(peer).collect();
        self.foreign.iter().find(|member| {
            member.labels().get(&self.label).is_some_and(|address| address.eq_ignore_ascii_case(&peer.host))
                || names.iter().any(|name| name.eq_ignore_ascii_case(member.name.as_str()))
        })
    }

    fn index(&self) -> Indexes {
        let mut indexes = Indexes::default();
        for (at, node) in self.nodes.iter().enumerate() {
            let member = &node.verdict.member;
            indexes.names.add(member.name.as_str(), at);

            if let Some(address) = member.labels().get(&self.label) {
                indexes.address_labels.add(address, at);
            }
            if let Some(ip) = self.addresses.source_of(member.id).filter(|ip| !ip.is_loopback()) {
                indexes.sources.add(&ip.to_string(), at);
            }
            if let Some(facts) = &node.verdict.facts {
                indexes.host_names.add(&facts.hostname, at);
            }
        }
        indexes
    }
}

/// The node that `addresses` puts at a member's host and port, or else the only one at its host.
fn configured_node<'d>(peer: &Peer, definition: &'d ServiceDefinition) -> Option<&'d str> {
    let (host, _) = Host::parse(&peer.host)?;
    let is_at_host = |node: &&str| definition.address_of(node).0.as_ref() == Some(&host);
    let at_host: Vec<&str> = definition.addressed_nodes().filter(is_at_host).collect();

    if let [only] = at_host[..] {
        return Some(only);
    }
    at_host.into_iter().find(|node| Some(definition.address_of(node).1) == peer.port)
}

/// A member's host name, the same without its domain, and its name in the service.
fn names_of(peer: &Peer) -> impl Iterator<Item = String> {
    let is_ip = peer.host.parse::<IpAddr>().is_ok();
    let short = if is_ip { None } else { peer.host.split('.').next() };
    [Some(&*peer.host), short, Some(&*peer.name)].into_iter().flatten().map(str::to_lowercase)
}
