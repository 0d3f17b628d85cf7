//! Prometheus federation: the latest timestamped value of each matching series.

use super::Metrics;
use super::family::{Family, Point};
use crate::http::envelope::{Failure, FailureKind};
use quorate_common::model::node::Member;
use quorate_promql::PatternBudget;
use quorate_query::selector::Selector;
use quorate_query::series::{Found, Source, latest_of_all};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Maximum number of selectors per request.
const SELECTORS_MAX: usize = 64;
/// Maximum number of series per response. Exceeding it is an error, since a partial result would look complete.
const SERIES_MAX: usize = 500_000;

/// Parses the `match[]` parameters, of which at least one is required.
pub(crate) fn selectors(query: &str) -> Result<Vec<Selector>, Failure> {
    let pairs: Vec<(String, String)> = axum::extract::Query::try_from_uri(&uri(query)?)
        .map(|axum::extract::Query(pairs)| pairs)
        .map_err(|error| Failure::bad(format!("query: {error}")))?;
    let texts: Vec<&String> =
        pairs.iter().filter(|(name, _)| name == "match[]").map(|(_, text)| text).collect();
    match texts.len() {
        0 => return Err(Failure::bad("parameter `match[]` is missing")),
        count if count > SELECTORS_MAX => {
            return Err(Failure::bad(format!("parameter `match[]`: {count} given, limit {SELECTORS_MAX}")));
        }
        _ => {}
    }

    let mut budget = PatternBudget::default();
    let parse = |text: &String| {
        Selector::parse_within(text, &mut budget)
            .map_err(|error| Failure::bad(format!("parameter `match[]`: {error}")))
    };
    texts.into_iter().map(parse).collect()
}

fn uri(query: &str) -> Result<axum::http::Uri, Failure> {
    format!("/?{query}").parse().map_err(|error| Failure::bad(format!("query: {error}")))
}

/// Returns one family per metric name, sorted and with series deduplicated.
pub(crate) fn families(metrics: &Metrics, selectors: &[Selector]) -> Result<Vec<Family>, Failure> {
    let members: Vec<Member> =
        metrics.snapshots.borrow().nodes.iter().map(|node| node.member.clone()).collect();

    let now = metrics.clock.now().wall;
    let source = Source { members: &members, live: &metrics.live, store: &*metrics.store, now };
    let mut found = BTreeMap::new();
    for selector in selectors {
        let answer = latest_of_all(source, selector, SERIES_MAX.saturating_sub(found.len()));
        if answer.left_out > 0 {
            let text = format!("more than {SERIES_MAX} series match");
            return Err(Failure::new(FailureKind::Execution, text));
        }

        let one = |one: &Found<'_>| {
            let labels = one.labels().into_iter().map(|(name, value)| (name.into_owned(), value.to_owned()));
            Some((labels.collect::<Vec<_>>(), *one.samples.last()?))
        };

        // Two writers can write the same series, for example during failover.
        for (labels, sample) in answer.series.iter().filter_map(one) {
            let kept = found.entry(labels).or_insert(sample);
            *kept = std::cmp::max_by_key(*kept, sample, |sample| sample.at);
        }
    }

    let mut families: Vec<Family> = Vec::new();
    for (labels, sample) in found {
        let mut labels = labels.into_iter();
        let Some((_, name)) = labels.next() else { continue };
        let labels = labels.map(|(name, value)| (Cow::Owned(name), value)).collect();
        let point = Point { labels, value: sample.value, at: Some(sample.at) };
        match families.last_mut().filter(|family| *family.name == *name) {
            Some(family) => family.points.push(point),
            // Like Prometheus, federate series as untyped.
            None => families.push(Family { name: name.into(), help: "", kind: None, points: vec![point] }),
        }
    }
    Ok(families)
}
