//! The evaluator, which walks a query's syntax tree.

use crate::annotations::Notes;
use crate::budget::Budget;
use crate::cell::ABSENT;
use crate::error::Error;
use crate::grid::Grid;
use crate::matrix::{Matrix, Series, Value, finish};
use crate::narrowing::Requirements;
use crate::native::{Histograms, Pool};
use crate::parse::{Query, bare};
use crate::select::value_of;
use crate::source::{Sample, Source, SourceSeries};
use crate::window::{Ranges, Samples};
use promql_parser::parser::Expr;
use promql_parser::parser::value::ValueType;

/// How a query is evaluated.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The steps to evaluate.
    pub grid: Grid,
    /// Whether it is an instant query; its grid then has one step.
    pub is_instant: bool,
    /// The lookback delta; five minutes in Prometheus.
    pub lookback_ms: i64,
    /// The default subquery step.
    pub subquery_step_ms: i64,
}

impl Options {
    /// An instant query with the default lookback.
    pub fn instant(at_ms: i64) -> Options {
        Options { is_instant: true, ..Options::range(Grid::instant(at_ms)) }
    }

    /// A range query with the default lookback.
    pub fn range(grid: Grid) -> Options {
        Options { grid, is_instant: false, lookback_ms: 300_000, subquery_step_ms: 60_000 }
    }
}

/// A query result with its annotations.
#[derive(Debug)]
pub struct Answer {
    /// The result.
    pub data: Data,
    /// Warnings and infos.
    pub notes: Notes,
    /// The native histograms that handles in the result refer to.
    pub histograms: Histograms,
}

/// The result of a query.
#[derive(Debug)]
pub enum Data {
    /// A number per step.
    Scalar(Vec<f64>),
    /// A string.
    Text(String),
    /// Series with a value per step. In result order for an instant query, otherwise sorted by labels.
    Vector(Vec<Series>),
    /// A range vector. Only instant queries return one.
    Ranges(Vec<SourceSeries>),
}

/// The state of one evaluation.
pub(crate) struct Evaluator<'a, 'b> {
    pub(super) source: &'a dyn Source,
    pub(super) budget: &'a mut Budget<'b>,
    pub(super) query: &'a Query,
    pub(super) notes: Notes,
    pub(super) pool: Pool<'a>,
    /// How often it has started again with fewer steps.
    pub(super) retries: usize,
    /// What the operators around the current expression require of its selectors.
    pub(super) requirements: Requirements,
    pub(super) is_in_subquery: bool,
    pub(super) options: Options,
}

/// Evaluates a query. A range query may have no more steps than [`crate::STEPS_MAX`] allows.
pub fn evaluate(
    query: &Query,
    source: &dyn Source,
    options: Options,
    budget: &mut Budget<'_>,
) -> Result<Answer, Error> {
    options.grid.bounded()?;
    let mut evaluator = Evaluator::new(query, source, options, budget);
    let data = evaluator.answer()?;
    let histograms = data.histograms(&evaluator.pool);
    Ok(Answer { data, notes: evaluator.notes, histograms })
}

impl Data {
    fn histograms(&self, pool: &Pool<'_>) -> Histograms {
        match self {
            Data::Vector(series) => {
                Histograms::of(series.iter().flat_map(|own| own.values.iter().copied()), pool)
            }
            Data::Ranges(series) => {
                Histograms::of(series.iter().flat_map(|own| own.1.iter().map(|sample| sample.value)), pool)
            }
            Data::Scalar(_) | Data::Text(_) => Histograms::default(),
        }
    }
}

impl<'a, 'b> Evaluator<'a, 'b> {
    pub(super) fn new(
        query: &'a Query,
        source: &'a dyn Source,
        options: Options,
        budget: &'a mut Budget<'b>,
    ) -> Evaluator<'a, 'b> {
        let notes = Notes::default();
        let pool = Pool::new(source);
        Evaluator {
            source,
            budget,
            query,
            notes,
            pool,
            retries: 0,
            requirements: Vec::new(),
            is_in_subquery: false,
            options,
        }
    }

    /// The steps of the whole query.
    pub(super) fn whole(&self) -> Grid {
        self.options.grid
    }

    pub(super) fn lookback_ms(&self) -> i64 {
        self.options.lookback_ms
    }

    pub(super) fn is_instant(&self) -> bool {
        self.options.is_instant
    }

    /// Whether the order of the current expression's series has a meaning. It has none over a range of steps.
    pub(super) fn has_order(&self) -> bool {
        self.is_instant() && !self.is_in_subquery
    }

    fn answer(&mut self) -> Result<Data, Error> {
        let query = self.query;
        let grid = self.options.grid;

        if query.expr().value_type() == ValueType::Matrix {
            return self.answer_ranges();
        }

        Ok(match self.eval_sliced(query.expr(), grid)? {
            Value::Scalar(values) => Data::Scalar(values),
            Value::Text(text) if self.is_instant() => Data::Text(text),
            Value::Text(_) => return unfit("string"),
            Value::Vector(matrix) => {
                let mut matrix = finish(matrix)?;
                if !self.is_instant() {
                    matrix.sort_by(|left, right| left.labels.cmp(&right.labels));
                }
                Data::Vector(matrix)
            }
        })
    }

    fn answer_ranges(&mut self) -> Result<Data, Error> {
        if !self.is_instant() {
            return unfit("range vector");
        }

        let query = self.query;
        let grid = self.options.grid;
        let ranges = self.eval_ranges(query.expr(), grid, "")?;
        let mut found = Vec::with_capacity(ranges.series.len());
        let mut samples = Samples::default();
        for series in &ranges.series {
            let labels = if series.drops_name { series.labels.ignore(&[]) } else { series.labels.clone() };
            ranges.sweep(samples.load(&series.run), grid, |window| {
                let pairs = window.times.iter().zip(window.values);
                let samples = pairs.map(|(at_ms, value)| Sample { at_ms: *at_ms, value: *value }).collect();
                found.push((labels.clone(), samples));
                Ok::<_, Error>(())
            })?;
        }
        Ok(Data::Ranges(found))
    }

    /// Charges the budget for native histograms created since the last call.
    pub(super) fn pay(&mut self) -> Result<(), Error> {
        Ok(self.budget.take(self.pool.take_bytes())?)
    }

    /// Evaluates a subexpression at the steps of a grid.
    pub(super) fn eval(&mut self, expr: &Expr, grid: Grid) -> Result<Value, Error> {
        // A subquery can have any number of steps, so charge them before allocating.
        self.budget.make(1, grid.count)?;
        if let Some(matrix) = self.precomputed(expr)? {
            return Ok(Value::Vector(matrix));
        }

        match expr {
            Expr::Paren(paren) => self.eval(&paren.expr, grid),
            Expr::NumberLiteral(literal) => Ok(Value::Scalar(vec![literal.val; grid.count])),
            Expr::StringLiteral(literal) => Ok(Value::Text(literal.val.clone())),
            Expr::VectorSelector(selector) => Ok(Value::Vector(self.vector(selector, grid, value_of)?)),
            Expr::Unary(unary) => {
                let value = self.eval(&unary.expr, grid)?;
                self.negate(value)
            }
            Expr::Aggregate(aggregate) => self.aggregate(expr, aggregate, grid).map(Value::Vector),
            Expr::Binary(binary) => self.binary(binary, grid),
            Expr::Call(call) => self.call(expr, call, grid),
            Expr::MatrixSelector(_) | Expr::Subquery(_) => {
                Err(Error::Unsupported("a range vector in this position".to_owned()))
            }
            Expr::Extension(_) => Err(Error::Unsupported("an extension".to_owned())),
        }
    }

    /// Evaluates an instant vector expression.
    pub(super) fn eval_vector(&mut self, expr: &Expr, grid: Grid) -> Result<Matrix, Error> {
        match self.eval(expr, grid)? {
            Value::Vector(matrix) => Ok(matrix),
            _ => Error::data("expected an instant vector"),
        }
    }

    /// Evaluates a scalar expression.
    pub(super) fn eval_scalar(&mut self, expr: &Expr, grid: Grid) -> Result<Vec<f64>, Error> {
        match self.eval(expr, grid)? {
            Value::Scalar(values) => Ok(values),
            _ => Error::data("expected a scalar"),
        }
    }

    /// Evaluates a range vector as the argument of `function`, which is empty if the range vector is the query result.
    pub(super) fn eval_ranges(&mut self, expr: &Expr, grid: Grid, function: &str) -> Result<Ranges, Error> {
        match bare(expr) {
            Expr::MatrixSelector(selector) => self.ranges(selector, grid, function),
            Expr::Subquery(subquery) => self.subquery(subquery, grid),
            _ => Error::data("expected a range vector"),
        }
    }
}

fn unfit<T>(kind: &str) -> Result<T, Error> {
    Error::data(format!(
        "invalid expression type \"{kind}\" for range query, must be Scalar or instant Vector"
    ))
}

/// The value of a scalar that has no sample.
pub(crate) const NO_SCALAR: f64 = f64::NAN;

/// A parameter's value at a step.
pub(crate) fn on_step(values: &[f64], step: usize) -> f64 {
    values.get(step).copied().unwrap_or(ABSENT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::{Limits, Overrun, Stop};
    use crate::source::Selection;

    /// One series with a sample per second, for any selector.
    struct Seconds;

    impl Source for Seconds {
        fn select(
            &self,
            _: &Selection,
            from: i64,
            to: i64,
            budget: &mut Budget<'_>,
        ) -> Result<Vec<SourceSeries>, Error> {
            let times = (from.max(0)..=to.min(600_000)).filter(|at_ms| at_ms % 1000 == 0);
            let samples: Vec<_> = times.map(|at_ms| Sample { at_ms, value: at_ms as f64 / 1000.0 }).collect();
            budget.read(samples.len())?;
            Ok(vec![(crate::LabelSet::new([("__name__", "x")]), samples)])
        }
    }

    fn ask(text: &str, limits: Limits, stop: &dyn Fn() -> Option<Stop>) -> Result<Data, Error> {
        let query = Query::parse(text)?;
        let mut budget = Budget::new(limits, stop);
        evaluate(&query, &Seconds, Options::instant(600_000), &mut budget).map(|answer| answer.data)
    }

    #[test]
    fn deepest_query_fits_in_small_stack() {
        for (before, after, levels) in [
            ("abs(", ")", 98),
            ("-(", ")", 49),
            ("max_over_time(", "[1m:1m])", 49),
            ("x and (", ")", 49),
            ("x ^ ", "", 98),
        ] {
            let text = format!("{}x{}", before.repeat(levels), after.repeat(levels));
            let thread = std::thread::Builder::new().stack_size(1 << 20);
            let worker = thread.spawn(move || ask(&text, Limits::default(), &|| None).is_ok()).unwrap();
            assert!(worker.join().unwrap(), "{before}");
        }
    }

    #[test]
    fn charges_subquery_steps_before_allocating() {
        for text in ["sum_over_time(vector(1)[100y:1ms])", "sum_over_time(x[100y:1ms])"] {
            let error = ask(text, Limits::default(), &|| None).unwrap_err();
            assert!(matches!(error, Error::Overrun(Overrun::Samples(_))), "{text}: {error}");
        }
    }

    /// Ten series with different names.
    struct Names;

    impl Source for Names {
        fn select(
            &self,
            _: &Selection,
            from: i64,
            to: i64,
            budget: &mut Budget<'_>,
        ) -> Result<Vec<SourceSeries>, Error> {
            budget.read(10)?;
            let at_ms = to.min(600_000).max(from);
            let series = |name: usize| {
                let labels = crate::LabelSet::new([("__name__", format!("x{name}"))]);
                (labels, vec![Sample { at_ms, value: 1.0 }])
            };
            Ok((0..10).map(series).collect())
        }
    }

    #[test]
    fn rejects_huge_subqueries_early() {
        for text in [
            r#"count_over_time({__name__=~".+"}[1y:1s])"#,
            r#"count_over_time(count_over_time({__name__=~".+"}[1w:1s])[1y:1s])"#,
            r#"{__name__=~".+"} * on () group_left () sum(sum_over_time({__name__=~".+"}[100d:1s]))"#,
        ] {
            let query = Query::parse(text).unwrap();
            let mut budget = Budget::new(Limits::default(), &|| None);
            let error = evaluate(&query, &Names, Options::instant(600_000), &mut budget).unwrap_err();
            let expected =
                "query processing would load too many samples into memory in query execution, limit 50000000";
            assert_eq!(error.to_string(), expected, "{text}");
        }
    }

    #[test]
    fn charges_growing_labels_and_series_before_allocating() {
        let seed = r#"label_replace(vector(1), "a", "x", "", "")"#;
        let nested = |call: &str, rest: &str| format!("{}{seed}{}", call.repeat(7), rest.repeat(7));
        let turns = r#"count_values("v", vector(time()))"#;
        for text in [
            nested("label_join(", &format!(r#", "a", ""{})"#, r#", "a""#.repeat(8))),
            nested("label_replace(", r#", "a", "$1$1$1$1$1$1$1$1", "a", "(.*)")"#),
            format!("count_over_time({turns}[10m:10ms])"),
            format!(
                r#"count_over_time(({{__name__=~".+"}} @ 600 > bool on () group_left (v) {turns})[200s:1s])"#
            ),
        ] {
            let mut budget = Budget::new(Limits { bytes_max: 1 << 20, ..Limits::default() }, &|| None);
            let answer =
                evaluate(&Query::parse(&text).unwrap(), &Names, Options::instant(600_000), &mut budget);
            let error = answer.map(drop).expect_err(&text);
            assert!(matches!(error, Error::Overrun(Overrun::Bytes(_))), "{text}: {error}");
        }
    }

    #[test]
    fn limits_range_query_steps() {
        let ask = |end_ms| {
            let options = Options::range(Grid::range(0, end_ms, 1).unwrap());
            let mut budget = Budget::new(Limits::default(), &|| None);
            evaluate(&Query::parse("x").unwrap(), &Seconds, options, &mut budget)
        };
        assert!(ask(11_000).is_ok());
        let error = ask(11_001).unwrap_err().to_string();
        assert!(error.starts_with("exceeded maximum resolution of 11,000 points per timeseries."), "{error}");
    }

    #[test]
    fn cancels_within_one_long_series() {
        let query = Query::parse("sum_over_time(x[10m] @ 600)").unwrap();
        let asked = std::cell::Cell::new(0);
        let ask = |stops_at: usize, end_ms| {
            asked.set(0);
            let stop = || {
                asked.set(asked.get() + 1);
                (asked.get() >= stops_at).then_some(Stop::Cancelled)
            };
            let options = Options::range(Grid::range(0, end_ms, 1).unwrap());
            evaluate(&query, &Seconds, options, &mut Budget::new(Limits::default(), &stop)).map(drop)
        };
        ask(usize::MAX, 1).unwrap();
        let short = asked.get();
        // 600 samples on each of 11,000 steps.
        ask(usize::MAX, 10_999).unwrap();
        assert!(asked.get() >= short + 6, "{short} {}", asked.get());
        let error = ask(asked.get() - 3, 10_999).unwrap_err();
        assert_eq!(error.to_string(), "query was canceled in expression evaluation");
    }

    #[test]
    fn rejects_large_regexes_and_deep_trees() {
        for (text, expected) in [
            (r#"x{a=~"((a{1,99}){1,99}){1,99}"}"#.to_owned(), "bytes of memory"),
            (r#"label_replace(x, "a", "$1", "b", "((a{1,99}){1,99}){1,99}")"#.to_owned(), "bytes of memory"),
            (format!("{}x{}", "abs(".repeat(101), ")".repeat(101)), "nests deeper than 100"),
            (format!("{}x", "-".repeat(60_000)), "limit 2048"),
            ("x".repeat(65 * 1024), "limit 65536"),
        ] {
            let error = ask(&text, Limits::default(), &|| None).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn fails_on_limit_or_deadline() {
        let limits = Limits { samples_max: 100, ..Limits::default() };
        let error = ask("rate(x[5m])", limits, &|| None).unwrap_err();
        assert!(matches!(error, Error::Overrun(Overrun::Samples(100))), "{error}");
        let error = ask("x", Limits::default(), &|| Some(Stop::Deadline)).unwrap_err();
        assert_eq!(error.to_string(), "query timed out in expression evaluation");
    }
}
