//! Keeps alerts between the scrapes of a job whose interval exceeds the lookback.
//!
//! The interval comes from the target's `scrape_interval_seconds`. The distance between samples is only a fallback:
//! a new series has none, and a restart shortens it.

use super::writer_staleness::{TOGETHER, age_at, is_behind};
use super::{AGE_MAX, EvalContext, EvalResult, Inputs, WriterActivity};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::{LabelSet, Query};
use quorate_query::selector::{Owner, Selector};
use quorate_query::tsdb_source::scope_of;
use quorate_rules::Rule;
use quorate_tsdb::SeriesId;
use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

/// How far back the scrapes of a slow job are looked for.
const LOOKBACK_MS: i64 = 24 * 3_600_000;

static INTERVAL: LazyLock<Option<Selector>> =
    LazyLock::new(|| Selector::parse("scrape_interval_seconds").ok());

/// The slow targets of one scraper.
pub(super) struct SlowTargets<'a> {
    context: EvalContext<'a>,
    owner: NodeId,
    intervals: Vec<(SeriesId, SeriesSpec)>,
}

/// Applies [`awaiting_agents`] to the fast path's results. `known` has the labels of each rule's alerts.
pub(crate) fn mark_awaiting(
    context: EvalContext<'_>,
    rules: &[Arc<Rule>],
    known: &[Vec<LabelSet>],
    results: &mut [Option<EvalResult>],
) {
    for ((result, rule), alerts) in results.iter_mut().zip(rules).zip(known) {
        if let Some(result) = result {
            result.written = awaiting_agents(context, &rule.expr, &result.inputs, alerts);
        }
    }
}

/// The alerts that have no inputs because an agent's next scrape is not due yet.
pub(super) fn awaiting_agents<'a>(
    context: EvalContext<'_>,
    query: &Query,
    inputs: &Inputs,
    alerts: impl IntoIterator<Item = &'a LabelSet>,
) -> HashMap<LabelSet, WriterActivity> {
    let mut awaiting = HashMap::new();
    let mut by_node: HashMap<&str, Vec<&LabelSet>> = HashMap::new();
    for alert in alerts {
        if inputs.behind(alert).next().is_none() {
            by_node.entry(alert.get("node")).or_default().push(alert);
        }
    }

    if by_node.is_empty() {
        return awaiting;
    }

    for member in &context.world.members {
        let lists = [by_node.get(member.name.as_str()), by_node.get("")];
        if lists.iter().all(Option::is_none) {
            continue;
        }

        let owner = Owner::Node(member);
        let targets = SlowTargets::of(context, owner);
        if targets.intervals.is_empty() {
            continue;
        }

        let selectors = query.selections().into_iter().map(|(selection, _)| Selector::from(selection));
        let mut found: Vec<_> = selectors.flat_map(|selector| recent(context, &selector, owner)).collect();
        found.retain(|(_, spec)| targets.intervals.iter().any(|(_, other)| is_same_target(spec, other)));

        for &alert in lists.into_iter().flatten().flatten() {
            let behind = found.iter().filter(|(_, spec)| is_behind(owner, spec, alert));
            let (ids, specs): (Vec<SeriesId>, Vec<_>) = behind.map(|(id, spec)| (*id, spec)).unzip();
            if targets.is_between_scrapes(&ids, &specs) {
                awaiting.insert(alert.clone(), WriterActivity::Lost);
            }
        }
    }
    awaiting
}

impl<'a> SlowTargets<'a> {
    pub(super) fn of(context: EvalContext<'a>, owner: Owner<'_>) -> SlowTargets<'a> {
        let intervals = INTERVAL.iter().flat_map(|selector| recent(context, selector, owner)).collect();
        SlowTargets { context, owner: owner.id(), intervals }
    }

    /// Whether any of these scraped series has not ended, and its next sample is not yet overdue.
    pub(super) fn is_between_scrapes(&self, ids: &[SeriesId], specs: &[&SeriesSpec]) -> bool {
        let EvalContext { store, at_ms, .. } = self.context;
        let (from, to) = self.range();
        let lists = ids.chunks(TOGETHER).flat_map(|some| store.samples(self.owner, some, from, to));
        lists.zip(specs).any(|(list, spec)| {
            let Some((guessed_age, last)) = age_at(&list, at_ms).zip(list.last()) else { return false };
            let elapsed_s = (at_ms - last.at.as_millis()) as f64 / 1e3;
            self.interval_s(spec).map_or(guessed_age, |interval_s| elapsed_s / interval_s) <= AGE_MAX
        })
    }

    fn interval_s(&self, spec: &SeriesSpec) -> Option<f64> {
        let (from, to) = self.range();
        let own = self.intervals.iter().filter(|(_, other)| is_same_target(spec, other));
        let lists = own.flat_map(|(id, _)| self.context.store.samples(self.owner, &[*id], from, to));
        // A staleness marker is NaN.
        lists.filter_map(|list| Some(list.last()?.value)).filter(|value| *value > 0.0).reduce(f64::max)
    }

    fn range(&self) -> (WallTime, WallTime) {
        let at = |ms: i64| WallTime(ms.saturating_mul(1_000_000));
        (at(self.context.at_ms - LOOKBACK_MS), at(self.context.at_ms))
    }
}

pub(super) fn recent(
    context: EvalContext<'_>,
    selector: &Selector,
    owner: Owner<'_>,
) -> Vec<(SeriesId, SeriesSpec)> {
    selector.select_within(context.store, owner, scope_of((context.at_ms - LOOKBACK_MS, context.at_ms)))
}

fn is_same_target(one: &SeriesSpec, other: &SeriesSpec) -> bool {
    ["job", "instance"].into_iter().all(|name| one.labels.get(name) == other.labels.get(name))
}
