//! Candidates from change events.

use super::{EFFECT, MEASURED, Ranker};
use crate::candidate::{CHANGE, Candidate, Relation};
use crate::events::{KERNEL, OOM_KILL, QUORUM_LEADER, QUORUM_MEMBERS, QUORUM_MODE, REBOOT, RESTART, VERSION};
use crate::gather::Facts;
use crate::link;
use crate::names::{Likeness, mentions};
use crate::subject::SAME_SERVICE;
use crate::text::cut;
use crate::window::{Reach, Window};
use quorate_identity::registry::Event;

/// A deploy of the service within this time is listed, even if the service worked after it.
const RECENT_S: f64 = 1800.0;
const RECENT_CLOSENESS: f64 = 0.3;
/// Two counters show one kill up to a sampling interval apart.
const SAME_KILL_S: f64 = 65.0;
/// An edit takes effect at once.
const EDIT: Reach = Reach { half_life: 8.0, delay: 2.0 };

/// `others` are the candidates of other kinds. A change just before one of them may have started it.
pub(super) fn candidates(ranker: &Ranker<'_>, others: &[Candidate]) -> Vec<Candidate> {
    let window = ranker.facts.window;
    let effects = others.iter().filter(|it| it.is_convincing() && it.relatedness >= 0.9);
    let starts: Vec<f64> = effects.map(|it| it.at.as_secs_f64()).filter(|at| *at < window.earliest).collect();
    let candidate = |event: &Event| {
        let seen = event.at.as_secs_f64();
        // A counter shows it only with its next sample.
        let is_counted = event.kind == OOM_KILL || event.is_automatic;
        let at =
            if is_counted { window.onset.clamp(seen - sampling_interval(ranker.facts), seen) } else { seen };
        let relation = relation(ranker, event)?;
        let (strength, reach) = weight(ranker, event, relation);
        let near = |start: f64| Window { earliest: start, onset: start, since: start, ..window };
        let before_effect =
            starts.iter().map(|start| near(*start).closeness(at..at, reach)).fold(0.0, f64::max);
        let is_recent = relation == SAME_SERVICE
            && reach.half_life > 60.0
            && (0.0..RECENT_S).contains(&(window.onset - at));
        let closeness = match event.rule.is_empty() {
            true => window.closeness(at..at, reach).max(before_effect),
            // Whenever the problem began, an edit of the rule decides when it became an alert.
            false => Window { earliest: window.since - ranker.facts.subject.interval, ..near(window.since) }
                .closeness(at..at, EDIT),
        };
        let parameters = [("node", &*event.node), ("service", &*event.service)];
        let link = link::page("changes", &parameters, at..window.onset);
        let found = Candidate::new(CHANGE, sentence(event, &window.timing(at)), seen, link);
        Some(found.scored(strength, closeness.max(if is_recent { RECENT_CLOSENESS } else { 0.0 }), relation))
    };
    ranker.facts.events.iter().filter_map(candidate).collect()
}

fn sampling_interval(facts: &Facts) -> f64 {
    let levels = facts.series.iter().filter(|series| series.name().ends_with("_cpu_seconds_total"));
    let steps =
        levels.flat_map(|series| series.points.windows(2).take(3)).map(|pair| pair[1].at - pair[0].at);
    steps.reduce(f64::min).unwrap_or(0.0).clamp(0.0, 60.0)
}

/// `None` for the edit of another rule, and for a host's count of an OOM kill that has an event with a name.
fn relation(ranker: &Ranker<'_>, event: &Event) -> Option<Relation> {
    let subject = &ranker.facts.subject;
    if !event.rule.is_empty() {
        return (event.rule == subject.labels.get("alertname"))
            .then_some(Relation(MEASURED.0, "the alert's rule"));
    }
    let is_same_kill = |other: &Event| {
        other.kind == OOM_KILL
            && other.node == event.node
            && !other.service.is_empty()
            && (other.at.as_secs_f64() - event.at.as_secs_f64()).abs() < SAME_KILL_S
    };
    if event.kind == OOM_KILL && event.service.is_empty() && ranker.facts.events.iter().any(is_same_kill) {
        return None;
    }
    let restates = event.kind == RESTART && subject.is_about_restarts()
        || event.kind == OOM_KILL && subject.reads(&["_oom"]);
    if restates && subject.likeness(&event.service) == Likeness::Same {
        return Some(EFFECT);
    }
    let is_named = event.service.is_empty() && subject.names.iter().any(|name| mentions(&event.text, name));
    let relation = ranker.relation(&event.node, &event.service);
    Some(if is_named { relation.or(Relation(0.9, "its text names the service")) } else { relation })
}

fn weight(ranker: &Ranker<'_>, event: &Event, relation: Relation) -> (f64, Reach) {
    let reach = |half_life, delay| Reach { half_life, delay };
    let is_own = relation.0 >= 0.9;
    match &*event.kind {
        // A boot follows the outage that it ends.
        REBOOT | KERNEL if ranker.facts.subject.is_outage() => (1.0, reach(60.0, 600.0)),
        REBOOT => (1.0, reach(180.0, 120.0)),
        KERNEL => (0.95, reach(180.0, 120.0)),
        OOM_KILL => (1.0, reach(30.0, 20.0)),
        RESTART => (0.85, reach(20.0, 10.0)),
        // These follow a fault as often as they cause one.
        QUORUM_LEADER | QUORUM_MEMBERS | QUORUM_MODE => (0.6, reach(20.0, 3.0)),
        // A scrape shows a new version up to a minute late.
        VERSION => (0.95, reach(90.0, 60.0)),
        Event::CONFIG if !event.rule.is_empty() => (0.7, EDIT),
        Event::CONFIG if is_own => (0.9, EDIT),
        Event::CONFIG => (0.55, EDIT),
        // A pipeline records a deploy when it has finished.
        _ if is_own => (0.97, reach(90.0, 15.0)),
        _ => (0.78, reach(30.0, 5.0)),
    }
}

/// `shop on web-1: deployed 2.4, 8 s before the problem began`.
fn sentence(event: &Event, timing: &str) -> String {
    let service = Some(&*event.service).filter(|name| !name.is_empty() && !mentions(&event.text, name));
    let place = match (service, &*event.node) {
        (Some(service), "") => format!("{service}: "),
        (Some(service), node) => format!("{service} on {node}: "),
        (None, "") => String::new(),
        (None, node) => format!("{node}: "),
    };
    let text = cut(event.text.trim_end_matches('.'), 200);
    format!("{}{text}, {timing}", cut(&place, 160))
}
