//! Finds the clustered services among the nodes' listeners that no quorum covers.

use super::Quorums;
use quorate_common::model::node::Member;
use quorate_probe::ListeningService;
use quorate_probe::adapter::clustered;
use quorate_proto::current::UncheckedService;
use std::collections::{BTreeMap, BTreeSet};

impl Quorums {
    /// One entry for each kind that runs unchecked on some of these nodes.
    pub(crate) fn unchecked<'a>(&self, nodes: impl Iterator<Item = &'a Member>) -> Vec<UncheckedService> {
        let snapshot = self.snapshots.borrow().clone();
        let quorums: Vec<_> = snapshot.service_quorums().collect();
        let mut services: BTreeMap<&str, UncheckedService> = BTreeMap::new();
        for node in nodes {
            let name = node.name.as_str();
            let vote = snapshot.node(name).and_then(|node| node.findings().vote.as_ref());
            let is_covered = |kind: &str| {
                vote.is_some_and(|vote| vote.check == kind)
                    || quorums.iter().any(|quorum| quorum.kind == kind && quorum.nodes.contains(name))
            };
            for kind in self.kinds_on(node).into_iter().filter(|kind| !is_covered(kind)) {
                let service = services.entry(kind).or_default();
                if service.nodes.is_empty() {
                    service.kind = kind.to_owned();
                    service.command = clustered::add_command(kind, name);
                }
                service.nodes.push(name.to_owned());
            }
        }
        services.into_values().collect()
    }

    /// A service quorum replaces the count of heartbeats, so nothing protects an unchecked cluster beside it. Its other
    /// listeners are no evidence: a member that hangs keeps its own, and a closed one is reported late.
    pub(crate) fn unchecked_reasons(&self, members: &[Member], stopping: &[&Member]) -> BTreeSet<String> {
        let snapshot = self.snapshots.borrow().clone();
        let names: Vec<&str> = stopping.iter().map(|node| node.name.as_str()).collect();
        let mut reasons = BTreeSet::new();
        for quorum in snapshot.service_quorums() {
            let is_related = |node: &&Member| quorum.clusters.contains(&*node.cluster);
            if !stopping.iter().any(is_related) {
                continue;
            }
            let services = self.unchecked(members.iter().filter(is_related));
            reasons.extend(services.iter().filter_map(|service| refusal(&quorum.kind, service, &names)));
        }
        reasons
    }

    fn kinds_on(&self, node: &Member) -> BTreeSet<&'static str> {
        let Some(records) = self.fleet.get(node.id) else { return BTreeSet::new() };
        let mut view = records.reported.view::<ListeningService>();
        view.refresh();
        let listeners = view.iter().take(ListeningService::MAX);
        listeners
            .filter_map(|(_, listener)| clustered::kind(&listener.program, &listener.addresses))
            .collect()
    }
}

/// A server on a single node is taken for a standalone one, unless Patroni may depend on it.
fn refusal(checked_kind: &str, service: &UncheckedService, stopping: &[&str]) -> Option<String> {
    let UncheckedService { kind, nodes, command, .. } = service;
    let is_needed = nodes.len() > 1 || checked_kind == "patroni" && clustered::is_dcs(kind);
    (is_needed && nodes.iter().any(|node| stopping.contains(&node.as_str()))).then(|| {
        format!(
            "{kind} has no quorum check, so it may not survive the stop: run `{command}`, \
             or start the maintenance without `--if-safe` and `--wait`"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_of_an_unchecked_cluster_may_not_stop() {
        for (checked, kind, nodes, is_refused) in [
            ("patroni", "etcd", "a b c", true),
            ("patroni", "consul", "a", true),
            ("patroni", "etcd", "b c d", false),
            ("patroni", "nats", "a", false),
            ("galera", "etcd", "a", false),
            ("etcd", "patroni", "a b", true),
            ("etcd", "nats", "a b c d e", true),
        ] {
            let mut service = UncheckedService::default();
            service.nodes.extend(nodes.split(' ').map(str::to_owned));
            service.kind = kind.into();
            service.command = clustered::add_command(kind, "a");
            let has_command = refusal(checked, &service, &["a"]).map(|why| why.contains(&service.command));
            assert_eq!(has_command, is_refused.then_some(true), "{kind} on {nodes} beside {checked}");
        }
    }
}
