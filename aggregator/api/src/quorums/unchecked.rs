//! Finds the clustered services among the nodes' listeners that no quorum covers.

use super::Quorums;
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::node::Member;
use quorate_common::model::service_quorum::ServiceQuorum;
use quorate_probe::ListeningService;
use quorate_probe::adapter::clustered;
use quorate_proto::current::UncheckedService;
use std::collections::{BTreeMap, BTreeSet};

/// Gives the kind of a listener that is clustered.
type Recognise<'a> = &'a dyn Fn(&ListeningService) -> Option<&'static str>;

impl Quorums {
    /// One entry for each kind that runs unchecked on some of these nodes.
    pub(crate) fn unchecked<'a>(&self, nodes: impl Iterator<Item = &'a Member>) -> Vec<UncheckedService> {
        self.find_unchecked(nodes, &ListeningService::clustered_kind)
    }

    fn find_unchecked<'a>(
        &self,
        nodes: impl Iterator<Item = &'a Member>,
        recognise: Recognise<'_>,
    ) -> Vec<UncheckedService> {
        let snapshot = self.snapshots.borrow().clone();
        let quorums: Vec<_> = snapshot.service_quorums().collect();
        let mut services: BTreeMap<&str, UncheckedService> = BTreeMap::new();
        for node in nodes {
            let name = node.name.as_str();
            let vote = snapshot.node(name).and_then(|node| node.findings().vote.as_ref());
            let is_covered = |kind: &str| {
                let config = self.merged.borrow();
                let mut checks = config.quorum.iter().filter(|(title, check)| check.is_for(title, kind));
                vote.is_some_and(|vote| vote.check == kind)
                    || checks.any(|(title, check)| {
                        check.only_counts_passes() && check.declares(title, node)
                            || quorums
                                .iter()
                                .any(|quorum| quorum.name == *title && quorum.nodes.contains(name))
                    })
            };

            for kind in self.kinds_on(node, recognise).into_iter().filter(|kind| !is_covered(kind)) {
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
    ///
    /// Each reason comes with whether it is permanent.
    pub(crate) fn unchecked_reasons(
        &self,
        members: &[Member],
        stopping: &[&Member],
    ) -> BTreeMap<String, bool> {
        let snapshot = self.snapshots.borrow().clone();
        let names: Vec<&str> = stopping.iter().map(|node| node.name.as_str()).collect();
        let mut reasons = BTreeMap::new();
        for quorum in snapshot.service_quorums() {
            let is_related = |node: &&Member| quorum.clusters.contains(&*node.cluster);
            if !stopping.iter().any(is_related) {
                continue;
            }

            let related: Vec<&Member> = members.iter().filter(is_related).collect();
            let recognise = |listener: &ListeningService| shared_kind(&quorum.kind, listener);
            for service in self.find_unchecked(related.iter().copied(), &recognise) {
                let Some(why) = refusal(&quorum.kind, &service, &names) else { continue };
                let config = self.merged.borrow();
                let is_pending = config.quorum.iter().any(|(title, check)| {
                    let is_uncovered =
                        |node: &Member| service.nodes.iter().any(|name| name == node.name.as_str());
                    let is_unread = may_gain_nodes(snapshot.service_quorums().find(|it| it.name == *title));
                    check.is_for(title, &service.kind)
                        && !check.only_counts_passes()
                        && related
                            .iter()
                            .any(|node| check.declares(title, node) && (is_unread || is_uncovered(node)))
                });
                reasons.insert(why, !is_pending);
            }
        }
        reasons
    }

    fn kinds_on(&self, node: &Member, recognise: Recognise<'_>) -> BTreeSet<&'static str> {
        let Some(records) = self.fleet.get(node.id) else { return BTreeSet::new() };
        let mut view = records.reported.view::<ListeningService>();
        view.refresh();
        let listeners = view.iter().take(ListeningService::MAX);
        listeners.filter_map(|(_, listener)| recognise(listener)).collect()
    }
}

/// The kind of a listener that other nodes may depend on. Patroni's members meet at their DCS's client port, so a
/// cluster port on loopback excuses neither.
fn shared_kind(checked_kind: &str, listener: &ListeningService) -> Option<&'static str> {
    match listener.clustered_kind() {
        Some(kind) if clustered::needs_dcs(kind) || is_dcs_of(kind, checked_kind) => Some(kind),
        _ => listener.reachable_clustered_kind(),
    }
}

/// Whether `client` may keep its state in `kind`.
fn is_dcs_of(kind: &str, client: &str) -> bool {
    clustered::needs_dcs(client) && clustered::is_dcs(kind)
}

/// Until a quorum has been read, its service may list nodes that it does not declare.
fn may_gain_nodes(quorum: Option<&ServiceQuorum>) -> bool {
    quorum.is_none_or(|quorum| quorum.quorum.status == QuorumStatus::Unknown)
}

/// A lone server may be the last of its cluster, because a dead peer has no listener.
fn refusal(checked_kind: &str, service: &UncheckedService, stopping: &[&str]) -> Option<String> {
    let UncheckedService { kind, nodes, command, .. } = service;
    let is_needed = nodes.len() > 1 || !clustered::may_be_standalone(kind) || is_dcs_of(kind, checked_kind);
    (is_needed && nodes.iter().any(|node| stopping.contains(&node.as_str()))).then(|| {
        format!(
            "{kind} has no quorum check, so it may not survive the stop: run `{command}`, \
             add a quorum named `{kind}` with `expr`, or start the maintenance without `--if-safe` and `--wait`"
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
            ("etcd", "nats", "a", true),
            ("etcd", "patroni", "a", true),
            ("etcd", "galera", "a", true),
            ("etcd", "sentinel", "a", true),
            ("etcd", "zookeeper", "a", true),
            ("etcd", "mongodb", "a", true),
            ("etcd", "rabbitmq", "a", true),
            ("etcd", "redis-cluster", "a", true),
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

    fn listener(program: &str, addresses: &[&str]) -> ListeningService {
        let mut listener = ListeningService::default();
        listener.program = program.to_owned();
        listener.addresses = addresses.iter().map(|address| address.to_string()).collect();
        listener
    }

    #[test]
    fn loopback_excuses_neither_patroni_nor_its_dcs() {
        let etcd = listener("etcd", &["0.0.0.0:2379", "127.0.0.1:2380"]);
        assert_eq!(shared_kind("patroni", &etcd), Some("etcd"));
        assert_eq!(shared_kind("galera", &etcd), None);
        assert_eq!(shared_kind("etcd", &listener("patroni", &["127.0.0.1:8008"])), Some("patroni"));
    }

    #[test]
    fn a_member_that_its_agent_reports_is_shared_unless_on_loopback() {
        for (address, member_of, expect) in [
            ("0.0.0.0:27017", "mongodb", Some("mongodb")),
            ("127.0.0.1:27017", "mongodb", None),
            ("0.0.0.0:27017", "", None),
        ] {
            let mut server = listener("mongodb", &[address]);
            server.member_of = member_of.to_owned();
            assert_eq!(shared_kind("etcd", &server), expect, "{address} {member_of}");
        }
    }

    #[test]
    fn only_an_unread_quorum_is_worth_waiting_for() {
        assert!(may_gain_nodes(None));
        let mut quorum = ServiceQuorum::default();
        for (status, expect) in [(QuorumStatus::Unknown, true), (QuorumStatus::Available, false)] {
            quorum.quorum.status = status;
            assert_eq!(may_gain_nodes(Some(&quorum)), expect);
        }
    }
}
