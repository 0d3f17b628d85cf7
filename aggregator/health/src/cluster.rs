//! A cluster's quorum and health, derived from the states of its members.
//!
//! Its quorum is the worst of its services' quorums and, unless those cover them all, that of its declared voters.
//!
//! `unhealthy` when quorum is lost or split; `unknown` when quorum or the state of every member is unknown; `degraded` when any
//! declared member is not up, a vote or a link fails, or quorum is at risk; otherwise `healthy`. Missing information never counts as healthy.
//!
//! A lost quorum recovers after 3 good sweeps and 5 s. These count from when enough voters send heartbeats again, not
//! from when the voters' own states change, so that the two delays overlap instead of adding up.

use crate::EvaluatedNode;
use crate::hysteresis::{BEATS, Streak};
use crate::quorum::{Vote, quorum};
use crate::reason::name_first;
use quorate_common::model::cluster::{ClusterVerdict, Quorum, QuorumStatus, Transition};
use quorate_common::model::node::{Health, Liveness, MemberRole, NodeName};
use quorate_common::model::service_quorum::ServiceQuorum;
use quorate_common::model::time::{Now, WallTime};
use std::sync::Arc;

/// A cluster's state between sweeps.
#[derive(Debug, Default)]
pub(super) struct Cluster {
    quorum: Option<QuorumStatus>,
    /// Whether the quorum of its declared voters is lost.
    is_lost: bool,
    health: Option<Health>,
    since: WallTime,
    back: Streak,
    sweeps: u64,
}

/// The inputs for evaluating a cluster.
pub(super) struct View<'a> {
    pub(super) name: &'a Arc<str>,
    pub(super) members: Vec<&'a EvaluatedNode>,
    /// The service quorums that have a member in it.
    pub(super) services: Vec<&'a ServiceQuorum>,
    /// The configured votes needed.
    pub(super) need: Option<u32>,
    /// The open incident, in one line.
    pub(super) mass_loss: Option<String>,
}

impl View<'_> {
    /// Service quorums replace the count of the declared voters only if they cover them all.
    fn counts_declared_voters(&self) -> bool {
        let mut voters = self.members.iter().filter(|node| node.verdict.member.role == MemberRole::Voter);
        self.services.is_empty() || voters.any(|node| !node.verdict.is_service_voter())
    }
}

impl Cluster {
    /// Evaluates the cluster and appends its transitions.
    pub(super) fn evaluate(
        &mut self,
        view: View<'_>,
        now: Now,
        transitions: &mut Vec<Transition>,
    ) -> ClusterVerdict {
        let declared = self.settle(&view, now);
        let counted = view.counts_declared_voters().then_some(&declared);
        let all = view.services.iter().map(|service| &service.quorum).chain(counted);
        let quorum = all.min_by_key(|quorum| rank(quorum)).unwrap_or(&declared).clone();

        let probed = probed_reasons(&view);
        let has_split_brain = view.services.iter().any(|service| !service.sides.is_empty());
        let health = match health(quorum.status, &view.members) {
            _ if has_split_brain => Health::Unhealthy,
            Health::Healthy if !probed.is_empty() => Health::Degraded,
            health => health,
        };
        let reasons = if health == Health::Healthy { Vec::new() } else { reasons(&view, counted, probed) };
        self.record_changes(view.name, quorum.status, health, now, transitions);

        let nodes = || view.members.iter().map(|node| &node.verdict);
        let named = |health| -> Vec<NodeName> {
            nodes().filter(|node| node.health == health).map(|node| node.member.name.clone()).collect()
        };
        let responding = nodes().filter(|node| matches!(node.health, Health::Healthy | Health::Degraded));
        ClusterVerdict {
            name: view.name.clone(),
            health,
            reasons,
            quorum,
            total_nodes: count(view.members.len()),
            healthy_nodes: count(responding.count()),
            degraded_nodes: named(Health::Degraded),
            unhealthy_nodes: named(Health::Unhealthy),
            unknown_nodes: named(Health::Unknown),
            mass_loss: view.mass_loss,
            since: self.since,
        }
    }

    /// The quorum of the settled node states. It stays `lost` until the recovery is stable.
    fn settle(&mut self, view: &View<'_>, now: Now) -> Quorum {
        self.sweeps += 1;
        let mut found = tally(view, EvaluatedNode::vote);
        let undelayed = tally(view, EvaluatedNode::undelayed_liveness);
        let lasted = if has_quorum(undelayed.status) {
            self.back.good(now.boot, self.sweeps, BEATS)
        } else {
            self.back.miss();
            false
        };
        if self.is_lost && has_quorum(found.status) && !lasted {
            found.status = QuorumStatus::Lost;
            found.margin = None;
            for zone in &mut found.zones {
                zone.decides = false;
            }
        }

        self.is_lost = found.status == QuorumStatus::Lost;
        found
    }

    fn record_changes(
        &mut self,
        name: &Arc<str>,
        quorum: QuorumStatus,
        health: Health,
        now: Now,
        transitions: &mut Vec<Transition>,
    ) {
        if let Some(from) = self.quorum.replace(quorum).filter(|from| *from != quorum) {
            transitions.push(Transition::Quorum { cluster: name.clone(), from, to: quorum });
        }
        let before = self.health.replace(health);
        if before != Some(health) {
            self.since = now.wall;
        }
        if let Some(from) = before.filter(|from| *from != health) {
            transitions.push(Transition::Cluster { cluster: name.clone(), from, to: health });
        }
    }
}

/// Orders quorums from the worst to the best.
fn rank(quorum: &Quorum) -> (u8, Option<u32>) {
    let status = match quorum.status {
        QuorumStatus::Lost => 0,
        QuorumStatus::Unknown => 1,
        QuorumStatus::AtRisk => 2,
        QuorumStatus::Available | QuorumStatus::NotApplicable => 3,
    };
    (status, quorum.margin)
}

fn has_quorum(status: QuorumStatus) -> bool {
    matches!(status, QuorumStatus::Available | QuorumStatus::AtRisk)
}

/// Counts the votes. A member that proves the quorum overrides the count, which then misses votes.
fn tally(view: &View<'_>, state: impl Fn(&EvaluatedNode) -> Liveness) -> Quorum {
    let mut found = quorum(&votes(view, state), view.need);
    if !has_quorum(found.status) && view.members.iter().any(|node| node.proves_quorum) {
        found.status = QuorumStatus::AtRisk;
        found.margin = Some(0);
    }
    found
}

fn votes(view: &View<'_>, state: impl Fn(&EvaluatedNode) -> Liveness) -> Vec<Vote> {
    let voters = view.members.iter().filter(|evaluated| evaluated.verdict.member.role == MemberRole::Voter);
    voters
        .map(|evaluated| Vote {
            weight: evaluated.verdict.member.weight,
            zone: evaluated.verdict.member.zone.clone(),
            state: state(evaluated),
        })
        .collect()
}

fn health(quorum: QuorumStatus, members: &[&EvaluatedNode]) -> Health {
    let all = |liveness| members.iter().all(|evaluated| evaluated.verdict.liveness == liveness);
    match quorum {
        QuorumStatus::Lost => Health::Unhealthy,
        QuorumStatus::Unknown => Health::Unknown,
        QuorumStatus::NotApplicable if all(Liveness::Unknown) => Health::Unknown,
        QuorumStatus::AtRisk => Health::Degraded,
        QuorumStatus::Available | QuorumStatus::NotApplicable if all(Liveness::Up) => Health::Healthy,
        QuorumStatus::Available | QuorumStatus::NotApplicable => Health::Degraded,
    }
}

/// What services, votes and links show, starting with the service that is worst off.
fn probed_reasons(view: &View<'_>) -> Vec<String> {
    let mut services = view.services.clone();
    services.sort_by_key(|service| rank(&service.quorum));

    let mut lines: Vec<String> = services.into_iter().flat_map(crate::probes::service_reasons).collect();
    lines.extend(crate::probes::reasons(&view.members));
    lines
}

/// Why a cluster is not healthy: the incident, the quorum, and each member that is not up and not in the incident.
fn reasons(view: &View<'_>, quorum: Option<&Quorum>, probed: Vec<String>) -> Vec<String> {
    let mut lines = Vec::from_iter(view.mass_loss.clone());
    lines.extend(quorum.and_then(quorum_reason));
    lines.extend(name_first(probed, "votes or links that fail"));

    if view.members.is_empty() {
        lines.push("none of its ephemeral nodes is connected".to_owned());
    }
    if let Some(Quorum { total, .. }) = quorum
        && let Some(need) = view.need
        && need > *total
        && *total > 0
    {
        lines.push(format!("quorum_need is {need}, but the cluster has only {total} votes: using {total}"));
    }

    let nodes = view.members.iter().map(|node| &node.verdict);
    let absent = nodes.filter(|node| node.liveness != Liveness::Up && !node.is_folded).map(|node| {
        let why = node.reasons.first().map(String::as_str).unwrap_or_default();
        format!("{} {}: {why}", node.member.name, node.liveness_detail())
    });
    lines.extend(name_first(absent, "nodes that are not up"));
    lines
}

fn quorum_reason(quorum: &Quorum) -> Option<String> {
    let votes = format!("{} of {} votes, {} needed", quorum.alive, quorum.total, quorum.need);
    match quorum.status {
        QuorumStatus::Available | QuorumStatus::NotApplicable => None,
        QuorumStatus::AtRisk if quorum.alive < quorum.need => {
            Some(format!("quorum at risk: {votes}, but a member's check confirms a quorum"))
        }
        QuorumStatus::AtRisk => Some(format!("quorum at risk: {votes}")),
        QuorumStatus::Lost if quorum.alive >= quorum.need => {
            Some(format!("quorum lost: {votes}; recovering, must be stable for 5 s"))
        }
        QuorumStatus::Lost => Some(format!("quorum lost: {votes}")),
        QuorumStatus::Unknown => Some(format!("quorum unknown: {votes}, {} unknown", quorum.unknown)),
    }
}

fn count(nodes: usize) -> u32 {
    u32::try_from(nodes).unwrap_or(u32::MAX)
}
