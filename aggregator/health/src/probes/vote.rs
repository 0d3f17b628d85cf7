//! Votes that follow a check.
//!
//! ```text
//!   voting ── the check fails ──► suspect ── for the whole grace ──► failing, dead or unreachable
//!   unknown ── the check fails for the whole grace ────────────────►
//! ```
//!
//! The grace outlasts an election. One pass restores a vote; the cluster's quorum has its own recovery delay.

use super::Sweep;
use super::address::Addresses;
use super::evidence::{Evidence, Survey};
use super::quorum_check::{Availability, Definition};
use crate::quorum::{Vote, quorum};
use crate::{EvaluatedNode, NodeVote, VoteSource};
use quorate_common::model::cluster::{Quorum, QuorumStatus};
use quorate_common::model::findings::{Vantage, VoteState};
use quorate_common::model::node::{Liveness, NodeId};
use quorate_common::model::time::BootTime;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The checked votes of all clusters.
#[derive(Debug, Default)]
pub(super) struct Votes {
    current: BTreeMap<NodeId, Tracker>,
    before: BTreeMap<NodeId, Tracker>,
}

#[derive(Debug)]
struct Tracker {
    /// Identifies the check's definition, for which alone the rest holds.
    fingerprint: Arc<str>,
    answered_from: BTreeSet<Vantage>,
    state: VoteState,
    failing_since: Option<BootTime>,
}

/// A member's state at this instant, and its explanation.
type Observed = (VoteState, String);

impl Votes {
    /// Continues with the vantage points that worked in an earlier run. The state may have changed since.
    pub(super) fn restore(&mut self, node: NodeId, vote: &NodeVote) {
        if let VoteSource::Check { fingerprint, answered_from } = &vote.source {
            let tracker = Tracker { answered_from: answered_from.clone(), ..Tracker::new(fingerprint) };
            self.current.insert(node, tracker);
        }
    }

    /// Starts a sweep. Votes that it does not evaluate are forgotten.
    pub(super) fn begin(&mut self) {
        self.before = std::mem::take(&mut self.current);
    }

    /// Checks the voters of one cluster and sets their votes.
    pub(super) fn evaluate(
        &mut self,
        voters: &mut [&mut EvaluatedNode],
        check: &Definition,
        addresses: &Addresses,
        sweep: &mut Sweep<'_>,
    ) {
        let shared: Vec<&EvaluatedNode> = voters.iter().map(|node| &**node).collect();
        let mut trackers: Vec<Tracker> =
            shared.iter().map(|node| self.take(node.verdict.member.id, check)).collect();
        let survey = Survey { check, voters: &shared, addresses };
        let (observed, leaders) = observe(&survey, &mut trackers, sweep);

        for (tracker, (state, _)) in trackers.iter_mut().zip(&observed) {
            tracker.follow(*state, check, sweep);
        }

        // Once the quorum is lost the grace protects nothing, and the notification should name the dead members.
        let is_lost = is_lost(&shared, &trackers, sweep);
        for (at, (mut tracker, (state, detail))) in trackers.into_iter().zip(observed).enumerate() {
            if is_lost {
                tracker.state = state;
            }

            let vote = NodeVote {
                check: check.name.clone(),
                state: tracker.state,
                detail,
                is_leader: leaders.get(at).is_some_and(|(state, _)| *state == VoteState::Voting),
                source: VoteSource::Check {
                    fingerprint: tracker.fingerprint.clone(),
                    answered_from: tracker.answered_from.clone(),
                },
            };
            apply(voters[at], vote, check.availability);
            self.current.insert(voters[at].verdict.member.id, tracker);
        }
    }

    /// What an earlier definition of the check found does not hold for a new one.
    fn take(&mut self, node: NodeId, check: &Definition) -> Tracker {
        let known = self.before.remove(&node).filter(|tracker| tracker.fingerprint == check.fingerprint);
        known.unwrap_or_else(|| Tracker::new(&check.fingerprint))
    }
}

impl Tracker {
    fn new(fingerprint: &Arc<str>) -> Tracker {
        Tracker {
            fingerprint: fingerprint.clone(),
            answered_from: BTreeSet::new(),
            state: VoteState::Unknown,
            failing_since: None,
        }
    }

    fn follow(&mut self, observed: VoteState, check: &Definition, sweep: &Sweep<'_>) {
        let now = sweep.now.boot;
        self.failing_since = observed.is_lost().then(|| self.failing_since.unwrap_or(now));

        let is_early =
            self.failing_since.is_some_and(|since| now < sweep.lateness.deadline(since, check.grace));
        self.state = match self.state {
            VoteState::Voting | VoteState::Suspect if is_early => VoteState::Suspect,
            VoteState::Unknown if is_early => VoteState::Unknown,
            _ => observed,
        };
    }
}

/// Each voter's result of the quorum check, and of the leader check if there is one.
fn observe(
    survey: &Survey<'_>,
    trackers: &mut [Tracker],
    sweep: &mut Sweep<'_>,
) -> (Vec<Observed>, Vec<Observed>) {
    let needs_leader = survey.check.availability == Availability::Leader;
    let mut gather = |is_leader_check| -> Vec<Evidence> {
        (0..survey.voters.len()).map(|at| survey.evidence(at, is_leader_check, sweep)).collect()
    };
    let members = gather(false);
    let leaders = if needs_leader { gather(true) } else { Vec::new() };

    for (tracker, evidence) in trackers.iter_mut().zip(&members) {
        tracker.answered_from.extend(evidence.answered_from());
    }
    let proven: BTreeSet<Vantage> = trackers.iter().flat_map(|it| &it.answered_from).copied().collect();

    let mut members: Vec<Observed> = members.iter().map(|evidence| evidence.conclude(&proven)).collect();
    let leaders: Vec<Observed> = leaders.iter().map(|evidence| evidence.conclude(&proven)).collect();
    doubt_lost_contact(&mut members);
    if needs_leader {
        require_leader(&mut members, &leaders);
    }
    (members, leaders)
}

/// If no member responds at all, the fault may be in the path to them.
fn doubt_lost_contact(observed: &mut [Observed]) {
    let is_silent = |(state, _): &Observed| matches!(state, VoteState::Unreachable | VoteState::Unknown);
    if observed.len() > 1 && observed.iter().all(is_silent) {
        for (state, _) in observed.iter_mut() {
            *state = VoteState::Unknown;
        }
    }
}

/// Without a leader no member accepts writes, however many are running.
fn require_leader(observed: &mut [Observed], leaders: &[Observed]) {
    if leaders.iter().any(|(state, _)| *state == VoteState::Voting) {
        return;
    }

    let may_lead = |((member, _), (leader, _)): (&Observed, &Observed)| {
        *member == VoteState::Unknown || (*member == VoteState::Voting && *leader == VoteState::Unknown)
    };
    let (state, detail) = if observed.iter().zip(leaders).any(may_lead) {
        (VoteState::Unknown, "running, but the leader is not known")
    } else {
        (VoteState::Failing, "running, but the cluster has no leader")
    };

    for member in observed.iter_mut().filter(|(state, _)| *state == VoteState::Voting) {
        *member = (state, detail.to_owned());
    }
}

/// Whether the votes that have outlasted their grace lose the quorum.
fn is_lost(voters: &[&EvaluatedNode], trackers: &[Tracker], sweep: &Sweep<'_>) -> bool {
    let vote = |(node, tracker): (&&EvaluatedNode, &Tracker)| Vote {
        weight: node.verdict.member.weight,
        zone: None,
        state: as_liveness(tracker.state),
    };
    let need = voters.first().and_then(|node| sweep.config.need_of(&node.verdict.member.cluster));
    quorum(&voters.iter().zip(trackers).map(vote).collect::<Vec<_>>(), need).status == QuorumStatus::Lost
}

pub(super) fn as_liveness(state: VoteState) -> Liveness {
    match state {
        VoteState::Voting => Liveness::Up,
        VoteState::Suspect => Liveness::Suspect,
        VoteState::Unknown => Liveness::Unknown,
        VoteState::Failing | VoteState::Dead | VoteState::Unreachable => Liveness::Down,
    }
}

fn apply(node: &mut EvaluatedNode, vote: NodeVote, availability: Availability) {
    node.probed_vote = Some(as_liveness(vote.state));
    node.proves_quorum = match availability {
        Availability::Majority => false,
        Availability::Consensus => vote.state == VoteState::Voting,
        Availability::Leader => vote.is_leader,
    };
    node.verdict.vote = Some(vote);
}

/// Lets a voter count as its members do, for the sides of a partition.
pub(super) fn follow_service(node: &mut EvaluatedNode) {
    let Some(vote) = &node.verdict.vote else { return };
    node.probed_vote = Some(as_liveness(vote.state));
    node.proves_quorum = vote.is_leader && vote.state == VoteState::Voting;
}

/// Marks the voters that cause the missing votes, which decides whether maintenance accounts for an outage. A running
/// member that fails its check is no cause if the dead members and those in maintenance are enough to lose the quorum.
pub(crate) fn mark_failed(members: &mut [&mut EvaluatedNode], quorum: &Quorum) {
    let absent = members.iter().filter(|node| is_absent(node));
    let left = absent.fold(quorum.total, |left, node| left.saturating_sub(node.verdict.member.weight));
    let is_recovering = quorum.alive >= quorum.need || members.iter().any(|node| node.proves_quorum);
    let is_explained = quorum.status == QuorumStatus::Lost && (left < quorum.need || is_recovering);

    for node in members {
        if let Some(state) = counted_state(node) {
            let is_excused = is_explained && !is_absent(node);
            node.verdict.is_failed_voter = Some(state.is_lost() && !is_excused);
        }
    }
}

/// The state of a node's vote, if its cluster counts that instead of its heartbeats.
fn counted_state(node: &EvaluatedNode) -> Option<VoteState> {
    node.probed_vote?;
    node.verdict.vote.as_ref().map(|vote| vote.state)
}

/// Whether a member is gone, or fails during its maintenance.
fn is_absent(node: &EvaluatedNode) -> bool {
    match counted_state(node) {
        None | Some(VoteState::Voting) => false,
        Some(VoteState::Dead | VoteState::Unreachable) => true,
        Some(_) => node.verdict.member.maintenance.is_some(),
    }
}
