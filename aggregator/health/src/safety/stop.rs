//! Decides whether nodes may stop. Pure.
//!
//! Each step looks at one sort of evidence, and only adds to the verdict: no step can withdraw another's refusal.

use super::instances::{Fleet, answer_node, check_gates, is_settled, why_address_ends};
use super::unchecked::{Coverage, Listeners};
use super::{Answer, HostEvidence, InstanceAnswer, Safety, SafetyCheck, StopDeclaration};
use quorate_common::model::node::Member;
use quorate_common::terminal::text::{abridge, clean};
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// Maximum required services named in the reasons, and in the notes.
const REQUIRED_NAMED_MAX: usize = 20;
/// The same for instances.
const INSTANCES_NAMED_MAX: usize = 100;
/// The same for the obstacles of one node.
const OBSTACLES_NAMED_MAX: usize = 10;

/// What a stop is decided on, besides the health evaluation.
#[non_exhaustive]
pub struct StopEvidence<'a> {
    /// The services on each node.
    pub listeners: Listeners<'a>,
    /// One entry for each required service.
    pub required: Vec<RequiredServiceImpact>,
    /// The nodes of the affected quorums that have a full filesystem, or why that is not known.
    pub full_nodes: Result<Vec<String>, String>,
    /// The quorums whose views were read for this decision. While it is `None`, only a refusal is final.
    pub fresh_quorums: Option<Vec<String>>,
    /// What the hosts serve. Without it, no instance gets an answer.
    pub hosts: Option<HostEvidence<'a>>,
    /// The operators' declarations.
    pub declarations: &'a [StopDeclaration],
    /// Whether every `interrupts` and `unknown` answer refuses the stop.
    pub is_strict: bool,
}

/// What a stop does to one required service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequiredServiceImpact {
    /// Why the service would be down or unknown.
    pub why_lost: Option<String>,
    /// Whether it would be lost even if all other nodes were available.
    pub is_always_lost: bool,
    /// What is assumed about it.
    pub note: Option<String>,
    /// Its name, and the addresses of its endpoints that its checks place on no node.
    pub unplaced: Option<(String, Vec<SocketAddr>)>,
}

impl<'a> StopEvidence<'a> {
    /// Evidence of nothing but the listeners.
    pub fn new(listeners: Listeners<'a>) -> StopEvidence<'a> {
        StopEvidence {
            listeners,
            required: Vec::new(),
            full_nodes: Ok(Vec::new()),
            fresh_quorums: None,
            hosts: None,
            declarations: &[],
            is_strict: false,
        }
    }
}

/// Whether the `stopping` nodes may stop together.
pub fn decide_stop(check: &SafetyCheck<'_>, stopping: &[&Member], evidence: &StopEvidence<'_>) -> Safety {
    let fleet = evidence.hosts.as_ref().map(|hosts| Fleet::new(check, hosts, stopping));

    let mut safety = check_quorums(check, stopping, evidence);
    let refused_kinds = check_unchecked_services(check, stopping, evidence, &mut safety);
    check_required_services(check, stopping, evidence, &mut safety);
    if let Some(fleet) = &fleet {
        check_gates(fleet, &mut safety);
    }

    // The remaining steps rest on the hosts' reports, which can be read again.
    safety.is_provisional = safety.reasons.is_empty();
    check_unplaced_endpoints(fleet.as_ref(), evidence, &mut safety);
    if let Some(fleet) = &fleet {
        answer_instances(fleet, stopping, evidence, &mut safety);
        state_instances(evidence, &refused_kinds, &mut safety);
        safety.consulted = fleet.consulted();
    }
    safety
}

fn check_quorums(check: &SafetyCheck<'_>, stopping: &[&Member], evidence: &StopEvidence<'_>) -> Safety {
    let full_nodes = evidence.full_nodes.as_deref().unwrap_or_default();
    let mut safety = check.with_full_filesystems(full_nodes).without(stopping);
    if let Err(error) = &evidence.full_nodes {
        safety.reasons.push(format!("the nodes' filesystems cannot be checked: {error}"));
    }

    if let Some(fresh) = &evidence.fresh_quorums {
        for quorum in check.quorums_of(stopping) {
            if !fresh.contains(&quorum.name) {
                safety
                    .reasons
                    .push(format!("quorum {}: its members gave no fresh views in time", quorum.title()));
                safety.refused_quorums.insert(quorum.name.clone());
            }
        }
    }
    safety
}

/// Returns the kinds that it refuses.
fn check_unchecked_services(
    check: &SafetyCheck<'_>,
    stopping: &[&Member],
    evidence: &StopEvidence<'_>,
    safety: &mut Safety,
) -> BTreeSet<&'static str> {
    let is_settled = |kind: &str, node: &Member| {
        let report = evidence.hosts.as_ref().and_then(|hosts| hosts.reports.get(&node.id).copied());
        is_settled(kind, node.name.as_str(), report, evidence.declarations)
    };
    let SafetyCheck { snapshot, config, .. } = *check;
    let coverage = Coverage { snapshot, config, listeners: evidence.listeners, is_settled: &is_settled };

    let mut kinds = BTreeSet::new();
    for (reason, refusal) in coverage.refusals(check.members, stopping) {
        safety.is_permanent |= refusal.is_permanent;
        safety.reasons.push(reason);
        kinds.insert(refusal.kind);
    }

    for service in coverage.unchecked(stopping).iter().filter(|service| !kinds.contains(service.kind)) {
        safety.notes.push(format!(
            "this does not cover {} on {}, which has no quorum check: run `{}`",
            service.kind,
            service.nodes.join(", "),
            service.command
        ));
    }
    kinds
}

fn check_required_services(
    check: &SafetyCheck<'_>,
    stopping: &[&Member],
    evidence: &StopEvidence<'_>,
    safety: &mut Safety,
) {
    let lost = evidence.required.iter().filter_map(|impact| Some((impact, impact.why_lost.as_ref()?)));
    for (impact, why) in lost.take(REQUIRED_NAMED_MAX) {
        if impact.is_always_lost && !check.may_gain_checks(stopping) {
            safety.is_permanent = true;
            safety.reasons.push(format!("{why}; it would be lost even with all other nodes up"));
        } else {
            safety.reasons.push(why.clone());
        }
    }
}

/// Finds the holders of the addresses that required services need, such as a floating one.
fn check_unplaced_endpoints(fleet: Option<&Fleet<'_>>, evidence: &StopEvidence<'_>, safety: &mut Safety) {
    let mut notes = Vec::new();
    for impact in &evidence.required {
        let Some((fleet, (name, addresses))) = fleet.zip(impact.unplaced.as_ref()) else {
            notes.extend(impact.note.clone());
            continue;
        };

        let outcomes: Vec<_> = addresses
            .iter()
            .map(|address| why_address_ends(fleet, *address, evidence.declarations))
            .collect();
        if outcomes.is_empty() || outcomes.contains(&None) {
            notes.extend(impact.note.clone());
        }
        for outcome in outcomes.into_iter().flatten() {
            match outcome {
                Ok(basis) => notes.push(format!("required service {name}: {basis}")),
                Err(why) => safety.reasons.push(format!("required service {name}: {why}")),
            }
        }
    }
    safety.notes.extend(notes.into_iter().take(REQUIRED_NAMED_MAX));
}

fn answer_instances<'a>(
    fleet: &Fleet<'a>,
    stopping: &[&'a Member],
    evidence: &StopEvidence<'_>,
    safety: &mut Safety,
) {
    for node in stopping {
        let found = answer_node(fleet, node, evidence.declarations);
        safety.instances.extend(found.answers);
        safety.obstacles.extend(abridge(found.obstacles, OBSTACLES_NAMED_MAX));

        if !found.idle.is_empty() {
            let names = clean(&abridge(found.idle, 5).join(", "));
            safety.notes.push(format!("no other host is known to need {names} on {}", node.name));
        }
    }

    // A quorum that refuses covers nothing.
    for instance in &mut safety.instances {
        if instance.quorum.as_ref().is_some_and(|name| safety.refused_quorums.contains(name)) {
            instance.answer = Answer::Interrupts;
            instance.basis.push_str(" refuses the stop");
            instance.is_stated = true;
        }
    }
}

/// Adds each answer to the reasons or the notes, the worst first.
fn state_instances(evidence: &StopEvidence<'_>, refused_kinds: &BTreeSet<&str>, safety: &mut Safety) {
    let is_new = |it: &&InstanceAnswer| {
        let is_refused_member = !it.answer.allows_stop() && refused_kinds.contains(it.member_of.as_str());
        !it.is_stated && !is_refused_member
    };
    let mut instances: Vec<&InstanceAnswer> = safety.instances.iter().filter(is_new).collect();
    instances.sort_by_key(|it| std::cmp::Reverse(it.answer));

    let refuses = |it: &&InstanceAnswer| !it.answer.allows_stop() && (evidence.is_strict || it.is_binding);
    let (refusing, others): (Vec<&InstanceAnswer>, Vec<_>) = instances.into_iter().partition(refuses);
    let lines = |all: Vec<&InstanceAnswer>| abridge(all.iter().map(ToString::to_string), INSTANCES_NAMED_MAX);

    safety.reasons.extend(lines(refusing));
    safety.notes.splice(..0, lines(others));
}
