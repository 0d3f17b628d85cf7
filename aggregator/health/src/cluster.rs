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
use quorate_common::model::cluster::{ClusterVerdict, Quorum, QuorumStatus, Transition};
use quorate_common::model::node::{Health, Liveness, MemberRole, NodeName};
use quorate_common::model::service_quorum::ServiceQuorum;
use quorate_common::model::time::{Now, WallTime};
use std::sync::Arc;

/// Maximum members named in a cluster's reasons; the rest are counted.
const NAMED_MAX: usize = 20;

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

impl Cluster {
    /// Evaluates the cluster and appends its transitions.
    pub(super) fn evaluate(
        &mut self,
        view: View<'_>,
        now: Now,
        transitions: &mut Vec<Transition>,
    ) -> ClusterVerdict {
        let declared = self.settle(&view, now);
        let counts = |node: &&EvaluatedNode| {
            node.verdict.member.role == MemberRole::Voter && !node.verdict.is_service_voter()
        };
        let own = Some(&declared).filter(|_| view.services.is_empty() || view.members.iter().any(counts));
        let all = view.services.iter().map(|service| &service.quorum).chain(own);
        let quorum = all.min_by_key(|quorum| rank(quorum)).unwrap_or(&declared).clone();

        let mut services = view.services.clone();
        services.sort_by_key(|service| rank(&service.quorum));
        let mut probed: Vec<String> = services.into_iter().flat_map(crate::probes::service_reasons).collect();
        probed.extend(crate::probes::reasons(&view.members));

        let health = match health(quorum.status, &view.members) {
            _ if view.services.iter().any(|service| !service.sides.is_empty()) => Health::Unhealthy,
            Health::Healthy if !probed.is_empty() => Health::Degraded,
            health => health,
        };
        let reasons = if health == Health::Healthy { Vec::new() } else { reasons(&view, own, probed) };
        self.turn(view.name, quorum.status, health, now, transitions);

        let named = |health| names(&view.members, |evaluated| evaluated.verdict.health == health);
        let responds = |evaluated: &&&EvaluatedNode| {
            matches!(evaluated.verdict.health, Health::Healthy | Health::Degraded)
        };
        ClusterVerdict {
            name: view.name.clone(),
            health,
            reasons,
            quorum,
            total_nodes: count(view.members.len()),
            healthy_nodes: count(view.members.iter().filter(responds).count()),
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
        let lasted = if is_there(undelayed.status) {
            self.back.good(now.boot, self.sweeps, BEATS)
        } else {
            self.back.miss();
            false
        };
        if self.is_lost && is_there(found.status) && !lasted {
            found.status = QuorumStatus::Lost;
            found.margin = None;
            for zone in &mut found.zones {
                zone.decides = false;
            }
        }

        self.is_lost = found.status == QuorumStatus::Lost;
        found
    }

    fn turn(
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

fn is_there(status: QuorumStatus) -> bool {
    matches!(status, QuorumStatus::Available | QuorumStatus::AtRisk)
}

/// Counts the votes. A member that proves the quorum overrides the count, which then misses votes.
fn tally(view: &View<'_>, state: impl Fn(&EvaluatedNode) -> Liveness) -> Quorum {
    let mut found = quorum(&votes(view, state), view.need);
    if !is_there(found.status) && view.members.iter().any(|node| node.proves_quorum) {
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

/// Why a cluster is not healthy: the incident, the quorum, and each member that is not up and not in the incident.
fn reasons(view: &View<'_>, quorum: Option<&Quorum>, probed: Vec<String>) -> Vec<String> {
    let mut lines: Vec<String> =
        view.mass_loss.iter().cloned().chain(quorum.and_then(quorum_reason)).collect();
    let more = probed.len().saturating_sub(NAMED_MAX);
    lines.extend(probed.into_iter().take(NAMED_MAX));

    if more > 0 {
        lines.push(format!("and {more} more votes or links that fail"));
    }
    if view.members.is_empty() {
        lines.push("none of its ephemeral nodes is connected".to_owned());
    }

    if let Some(quorum) = quorum
        && let Some(need) = view.need.filter(|need| *need > quorum.total && quorum.total > 0)
    {
        lines.push(format!(
            "quorum_need is {need}, but the cluster has only {0} votes: using {0}",
            quorum.total
        ));
    }

    let absent = view.members.iter().filter(|j| j.verdict.liveness != Liveness::Up && !j.verdict.is_folded);
    let mut absent = absent.map(|evaluated| {
        let why = evaluated.verdict.reasons.first().map(String::as_str).unwrap_or_default();
        let liveness = evaluated.verdict.liveness_detail();
        format!("{} {liveness}: {why}", evaluated.verdict.member.name)
    });
    lines.extend(absent.by_ref().take(NAMED_MAX));

    match absent.count() {
        0 => (),
        more => lines.push(format!("and {more} more nodes that are not up")),
    }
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

fn names(members: &[&EvaluatedNode], of: impl Fn(&EvaluatedNode) -> bool) -> Vec<NodeName> {
    members
        .iter()
        .filter(|evaluated| of(evaluated))
        .map(|evaluated| evaluated.verdict.member.name.clone())
        .collect()
}

fn count(nodes: usize) -> u32 {
    u32::try_from(nodes).unwrap_or(u32::MAX)
}
