//! Candidates from clients whose connections or requests fill or slow a server.

use super::failures::SATURATION;
use super::signs::{has_slowed, is_recent};
use super::weights::{self, RESOURCE_REACH};
use super::{Ranker, title};
use crate::candidate::{Candidate, Role, SERIES};
use crate::errors::Kind;
use crate::gather::{Facts, LOAD_MIN, Series};
use crate::map::{Edge, EdgeState, Place};
use crate::names::is_remote;
use crate::shift::{self, Shift};
use crate::text::amount;
use quorate_servers::program::Program;

/// An agent reports a connection up to this long after it opened.
const COUNTED_S: f64 = 20.0;
/// As a multiple of the most connections in the baseline.
const FACTOR_MIN: f64 = 3.0;
/// One service's part in the growth of all clients. If all of them grow, they wait for the server.
const SHARE_MIN: f64 = 0.67;
/// A queue can take this long to make requests time out.
const QUEUED_S: f64 = 30.0;

pub(super) fn candidates(ranker: &Ranker<'_>) -> Vec<Candidate> {
    let clients = ranker.facts.loads.iter().filter_map(|(edge, series)| candidate(ranker, edge, series));
    clients.chain(ranker.facts.series.iter().filter_map(|it| traffic(ranker, it))).collect()
}

/// The kind of proxy whose requests a metric counts.
pub(super) fn proxy_of(metric: &str) -> Option<&'static str> {
    Program::all().find(|program| program.proxy_requests == Some(metric)).map(|program| program.name)
}

/// A surge of a proxy's requests before it or an upstream became slow. Open connections would also rise in a hang.
fn traffic(ranker: &Ranker<'_>, series: &Series) -> Option<Candidate> {
    let facts = ranker.facts;
    let window = &ranker.facts.window;
    if series.is_symptom {
        return None;
    }
    let kind = proxy_of(series.name())?;
    let instance = series.labels.get("instance");
    let is_local = instance.split(':').next() == Some(series.node()) || !is_remote(instance);
    if !is_local {
        return None;
    }
    let proxy = facts.map.find(series.node(), kind)?;

    // Later requests may be retries.
    let before =
        window.focus().start.min(window.earliest - window.lead) - QUEUED_S..window.onset - window.lead;
    let rise = shift::rise(&series.points, &before).filter(is_large)?;
    let upstreams = facts.map.dependencies(proxy).into_iter().map(|it| &it.server);

    let server =
        upstreams.chain([proxy]).find(|it| ranker.relation(it).is_involved() && is_slow(ranker, it))?;
    let whose =
        if server == proxy { "its requests".to_owned() } else { format!("requests to {}", title(proxy)) };
    let [usual, peak] = [rise.before, rise.peak].map(|rate| amount("", rate, true));
    let text = format!(
        "{}: became slow after {whose} rose from {usual} to {peak}, {}",
        title(server),
        window.timing(rise.at)
    );
    let found = Candidate::new(SERIES, text, rise.from, series.link(rise.from, facts));
    let closeness = window.closeness(rise.from..rise.at, RESOURCE_REACH);

    // The counter does not say which upstream got the requests, so any diagnosis goes first.
    Some(found.placed(server.clone(), Role::Effect).scored(
        weights::UNSPECIFIC,
        closeness,
        ranker.relation(server),
    ))
}

fn is_large(rise: &Shift) -> bool {
    rise.peak - rise.before >= f64::from(LOAD_MIN) && rise.peak >= FACTOR_MIN * (rise.before + rise.noise)
}

fn candidate(ranker: &Ranker<'_>, edge: &Edge, series: &Series) -> Option<Candidate> {
    let facts = ranker.facts;
    let Edge { client, server, .. } = edge;
    let rise = surge(facts, edge, series)?;

    // A pool also grows because its server is slow, but not beforehand.
    let is_first = rise.at <= facts.window.earliest - facts.window.lead || rise.before + rise.noise == 0.0;
    let end = match ranker.signs.fault_at(server) {
        _ if is_full(ranker, server) => rise.peak_at,
        None if is_first && is_slow(ranker, server) => rise.at,
        _ => return None,
    };

    let text = format!(
        "{} overloads {}: its connections rose from {:.0} to {:.0}, starting {}",
        title(client),
        title(server),
        rise.before,
        rise.peak,
        facts.window.timing(rise.from)
    );
    let found = Candidate::new(SERIES, text, rise.from, series.link(rise.from, facts));
    let closeness = facts.window.closeness(rise.from - COUNTED_S..end, RESOURCE_REACH);

    // The failure spreads from the server, and a fault behind the server explains the load.
    Some(found.placed(server.clone(), Role::Effect).scored(
        weights::OVERLOAD,
        closeness,
        ranker.relation(server),
    ))
}

/// Whether a server's load comes from a service that `client` neither is nor calls.
pub(super) fn is_foreign(facts: &Facts, server: &Place, client: &Place) -> bool {
    facts.loads.iter().any(|(edge, series)| {
        edge.server == *server
            && !edge.client.service.is_empty()
            && surge(facts, edge, series).is_some()
            && facts.map.with_dependents(vec![&edge.client]).iter().all(|it| it.service != client.service)
    })
}

fn surge(facts: &Facts, edge: &Edge, series: &Series) -> Option<Shift> {
    let rise = rise_of(facts, series)?;
    // Connections that wait or are retried are an effect.
    (is_large(&rise) && edge.state <= EdgeState::Ok && share(facts, edge) >= SHARE_MIN).then_some(rise)
}

fn rise_of(facts: &Facts, series: &Series) -> Option<Shift> {
    let focus = facts.window.focus();
    shift::rise(&series.points, &(focus.start..focus.end + COUNTED_S))
}

/// The part of a client and its replicas in the growth of a server's connections.
fn share(facts: &Facts, edge: &Edge) -> f64 {
    let growth = |(_, series): &(Edge, Series)| rise_of(facts, series).map_or(0.0, |it| it.peak - it.before);
    let all = facts.loads.iter().filter(|(it, _)| it.server == edge.server);
    let own = all.clone().filter(|(it, _)| it.client.service == edge.client.service);
    own.map(growth).sum::<f64>() / all.map(growth).sum::<f64>()
}

fn is_full(ranker: &Ranker<'_>, server: &Place) -> bool {
    ranker.signs.fault_at(server).is_some_and(|class| class.kind == Kind::ConnectionLimit)
        || ranker.signs.alerts.iter().any(|(alert, place)| {
            place == server
                && SATURATION.contains(&alert.labels.get("finding"))
                && is_recent(ranker.facts, alert.since.as_secs_f64())
        })
}

fn is_slow(ranker: &Ranker<'_>, server: &Place) -> bool {
    let facts = ranker.facts;
    facts.scope.own.contains(server) && facts.subject.is_slowness()
        || ranker.signs.errors.iter().any(|it| it.is_timeout() && it.party.as_ref() == Some(server))
        || has_slowed(facts, server)
}
