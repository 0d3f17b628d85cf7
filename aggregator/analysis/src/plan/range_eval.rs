//! Range evaluation of a rule: its results, and the age of its inputs, at every evaluation time. One range query reads
//! each file once instead of once per evaluation.

use quorate_alerting::eval::{EvalContext, EvalResult, Inputs, is_hidden};
use quorate_alerting::health_series::DataSource;
use quorate_alerting::log_eval;
use quorate_common::memory;
use quorate_common::model::node::Member;
use quorate_logs::LogSource;
use quorate_promql::cell::is_absent;
use quorate_promql::memory_source::MemorySource;
use quorate_promql::{
    Budget, Data, Error, Grid, LabelSet, Limits, Options, Query, STEPS_MAX, Sample, Selection, Series,
    Source, SourceSeries, Stop, evaluate,
};
use quorate_query::remote::Extent;
use quorate_query::tsdb_source::TsdbSource;
use quorate_rules::{LogRule, Rule};
use quorate_tsdb::Select;
use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Query limits per rule and time range. A range that exceeds them is split.
const LIMITS: Limits = Limits { samples_max: 20_000_000, series_max: 200_000, bytes_max: 512 << 20 };

/// The recorded data that a plan runs on.
#[derive(Clone, Copy)]
pub struct RecordedData<'a> {
    /// All nodes enrolled during the range.
    pub members: &'a [Member],
    /// Stored series.
    pub store: &'a dyn Select,
}

/// The data sources of one simulation.
#[derive(Clone, Copy)]
pub(crate) struct PlanSource<'a> {
    /// The recorded data.
    pub past: RecordedData<'a>,
    /// Stored logs.
    pub logs: &'a dyn LogSource,
    /// The metric names and output of its own recording rules, which replace the stored series of those names.
    pub made: (&'a HashSet<Arc<str>>, &'a MemorySource),
}

/// A rule's results and inputs over a range of evaluations.
#[derive(Debug)]
pub struct RangeEval {
    grid: Grid,
    rows: Vec<Series>,
    recovered: Option<Vec<Series>>,
    reads: Vec<Read>,
}

/// The series read by one selector, for all evaluations.
#[derive(Debug)]
struct Read {
    from_ms: i64,
    to_ms: i64,
    series: Vec<SourceSeries>,
}

/// Results shared between simulations, by expressions, start, step, and whether the rule has alerts.
pub(crate) type Courses = HashMap<(String, i64, i64, bool), Arc<Outcome>>;
/// Results for consecutive sub-ranges, or the evaluation error.
pub(crate) type Outcome = Result<Vec<RangeEval>, Error>;

/// A rule and the times at which it is evaluated.
pub(crate) struct RuleRange<'a> {
    pub rule: &'a Rule,
    pub grid: Grid,
    pub is_open: bool,
}

/// Evaluates a rule over `grid`. Inputs are retained only if the rule has results or existing alerts.
///
/// # Errors
/// The plan is stopped. Rule errors are returned in the outcome.
pub(crate) fn courses(
    source: PlanSource<'_>,
    RuleRange { rule, grid, is_open }: RuleRange<'_>,
    known: &mut Courses,
    stop: &dyn Fn() -> Option<Stop>,
) -> Result<Arc<Outcome>, Stop> {
    let reads_made = |query: &Query| {
        let selections = query.selections();
        selections.iter().any(|(one, _)| one.name.as_deref().is_some_and(|name| source.made.0.contains(name)))
    };

    let is_own =
        !source.made.0.is_empty() && (reads_made(&rule.expr) || rule.recovery().is_some_and(reads_made));
    let recover = rule.recovery_text().unwrap_or_default();
    let key =
        (format!("{}\n{}\n{recover}", rule.language(), rule.text), grid.start_ms, grid.step_ms, is_open);
    if !is_own && let Some(found) = known.get(&key) {
        return Ok(found.clone());
    }

    let mut all = Vec::new();
    let outcome = match fill(source, RuleRange { rule, grid, is_open }, stop, &mut all) {
        Ok(()) => Ok(all),
        Err(error) => match stop() {
            Some(stop) => return Err(stop),
            None => Err(error),
        },
    };
    let outcome = Arc::new(outcome);
    if !is_own {
        known.insert(key, outcome.clone());
    }
    Ok(outcome)
}

fn fill(
    source: PlanSource<'_>,
    RuleRange { rule, grid, is_open }: RuleRange<'_>,
    stop: &dyn Fn() -> Option<Stop>,
    all: &mut Vec<RangeEval>,
) -> Result<(), Error> {
    let course = RangeEval::of(source, rule, grid, is_open, stop);
    let is_long = grid.count > STEPS_MAX || matches!(course, Err(Error::Overrun(_)));
    if is_long && grid.count > 1 && stop().is_none() {
        let half = grid.count / 2;
        let step = i64::try_from(half).unwrap_or(i64::MAX).saturating_mul(grid.step_ms);
        let later = Grid { start_ms: grid.start_ms + step, count: grid.count - half, ..grid };
        fill(source, RuleRange { rule, grid: Grid { count: half, ..grid }, is_open }, stop, all)?;
        return fill(source, RuleRange { rule, grid: later, is_open }, stop, all);
    }
    all.push(course?);
    Ok(())
}

impl RangeEval {
    fn of(
        source: PlanSource<'_>,
        rule: &Rule,
        grid: Grid,
        is_open: bool,
        stop: &dyn Fn() -> Option<Stop>,
    ) -> Result<RangeEval, Error> {
        if let Some(logql) = &rule.logql {
            let mut budget = Budget::new(scaled_limits(), stop);
            let rows = logql.condition.range(source.logs, grid.bounded()?, &mut budget)?;
            let recover = if is_open || !rows.is_empty() { logql.recover.as_ref() } else { None };
            let recovered =
                recover.map(|recover| recover.operand.range(source.logs, grid, &mut budget)).transpose()?;
            return Ok(RangeEval { grid, rows, recovered, reads: Vec::new() });
        }

        let ask = |watched: &RecordingSource<'_>| {
            let mut budget = Budget::new(scaled_limits(), stop);
            let rows = rows_of(&rule.expr, watched, grid, &mut budget)?;
            let recover = if is_open || !rows.is_empty() { rule.recovery() } else { None };
            let recovered =
                recover.map(|recover| rows_of(recover, watched, grid, &mut budget)).transpose()?;
            Ok::<_, Error>((rows, recovered))
        };

        let mut watched = RecordingSource { source, reads: None };
        let (mut rows, mut recovered) = ask(&watched)?;
        if is_open || !rows.is_empty() {
            watched.reads = Some(RefCell::default());
            (rows, recovered) = ask(&watched)?;
        }

        Ok(RangeEval {
            grid,
            rows,
            recovered,
            reads: watched.reads.map(RefCell::into_inner).unwrap_or_default(),
        })
    }

    /// The time and index of each evaluation.
    pub fn rounds(&self) -> impl Iterator<Item = (i64, usize)> + use<> {
        self.grid.times().zip(0..)
    }

    /// Whether an evaluation has any result.
    pub fn holds(&self, round: usize) -> bool {
        self.rows.iter().any(|series| !is_absent(series.at(round)))
    }

    /// The results of an evaluation.
    pub fn at(&self, round: usize) -> Vec<(LabelSet, f64)> {
        rows_at(&self.rows, round)
    }

    /// One evaluation of a log rule whose alerts have the labels `known`.
    pub fn log_result(&self, round: usize, rule: &LogRule, known: &[LabelSet]) -> EvalResult {
        let recover = rule.recover.as_ref().zip(self.recovered.as_ref());
        let recovered =
            recover.map(|(recover, operand)| log_eval::recovered(recover, rows_at(operand, round), known));
        log_eval::result(self.at(round), recovered)
    }

    /// The released form of [`Self::result_at`].
    #[doc(hidden)]
    pub fn sight(
        &self,
        round: usize,
        context: EvalContext<'_>,
        (expr, matters): (&Query, &dyn Fn(&str) -> bool),
    ) -> EvalResult {
        self.result_at(round, context, expr, matters)
    }

    /// One evaluation as the live engine would have seen it, with the inputs of the nodes that `matters` accepts.
    pub fn result_at(
        &self,
        round: usize,
        context: EvalContext<'_>,
        expr: &Query,
        matters: &dyn Fn(&str) -> bool,
    ) -> EvalResult {
        let mut inputs = Inputs { is_hidden: is_hidden(context, expr), ..Inputs::default() };
        for read in &self.reads {
            let from_ms = read.from_ms + (context.at_ms - self.grid.start_ms);
            let to_ms = read.to_ms - (self.grid.end_ms() - context.at_ms);
            for (labels, samples) in read.series.iter().filter(|(labels, _)| matters(labels.get("node"))) {
                inputs.add((labels, cut(samples, from_ms, to_ms)), to_ms, context.at_ms);
            }
        }

        let has = |series: &&Series| !is_absent(series.at(round));
        let labels = |rows: &Vec<Series>| rows.iter().filter(has).map(|one| one.labels.clone()).collect();
        let recovered = self.recovered.as_ref().map(labels);
        let written = HashMap::new();
        EvalResult { ground: DataSource::History, rows: self.at(round), recovered, inputs, written }
    }
}

fn rows_at(series: &[Series], round: usize) -> Vec<(LabelSet, f64)> {
    let values = series.iter().map(|series| (series, series.at(round)));
    values.filter(|(_, value)| !is_absent(*value)).map(|(it, value)| (it.labels.clone(), value)).collect()
}

fn cut(samples: &[Sample], from_ms: i64, to_ms: i64) -> &[Sample] {
    let from = samples.partition_point(|sample| sample.at_ms < from_ms);
    let to = samples.partition_point(|sample| sample.at_ms <= to_ms);
    samples.get(from..to).unwrap_or_default()
}

/// An expression's results at every step, without metric names.
fn rows_of(
    query: &Query,
    source: &dyn Source,
    grid: Grid,
    budget: &mut Budget<'_>,
) -> Result<Vec<Series>, Error> {
    let answer = evaluate(query, source, Options::range(grid), budget)?;
    match answer.data {
        Data::Vector(mut series) => {
            for one in &mut series {
                one.labels = one.labels.ignore(&[]);
            }
            Ok(series)
        }
        Data::Scalar(values) => Ok(vec![Series { labels: LabelSet::default(), drops_name: false, values }]),
        Data::Text(_) | Data::Ranges(_) => Error::data("a rule needs an instant vector or a scalar"),
    }
}

/// A simulation's query source, which can record the series it returns.
struct RecordingSource<'a> {
    source: PlanSource<'a>,
    reads: Option<RefCell<Vec<Read>>>,
}

impl Source for RecordingSource<'_> {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let (names, made) = self.source.made;
        let is_made = selection.name.as_deref().is_some_and(|name| names.contains(name));
        let RecordedData { members, store } = self.source.past;
        let series = match is_made {
            true => made.select(selection, from_ms, to_ms, budget)?,
            false => {
                let stored = TsdbSource { members, store };
                let remote = Extent::Configured;
                stored.select_with_remote(selection, (from_ms, to_ms), (remote, &|_| true), budget)?
            }
        };

        if let Some(reads) = &self.reads {
            let samples: usize = series.iter().map(|(_, samples)| samples.len()).sum();
            budget.take(samples.saturating_mul(size_of::<Sample>()))?;
            reads.borrow_mut().push(Read { from_ms, to_ms, series: series.clone() });
        }
        Ok(series)
    }
}

fn scaled_limits() -> Limits {
    Limits { bytes_max: memory::share(8, LIMITS.bytes_max), ..LIMITS }
}
