//! Finds the fleet's services and checks by address and program.

use super::fleet::{EndpointCheck, HostEvidence, Instance, ProxyPool};
use quorate_common::model::node::Member;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};

#[derive(Clone, Default)]
pub(in crate::safety) struct Index<'a> {
    /// Several nodes can have one address, such as that of a container bridge.
    pub(super) by_address: HashMap<IpAddr, Vec<&'a Member>>,
    pub(super) by_program: HashMap<&'a str, Vec<Instance<'a>>>,
    /// The services that can take each floating address.
    pub(super) floating: HashMap<IpAddr, Vec<Instance<'a>>>,
    /// The pools that list each address.
    pub(super) pools: HashMap<SocketAddr, Vec<ProxyPool<'a>>>,
    pub(super) checks: HashMap<(Place<'a>, u16), Vec<&'a EndpointCheck>>,
}

/// Where an endpoint is.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Place<'a> {
    Address(IpAddr),
    /// A host's name, with or without its domain.
    Name(&'a str),
    /// The loopback of a node.
    Local(&'a str),
}

impl<'a> HostEvidence<'a> {
    /// Lets many decisions share one index. The reports and the checks must not change afterwards.
    pub fn build_index(&mut self, members: &'a [Member]) {
        self.index = Some(Index::new(members, self));
    }
}

impl<'a> Index<'a> {
    pub(super) fn new(members: &'a [Member], evidence: &HostEvidence<'a>) -> Index<'a> {
        let mut index = Index::default();
        for node in members {
            let Some(&report) = evidence.reports.get(&node.id) else { continue };
            for address in &report.addresses {
                index.by_address.entry(*address).or_default().push(node);
            }
            for service in &report.services {
                index.add(Instance { node, report, service });
            }
        }

        for endpoint in evidence.checks {
            for place in endpoint.places() {
                index.checks.entry((place, endpoint.port)).or_default().push(endpoint);
            }
        }
        index
    }

    fn add(&mut self, instance: Instance<'a>) {
        let service = instance.service;
        self.by_program.entry(&service.program).or_default().push(instance);
        for address in service.floating.iter().flatten() {
            self.floating.entry(*address).or_default().push(instance);
        }

        for pool in &service.pools {
            for member in &pool.members {
                self.pools.entry(*member).or_default().push(ProxyPool { proxy: instance, pool });
            }
        }
    }
}

impl EndpointCheck {
    fn places(&self) -> Vec<Place<'_>> {
        let host = self.host.as_str();
        match (host.parse::<IpAddr>(), host.split_once('.')) {
            (Ok(ip), _) if ip.is_loopback() => vec![Place::Local(&self.location)],
            (Ok(ip), _) => vec![Place::Address(ip)],
            _ if host == "localhost" => vec![Place::Local(&self.location)],
            (_, Some((short, _))) => vec![Place::Name(host), Place::Name(short)],
            (_, None) => vec![Place::Name(host)],
        }
    }
}
