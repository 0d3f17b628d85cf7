//! Aggregates series while a source reads them, on any thread, so that only the groups are ever in memory.
//!
//! ```text
//!   samples ─► selector or range function ─► elementwise operations ─► accumulator of the series' group
//!                            ▲                          │
//!                            └──────── subquery ────────┘
//! ```

mod stage;

use crate::aggregate::accumulator::{Accumulator, Constructor, constructor};
use crate::aggregate::is_kept;
use crate::budget::Budget;
use crate::cell::is_absent;
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::grid::Grid;
use crate::labels::LabelSet;
use crate::matrix::{Matrix, Series};
use crate::narrowing::Narrowing;
use crate::range::range_position;
use crate::reduction::Reducer;
use crate::select_hints::Need;
use promql_parser::parser::token::T_MAX;
use promql_parser::parser::{AggregateExpr, Expr};
use stage::{Operation, Pipeline, Stage};
use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

/// An aggregation of an expression that can be evaluated for one series at a time.
pub struct Folding<'a> {
    /// Innermost first.
    stages: &'a [Stage<'a>],
    /// Whether a label is part of the grouping key.
    is_kept: &'a (dyn Fn(&str) -> bool + Sync),
    accumulator: Constructor,
    grid: Grid,
}

/// Applies a folding at some of its steps, to one series after another.
pub struct Folder<'a> {
    folding: &'a Folding<'a>,
    /// For each stage, its first step and its reducer.
    reducers: Vec<(usize, Reducer<'a>)>,
    /// The position of each group, by its unsorted labels. This saves a label set per series.
    places: HashMap<Vec<u8>, usize>,
    key: Vec<u8>,
    groups: Groups,
}

/// The aggregates of some series.
#[derive(Default)]
pub struct Groups {
    groups: Vec<(LabelSet, Box<dyn Accumulator>)>,
    /// The position of each group that was merged in.
    places: HashMap<LabelSet, usize>,
    /// For each stage, the metrics for which it gave values.
    metrics: Vec<BTreeSet<String>>,
}

impl Groups {
    /// Their size in memory.
    pub fn bytes(&self) -> usize {
        self.groups.iter().map(|(labels, accumulator)| labels.bytes() + accumulator.bytes()).sum()
    }
}

impl Folding<'_> {
    /// The series that the query needs.
    pub fn narrowing(&self) -> &Narrowing {
        &self.stages[0].narrowing
    }

    /// A window for each step of the result, which covers all that the step needs, through any subqueries.
    pub fn windows(&self) -> Need<'static> {
        let mut need = Need { ends: self.grid, back_ms: 0, function: Some("") };
        for stage in self.stages.iter().rev() {
            need.ends = stage.view.ends(need.ends);
            need.back_ms = need.back_ms.saturating_add(stage.back_ms);
        }
        need
    }

    /// Prepares to evaluate a range of the steps.
    pub fn folder(&self, mut steps: Range<usize>) -> Folder<'_> {
        let mut reducers: Vec<(usize, Reducer<'_>)> = Vec::new();
        for stage in self.stages.iter().rev() {
            if let Some(outer) = reducers.last().map(|(_, outer)| outer.reduction.need()) {
                let grid = stage.grid;
                steps =
                    grid.steps_before(outer.from_ms())..grid.steps_before(outer.to_ms().saturating_add(1));
            }
            reducers.push((steps.start, stage.reduction().reducer(steps.clone())));
        }
        reducers.reverse();
        let groups = Groups { metrics: vec![BTreeSet::new(); reducers.len()], ..Groups::default() };
        Folder { folding: self, reducers, places: HashMap::new(), key: Vec::new(), groups }
    }

    /// Adds a folder's groups to `all`, which starts as the default, and charges the budget. The order of the calls
    /// can affect the last digits of the result.
    pub fn merge(&self, all: &mut Groups, part: Groups, budget: &mut Budget<'_>) -> Result<(), Error> {
        all.metrics.resize(self.stages.len(), BTreeSet::new());
        for (all, part) in all.metrics.iter_mut().zip(part.metrics) {
            all.extend(part);
        }

        let mut bytes = 0;
        for (labels, other) in part.groups {
            let place = *all.places.entry(labels.clone()).or_insert(all.groups.len());
            if let Some((_, own)) = all.groups.get_mut(place) {
                let before = own.bytes();
                own.merge(&*other);
                bytes += own.bytes() - before;
            } else {
                budget.grow(place, self.grid.count, labels.bytes() + other.bytes())?;
                all.groups.push((labels, other));
            }
        }
        Ok(budget.take(bytes)?)
    }
}

impl Folder<'_> {
    /// Adds a series, and returns the number of values computed. `labels` gives what [`LabelSet::new`] takes, and must
    /// differ from those of all other series. Times ascend strictly, and there are no native histograms.
    pub fn add<'l, N: AsRef<str>, L: Iterator<Item = (N, &'l str)>>(
        &mut self,
        metric: &str,
        labels: impl Fn() -> L,
        times: &[i64],
        values: &[f64],
        budget: &Budget<'_>,
    ) -> Result<usize, Error> {
        let (first, values, computed) = self.evaluate(metric, times, values, budget)?;
        if values.iter().all(|value| is_absent(*value)) {
            return Ok(computed);
        }

        let Folder { folding, places, key, groups: Groups { groups, .. }, .. } = self;
        let is_kept = folding.is_kept;
        let kept = || labels().filter(move |(name, _)| is_kept(name.as_ref()));
        key.clear();

        for (name, value) in kept() {
            for text in [name.as_ref(), value] {
                key.extend_from_slice(text.as_bytes());
                // UTF-8 has no such byte.
                key.push(0xff);
            }
        }

        let place = places.get(key.as_slice()).copied().unwrap_or(groups.len());
        if place == groups.len() {
            places.insert(key.clone(), place);
            groups.push((LabelSet::new(kept()), (folding.accumulator)()));
        }

        groups[place].1.add(first, &values);
        Ok(computed)
    }

    /// The aggregates of the series that were added.
    pub fn finish(self) -> Groups {
        self.groups
    }

    /// Returns a series' first step, its values from there on, and the number of values of all stages.
    fn evaluate(
        &mut self,
        metric: &str,
        times: &[i64],
        values: &[f64],
        budget: &Budget<'_>,
    ) -> Result<(usize, Vec<f64>, usize), Error> {
        let mut first = 0;
        let mut live = Vec::new();
        let mut inner = None::<Grid>;
        let mut computed = 0;
        let stages = self.folding.stages.iter().zip(&mut self.groups.metrics);
        for ((stage, metrics), (skipped, reducer)) in stages.zip(&mut self.reducers) {
            (first, live) = match inner {
                None => reducer.reduce_live(times, values, budget)?,
                Some(inner) => {
                    let (times, values): (Vec<i64>, Vec<f64>) =
                        inner.times().zip(live).filter(|(_, value)| !is_absent(*value)).unzip();
                    reducer.reduce_live(&times, &values, budget)?
                }
            };

            first += *skipped;
            computed += live.len();

            if !metrics.contains(metric) && live.iter().any(|value| !is_absent(*value)) {
                metrics.insert(metric.to_owned());
            }

            for map in &stage.maps {
                map(first, &mut live);
            }

            inner = Some(stage.grid.slice(first..first + live.len()));
        }

        Ok((first, live, computed))
    }
}

impl Evaluator<'_, '_> {
    /// Lets the source evaluate an expression, and any aggregation of it, while it reads. `None` if it cannot.
    pub(super) fn folded(
        &mut self,
        expr: &Expr,
        aggregate: Option<&AggregateExpr>,
        grid: Grid,
    ) -> Result<Option<Matrix>, Error> {
        // Without an aggregation, each series is its own group, whose maximum is the series.
        let Some(accumulator) = constructor(aggregate.map_or(T_MAX, |it| it.op.id())) else {
            return Ok(None);
        };

        let before = self.budget.bytes();
        let Some(Pipeline { selector, stages, drops_name }) = self.pipeline(expr, grid)? else {
            return Ok(None);
        };

        let modifier = aggregate.map(|it| it.modifier.as_ref());
        let is_kept = &|name: &str| modifier.is_none_or(|modifier| is_kept(name, modifier));
        let folding = Folding { stages: &stages, is_kept, accumulator, grid };
        let need = stages[0].reduction().need();
        let found = self.source.folded(&self.query.selection(selector), &need, &folding, self.budget)?;
        self.budget.release_to(before);

        let Some(Groups { mut groups, metrics, .. }) = found else { return Ok(None) };
        for (at, (stage, own)) in stages.iter().zip(&metrics).enumerate() {
            let Operation::Function(call, name, parameters) = &stage.operation else { continue };
            self.check_parameters(call, name, parameters, !metrics[at.saturating_sub(1)].is_empty())?;
            let place = self.query.spans().argument(call, range_position(name)).to_owned();
            for metric in own {
                self.doubt_counter(name, metric, &place);
            }
        }

        self.budget.make(groups.len(), grid.count)?;
        groups.sort_by(|left, right| left.0.cmp(&right.0));
        let series = groups.into_iter().map(|(labels, accumulator)| {
            let drops_name = drops_name && !labels.name().is_empty();
            Series { labels, drops_name, values: accumulator.values(grid.count) }
        });
        Ok(Some(series.collect()))
    }
}
