//! The health task: every 250 ms it gathers measurements, runs the evaluator and publishes a snapshot.
//!
//! It owns the evaluator. Sessions report to it over a bounded channel; other components read the newest snapshot.

#[doc(hidden)]
pub use crate::compat::task::{resume, resume_with_probes, run, run_with, take_over};

use crate::component::RequiredComponents;
use crate::probes::Driver;
use crate::sweep_timer::SweepTimer;
use crate::{Config, HealthEvaluator, HealthSnapshot, NodeFacts, PreviousState, QuorumControl};
use quorate_common::clock::Clock;
use quorate_common::model::cluster::{Snapshot, Transition};
use quorate_common::model::findings::VoteState;
use quorate_common::model::node::{Member, MemberRole, NodeId};
use quorate_common::model::stream::Observation;
use quorate_common::records::FleetRecords;
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::Pulse;
use quorate_identity::auth_cache::AuthCache;
use quorate_tsdb::latest::Live;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// Capacity of the observation channel.
pub const OBSERVATIONS_MAX: usize = 4096;

/// The task's inputs.
pub struct Inputs {
    /// The reloadable settings.
    pub config: watch::Receiver<Config>,
    /// Stream events.
    pub observations: mpsc::Receiver<Observation>,
    /// The declared members.
    pub roster: watch::Receiver<Arc<AuthCache>>,
    /// The latest measurements of each node.
    pub live: Arc<Live>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Signals progress after each sweep.
    pub pulse: Pulse,
}

/// What the task may get besides its [`Inputs`].
#[derive(Default)]
#[non_exhaustive]
pub struct Options {
    /// The node states of the aggregator's previous run.
    pub previous: BTreeMap<NodeId, PreviousState>,
    /// That run's last snapshot.
    pub stored: Option<Snapshot>,
    /// The agents that run probes.
    pub fleet: FleetRecords,
    /// As for [`HealthEvaluator::after_takeover`].
    pub reconnect: Option<Duration>,
    /// The handle through which other components reach the service quorums.
    pub control: QuorumControl,
}

/// Evaluates health until shutdown. Each snapshot goes to `publish`, and in its released form to `publish_released`.
pub async fn run_evaluator(
    mut inputs: Inputs,
    options: Options,
    publish: watch::Sender<Arc<HealthSnapshot>>,
    publish_released: watch::Sender<Arc<Snapshot>>,
    shutdown: Shutdown,
) {
    let Options { previous, stored, fleet, reconnect, control } = options;
    let mut components = RequiredComponents::new(&fleet, inputs.config.clone());
    let evaluator = HealthEvaluator::new(inputs.config.borrow_and_update().clone(), inputs.clock.now());
    let mut evaluator = evaluator.resume(previous).after_takeover(reconnect);
    if let Some(stored) = stored {
        evaluator.probes.restore(&HealthSnapshot::from(&stored));
    }

    let mut driver = Driver::new(fleet.clone(), inputs.clock.clone());
    let mut warnings = BTreeSet::new();
    // The nodes whose address may have changed since the last sweep.
    let mut moved = Vec::new();
    inputs.roster.mark_changed();
    let mut sweep = SweepTimer::new();

    loop {
        tokio::select! {
            biased;
            () = shutdown.asked() => return,
            Some(seen) = inputs.observations.recv() => {
                moved.push(seen.node);
                evaluator.observe(seen.node, seen.event, seen.at);
            }
            Ok(()) = inputs.config.changed() => {
                let config = inputs.config.borrow_and_update().clone();
                evaluator.configure(config);
                driver.reconfigure();
                inputs.roster.mark_changed();
            }
            Ok(()) = inputs.roster.changed() => {
                let auth_cache = inputs.roster.borrow_and_update().clone();
                evaluator.declare(auth_cache.members());
                evaluator.probes.services.declare(auth_cache.foreign_members());
                moved = auth_cache.members().iter().map(|member| member.id).collect();

                let mut found = vote_doubts(auth_cache.members(), &evaluator.config.quorum_need);
                found.extend(unused_checks(auth_cache.members(), &evaluator.config));
                warnings = log_new_warnings(found, &warnings);
            }
            () = sweep.tick() => {
                driver.collect(&mut evaluator.probes, moved.drain(..), inputs.clock.now().boot);
                evaluator.probes.services.receive(control.take());
                components.refresh();
                evaluator.await_rejoins(&fleet.take_expired_sessions());

                let node_facts = |node| facts(&inputs.live, &components, node);
                let snapshot = evaluator.evaluate(&node_facts, inputs.clock.now());
                driver.apply(&mut evaluator.probes);

                report(&snapshot);
                report_votes(&publish.borrow(), &snapshot);
                publish.send_replace(snapshot.clone());
                publish_released.send_replace(Arc::new(Snapshot::from(&*snapshot)));
                sweep.published(snapshot.revision);
                inputs.pulse.beat();
            }
        }
    }
}

/// Logs the warnings that are not in `reported`, and returns the current set.
fn log_new_warnings(doubts: BTreeSet<String>, reported: &BTreeSet<String>) -> BTreeSet<String> {
    for doubt in doubts.difference(reported) {
        tracing::warn!(class = "health", "{doubt}");
    }
    doubts
}

/// Warnings about each cluster's vote count and `quorum_need`, one sentence each.
fn vote_doubts(members: &[Member], needs: &BTreeMap<String, NonZeroU32>) -> BTreeSet<String> {
    let mut votes: BTreeMap<&str, u32> = needs.keys().map(|cluster| (cluster.as_str(), 0)).collect();
    for member in members.iter().filter(|member| member.role == MemberRole::Voter) {
        let total = votes.entry(&member.cluster).or_default();
        *total = total.saturating_add(member.weight);
    }

    let doubt = |(cluster, total): (&str, u32)| {
        let what = match needs.get(cluster).map(|need| need.get()) {
            Some(need) if need > total => format!("but quorum_need is {need}"),
            Some(need) if need <= total / 2 => {
                format!("and quorum_need is {need}: both sides of a network partition can have quorum")
            }
            _ if total > 0 && total.is_multiple_of(2) => {
                format!("an even number: a split with {} on each side loses quorum", total / 2)
            }
            _ => return None,
        };
        Some(format!("cluster `{cluster}` has {total} votes, {what}"))
    };

    votes.into_iter().filter_map(doubt).collect()
}

/// A warning for each quorum check whose cluster has no voters, which is usually a misspelt name.
fn unused_checks<'a>(members: &'a [Member], config: &'a Config) -> impl Iterator<Item = String> + 'a {
    let has_voter =
        |cluster: &str| members.iter().any(|it| it.role == MemberRole::Voter && *it.cluster == *cluster);
    let unused = config
        .quorum
        .iter()
        .filter_map(|(name, check)| check.cluster(name))
        .filter(move |cluster| !has_voter(cluster));
    unused.map(|cluster| format!("cluster `{cluster}` has a quorum check, but no voters"))
}

/// Logs the votes whose state changed, and a new explanation of an unknown one.
fn report_votes(before: &HealthSnapshot, now: &HealthSnapshot) {
    for node in &now.nodes {
        let Some(vote) = &node.vote else { continue };
        let node = node.member.name.as_str();
        let Some(old) = before.node(node).and_then(|node| node.vote.as_ref()) else { continue };

        let check = &*vote.check;
        let detail = &*vote.detail;
        if vote.state == VoteState::Unknown && old.detail != detail {
            tracing::warn!(class = "health", node, check, detail, "vote is unknown");
        } else if old.state != vote.state {
            tracing::info!(class = "health", node, check, from = %old.state, to = %vote.state, detail, "vote changed");
        }
    }
}

fn facts(live: &Live, components: &RequiredComponents, node: NodeId) -> Option<NodeFacts> {
    let row = live.get(node)?;
    let activity = row.facts();
    Some(NodeFacts {
        last_frame: activity.last_frame,
        next_due_ms: activity.next_due_ms,
        frames: activity.frames,
        skew_ms: activity.last_frame.map(|_| activity.skew_ms),
        failing_collectors: activity.failing,
        journal_lag_ms: activity.lag_ms,
        components: components.of(node, &row.name),
    })
}

fn report(snapshot: &HealthSnapshot) {
    for transition in &snapshot.transitions {
        match transition {
            Transition::Node { node, from, to, reason } => {
                tracing::info!(class = "health", %node, %from, %to, reason, "node changed");
            }
            Transition::Quorum { cluster, from, to } => {
                tracing::warn!(class = "health", %cluster, %from, %to, "quorum changed");
            }
            Transition::Cluster { cluster, from, to } => {
                tracing::info!(class = "health", %cluster, %from, %to, "cluster changed");
            }
            Transition::Rebooted { node } => tracing::warn!(class = "health", %node, "node rebooted"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `votes` is `cluster weight` for each voter; `o` for a weight is an observer.
    fn check(votes: &str, needs: &str, expect: &[&str]) {
        let member = |(at, text): (usize, &str)| {
            let (cluster, weight) = text.trim().split_once(' ').unwrap();
            let role = if weight == "o" { MemberRole::Observer } else { MemberRole::Voter };
            Member {
                id: NodeId(at as i64),
                name: format!("n{at}").parse().unwrap(),
                cluster: cluster.into(),
                role,
                zone: None,
                weight: weight.parse().unwrap_or(1),
                maintenance: None,
                barred: None,
            }
        };
        let members: Vec<Member> =
            votes.split(',').filter(|text| !text.is_empty()).enumerate().map(member).collect();
        let need = |text: &str| {
            let (cluster, need) = text.trim().split_once(' ').unwrap();
            (cluster.to_owned(), need.parse().unwrap())
        };
        let needs = needs.split(',').filter(|text| !text.is_empty()).map(need).collect();
        let found = vote_doubts(&members, &needs);
        assert_eq!(found.iter().map(String::as_str).collect::<Vec<_>>(), expect, "{votes}; {needs:?}");
    }

    #[test]
    fn warns_about_unsafe_vote_counts() {
        check("", "", &[]);
        check("a 1, a 1, a 1, b o, b o", "", &[]);
        let even = "cluster `a` has 4 votes, an even number: a split with 2 on each side loses quorum";
        check("a 1, a 3, a o, b 1", "", &[even]);
        check("a 1, a 1, a 2", "a 3", &[even]);
        check("a 1, a 1, a 1", "a 2", &[]);
        check("a 1, a 1, a 1", "a 4", &["cluster `a` has 3 votes, but quorum_need is 4"]);
        check("", "b 1", &["cluster `b` has 0 votes, but quorum_need is 1"]);
        let split = "cluster `a` has 4 votes, and quorum_need is 2: both sides of a network partition can have quorum";
        check("a 2, a 2", "a 2", &[split]);
    }
}
