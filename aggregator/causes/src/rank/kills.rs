//! Candidates from a host's count of OOM kills. It names no victim, and may include those of other containers.

use super::changes::{closeness, described};
use super::usage::Resource;
use super::weights::{self, Relation};
use super::{Ranker, limits};
use crate::candidate::{Candidate, PROCESS, Role};
use crate::events::{ChangeKind, OOM_KILL, RESTART};
use crate::gather::Facts;
use crate::map::Place;
use crate::names::has_any;
use quorate_identity::registry::Event;
use std::collections::HashSet;

/// Two counters show one kill up to a sampling interval apart.
const SAME_KILL_S: f64 = 65.0;
/// The end of a unit can be noticed this much later.
const NOTICED_S: f64 = 20.0;
/// Parts of the results of units and containers that were killed.
const KILLED: [&str; 3] = ["signal", "oom", "137"];

pub(super) fn is_unnamed(event: &Event) -> bool {
    event.kind == OOM_KILL && event.service.is_empty()
}

/// One for each place, so that a loop of kills does not crowd out other changes.
pub(super) fn candidates(
    ranker: &Ranker<'_>,
    others: &[Candidate],
    starts: &[f64],
    interval: f64,
) -> Vec<Candidate> {
    let events = &ranker.facts.events;
    let is_named_elsewhere = |kill: &Event| {
        events.iter().any(|it| {
            it.kind == OOM_KILL
                && it.node == kill.node
                && !it.service.is_empty()
                && (it.at.as_secs_f64() - kill.at.as_secs_f64()).abs() < SAME_KILL_S
        })
    };
    let kills = events.iter().filter(|it| is_unnamed(it) && !is_named_elsewhere(it));
    let mut all = Vec::from_iter(kills.map(|kill| candidate(ranker, kill, others, starts, interval)));
    all.sort_by(|a, b| b.score().total_cmp(&a.score()).then(a.at.cmp(&b.at)));

    let mut seen = HashSet::new();
    all.retain(|it| seen.insert(it.place.clone()));
    all
}

fn candidate(
    ranker: &Ranker<'_>,
    kill: &Event,
    others: &[Candidate],
    starts: &[f64],
    interval: f64,
) -> Candidate {
    let facts = ranker.facts;
    let seen = kill.at.as_secs_f64();
    let at = facts.window.onset.clamp(seen - interval, seen);
    let near = closeness(facts, at, weights::KILL_REACH, starts);
    let is_measured =
        facts.subject.names.is_empty() && facts.is_here(&kill.node) && facts.subject.reads(&["_oom"]);
    if let Some(place) = victim(facts, kill, interval) {
        let relation = if is_measured { Relation::Measured } else { ranker.fault_relation(&place) };
        let mut event = kill.clone();
        event.service.clone_from(&place.service);
        event.text = format!("it ended when {}", kill.text);
        return described(ranker, &event, at, place, Role::Fault).scored(weights::FAULT, near, relation);
    }

    let may_be_victim =
        |it: &Candidate| it.kind == PROCESS && it.place.node == kill.node && it.is_convincing();
    let is_supported = is_measured
        || limits::is_exhausted(facts, &kill.node, Resource::Memory)
        || !ranker.is_mapped() && others.iter().any(may_be_victim);
    let strength = if is_supported { weights::OUTAGE } else { weights::UNATTRIBUTED };
    let host = facts.place_of(&kill.node, "");
    let relation = ranker.relation(&host);
    described(ranker, kill, at, host, Role::Fault).scored(strength, near, relation)
}

/// The service that ended closest to a kill, and for no other known reason.
fn victim(facts: &Facts, kill: &Event, interval: f64) -> Option<Place> {
    let apart = |at: f64| (at - kill.at.as_secs_f64()).abs();
    let reach = NOTICED_S + interval;
    let mut ends: Vec<(Place, f64)> = Vec::new();
    let mut explained: Vec<Place> = Vec::new();
    for change in facts.changes.iter().filter(|it| it.node == kill.node && !it.service.is_empty()) {
        let place = facts.place_of(&change.node, &change.service);
        let at = change.at.as_secs_f64();
        let has_failed = matches!(change.kind, ChangeKind::Exit | ChangeKind::StartFailed);
        let has_ended = has_failed || matches!(change.kind, ChangeKind::Stop);
        let has_failed_recently = has_failed && at >= facts.window.earliest - SAME_KILL_S;
        if has_failed && has_any(&change.to, &KILLED) {
            ends.push((place, at));
        } else if has_ended && (apart(at) <= reach || has_failed_recently) {
            explained.push(place);
        }
    }

    let restarts =
        facts.events.iter().filter(|it| it.kind == RESTART && it.is_automatic && it.node == kill.node);
    let restarts = restarts.map(|it| (facts.place_of(&it.node, &it.service), it.at.as_secs_f64()));
    let here = facts.scope.places.iter().filter(|it| it.node == kill.node);
    let closed = here.filter_map(|it| Some((it.clone(), facts.map.vertex(it)?.closed_at?)));
    ends.extend(restarts.chain(closed).filter(|it| !explained.contains(&it.0)));
    ends.retain(|it| apart(it.1) <= reach);
    ends.into_iter().min_by(|a, b| apart(a.1).total_cmp(&apart(b.1))).map(|it| it.0)
}
