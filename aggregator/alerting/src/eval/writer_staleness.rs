//! For alerts without a result whose series come from a non-node writer: checks whether that writer is still active.
//!
//! ```text
//!   written by a non-node writer? ─ no ──► not applicable: node liveness applies, and unsent series have ended
//!     └─ yes ─► recent samples? ─ yes ─► there: the series continues, or has a staleness marker
//!                               └ no ──► lost: the writer stopped, and the condition is unknown
//! ```
//!
//! The aggregator's own series have ended when they are missing, since it writes them as long as it evaluates rules.
//! So have those of its services, whose markers may be in another leader's store. Its checks and scrape jobs may run
//! less often than the lookback, so they count as a writer that can stop: a check for as long as its service exists,
//! and a target until its next scrape is overdue. The latter also applies to the slow targets of agents.

use super::slow_scrape::{SlowTargets, awaiting_agents, recent};
use super::{AGE_MAX, EvalContext, EvalResult, age};
use crate::health_series::DataSource;
use quorate_common::catalog;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::{LabelSet, Options, Query, Sample};
use quorate_query::selector::{Owner, Selector, owners, value_of};
use quorate_tsdb::owner::Writer;
use quorate_tsdb::{Scope, Search, SeriesId};
use std::cell::LazyCell;
use std::collections::{HashMap, HashSet};

/// Series read per batch.
pub(super) const TOGETHER: usize = 64;

/// The state of an externally written series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriterActivity {
    /// It continues, or ended with a staleness marker.
    There,
    /// It stopped without a staleness marker.
    Lost,
}

/// The series state for each alert in `known` that has no result and depends on stored series from a non-node writer.
pub fn written(
    (context, query): (EvalContext<'_>, &Query),
    (evaluation, known): (&EvalResult, &[LabelSet]),
) -> HashMap<LabelSet, WriterActivity> {
    let results: HashSet<&LabelSet> = evaluation.rows.iter().map(|(labels, _)| labels).collect();
    let over: Vec<&LabelSet> = known.iter().filter(|labels| !results.contains(labels)).collect();
    let mut traces = HashMap::new();
    if over.is_empty() || evaluation.ground != DataSource::History {
        return traces;
    }

    let own = [Writer::own(), Writer::local(Writer::SERVICES)].map(|it| it.id());
    let [checks, scrape] = [Writer::CHECKS, Writer::SCRAPE].map(|name| Writer::local(name).id());
    let targets = LazyCell::new(|| SlowTargets::of(context, Owner::Writer(scrape)));
    for selector in query.selections().into_iter().map(|(selection, _)| Selector::from(selection)) {
        for writer in owners(&[], context.store).filter(|writer| !own.contains(&writer.id())) {
            let found = candidates(context, &selector, writer, &over);
            for alert in &over {
                let behind = found.iter().filter(|(_, spec)| is_behind(writer, spec, alert));
                let (behind, specs): (Vec<SeriesId>, Vec<_>) = behind.map(|(id, spec)| (*id, spec)).unzip();
                if behind.is_empty() {
                    continue;
                }

                let trace = traces.entry((*alert).clone()).or_insert(WriterActivity::Lost);
                let was_read = || evaluation.inputs.behind(alert).any(|input| !input.is_past);
                if is_there(context, writer, &behind).unwrap_or_else(was_read)
                    || writer.id() == checks && !has_service(context, &specs)
                    || writer.id() == scrape && !targets.is_between_scrapes(&behind, &specs)
                {
                    *trace = WriterActivity::There;
                }
            }
        }
    }

    traces.extend(awaiting_agents(context, query, &evaluation.inputs, over));
    traces
}

/// A writer's series that may be behind some alerts. Older ones are searched only for alerts without a recent one.
fn candidates(
    context: EvalContext<'_>,
    selector: &Selector,
    writer: Owner<'_>,
    alerts: &[&LabelSet],
) -> Vec<(SeriesId, SeriesSpec)> {
    let store = context.store;
    let (from, to) = lookback(context);

    // The samples of a slow scrape job are further apart than the lookback.
    let mut found = if writer.id() == Writer::local(Writer::SCRAPE).id() {
        recent(context, selector, writer)
    } else {
        selector.select_within(store, writer, Scope::all(from, to))
    };

    let mut lacking = if store.has_many_ended(writer.id()) { alerts.to_vec() } else { Vec::new() };
    lacking.retain(|alert| !found.iter().any(|(_, spec)| is_behind(writer, spec, alert)));

    if lacking.is_empty() {
        return found;
    }

    let mut exact = selector.selection().exact();
    let nodes: Vec<&str> = lacking.iter().copied().map(|alert| alert.get("node")).collect();
    if !nodes.contains(&"") {
        exact.push(("node", nodes));
    }

    // Any one of the checks behind an alert may still have its service.
    let needs_all = writer.id() == Writer::local(Writer::CHECKS).id();
    let search = Search { name: selector.selection().metric(), exact: &exact, ..Search::default() };
    store.search(writer.id(), search, &mut |id, spec| {
        if selector.matches_series(writer, spec) && lacking.iter().any(|alert| is_behind(writer, spec, alert))
        {
            found.push((id, spec.clone()));
            lacking.retain(|alert| needs_all || !is_behind(writer, spec, alert));
        }
        !lacking.is_empty()
    });
    found
}

/// Whether a series can be an input of an alert: their labels do not conflict.
pub(super) fn is_behind(writer: Owner<'_>, spec: &SeriesSpec, alert: &LabelSet) -> bool {
    let is_same = |(name, value): (&str, &str)| match value_of(writer, spec, name) {
        "" => name != "node",
        own => own == value,
    };
    alert.iter().all(is_same)
}

/// Whether any of these series is fresh or has a staleness marker; `None` if none has a sample in the lookback period.
/// A short range selector runs empty long before that.
fn is_there(context: EvalContext<'_>, writer: Owner<'_>, series: &[SeriesId]) -> Option<bool> {
    let (from, to) = lookback(context);
    let lists = series.chunks(TOGETHER).flat_map(|some| context.store.samples(writer.id(), some, from, to));
    let mut lists = lists.filter(|list| !list.is_empty()).peekable();
    lists.peek()?;
    Some(lists.any(|list| age_at(&list, context.at_ms).is_none_or(|age| age <= AGE_MAX)))
}

pub(super) fn age_at(samples: &[quorate_tsdb::Sample], at_ms: i64) -> Option<f64> {
    let newest = &samples[samples.len().saturating_sub(2)..];
    let newest: Vec<_> =
        newest.iter().map(|one| Sample { at_ms: one.at.as_millis(), value: one.value }).collect();
    age(&newest, at_ms)
}

/// Whether the service of any of these series of checks still has a status. The marker that ended the series of a removed
/// check may be older than the lookback, or in another leader's store.
fn has_service(context: EvalContext<'_>, series: &[&SeriesSpec]) -> bool {
    let services: HashSet<Option<&str>> = series.iter().map(|spec| spec.labels.get("service")).collect();
    let is_status = |spec: &SeriesSpec| {
        *spec.metric.name == *catalog::SERVICE_STATUS.name && services.contains(&spec.labels.get("service"))
    };
    let writer = Writer::local(Writer::SERVICES).id();
    let (from, to) = lookback(context);
    let ids: Vec<SeriesId> = context.store.find(writer, &is_status).iter().map(|(id, _)| *id).collect();
    context.store.samples(writer, &ids, from, to).iter().any(|samples| !samples.is_empty())
}

fn lookback(context: EvalContext<'_>) -> (WallTime, WallTime) {
    let at = |ms: i64| WallTime(ms.saturating_mul(1_000_000));
    (at(context.at_ms - Options::instant(0).lookback_ms), at(context.at_ms))
}

#[cfg(test)]
mod tests;
