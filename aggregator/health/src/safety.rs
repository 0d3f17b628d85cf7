//! Decides whether quorums survive if some nodes stop. Pure.
//!
//! This is stricter than the quorum's status, which gives a vote the benefit of the doubt so as not to page. Here a
//! vote counts only if it is certain, and only while the registry and the snapshot both have its node out of
//! maintenance. The registry is read under its lock, so a snapshot that lacks the latest reservation does no harm.

mod declaration;
mod instances;
mod service;
mod stop;
#[cfg(test)]
mod tests;
mod unchecked;

pub use declaration::StopDeclaration;
pub use instances::{Answer, EndpointCheck, HostEvidence, InstanceAnswer};
pub use stop::{RequiredServiceImpact, StopEvidence, decide_stop};
pub use unchecked::{Listeners, UncheckedService, unchecked_services};

use crate::reason::name_first;
use crate::stability::Stability;
use crate::{Config, HealthSnapshot, NodeHealth, QuorumCheck};
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::findings::{LinkState, VoteState};
use quorate_common::model::node::{Liveness, Member, MemberRole, NodeId};
use quorate_common::model::service_quorum::basis;
use quorate_common::model::time::{BootTime, WallTime};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a node must have been up, unless a quorum check sets that. Also the time for services to be evaluated after
/// a start.
const SETTLE: Duration = Duration::from_secs(3);

/// Whether a step is safe. It is if there are no reasons.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Safety {
    /// Why it is not safe, one line each. They hold no figures that change by the second.
    pub reasons: Vec<String>,
    /// What remains after the step.
    pub notes: Vec<String>,
    /// Waiting cannot help.
    pub is_permanent: bool,
    /// One answer for each serving instance on the stopping nodes.
    pub instances: Vec<InstanceAnswer>,
    /// What would keep the stopping nodes from coming back. It does not refuse a stop.
    pub obstacles: Vec<String>,
    /// Whether every reason may end once the hosts have been read again.
    pub is_provisional: bool,
    /// The nodes besides the stopping ones on whose reports it depends.
    pub consulted: BTreeSet<NodeId>,
    /// The names of the quorums that have given a reason.
    refused_quorums: BTreeSet<String>,
}

/// When the latest result of a check (the first argument) arrived from a node's agent.
type AgentResults<'a> = &'a dyn Fn(&str, &str) -> Option<WallTime>;

/// The state that decisions are based on.
pub struct SafetyCheck<'a> {
    stability: &'a Stability,
    snapshot: &'a HealthSnapshot,
    config: &'a Config,
    members: &'a [Member],
    agent_results: AgentResults<'a>,
    full_nodes: &'a [String],
    assumed_out: &'a [String],
}

impl<'a> SafetyCheck<'a> {
    /// `members` are the registry's, sorted by name.
    ///
    /// # Errors
    /// The reason why nothing can be decided at the moment.
    pub fn new(
        stability: &'a Stability,
        config: &'a Config,
        members: &'a [Member],
        agent_results: AgentResults<'a>,
        now: BootTime,
    ) -> Result<SafetyCheck<'a>, &'static str> {
        let snapshot = stability.snapshot(now).ok_or("the aggregator has no current health evaluation")?;
        if stability.uptime() < SETTLE {
            return Err("the aggregator has only just started or resumed its health evaluation");
        }
        Ok(SafetyCheck {
            stability,
            snapshot,
            config,
            members,
            agent_results,
            full_nodes: &[],
            assumed_out: &[],
        })
    }

    /// Names the nodes that have a full filesystem. Their members may work until an election makes them write.
    #[must_use]
    pub fn with_full_filesystems<'b>(&self, full_nodes: &'b [String]) -> SafetyCheck<'b>
    where
        'a: 'b,
    {
        SafetyCheck { full_nodes, ..*self }
    }

    /// Takes these nodes to be in maintenance too, for a forecast.
    #[must_use]
    pub fn with_maintenance<'b>(&self, assumed_out: &'b [String]) -> SafetyCheck<'b>
    where
        'a: 'b,
    {
        SafetyCheck { assumed_out, ..*self }
    }

    /// Whether the services and clusters of these nodes keep their quorums without them.
    pub fn without(&self, stopping: &[&Member]) -> Safety {
        let mut safety = Safety::default();
        self.check_services(stopping, &mut safety);

        let clusters: BTreeSet<&str> = stopping.iter().map(|member| &*member.cluster).collect();
        for cluster in clusters {
            self.check_cluster(cluster, stopping, &mut safety);
        }
        safety
    }

    /// Why a node has not fully returned, as a sentence about it. Its maintenance does not matter.
    pub fn why_not_back(&self, name: &str) -> Option<String> {
        let found = self.snapshot.node(name).and_then(|it| Some((it, self.stability.timer(it.member.id)?)));
        let Some((node, timer)) = found else { return Some(format!("{name} has not been evaluated yet")) };

        if node.liveness != Liveness::Up {
            return Some(format!("{name} is {}", node.liveness_detail()));
        }
        if let Some(why) = self.why_not_serving(name) {
            return Some(why);
        }

        let check = self.counted_check(node);
        match &node.vote {
            Some(vote) if vote.state != VoteState::Voting => {
                return Some(format!("{name} is up, but its {} vote is {}", vote.check, vote.state));
            }
            None if check.is_some() => return Some(format!("{name} has no result of the quorum check yet")),
            _ => {}
        }

        let settle = check.map_or(SETTLE, QuorumCheck::settle_time);
        if timer.good_since.is_none_or(|since| self.stability.lasted(since) < settle) {
            return Some(format!("{name} has not yet been stable for {settle:?}"));
        }
        if timer.stale_heartbeat.is_some() {
            return Some(format!("{name} has sent no heartbeat since its maintenance changed"));
        }

        let last_result = (self.agent_results)(check?.agent_check()?, name)?;
        (last_result <= timer.disturbed)
            .then(|| format!("{name} has not run the quorum check since it returned"))
    }

    /// The time after which results of checks describe a node's present state; `None` unless it is up.
    pub fn results_valid_after(&self, name: &str) -> Option<WallTime> {
        let node = self.snapshot.node(name).filter(|node| node.liveness == Liveness::Up)?;
        Some(self.stability.timer(node.member.id)?.disturbed)
    }

    /// The same, for a node that others may rely on while they stop: `None` also if it is in maintenance.
    pub fn reliable_after(&self, name: &str) -> Option<WallTime> {
        if self.is_in_maintenance(name) {
            return None;
        }
        self.results_valid_after(name)
    }

    /// Whether the checks of some node may still appear: its state is unknown, or it is an absent ephemeral peer.
    pub fn may_gain_checks(&self, stopping: &[&Member]) -> bool {
        let is_peer = |node: &NodeHealth| stopping.iter().any(|it| it.cluster == node.member.cluster);
        self.snapshot.nodes.iter().any(|node| node.is_awaited() || node.is_departed() && is_peer(node))
    }

    /// Whether the registry or the snapshot has a node in maintenance.
    pub fn is_in_maintenance(&self, name: &str) -> bool {
        let stored = self.members.binary_search_by(|member| member.name.as_str().cmp(name)).ok();
        let stored = stored.and_then(|at| self.members.get(at));
        let evaluated = self.snapshot.node(name).map(|node| &node.member);
        stored.into_iter().chain(evaluated).any(|member| member.maintenance.is_some())
            || self.assumed_out.iter().any(|it| it == name)
    }

    /// The check whose passes decide a node's vote.
    fn counted_check(&self, node: &NodeHealth) -> Option<&QuorumCheck> {
        if node.member.role != MemberRole::Voter || node.is_service_voter() {
            return None;
        }
        self.config.check_of(&node.member.cluster)
    }

    /// Counts a cluster's declared voters, unless none stops or service quorums cover them all.
    fn check_cluster(&self, cluster: &str, stopping: &[&Member], safety: &mut Safety) {
        if let Some(reason) = self.why_unknown(cluster) {
            safety.reasons.push(format!("cluster {cluster}: {reason}"));
            return;
        }

        let stops_voter = stopping.iter().any(|it| *it.cluster == *cluster && it.role == MemberRole::Voter);
        if stops_voter && let Some(basis) = self.snapshot.declared_basis(cluster) {
            self.count_votes(cluster, stopping, safety);

            let counted = if basis == basis::CHECK { "the passes of a check" } else { "heartbeats" };
            safety.notes.push(format!(
                "cluster {cluster}: this counts only {counted}; `quorate quorum add` asks the service itself"
            ));
        }
    }

    /// A node that is awaited may also run required checks that the aggregator does not know yet.
    fn why_unknown(&self, cluster: &str) -> Option<String> {
        let key = |member: &Member| (member.id, member.role, member.weight);
        let stored = self.members.iter().filter(|member| *member.cluster == *cluster);
        let mut evaluated = self.snapshot.nodes.iter().filter(|node| *node.member.cluster == *cluster);
        if !stored.map(key).eq(evaluated.clone().map(|node| key(&node.member))) {
            return Some("its members have changed since the last health evaluation".to_owned());
        }
        evaluated
            .find(|node| node.is_awaited())
            .map(|node| format!("the state of {} is unknown", node.member.name))
    }

    fn count_votes(&self, cluster: &str, stopping: &[&Member], safety: &mut Safety) {
        let Some(quorum) = self.snapshot.cluster(cluster).map(|cluster| &cluster.quorum) else {
            safety.reasons.push(format!("cluster {cluster}: it has not been evaluated yet"));
            return;
        };
        let (stopped, others): (Vec<&NodeHealth>, Vec<_>) =
            self.snapshot.voters(cluster).partition(|node| stopping.iter().any(|it| it.id == node.member.id));
        let (left, missing) = self.certain_voters(&others);

        // The cluster's figures may be those of a service.
        let total = u32::try_from(weigh(&stopped) + weigh(&others)).unwrap_or(u32::MAX);
        let need = u64::from(crate::quorum::needed(total, self.config.need_of(cluster)));
        let votes = |left| format!("cluster {cluster}: {left} of {total} votes would remain, {need} needed");

        if weigh(&others) < need {
            safety.is_permanent = true;
            safety.reasons.push(format!("{}, even with all other voters up", votes(weigh(&others))));
        } else if weigh(&left) < need {
            safety.reasons.push(votes(weigh(&left)));
            safety.reasons.extend(name_first(missing, "voters do not count"));
        } else if !matches!(quorum.status, QuorumStatus::Available | QuorumStatus::AtRisk) {
            safety.reasons.push(format!("cluster {cluster}: the quorum is {}", quorum.status));
        } else {
            safety.notes.push(votes(weigh(&left)));
            for node in stopped {
                if node.vote.as_ref().is_some_and(|vote| vote.is_leader) {
                    let name = &node.member.name;
                    safety
                        .notes
                        .push(format!("{name} leads cluster {cluster}, so stopping it causes a failover"));
                }
            }
        }
    }

    /// The voters that count, and why each other one does not.
    fn certain_voters<'n>(&self, voters: &[&'n NodeHealth]) -> (Vec<&'n NodeHealth>, Vec<String>) {
        let mut left = Vec::new();
        let mut missing = Vec::new();
        for node in voters {
            let name = node.member.name.as_str();
            if self.is_in_maintenance(name) {
                missing.push(format!("{name} is in maintenance"));
            } else if let Some(why) = self.why_not_back(name) {
                missing.push(why);
            } else {
                left.push(*node);
            }
        }

        // A stopped node may be the only one that reaches both ends of a broken link.
        while let Some(at) = most_cut_off(&left) {
            let node = left.remove(at);
            missing.push(format!("{} has a broken link to another voter", node.member.name));
        }
        (left, missing)
    }
}

/// The index of the lightest voter among those with the most broken links to the others.
fn most_cut_off(voters: &[&NodeHealth]) -> Option<usize> {
    // Large clusters have no links, and comparing all their pairs would be slow.
    if voters.iter().all(|node| node.links.is_empty()) {
        return None;
    }
    let is_broken =
        |from: &NodeHealth, to: &NodeHealth| from.links.get(&to.member.name) == Some(&LinkState::Broken);
    let broken =
        |node: &NodeHealth| voters.iter().filter(|it| is_broken(node, it) || is_broken(it, node)).count();
    let ranks = voters.iter().enumerate().map(|(at, node)| (broken(node), Reverse(node.member.weight), at));
    ranks.max().filter(|(broken, ..)| *broken > 0).map(|(.., at)| at)
}

fn weigh(voters: &[&NodeHealth]) -> u64 {
    voters.iter().map(|node| u64::from(node.member.weight)).sum()
}
