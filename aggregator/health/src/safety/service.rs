//! Decides whether a service keeps committing writes if some nodes stop. Pure.

use super::{NAMED_MAX, Safety, SafetyCheck};
use crate::probes::describe_member;
use quorate_common::model::findings::{LinkState, VoteState};
use quorate_common::model::node::{Liveness, Member};
use quorate_common::model::service_quorum::{QuorumMember, Requirement, ServiceQuorum};
use quorate_common::terminal::text::abridge;
use quorate_probe::adapter::Adapter;
use quorate_probe::adapter::clustered::{is_dcs, needs_dcs};
use std::collections::{BTreeMap, BTreeSet};

impl<'a> SafetyCheck<'a> {
    /// The service quorums that may have a member on these nodes.
    pub fn quorums_of(&self, stopping: &[&Member]) -> Vec<&'a ServiceQuorum> {
        let is_affected = |quorum: &&ServiceQuorum| {
            stopping
                .iter()
                .any(|node| quorum.nodes.contains(node.name.as_str()) || may_host_unplaced(quorum, node))
        };
        self.snapshot.service_quorums().filter(is_affected).collect()
    }

    pub(super) fn check_services(&self, stopping: &[&Member], safety: &mut Safety) {
        let quorums = self.quorums_of(stopping);
        for (name, check) in &self.config.quorum {
            let is_missing = |node: &&Member| {
                check.declares(name, node)
                    && !quorums
                        .iter()
                        .any(|quorum| quorum.name == *name && quorum.nodes.contains(node.name.as_str()))
            };
            let counts_passes = || self.snapshot.declared_basis(name) == Some(super::basis::CHECK);
            if stopping.iter().any(is_missing) && !(check.can_count_passes() && counts_passes()) {
                safety.reasons.push(format!("quorum {name}: it has not been evaluated yet"));
            }
        }

        for quorum in quorums {
            self.check_service(quorum, stopping, safety);

            let notes = quorum.notes.iter().map(|note| format!("quorum {}: {note}", quorum.title()));
            safety.notes.extend(abridge(notes, NAMED_MAX));
        }
    }

    fn check_service(&self, quorum: &ServiceQuorum, stopping: &[&Member], safety: &mut Safety) {
        let line = |text: &str| format!("quorum {}: {text}", quorum.title());
        if let Some(blocker) = &quorum.rules.blocker {
            safety.reasons.push(line(blocker));
            safety
                .reasons
                .extend(abridge(quorum.failed().map(|member| describe_member(quorum, member)), NAMED_MAX));
            return;
        }

        let is_stopping =
            |member: &QuorumMember| stopping.iter().any(|node| node.name.as_str() == member.node);
        let mut out =
            stopping.iter().copied().chain(self.members.iter().filter(|node| node.maintenance.is_some()));
        let possible_host = out.find(|node| may_host_unplaced(quorum, node));

        let others = quorum.members.iter().filter(|member| !is_stopping(member));
        let others: Vec<_> =
            others.map(|member| (member, self.why_not_counted(quorum, member, possible_host))).collect();
        let counted: BTreeSet<&str> =
            others.iter().filter(|(_, why)| why.is_none()).map(|(member, _)| &*member.id).collect();
        let works = |id: &str| counted.contains(id);
        let links = self.broken_links(quorum);

        let tally =
            |requirement: &Requirement| line(&tally(requirement, requirement.remaining(&works, &links)));
        let requirements = &quorum.rules.requirements;
        let unmet: Vec<&Requirement> =
            requirements.iter().filter(|requirement| !requirement.is_met(&works, &links)).collect();
        if unmet.is_empty() {
            if let Some(why) = joiner_risk(quorum, &is_stopping, &works) {
                safety.reasons.push(line(&why));
                return;
            }

            let applied = requirements
                .iter()
                .find(|requirement| !requirement.when_stopping.as_deref().is_some_and(works));
            safety.notes.push(applied.map_or_else(|| line("its leader keeps accepting writes"), tally));

            let leader =
                quorum.members.iter().find(|member| member.name == quorum.leader && is_stopping(member));
            safety.notes.extend(leader.map(|leader| line(&failover_note(&quorum.kind, &leader.name))));

            let mut all = self.snapshot.service_quorums();
            if needs_dcs(&quorum.kind) && !all.any(|other| is_dcs(&other.kind)) {
                safety
                    .notes
                    .push(line("its DCS is not checked: add a quorum for its etcd, Consul or ZooKeeper"));
            }
            return;
        }

        let stays = |id: &str| others.iter().any(|(member, _)| member.id == id);
        let is_hopeless = |requirement: &&Requirement| {
            requirement.is_fixed && !requirement.is_met(&stays, &BTreeSet::new())
        };

        // A service may have dropped a member that is going to return.
        let is_whole = quorum.is_sound() && others.iter().all(|(member, _)| member.is_stable);
        safety.is_permanent |= is_whole && unmet.iter().any(is_hopeless);
        safety.reasons.extend(abridge(unmet.into_iter().map(tally), NAMED_MAX));
        safety.reasons.extend(abridge(others.iter().filter_map(|(_, why)| why.clone()), NAMED_MAX));
        safety.reasons.dedup();

        let name =
            |id: &str| quorum.members.iter().find(|member| member.id == id).map_or("", |member| &member.name);
        let cut = links.iter().filter(|(from, to)| works(from) && works(to));
        let cut = cut.map(|(from, to)| format!("{} cannot reach {}", name(from), name(to)));
        safety.reasons.extend(abridge(cut, NAMED_MAX));
    }

    fn why_not_counted(
        &self,
        quorum: &ServiceQuorum,
        member: &QuorumMember,
        possible_host: Option<&Member>,
    ) -> Option<String> {
        let node = &member.node;
        let agent = self.snapshot.node(node).filter(|node| node.liveness != Liveness::Up);
        if self.is_in_maintenance(node) {
            Some(format!("{node} is in maintenance"))
        } else if member.state != VoteState::Voting {
            Some(describe_member(quorum, member))
        } else if let Some(agent) = agent {
            // Its host may be shutting down.
            Some(format!("{node} is {}", agent.liveness_detail()))
        } else if self.full_nodes.contains(node) {
            Some(format!(
                "{node} has a failed or full filesystem, so it may fail in an election: see `quorate node {node}`"
            ))
        } else if let Some(host) = possible_host.filter(|_| node.is_empty()) {
            Some(format!(
                "{} is on no known node, and may be on {}: set its node's address",
                member.name, host.name
            ))
        } else if !member.is_stable && node.is_empty() {
            Some(format!("{} has only just returned, or may be on a node of another shard", member.name))
        } else {
            (!member.is_stable).then(|| format!("{} on {} is not stable yet", quorum.kind, member.name))
        }
    }

    /// Why a node's members have not all returned.
    pub(super) fn why_not_serving(&self, node: &str) -> Option<String> {
        self.snapshot.service_quorums().find_map(|quorum| {
            let member = quorum
                .members
                .iter()
                .find(|member| member.node == node && member.is_needed && !member.is_stable)?;
            Some(match member.state {
                VoteState::Voting => format!("{} on {} is not stable yet", quorum.kind, member.name),
                _ => describe_member(quorum, member),
            })
        })
    }

    /// The links that the service reports as broken, and those between its hosts.
    fn broken_links(&self, quorum: &ServiceQuorum) -> BTreeSet<(String, String)> {
        let mut links = quorum.rules.broken_links.clone();
        let none = BTreeMap::new();
        for from in &quorum.members {
            let probed = self.snapshot.node(&from.node).map_or(&none, |node| &node.links);
            for (peer, _) in probed.iter().filter(|(_, state)| **state == LinkState::Broken) {
                let cut_off = quorum.members.iter().filter(|to| to.node == peer.as_str());
                links.extend(cut_off.map(|to| (from.id.clone(), to.id.clone())));
            }
        }
        links
    }
}

/// Whether a node may run a member that is matched with no node: it is in a cluster of the quorum, and has no other.
fn may_host_unplaced(quorum: &ServiceQuorum, node: &Member) -> bool {
    let mut listed = quorum.members.iter().filter(|member| !member.id.is_empty());
    quorum.clusters.contains(&*node.cluster)
        && listed.clone().any(|member| member.node.is_empty() && member.state != VoteState::Dead)
        && listed.all(|member| member.node != node.name.as_str())
}

/// Names what can prevent the failover although no member shows it.
fn failover_note(kind: &str, leader: &str) -> String {
    let caveat = Adapter::named(kind).and_then(|adapter| adapter.failover_caveat);
    let caveat = caveat.map(|caveat| format!("; {caveat}")).unwrap_or_default();
    format!("{leader} leads, so stopping it causes a failover{caveat}")
}

fn tally(requirement: &Requirement, left: u64) -> String {
    let Requirement { what, providers, need, .. } = requirement;
    match providers.iter().map(|(_, weight)| u64::from(*weight)).sum::<u64>() {
        0 => what.clone(),
        total => format!("{left} of {total} {what} would remain, {need} needed"),
    }
}

/// Why members that the service does not list may not stop, if they could be voting unseen.
fn joiner_risk(
    quorum: &ServiceQuorum,
    is_stopping: &dyn Fn(&QuorumMember) -> bool,
    works: &dyn Fn(&str) -> bool,
) -> Option<String> {
    let absent: Vec<_> =
        quorum.members.iter().filter(|member| member.id.is_empty() && is_stopping(member)).collect();
    let name = &absent.first()?.name;
    let is_at_risk = quorum.rules.requirements.iter().any(|requirement| {
        let remaining = requirement.remaining(works, &quorum.rules.broken_links);
        requirement.need_with_joiners(absent.len()).is_some_and(|need| remaining < need)
    });
    is_at_risk.then(|| {
        format!(
            "{name} may be rejoining, and its crash would then end the quorum: start another member first"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leaders_stop_names_what_is_not_checked() {
        assert!(failover_note("zookeeper", "n1").contains("data directories"));
        assert!(failover_note("patroni", "n1").contains("`pre_promote` and `restore_command`"));
        assert_eq!(failover_note("etcd", "n1"), "n1 leads, so stopping it causes a failover");
    }
}
