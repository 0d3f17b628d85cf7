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
    /// By address label, source address, name and host name, in the order of trust. `None` if several share one.
    indexes: OnceCell<[HashMap<String, Option<usize>>; 4]>,
    by_cluster: BTreeMap<&'a str, Vec<&'a EvaluatedNode>>,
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
        let host = Host::parse(&peer.host).map(|(host, _)| host);
        let configured = || {
            definition
                .addressed_nodes()
                .filter(|node| host.is_some() && definition.address_of(node).0 == host)
        };
        let exact = configured().find(|node| Some(definition.address_of(node).1) == peer.port);
        if let Some(node) = exact.or(configured().next().filter(|_| configured().count() == 1)) {
            return self.node(node);
        }

        let [labels, sources, names, host_names] = self.indexes.get_or_init(|| self.index());
        let addresses = [Some(peer.host.to_lowercase()), resolved.map(|ip| ip.to_string())];
        let by_address = addresses.iter().flatten().find_map(|key| *labels.get(key).or(sources.get(key))?);
        let by_name = || names_of(peer).find_map(|key| *names.get(&key).or(host_names.get(&key))?);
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

    fn index(&self) -> [HashMap<String, Option<usize>>; 4] {
        let mut indexes: [HashMap<String, Option<usize>>; 4] = Default::default();
        for (at, node) in self.nodes.iter().enumerate() {
            let member = &node.verdict.member;
            let keys = [
                member.labels().get(&self.label).map(str::to_lowercase),
                self.addresses.source_of(member.id).filter(|ip| !ip.is_loopback()).map(|ip| ip.to_string()),
                Some(member.name.as_str().to_lowercase()),
                node.verdict.facts.as_ref().map(|facts| facts.hostname.to_lowercase()),
            ];
            for (index, key) in indexes.iter_mut().zip(keys) {
                if let Some(key) = key.filter(|key| !key.is_empty() && key != "localhost") {
                    index.entry(key).and_modify(|known| *known = None).or_insert(Some(at));
                }
            }
        }
        indexes
    }
}

/// A member's host name, the same without its domain, and its name in the service.
fn names_of(peer: &Peer) -> impl Iterator<Item = String> {
    let short = peer.host.split('.').next().filter(|_| peer.host.parse::<IpAddr>().is_err());
    [Some(&*peer.host), short, Some(&*peer.name)].into_iter().flatten().map(str::to_lowercase)
}
