//! Finds the clustered services among the nodes' listeners that no quorum covers.

use super::Quorums;
use quorate_common::model::node::{Member, MemberRole};
use quorate_health::SafetyCheck;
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

    /// A service quorum replaces the count of heartbeats, but an unchecked service beside it still needs a majority of its
    /// hosts.
    pub(crate) fn unchecked_reasons(
        &self,
        check: &SafetyCheck<'_>,
        members: &[Member],
        stopping: &[&Member],
    ) -> BTreeSet<String> {
        let snapshot = self.snapshots.borrow().clone();
        let is_stopping = |name: &String| stopping.iter().any(|node| node.name.as_str() == name);
        // A node reports its listeners long after they close, so one with a failed member may have lost the others too.
        let failed: BTreeSet<&str> = snapshot
            .service_quorums()
            .flat_map(|quorum| quorum.failed())
            .map(|member| &*member.node)
            .collect();
        let works = |name: &str| {
            !failed.contains(name)
                && !check.is_in_maintenance(name)
                && check.results_valid_after(name).is_some()
        };
        let stays = |name: &&String| !is_stopping(name) && works(name);
        let mut reasons = BTreeSet::new();
        for quorum in snapshot.service_quorums() {
            let is_related = |node: &&Member| quorum.clusters.contains(&*node.cluster);
            if !stopping.iter().any(is_related) {
                continue;
            }
            let related = members.iter().filter(is_related);
            for UncheckedService { kind, nodes, command, .. } in self.unchecked(related.clone()) {
                let mut hosts: BTreeSet<&str> = nodes.iter().map(String::as_str).collect();
                if quorum.kind == "patroni" && clustered::is_dcs(&kind) {
                    // A dead member has no listener, so every voter and Patroni node is assumed to have one.
                    let voters = related.clone().filter(|node| node.role == MemberRole::Voter);
                    hosts.extend(voters.map(|node| node.name.as_str()));
                    hosts.extend(quorum.nodes.iter().map(String::as_str));
                } else if hosts.len() < 3 {
                    // No order of stops keeps a majority of two. But a node that is out may have been the third.
                    let mut others =
                        related.clone().map(|node| node.name.as_str()).filter(|name| !hosts.contains(name));
                    if hosts.len() < 2 || others.all(works) {
                        continue;
                    }
                }
                let keeps_majority = nodes.iter().filter(stays).count() * 2 > hosts.len();
                if nodes.iter().any(is_stopping) && !keeps_majority {
                    reasons.insert(format!(
                        "{kind} has no quorum check, and may lose the majority of its hosts: run `{command}`"
                    ));
                }
            }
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
