//! Candidates from error patterns that are new or surging, and the list of a service's errors.

use super::trend::{Trend, Trends};
use super::weights::{self, ERROR_REACH, Relation};
use super::{Ranker, saturating, title};
use crate::candidate::{Candidate, ErrorPattern, LOG, Role, wall_time};
use crate::errors::Blame;
use crate::gather::{Facts, Pattern};
use crate::link;
use crate::names::{Likeness, likeness, service_of};
use crate::text::{amount, cut, times};
use quorate_logs::Level;
use std::cmp::Reverse;

/// With less history, a pattern that is not new may still be.
const BASELINE_MIN_S: f64 = 30.0;
/// An error without a line for this long has stopped.
const STOPPED_S: f64 = 10.0;
const LISTED_MAX: usize = 5;
const EXCERPT_CHARS_MAX: usize = 400;
/// From this many lines on, a new pattern is no chance.
const CERTAIN_LINES: u64 = 5;
/// A request that hangs is logged only when it times out.
const TIMEOUT_S: f64 = 65.0;
const TIMED_OUT_CLOSENESS: f64 = 0.9;
/// Unlike a check, a rule may need this long to notice lasting errors.
const RULE_DELAY_S: f64 = 60.0;

pub(super) fn candidates(ranker: &Ranker<'_>, trends: &Trends<'_>) -> Vec<Candidate> {
    trends.iter().filter_map(|(pattern, trend)| candidate(ranker, trends, pattern, trend)).collect()
}

fn candidate(
    ranker: &Ranker<'_>,
    trends: &Trends<'_>,
    pattern: &Pattern,
    trend: &Trend,
) -> Option<Candidate> {
    let facts = ranker.facts;
    let (frequency, at) = match trend {
        Trend::Steady => return None,
        Trend::New { when, count, .. } => (times(*count), when.start),
        Trend::Surging(shift) => {
            let [before, after] = [shift.before, shift.mean].map(|rate| amount("", rate, true));
            (format!("at {after} instead of {before}"), shift.from)
        }
    };

    let diagnosis = &pattern.diagnosis;
    let logger = facts.place_of_stream(&pattern.stream);
    let party = facts.party_of(&logger, pattern);
    let (strength, role) = match diagnosis.class.map(|class| class.blame) {
        Some(Blame::Own | Blame::Rejected) => (weights::CLASSIFIED, Role::Fault),
        // The server is unknown, so it has no candidate of its own.
        Some(Blame::Unreachable)
            if party.is_none() && !diagnosis.party.host.is_empty() && ranker.is_mapped() =>
        {
            (weights::MINOR, Role::Effect)
        }
        None if facts.subject.is_outage() && pattern.level > Level::Error => {
            (weights::UNSPECIFIC, Role::Fault)
        }
        None if !diagnosis.exception.is_empty() => (weights::EXPLAINED, Role::Effect),
        _ => (weights::SYMPTOM, Role::Effect),
    };

    let what = match diagnosis.class {
        Some(class) => class.words,
        None if !diagnosis.exception.is_empty() => diagnosis.exception.as_str(),
        None if pattern.level == Level::Warn => "a warning",
        None => "an error",
    };

    let mut related = relation(ranker, pattern);
    if let Some(server) = party.as_ref().map(|it| ranker.relation(it))
        && (server.weight() < related.weight() || server == Relation::Own && role == Role::Fault)
    {
        related = server;
    }

    let (place, by) = match party {
        Some(server) if role == Role::Fault => (server, format!(" by {}", source(pattern))),
        _ => (logger, String::new()),
    };
    let text =
        format!("{}: {what}, logged{by} {frequency}, starting {}", title(&place), facts.window.timing(at));

    let rejection =
        diagnosis.class.filter(|it| it.blame == Blame::Rejected).map(|it| (place.clone(), it.words));
    let found = Candidate::new(LOG, text, at, lines_link(facts, pattern, at)).placed(place, role);
    let found = Candidate { excerpt: cut(&pattern.lines.example, EXCERPT_CHARS_MAX), rejection, ..found };
    Some(found.scored(
        strength * certainty(facts, trends, pattern, trend),
        closeness(facts, pattern, trend),
        related,
    ))
}

/// Up to 1, if it is no chance that a pattern appeared now.
pub(super) fn certainty(facts: &Facts, trends: &Trends<'_>, pattern: &Pattern, trend: &Trend) -> f64 {
    match trend {
        Trend::Steady => 0.0,
        Trend::Surging(shift) => saturating(shift.size(), 0.7),
        // Earlier episodes may have been earlier failures.
        Trend::New { count: CERTAIN_LINES.., episodes, .. } => 1.0 / (1.0 + 0.08 * *episodes as f64),
        Trend::New { count, episodes, .. } => {
            unusualness(facts, trends, pattern, *count) / (1.0 + 0.25 * *episodes as f64)
        }
    }
}

/// The errors around the onset: those of the service if it has logs, or else those of the node. With the line
/// for notifications, which may be empty.
pub(super) fn listed(ranker: &Ranker<'_>, trends: &Trends<'_>) -> (Vec<ErrorPattern>, String) {
    let facts = ranker.facts;
    let is_shown = |(pattern, trend): &&(&Pattern, Trend)| {
        let last = pattern.lines.buckets.values().next().map_or(0.0, |bucket| bucket.last);
        let is_steady_warning = pattern.level == Level::Warn && *trend == Trend::Steady;
        let is_recent = last >= facts.window.earliest - 300.0;
        let is_relevant =
            || !facts.has_own_logs || relation(ranker, pattern).weight() > Relation::Neighbour.weight();
        !is_steady_warning && is_recent && is_relevant()
    };
    let mut shown: Vec<_> = trends.iter().filter(is_shown).collect();
    shown.sort_by_cached_key(|(pattern, trend)| {
        let weight =
            (closeness(facts, pattern, trend) * relation(ranker, pattern).weight() * 5.0).round() as u8;
        Reverse((weight, pattern.level > Level::Error, pattern.lines.count()))
    });

    let entry = |(pattern, trend): &(&Pattern, Trend)| {
        let mut buckets = pattern.lines.buckets.values();
        let stream = &pattern.stream;
        let last = buckets.clone().next()?.last;
        let first = buckets.next_back()?.first;

        let trend = match trend {
            Trend::New { episodes: 0, .. } => "new",
            Trend::New { episodes: 1..=2, count: CERTAIN_LINES.., .. } | Trend::Surging(_) => "surging",
            Trend::Steady if facts.window.earliest - facts.window.observed < BASELINE_MIN_S => "",
            Trend::New { .. } | Trend::Steady => "steady",
        };

        Some(ErrorPattern {
            pattern: cut(&pattern.text, EXCERPT_CHARS_MAX),
            example: cut(&pattern.lines.example, EXCERPT_CHARS_MAX),
            source: source(pattern),
            node: stream.get("node").unwrap_or_default().to_owned(),
            level: pattern.level.name().to_owned(),
            count: pattern.lines.count(),
            trend: trend.to_owned(),
            first: wall_time(first),
            last: wall_time(last),
            link: lines_link(facts, pattern, first),
        })
    };

    let counted =
        shown.iter().filter(|it| facts.subject.counts(it.0) && lasts_until(it.0, facts.window.earliest));
    let current = shown.iter().filter(|it| is_of_failure(ranker, it.0));
    let mut quotable = counted.chain(current).copied().filter_map(entry);
    let line = quotable.find(|it| it.trend != "steady").map(|it| it.example).unwrap_or_default();
    (shown.into_iter().take(LISTED_MAX).filter_map(entry).collect(), line)
}

/// An error that had stopped belongs to an earlier failure.
fn is_of_failure(ranker: &Ranker<'_>, pattern: &Pattern) -> bool {
    let window = ranker.facts.window;
    relation(ranker, pattern).weight() >= Relation::NodeLog.weight()
        && lasts_until(pattern, window.onset - window.lead - STOPPED_S)
}

fn lasts_until(pattern: &Pattern, at: f64) -> bool {
    pattern.lines.buckets.values().next().is_some_and(|bucket| bucket.last >= at)
}

pub(super) fn closeness(facts: &Facts, pattern: &Pattern, trend: &Trend) -> f64 {
    let late = facts.window.onset + 2.0..facts.window.since + TIMEOUT_S;
    match trend {
        Trend::New { when, count: 2.., .. }
            if pattern.diagnosis.class.is_some() && late.contains(&when.start) =>
        {
            TIMED_OUT_CLOSENESS
        }
        Trend::New { when, count: CERTAIN_LINES.., .. }
            if !facts.subject.is_check
                && pattern.diagnosis.class.is_some()
                && when.start > facts.window.recovered
                && when.end >= facts.window.onset =>
        {
            facts.window.closeness(when.start..when.start + RULE_DELAY_S, ERROR_REACH)
        }
        Trend::New { when, .. } => facts.window.closeness(when.start..when.start, ERROR_REACH),
        Trend::Surging(shift) => facts.window.closeness(shift.from..shift.at, ERROR_REACH),
        Trend::Steady => 0.0,
    }
}

/// Up to 1, for a pattern with few lines. It is lower if its stream has other rare patterns all the time.
fn unusualness(facts: &Facts, trends: &Trends<'_>, pattern: &Pattern, count: u64) -> f64 {
    let window = &facts.window;
    let is_earlier = |other: &Pattern| {
        let first = other.lines.buckets.values().next_back().map_or(0.0, |bucket| bucket.first);
        other.stream == pattern.stream
            && other.level >= pattern.level
            && (window.observed + 5.0..window.earliest - 5.0).contains(&first)
    };
    let earlier = trends.iter().filter(|(other, _)| is_earlier(other)).take(100).count() as f64;
    let span = window.since - window.earliest + ERROR_REACH.delay;
    let expected = earlier * span / (window.earliest - window.observed).max(span);
    let base = if pattern.level > Level::Error { 1.0 } else { (0.6 + 0.15 * count as f64).min(1.0) };
    base / (1.0 + expected / count as f64)
}

fn relation(ranker: &Ranker<'_>, pattern: &Pattern) -> Relation {
    let Facts { subject, services, has_own_logs, .. } = ranker.facts;
    let node = pattern.stream.get("node").unwrap_or_default();
    let name = service_of(&pattern.stream);
    let is_here = ranker.facts.is_here(node);
    let is_checked = || services.iter().any(|service| likeness(&service.name, name) == Likeness::Same);

    let is_kernel = pattern.stream.iter().any(|(_, value)| value == "kernel");
    let by_place = match name {
        "" => Relation::Neighbour,
        _ => ranker.relation(&ranker.facts.place_of_stream(&pattern.stream)),
    };

    let may_be_own = !(subject.names.is_empty() || *has_own_logs || ranker.is_mapped());
    by_place.or(match is_here {
        _ if subject.reads_stream(&pattern.stream) => Relation::Measured,
        true if is_kernel || subject.is_outage() && pattern.level > Level::Error => Relation::NodeLog,
        true if may_be_own && !is_checked() => Relation::Unattributed,
        _ => by_place,
    })
}

fn source(pattern: &Pattern) -> String {
    Some(cut(service_of(&pattern.stream), 80))
        .filter(|name| !name.is_empty())
        .unwrap_or("A program".to_owned())
}

fn lines_link(facts: &Facts, pattern: &Pattern, from: f64) -> String {
    let query = format!("{} |> {}", link::selector(pattern.stream.iter()), link::quoted(&pattern.text));
    link::page("logs", &[("query", &query)], from..facts.window.until)
}
