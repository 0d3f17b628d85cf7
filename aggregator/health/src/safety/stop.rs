//! Decides whether nodes may stop. Pure.
//!
//! Each step looks at one sort of evidence, and only adds to the verdict: no step can withdraw another's refusal.

use super::unchecked::{Coverage, Listeners};
use super::{Safety, SafetyCheck};
use quorate_common::model::node::Member;

/// Maximum required services named in the reasons, and in the notes.
const REQUIRED_NAMED_MAX: usize = 20;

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
}

impl<'a> StopEvidence<'a> {
    /// Evidence without required services, full filesystems or fresh views.
    pub fn new(listeners: Listeners<'a>) -> StopEvidence<'a> {
        StopEvidence { listeners, required: Vec::new(), full_nodes: Ok(Vec::new()), fresh_quorums: None }
    }
}

/// Whether the `stopping` nodes may stop together.
pub fn decide_stop(check: &SafetyCheck<'_>, stopping: &[&Member], evidence: &StopEvidence<'_>) -> Safety {
    let mut safety = check_quorums(check, stopping, evidence);
    check_unchecked_services(check, stopping, evidence, &mut safety);
    check_required_services(check, stopping, evidence, &mut safety);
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
            }
        }
    }
    safety
}

fn check_unchecked_services(
    check: &SafetyCheck<'_>,
    stopping: &[&Member],
    evidence: &StopEvidence<'_>,
    safety: &mut Safety,
) {
    let coverage = Coverage { snapshot: check.snapshot, config: check.config, listeners: evidence.listeners };
    for (reason, is_permanent) in coverage.refusals(check.members, stopping) {
        safety.is_permanent |= is_permanent;
        safety.reasons.push(reason);
    }

    for service in coverage.unchecked(stopping) {
        safety.notes.push(format!(
            "this does not cover {} on {}, which has no quorum check: run `{}`",
            service.kind,
            service.nodes.join(", "),
            service.command
        ));
    }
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

    let notes = evidence.required.iter().filter_map(|impact| impact.note.clone());
    safety.notes.extend(notes.take(REQUIRED_NAMED_MAX));
}
