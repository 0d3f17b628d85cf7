//! The released forms of health's results and entry points.
//!
//! `Snapshot` and `CheckedVote` cannot gain fields. So a `Snapshot` has each service quorum among the findings of its
//! first node, and a `CheckedVote` from a service has an empty fingerprint. `alerts.db` stores them in that form.

#![allow(missing_docs, reason = "each item is documented under its current name")]

pub(crate) mod task;

use crate::stability::follow_snapshots;
use crate::{HealthEvaluator, HealthSnapshot, NodeFacts, NodeHealth, NodeVote, Stability, VoteSource};
use quorate_common::clock::Clock;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::findings::{CheckedVote, NodeFindings};
use quorate_common::model::node::NodeId;
use quorate_common::model::service_quorum::ServiceQuorum;
use quorate_common::model::time::Now;
use quorate_common::shutdown::Shutdown;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::watch;

impl From<&HealthSnapshot> for Snapshot {
    fn from(snapshot: &HealthSnapshot) -> Snapshot {
        let mut quorums: BTreeMap<&str, Vec<Arc<ServiceQuorum>>> = BTreeMap::new();
        for quorum in &snapshot.quorums {
            if let Some(first) = quorum.nodes.iter().find(|name| snapshot.node(name).is_some()) {
                quorums.entry(first).or_default().push(quorum.clone());
            }
        }

        let verdict = |node: &NodeHealth| {
            let own = quorums.remove(node.member.name.as_str()).unwrap_or_default();
            to_verdict(node.clone(), own)
        };
        Snapshot {
            revision: snapshot.revision,
            at: snapshot.at,
            clusters: snapshot.clusters.clone(),
            nodes: snapshot.nodes.iter().map(verdict).collect(),
            transitions: snapshot.transitions.clone(),
        }
    }
}

impl From<&Snapshot> for HealthSnapshot {
    fn from(snapshot: &Snapshot) -> HealthSnapshot {
        HealthSnapshot {
            revision: snapshot.revision,
            at: snapshot.at,
            clusters: snapshot.clusters.clone(),
            nodes: snapshot.nodes.iter().map(from_verdict).collect(),
            quorums: snapshot.nodes.iter().flat_map(|node| &node.findings().quorums).cloned().collect(),
            transitions: snapshot.transitions.clone(),
        }
    }
}

fn to_verdict(node: NodeHealth, quorums: Vec<Arc<ServiceQuorum>>) -> NodeVerdict {
    let mut findings = NodeFindings::default();
    findings.address = node.address;
    findings.host = node.host;
    findings.vote = node.vote.map(to_checked_vote);
    findings.links = node.links;
    findings.side = node.side;
    findings.is_failed_voter = node.is_failed_voter;
    findings.quorums = quorums;

    let mut verdict = NodeVerdict {
        member: node.member,
        liveness: node.liveness,
        health: node.health,
        reasons: node.reasons,
        since: node.since,
        last_heard: node.last_heard,
        flapping: node.flapping,
        facts: node.facts,
        is_folded: node.is_folded,
    };
    verdict.set_findings(findings);
    verdict
}

fn from_verdict(verdict: &NodeVerdict) -> NodeHealth {
    let findings = verdict.findings();
    NodeHealth {
        member: verdict.member.clone(),
        liveness: verdict.liveness,
        health: verdict.health,
        reasons: verdict.reasons.clone(),
        since: verdict.since,
        last_heard: verdict.last_heard,
        flapping: verdict.flapping,
        facts: verdict.facts.clone(),
        is_folded: verdict.is_folded,
        address: findings.address,
        host: findings.host,
        vote: findings.vote.clone().map(from_checked_vote),
        links: findings.links.clone(),
        side: findings.side.clone(),
        is_failed_voter: findings.is_failed_voter,
    }
}

fn to_checked_vote(NodeVote { check, state, detail, is_leader, source }: NodeVote) -> CheckedVote {
    let (fingerprint, answered_from) = match source {
        VoteSource::Service => (String::new(), BTreeSet::new()),
        VoteSource::Check { fingerprint, answered_from } => (fingerprint.to_string(), answered_from),
    };
    CheckedVote { check, state, detail, is_leader, fingerprint, answered_from }
}

fn from_checked_vote(vote: CheckedVote) -> NodeVote {
    let source = if vote.is_from_service() {
        VoteSource::Service
    } else {
        VoteSource::Check { fingerprint: vote.fingerprint.into(), answered_from: vote.answered_from }
    };
    NodeVote { check: vote.check, state: vote.state, detail: vote.detail, is_leader: vote.is_leader, source }
}

impl HealthEvaluator {
    /// [`HealthEvaluator::evaluate`], with the result in its released form.
    #[doc(hidden)]
    pub fn sweep(&mut self, facts: &dyn Fn(NodeId) -> Option<NodeFacts>, now: Now) -> Snapshot {
        Snapshot::from(&*self.evaluate(facts, now))
    }
}

impl Stability {
    #[doc(hidden)]
    pub fn observe(&mut self, snapshot: Arc<Snapshot>, now: Now) {
        self.record(Arc::new(HealthSnapshot::from(&*snapshot)), now);
    }
}

#[doc(hidden)]
pub async fn track_stability(
    snapshots: watch::Receiver<Arc<Snapshot>>,
    clock: Arc<dyn Clock>,
    publish: watch::Sender<Stability>,
    shutdown: Shutdown,
) {
    follow_snapshots(snapshots, Stability::observe, clock, publish, shutdown).await;
}
