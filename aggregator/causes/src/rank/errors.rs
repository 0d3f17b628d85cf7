//! Candidates from error patterns that are new or surging, and the list of a service's errors.

use super::trend::{Trend, Trends};
use super::{MEASURED, NEIGHBOUR, Ranker, saturating};
use crate::candidate::{Candidate, ErrorPattern, LOG, Relation, wall_time};
use crate::gather::{Facts, Pattern};
use crate::link;
use crate::names::{Likeness, clue, likeness, mentions, service_of};
use crate::subject::SAME_SERVICE;
use crate::text::{amount, cut, on, times};
use crate::window::Reach;
use quorate_logs::Level;
use std::cmp::Reverse;

const REACH: Reach = Reach { half_life: 30.0, delay: 15.0 };
/// With less history, a pattern that is not new may still be.
const BASELINE_MIN_S: f64 = 30.0;
const LISTED_MAX: usize = 5;
const EXCERPT_CHARS_MAX: usize = 400;
/// From this many lines on, a new pattern is no chance.
const CERTAIN_LINES: u64 = 5;

/// The lines of the service's own new errors.
pub(super) fn clues<'a>(facts: &'a Facts, trends: &'a Trends<'_>) -> impl Iterator<Item = String> + 'a {
    let is_clue = |(pattern, trend): &&(&Pattern, Trend)| {
        facts.subject.likeness_of(&pattern.stream) == Likeness::Same && closeness(facts, trend) >= 0.5
    };
    trends.iter().filter(is_clue).take(20).map(|(pattern, _)| clue(&pattern.lines.example))
}

pub(super) fn candidates(ranker: &Ranker<'_>, trends: &Trends<'_>) -> Vec<Candidate> {
    let facts = ranker.facts;
    let candidate = |(pattern, trend): &(&Pattern, Trend)| {
        let (what, strength) = match pattern.level {
            Level::Warn => ("warning", 0.6),
            Level::Critical | Level::Fatal => ("fatal error", 0.8),
            _ => ("error", 0.72),
        };
        let source = format!("{}{}", source(pattern), on(pattern.stream.get("node").unwrap_or_default()));
        let (text, at, certainty) = match trend {
            Trend::Steady => return None,
            Trend::New { when, count, episodes } => {
                let new = if *episodes == 0 { "a new" } else { "a recurring" };
                let start = if *count > 1 { "starting " } else { "" };
                let text = format!("{source} logged {new} {what} {}, {start}", times(*count));
                let unusual =
                    if *count < CERTAIN_LINES { unusualness(facts, trends, pattern, *count) } else { 1.0 };
                (text, when.start, unusual / (1.0 + 0.25 * *episodes as f64))
            }
            Trend::Surging(shift) => {
                let [before, after] = [shift.before, shift.mean].map(|rate| amount("", rate, true));
                let text = format!("The rate of one {what} of {source} rose from {before} to {after}, ");
                (text, shift.from, saturating(shift.size(), 0.7))
            }
        };
        let text = text + &facts.window.timing(at);
        let found = Candidate::new(LOG, text, at, lines_link(facts, pattern, at));
        let found = Candidate { excerpt: cut(&pattern.lines.example, EXCERPT_CHARS_MAX), ..found };
        Some(found.scored(strength * certainty, closeness(facts, trend), relation(ranker, pattern)))
    };
    trends.iter().filter_map(candidate).collect()
}

/// The errors around the onset: those of the service if it has logs, or else those of the node.
pub(super) fn listed(ranker: &Ranker<'_>, trends: &Trends<'_>) -> Vec<ErrorPattern> {
    let facts = ranker.facts;
    let is_shown = |(pattern, trend): &&(&Pattern, Trend)| {
        let last = pattern.lines.buckets.values().next().map_or(0.0, |bucket| bucket.last);
        (pattern.level != Level::Warn || *trend != Trend::Steady)
            && last >= facts.window.earliest - 300.0
            && (!facts.has_own_logs || relation(ranker, pattern).0 > NEIGHBOUR.0)
    };
    let count = |pattern: &Pattern| pattern.lines.buckets.values().map(|bucket| bucket.count).sum::<u64>();
    let mut shown: Vec<_> = trends.iter().filter(is_shown).collect();
    shown.sort_by_cached_key(|(pattern, trend)| {
        let weight = (closeness(facts, trend) * relation(ranker, pattern).0 * 5.0).round() as u8;
        Reverse((weight, pattern.level > Level::Error, count(pattern)))
    });
    let entry = |(pattern, trend): &(&Pattern, Trend)| {
        let (mut buckets, stream) = (pattern.lines.buckets.values(), &pattern.stream);
        let (last, first) = (buckets.clone().next()?.last, buckets.next_back()?.first);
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
            count: count(pattern),
            trend: trend.to_owned(),
            first: wall_time(first),
            last: wall_time(last),
            link: lines_link(facts, pattern, first),
        })
    };
    shown.into_iter().take(LISTED_MAX).filter_map(entry).collect()
}

fn closeness(facts: &Facts, trend: &Trend) -> f64 {
    match trend {
        Trend::New { when, .. } => facts.window.closeness(when.start..when.start, REACH),
        Trend::Surging(shift) => facts.window.closeness(shift.from..shift.at, REACH),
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
    let span = window.since - window.earliest + REACH.delay;
    let expected = earlier * span / (window.earliest - window.observed).max(span);
    let base = if pattern.level > Level::Error { 1.0 } else { (0.6 + 0.15 * count as f64).min(1.0) };
    base / (1.0 + expected / count as f64)
}

fn relation(ranker: &Ranker<'_>, pattern: &Pattern) -> Relation {
    let Facts { subject, services, has_own_logs, .. } = ranker.facts;
    let (node, name) = (pattern.stream.get("node").unwrap_or_default(), service_of(&pattern.stream));
    let is_here = ranker.is_here(node);
    let is_checked = || services.iter().any(|service| likeness(&service.name, name) == Likeness::Same);
    let is_kernel = pattern.stream.iter().any(|(_, value)| value == "kernel");
    let by_name = if name.is_empty() { NEIGHBOUR } else { ranker.relation(node, name) };
    by_name.or(match subject.likeness_of(&pattern.stream) {
        _ if subject.reads_stream(&pattern.stream) => MEASURED,
        Likeness::Same if is_here || node.is_empty() => SAME_SERVICE,
        _ if subject.names.iter().any(|own| mentions(&pattern.lines.example, own)) && !is_checked() => {
            Relation(0.85, "the line names the service")
        }
        _ if is_here && is_kernel => Relation(0.8, "the node's kernel"),
        _ if is_here && subject.is_outage() && pattern.level > Level::Error => {
            Relation(0.8, "the node's last lines")
        }
        _ if is_here && !subject.names.is_empty() && !has_own_logs && !is_checked() => {
            Relation(0.72, "same node, and no log has the service's name")
        }
        _ => by_name,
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
