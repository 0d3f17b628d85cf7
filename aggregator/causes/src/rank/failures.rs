//! Candidates from other services that went down, and other alerts that began.

use super::trend::{Trend, Trends};
use super::{EFFECT, NAMED, Ranker};
use crate::candidate::{ALERT, Candidate, Relation};
use crate::gather::{Facts, Series};
use crate::link;
use crate::names::{Likeness, address, has_any, likeness, mentions, names_in, service_of};
use crate::text::{cut, on};
use crate::window::{Reach, Window};
use quorate_alerting::Alert;
use quorate_checks::Service;
use quorate_common::model::alert::Severity;

/// Another check or rule may notice its failure later.
const REACH: Reach = Reach { half_life: 40.0, delay: 15.0 };
/// Failures are rare, so two at once on a node say more than a change beside a failure.
const SAME_NODE: Relation = Relation(0.6, "a failure on the same node");

pub(super) fn candidates(ranker: &Ranker<'_>, trends: &Trends<'_>) -> Vec<Candidate> {
    let outages = ranker.facts.service_states.iter().filter_map(|series| outage(ranker, trends, series));
    outages.chain(ranker.facts.alerts.iter().filter_map(|it| alert(ranker, it))).collect()
}

fn outage(ranker: &Ranker<'_>, trends: &Trends<'_>, series: &Series) -> Option<Candidate> {
    let (facts, name) = (ranker.facts, series.labels.get("service"));
    let (subject, window) = (&facts.subject, &facts.window);
    let falls = series.points.windows(2).filter(|pair| pair[0].value > pair[1].value);
    let falls: Vec<f64> =
        falls.map(|pair| pair[1].at).filter(|at| *at <= window.since + 2.0 * REACH.delay).collect();
    let at = *falls.last()?;
    let has_recovered =
        series.points.iter().any(|it| it.at > at && it.at < window.earliest && it.value > 0.0);
    if has_recovered || subject.likeness(name) == Likeness::Same {
        return None;
    }
    let service = facts.services.iter().find(|service| service.name == name);
    let node = service.and_then(|service| service.host.as_deref()).unwrap_or_default();
    let own_endpoint = subject.labels.get("instance");
    let blames_us = trends.iter().any(|(pattern, trend)| {
        let line = &pattern.lines.example;
        *trend != Trend::Steady
            && likeness(service_of(&pattern.stream), name) == Likeness::Same
            && (has_port(line, own_endpoint) || subject.names.iter().any(|own| mentions(line, own)))
    });
    let relation = match ranker.relation(node, name) {
        NAMED => NAMED,
        _ if blames_us || subject.names.is_empty() && !subject.node().is_empty() => EFFECT,
        relation if ranker.is_here(node) => relation.or(Relation(0.53, SAME_NODE.1)),
        relation => relation.or(Relation(0.4, "a failure elsewhere")),
    };
    let text = format!("Service {name}{} went down {}", on(node), window.timing(at));
    let found = Candidate::new(ALERT, text, at, link::item("services", name));
    // One that fails all the time is probably unrelated.
    let strength = 0.92 / (1.0 + 0.25 * (falls.len() - 1) as f64);
    Some(found.scored(strength, closeness(window, at, relation), relation))
}

/// Errors that name a dependency show the direction, whichever failure was noticed first.
fn closeness(window: &Window, at: f64, relation: Relation) -> f64 {
    let is_near = relation == NAMED && (window.onset..window.since + REACH.delay).contains(&at);
    if is_near { 1.0 } else { window.closeness(at..at, REACH) }
}

/// The names of the checked services whose ports are in a text.
pub(super) fn named_by_port(facts: &Facts, text: &str) -> String {
    let is_named = |service: &&Service| service.results.iter().any(|result| has_port(text, &result.endpoint));
    let named = facts.services.iter().filter(|_| !text.trim().is_empty()).filter(is_named);
    named.flat_map(|service| [&*service.name, "\n"]).collect()
}

/// Whether a text has the port of an endpoint. Many services share those of the web.
fn has_port(text: &str, endpoint: &str) -> bool {
    let address = address(endpoint);
    let port = address.rfind(':').map(|at| &address[at..]).filter(|port| ![":80", ":443"].contains(port));
    mentions(text, port.unwrap_or(address))
}

/// The sentence has only the alert's name and place. Its texts may be meant for other receivers.
fn alert(ranker: &Ranker<'_>, alert: &Alert) -> Option<Candidate> {
    let (subject, window) = (&ranker.facts.subject, &ranker.facts.window);
    let (name, node, at) =
        (alert.labels.get("alertname"), alert.labels.get("node"), alert.since.as_secs_f64());
    let is_over = alert.resolved.is_some_and(|(end, _)| end.as_secs_f64() < window.earliest);
    // `outage` covers the alerts of checks. Alerts of one rule share a cause rather than cause each other.
    if is_over || !alert.labels.get("problem").is_empty() || name == subject.labels.get("alertname") {
        return None;
    }
    let service = names_in(|label| Some(alert.labels.get(label))).next().unwrap_or_default();
    let is_outage = service.is_empty() && has_any(name, &["nodedown", "nodestopped", "massloss"]);
    let relation = match ranker.relation(node, service) {
        _ if subject.likeness(service) == Likeness::Same
            || subject.is_outage() && node.is_empty() && !is_outage
            || is_outage && subject.reads(&["mass_loss"]) =>
        {
            EFFECT
        }
        _ if node.is_empty() && service.is_empty() => {
            let is_same = alert.labels.get("cluster") == subject.labels.get("cluster");
            Relation(
                if is_same && is_outage { 0.7 } else { 0.3 },
                if is_same { "same cluster" } else { "elsewhere" },
            )
        }
        relation if relation == NAMED || is_outage => relation,
        _ if ranker.is_here(node) => SAME_NODE,
        relation => relation,
    };
    let strength = match alert.fired {
        _ if is_outage => 1.0,
        Some(_) if alert.severity >= Severity::High => 0.88,
        _ => 0.7,
    };
    let of = if service.is_empty() { String::new() } else { format!(" for {}", cut(service, 80)) };
    let text = format!("The alert {}{of}{} began {}", cut(name, 80), on(node), window.timing(at));
    let found = Candidate::new(ALERT, text, at, link::item("alerts", &alert.id));
    Some(found.scored(strength, closeness(window, at, relation), relation))
}
