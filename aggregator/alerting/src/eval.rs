//! Evaluates a rule at one instant, giving its results and the age of its inputs. May block; reads no clock.
//!
//! ```text
//!   expression ─► evaluator ─► results ─────────────────┐
//!                    ↑                                  ├─► evaluation result ─► conditions
//!                  source ──► newest sample, interval ──┘
//!                    ↑
//!       cached or stored series, or health state
//! ```
//!
//! [`crate::fast_path`] produces the same [`EvalResult`] for simple per-node rules without reading the store.

mod input;
mod results;
mod slow_scrape;
mod writer_staleness;

pub use crate::history_gap::PartialData;
pub use input::{AGE_MAX, Input, Inputs, age, metric};
pub use results::{Rows, instant, keyed, result_key, with_kept_name};
pub(crate) use slow_scrape::mark_awaiting;
pub use writer_staleness::{WriterActivity, written};

use crate::fast_path::Prefetched;
use crate::health_series::{self, DataSource};
use quorate_common::catalog;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::node::{Liveness, Member};
use quorate_promql::{Budget, Error, LabelSet, Options, Query, Sample, Selection, Source, SourceSeries};
use quorate_query::host_job;
use quorate_query::remote::{Extent, reads_recent};
use quorate_query::selector::{Owner, Selector, seen};
use quorate_query::tsdb_source::TsdbSource;
use quorate_tsdb::Select;
use quorate_tsdb::owner::Writer;
use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// A stored liveness sample that is younger than this is current.
const CURRENT_MS: i64 = 20_000;
/// How long the samples of other shards may take to reach the remote store before they count as old.
const EXPORT_DELAY_MS: i64 = 60_000;

/// The cluster state shared by rules that are evaluated at the same time.
#[derive(Debug)]
pub struct ClusterContext {
    /// Node and cluster health.
    pub snapshot: Arc<Snapshot>,
    /// The nodes whose series can be queried.
    pub members: Vec<Member>,
}

impl ClusterContext {
    /// Builds the context from a health snapshot.
    pub fn new(snapshot: Arc<Snapshot>) -> ClusterContext {
        let members = snapshot.nodes.iter().map(|node| node.member.clone()).collect();
        ClusterContext { snapshot, members }
    }

    /// Nodes that may have unreported series. A cleanly stopped or ephemeral node has none, once that is confirmed.
    pub(crate) fn absent(&self) -> impl Iterator<Item = &NodeVerdict> {
        self.snapshot
            .nodes
            .iter()
            .filter(|node| !node.is_departed())
            .filter(|node| node.is_awaited() || !matches!(node.liveness, Liveness::Up | Liveness::Left))
    }
}

/// The result of evaluating a rule.
#[derive(Clone, Debug, PartialEq)]
pub struct EvalResult {
    /// The data source.
    pub ground: DataSource,
    /// The results: labels without the metric name, and values.
    pub rows: Vec<(LabelSet, f64)>,
    /// The results of the recovery expression, if the rule has one.
    pub recovered: Option<HashSet<LabelSet>>,
    /// The series that were read.
    pub inputs: Inputs,
    /// For alerts without a result whose series come from non-node writers: whether the writer is still active.
    pub written: HashMap<LabelSet, WriterActivity>,
}

/// The data available to an evaluation.
#[derive(Clone, Copy)]
pub struct EvalContext<'a> {
    /// Health state and members.
    pub world: &'a ClusterContext,
    /// Stored series.
    pub store: &'a dyn Select,
    /// The evaluation time.
    pub at_ms: i64,
    /// Series recorded by earlier rules in the same group evaluation.
    pub made: &'a [(LabelSet, f64)],
}

/// Evaluates an expression and the optional recovery expression. May wait for the remote store.
///
/// # Errors
/// An expression fails, exceeds a limit or times out.
pub fn evaluate_expr(
    context: EvalContext<'_>,
    queries: (&Query, Option<&Query>),
    budget: &mut Budget<'_>,
) -> Result<EvalResult, Error> {
    let sources = Sources { context, prefetched: &Prefetched::default(), remote: Some(Extent::Configured) };
    evaluate_named(sources, queries.0, queries.1, false, budget).map(|(result, _)| result)
}

#[doc(hidden)]
pub fn look(
    context: EvalContext<'_>,
    queries: (&Query, Option<&Query>),
    budget: &mut Budget<'_>,
) -> Result<EvalResult, Error> {
    evaluate_expr(context, queries, budget)
}

/// What an evaluation reads.
pub(crate) struct Sources<'a> {
    pub context: EvalContext<'a>,
    pub prefetched: &'a Prefetched,
    pub remote: Option<Extent>,
}

/// Like [`evaluate_expr`]. Also returns the metric name of each result, for templates. The inputs lack the series that
/// `prefetched` has reduced; see [`Prefetched::add_inputs`].
pub(crate) fn evaluate_named(
    Sources { context, prefetched, remote }: Sources<'_>,
    query: &Query,
    recover: Option<&Query>,
    is_keyed_by_name: bool,
    budget: &mut Budget<'_>,
) -> Result<(EvalResult, Vec<String>), Error> {
    let options = Options::instant(context.at_ms);
    let data_source = DataSource::of([Some(query), recover].into_iter().flatten());
    let watched =
        InputTrackingSource { context, prefetched, remote, source: data_source, inputs: RefCell::default() };

    let named = instant(&watched, query, options, budget)?;
    let names = named.iter().map(|(labels, _)| labels.name().to_owned()).collect();
    let rows = keyed(&named, is_keyed_by_name)?;
    let recovered = match recover {
        Some(recover) => {
            let rows = keyed(&instant(&watched, recover, options, budget)?, false)?;
            Some(rows.into_iter().map(|(labels, _)| labels).collect())
        }
        None => None,
    };

    let is_hidden = match data_source {
        DataSource::History => is_hidden(context, query),
        DataSource::Verdicts => reads_awaited_node(context.world, query),
        DataSource::Logs => false,
    };
    let inputs = Inputs { is_hidden, ..watched.inputs.into_inner() };
    let written = HashMap::new();
    Ok((EvalResult { ground: data_source, rows, recovered, inputs, written }, names))
}

/// Like [`template_query`], but drops metric names and may wait for the remote store.
///
/// # Errors
/// A one-line description of the failure.
pub fn query(
    context: EvalContext<'_>,
    data_source: DataSource,
    text: &str,
    budget: &mut Budget<'_>,
) -> Result<Rows, String> {
    keyed(&query_rows(context, Some(Extent::Configured), data_source, text, budget)?, false)
        .map_err(|error| error.to_string())
}

#[doc(hidden)]
pub fn ask(
    context: EvalContext<'_>,
    data_source: DataSource,
    text: &str,
    budget: &mut Budget<'_>,
) -> Result<Rows, String> {
    query(context, data_source, text, budget)
}

/// Runs a template's query. Health rules must not wait for the disk, so their templates cannot read stored series.
///
/// # Errors
/// A one-line description of the failure.
pub fn template_query(
    context: EvalContext<'_>,
    data_source: DataSource,
    text: &str,
    budget: &mut Budget<'_>,
) -> Result<Vec<(LabelSet, f64)>, String> {
    query_rows(context, None, data_source, text, budget)
}

fn query_rows(
    context: EvalContext<'_>,
    remote: Option<Extent>,
    data_source: DataSource,
    text: &str,
    budget: &mut Budget<'_>,
) -> Result<Rows, String> {
    let query = Query::parse(text).map_err(|error| error.to_string())?;
    let reads_store =
        DataSource::of([&query].into_iter()) == DataSource::History && !query.selections().is_empty();
    if data_source == DataSource::Verdicts && reads_store {
        return Err("templates of a rule on node or cluster health cannot query stored series".to_owned());
    }
    let prefetched = &Prefetched::default();
    let source =
        InputTrackingSource { context, prefetched, remote, source: data_source, inputs: RefCell::default() };
    instant(&source, &query, Options::instant(context.at_ms), budget).map_err(|error| error.to_string())
}

/// Whether a node that is not up has selected series. A node that is still awaited may have any.
pub fn is_hidden(context: EvalContext<'_>, query: &Query) -> bool {
    let selectors: Vec<Selector> =
        query.selections().into_iter().map(|(selection, _)| Selector::from(selection)).collect();
    let has = |node: &NodeVerdict| {
        selectors.iter().filter(|selector| selector.may_match(&node.member)).any(|selector| {
            node.is_awaited() && selector.matches_node(&node.member)
                || selector.has_any(context.store, &node.member)
        })
    };
    context.world.absent().any(has)
}

/// Whether a query reads the liveness of a node whose state is not known yet.
fn reads_awaited_node(world: &ClusterContext, query: &Query) -> bool {
    let selections = query.selections().into_iter().map(|(selection, _)| selection);
    let mut selectors = selections
        .filter(|selection| selection.name.as_deref().is_some_and(|name| name == catalog::NODE_UP.name))
        .map(Selector::from);
    selectors.any(|selector| {
        world.snapshot.nodes.iter().any(|node| node.is_awaited() && selector.matches_node(&node.member))
    })
}

/// A query source that records the age of each series it returns.
struct InputTrackingSource<'a> {
    context: EvalContext<'a>,
    prefetched: &'a Prefetched,
    /// `None` reads only the local store.
    remote: Option<Extent>,
    source: DataSource,
    inputs: RefCell<Inputs>,
}

impl InputTrackingSource<'_> {
    fn verdicts(&self, selection: &Selection, name: &str) -> Vec<SourceSeries> {
        let all = health_series::candidates(&self.context.world.snapshot, selection, name).into_iter();
        let sample = |value| vec![Sample { at_ms: self.context.at_ms, value }];
        all.filter(|(labels, _)| selection.matches(labels))
            .map(|(labels, value)| (labels, sample(value)))
            .collect()
    }

    /// Liveness is stored every 15 s, and not at all while the disk fails. A rule must see the current state.
    fn add_current(&self, selection: &Selection, name: &str, read: &mut Vec<SourceSeries>) {
        let mut places: HashMap<LabelSet, usize> =
            read.iter().map(|(labels, _)| labels.clone()).zip(0..).collect();
        for (labels, current) in self.verdicts(selection, name) {
            let Some((_, samples)) = places.remove(&labels).and_then(|place| read.get_mut(place)) else {
                read.push((labels, current));
                continue;
            };

            // An extra sample would distort counts over a range, so it is added only if it says something new.
            let is_known = |new: &Sample| {
                samples
                    .last()
                    .is_some_and(|last| last.value == new.value && new.at_ms - last.at_ms < CURRENT_MS)
            };
            if !current.iter().all(is_known) {
                samples.retain(|sample| sample.at_ms < self.context.at_ms);
                samples.extend(current);
            }
        }
    }

    /// Drops the aggregator's own series of edited and forgotten nodes, which would look like further nodes.
    fn drop_outdated(&self, selection: &Selection, read: &mut Vec<SourceSeries>) {
        let EvalContext { world, store, .. } = self.context;
        let writer = Owner::Writer(Writer::own().id());
        if store.has_many_ended(writer.id())
            && !read.iter().any(|(labels, _)| health_series::is_outdated(&world.snapshot, labels))
        {
            return;
        }
        let stored = Selector::from(selection.clone()).select(store, writer);
        let stored = stored.iter().map(|(_, spec)| LabelSet::new(seen(writer, spec)));
        let outdated: HashSet<LabelSet> =
            stored.filter(|labels| health_series::is_outdated(&world.snapshot, labels)).collect();
        read.retain(|(labels, _)| !outdated.contains(labels));
    }

    /// Adds series recorded in this group evaluation, which the store may not have yet.
    fn add_made(&self, selection: &Selection, read: &mut Vec<SourceSeries>) {
        let made: Vec<_> = self.context.made.iter().filter(|(labels, _)| selection.matches(labels)).collect();
        if made.is_empty() {
            return;
        }

        let mut places: HashMap<LabelSet, usize> =
            read.iter().map(|(labels, _)| labels.clone()).zip(0..).collect();
        for (labels, value) in made {
            let place = *places.entry(labels.clone()).or_insert(read.len());
            let sample = Sample { at_ms: self.context.at_ms, value: *value };
            match read.get_mut(place) {
                Some((_, samples)) if samples.last().is_some_and(|last| last.at_ms >= sample.at_ms) => {}
                Some((_, samples)) => samples.push(sample),
                None => read.push((labels.clone(), vec![sample])),
            }
        }
    }
}

impl Source for InputTrackingSource<'_> {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let present = selection
            .name
            .as_deref()
            .filter(|name| health_series::is_present(name) || *name == health_series::UP);
        if let Some(name) = present
            && self.source == DataSource::Verdicts
        {
            return Ok(self.verdicts(selection, name));
        }

        let EvalContext { world, store, .. } = self.context;
        let stored = TsdbSource { members: &world.members, store };
        let is_fleet_wide = self.remote == Some(Extent::Configured) && reads_recent(store);

        // Otherwise a forgotten node, or one of another shard, would raise alerts here.
        let is_wanted = |labels: &LabelSet| {
            let node = labels.get("node");
            is_fleet_wide
                || node.is_empty()
                || !host_job::is_host(labels)
                || world.snapshot.node(node).is_some()
        };

        let mut read = match (self.prefetched.samples(selection, from_ms, to_ms, budget)?, self.remote) {
            (Some(read), _) => read,
            (None, None) => stored.select(selection, from_ms, to_ms, budget)?,
            (None, Some(extent)) => {
                stored.select_with_remote(selection, (from_ms, to_ms), (extent, &is_wanted), budget)?
            }
        };

        if (from_ms..=to_ms).contains(&self.context.at_ms) {
            self.add_made(selection, &mut read);
            // The snapshot says nothing about a time before it was taken.
            if let Some(name) = present
                && world.snapshot.at.as_millis() <= self.context.at_ms
            {
                self.drop_outdated(selection, &mut read);
                self.add_current(selection, name, &mut read);
            }
        }

        for (labels, samples) in &read {
            let is_exported = is_fleet_wide && world.snapshot.node(labels.get("node")).is_none();
            let delay_ms = if is_exported { EXPORT_DELAY_MS } else { 0 };
            let to_ms = to_ms.saturating_sub(delay_ms);
            let at_ms = self.context.at_ms.saturating_sub(delay_ms);
            self.inputs.borrow_mut().add((labels, samples), to_ms, at_ms);
        }
        Ok(read)
    }

    fn precomputed(&self, selection: &Selection) -> Option<Vec<(LabelSet, f64)>> {
        self.prefetched.values(selection)
    }
}

#[cfg(test)]
mod tests;
