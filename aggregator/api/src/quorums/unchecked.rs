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
