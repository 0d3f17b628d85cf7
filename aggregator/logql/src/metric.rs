//! Metric queries. Range aggregations are computed here, and everything around them by the PromQL evaluator.

mod aggregation;
mod collector;
mod counter;
mod fold;
mod quantile;
mod windows;

pub(crate) use aggregation::{Grouping, Operation, RangeAggregation, Unwrap};

use crate::pipeline::{LabelSource, Scratch, Stage};
use crate::selector::Selector;
use quorate_common::model::label::Labels;
use quorate_logs::{Entry, LogSource, ScanStats};
use quorate_promql::cell::STALE;
use quorate_promql::{Answer, Budget, Error, Grid, Notes, Options, Sample, Selection, Source, SourceSeries};
use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

/// The metric name of a range aggregation in PromQL, before its index.
pub(crate) const PLACEHOLDER: &str = "logql_range_";

/// A query that computes series from logs.
#[derive(Clone, Debug)]
pub struct MetricQuery {
    pub(crate) text: String,
    pub(crate) promql_text: String,
    pub(crate) promql: Arc<quorate_promql::Query>,
    pub(crate) aggregations: Vec<RangeAggregation>,
}

impl MetricQuery {
    /// Evaluates the query at the steps of `options`.
    pub fn evaluate(
        &self,
        source: &dyn LogSource,
        options: Options,
        budget: &mut Budget<'_>,
    ) -> Result<(Answer, ScanStats), Error> {
        let source =
            Aggregations { query: self, logs: source, grid: options.grid, stats: RefCell::default() };
        let answer =
            quorate_promql::evaluate(&self.promql, &source, Options { lookback_ms: 1, ..options }, budget)?;
        // Annotations refer to positions in the PromQL text, which the user has not seen.
        let answer = Answer { notes: Notes::default(), ..answer };
        Ok((answer, source.stats.into_inner()))
    }

    /// Treats a label with an empty value as absent, as the labels of an alert must.
    pub fn without_empty_labels(mut self) -> MetricQuery {
        for aggregation in &mut self.aggregations {
            aggregation.keeps_empty_labels = false;
        }
        self
    }

    /// Lets its scans use a second thread. That thread has a low priority, so a rule must not wait for it.
    pub fn with_helper(mut self) -> MetricQuery {
        // The last digits of a variance depend on the order in which its parts are merged.
        let is_stable =
            |one: &&mut RangeAggregation| !matches!(one.operation, Operation::Stddev | Operation::Stdvar);
        for aggregation in self.aggregations.iter_mut().filter(is_stable) {
            aggregation.has_helper = true;
        }
        self
    }

    /// The query in PromQL, with a placeholder selector for each range aggregation.
    pub fn promql(&self) -> &str {
        &self.promql_text
    }

    /// Answers the placeholders of [`MetricQuery::promql`] at the steps of a grid. Its series have no metric name.
    pub fn source<'a>(&'a self, logs: &'a dyn LogSource, grid: Grid) -> impl Source + 'a {
        Aggregations { query: self, logs, grid, stats: RefCell::default() }
    }

    /// Its stream selectors, from left to right.
    pub fn selectors(&self) -> Vec<&Selector> {
        self.aggregations.iter().map(|aggregation| &aggregation.pipeline.selector).collect()
    }

    /// Whether an entry passes the selector and the pipeline of any range aggregation.
    pub fn accepts(&self, stream: &Labels, entry: Entry<'_>) -> bool {
        let mut pipelines = self.aggregations.iter().map(|one| &one.pipeline);
        pipelines
            .any(|it| it.selector.matches(stream) && it.run(stream, entry, &mut Scratch::new(it)).is_some())
    }

    /// Whether it uses `absent_over_time`.
    pub fn detects_absence(&self) -> bool {
        self.aggregations.iter().any(|one| matches!(one.operation, Operation::Absent))
    }

    /// Whether every range aggregation counts lines or bytes.
    pub fn only_counts(&self) -> bool {
        !self.detects_absence() && self.aggregations.iter().all(|one| one.unwrap.is_none())
    }

    /// How far before a step it reads, in nanoseconds.
    pub fn lookback_ns(&self) -> i64 {
        let each = self.aggregations.iter().map(|one| one.range_ns.saturating_add(one.offset_ns));
        each.max().unwrap_or(0).max(0)
    }

    /// How far after a step it reads, in nanoseconds.
    pub fn lookahead_ns(&self) -> i64 {
        self.aggregations.iter().map(|one| one.offset_ns.saturating_neg()).fold(0, i64::max)
    }

    /// Whether a template may call `now`.
    pub fn may_read_clock(&self) -> bool {
        self.aggregations.iter().flat_map(|one| &one.pipeline.stages).any(|stage| match stage {
            Stage::LineFormat(template) => template.calls("now"),
            Stage::LabelFormat(labels) => labels
                .iter()
                .any(|(_, source)| matches!(source, LabelSource::Template(it) if it.calls("now"))),
            _ => false,
        })
    }
}

impl fmt::Display for MetricQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

struct Aggregations<'a> {
    query: &'a MetricQuery,
    logs: &'a dyn LogSource,
    grid: Grid,
    stats: RefCell<ScanStats>,
}

impl Source for Aggregations<'_> {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let index = selection.metric().and_then(|name| name.strip_prefix(PLACEHOLDER)?.parse::<usize>().ok());
        let Some(aggregation) = index.and_then(|index| self.query.aggregations.get(index)) else {
            return Ok(Vec::new());
        };

        let (series, stats) = aggregation.evaluate(self.logs, self.grid.bounded()?, budget)?;
        let mut found = Vec::new();
        for (labels, values) in series {
            let mut samples = Vec::new();
            let mut was_present = false;
            for (at_ms, value) in self.grid.times().zip(values) {
                // A staleness marker keeps the evaluator's lookback from filling an empty step.
                let sample = value.or(was_present.then_some(STALE)).map(|value| Sample { at_ms, value });
                if (from_ms..=to_ms).contains(&at_ms) {
                    samples.extend(sample);
                }
                was_present = value.is_some();
            }
            budget.take(size_of_val(samples.as_slice()))?;
            found.push((labels, samples));
        }

        self.stats.borrow_mut().add(stats);
        Ok(found)
    }
}
