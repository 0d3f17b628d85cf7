//! Subqueries. Their steps are multiples of their own step, so a source can keep them from one query to the next.

use crate::budget::Budget;
use crate::cell::is_absent;
use crate::error::Error;
use crate::evaluate::{Answer, Data, Evaluator, Options};
use crate::grid::Grid;
use crate::leaf::sample_ages_ms;
use crate::matrix::{Matrix, Series, Value, join};
use crate::native::Histograms;
use crate::parse::{Query, descendants};
use crate::select::{View, ms_of};
use crate::source::{Sample, Source};
use crate::window::{Range, Ranges};
use promql_parser::parser::{Expr, SubqueryExpr};

/// The expression inside a subquery, and the steps that are needed of it.
pub struct InnerQuery<'a> {
    query: &'a Query,
    expr: &'a Expr,
    options: Options,
    grid: Grid,
}

impl InnerQuery<'_> {
    /// The steps that are needed.
    pub fn grid(&self) -> Grid {
        self.grid
    }

    /// A number that tells it from the other subqueries of its query.
    pub fn position(&self) -> Option<usize> {
        descendants(self.query.expr()).position(|expr| std::ptr::eq(expr, self.expr))
    }

    /// See [`Query::sample_ages_ms`].
    pub fn sample_ages_ms(&self) -> Option<(i64, i64)> {
        sample_ages_ms(self.query, self.expr, self.options.lookback_ms)
    }

    /// Evaluates some steps on a source without native histograms. The series are sorted by labels, and still have
    /// the names that they drop.
    pub fn evaluate(
        &self,
        source: &dyn Source,
        grid: Grid,
        budget: &mut Budget<'_>,
    ) -> Result<Answer, Error> {
        let mut evaluator = Evaluator::new(self.query, source, self.options, budget);
        let data = Data::Vector(evaluator.inner_series(self.expr, grid)?);
        Ok(Answer { data, notes: evaluator.notes, histograms: Histograms::default() })
    }
}

impl Evaluator<'_, '_> {
    /// A subquery's modifiers, and the steps of its expression.
    pub(super) fn subquery_steps(&self, subquery: &SubqueryExpr, grid: Grid) -> Result<(View, Grid), Error> {
        let view = View::new(subquery.at.as_ref(), subquery.offset.as_ref(), self.whole());
        let range_ms = ms_of(subquery.range);
        let step_ms = subquery.step.map_or(self.options.subquery_step_ms, ms_of);
        if step_ms <= 0 {
            return Error::data("zero or negative step in subquery");
        }
        let outer = view.at_ms.map_or(grid, Grid::instant);
        Ok((view, outer.within(range_ms, view.offset_ms, step_ms)))
    }

    /// Evaluates a subquery to a range vector.
    pub(super) fn subquery(&mut self, subquery: &SubqueryExpr, grid: Grid) -> Result<Ranges, Error> {
        let (view, inner) = self.subquery_steps(subquery, grid)?;
        let matrix = match inner.count {
            0 => Vec::new(),
            _ => self.reused_series(&subquery.expr, inner)?,
        };

        // Charge for both times and values, in addition to the matrix.
        self.budget.make(matrix.len(), inner.count)?;
        self.budget.make(matrix.len(), inner.count)?;
        let series = matrix.into_iter().map(|series| range_of(series, inner)).collect();
        Ok(Ranges { series, view, range_ms: ms_of(subquery.range) })
    }

    /// Like `inner_series`, through the source's cache if it has one.
    fn reused_series(&mut self, expr: &Expr, grid: Grid) -> Result<Matrix, Error> {
        // A subquery can have any number of steps, so charge them before the source allocates.
        self.budget.clone().make(1, grid.count)?;

        let inner = InnerQuery { query: self.query, expr, options: self.options, grid };
        let Some(Answer { data: Data::Vector(matrix), notes, .. }) =
            self.source.subquery(&inner, self.budget)?
        else {
            return self.inner_series(expr, grid);
        };

        self.notes.extend(notes);
        Ok(matrix)
    }

    /// The series of a subquery's expression, sorted by labels.
    fn inner_series(&mut self, expr: &Expr, grid: Grid) -> Result<Matrix, Error> {
        let was_in_subquery = std::mem::replace(&mut self.is_in_subquery, true);
        let value = self.eval_sliced(expr, grid);
        self.is_in_subquery = was_in_subquery;

        match value? {
            Value::Vector(matrix) => one_per_label_set(matrix),
            Value::Scalar(values) => {
                Ok(vec![Series { values, ..Series::empty(Default::default(), false, 0) }])
            }
            Value::Text(_) => Error::data("subquery is only allowed on instant vector"),
        }
    }
}

/// Joins the parts of each series, which `or` may take from both of its sides. A window must see them together.
fn one_per_label_set(mut matrix: Matrix) -> Result<Matrix, Error> {
    matrix.retain(Series::has_values);
    for series in &mut matrix {
        series.drops_name &= !series.labels.name().is_empty();
    }
    matrix.sort_by(|left, right| (&left.labels, left.drops_name).cmp(&(&right.labels, right.drops_name)));

    let mut joined: Matrix = Vec::with_capacity(matrix.len());
    for series in matrix {
        match joined.last_mut() {
            Some(last) if last.labels == series.labels && last.drops_name == series.drops_name => {
                join(last, &series)?;
            }
            _ => joined.push(series),
        }
    }
    Ok(joined)
}

fn range_of(Series { labels, drops_name, values }: Series, grid: Grid) -> Range {
    let mut samples: Vec<Sample> =
        grid.times().zip(values).map(|(at_ms, value)| Sample { at_ms, value }).collect();
    samples.retain(|sample| !is_absent(sample.value));
    Range { labels, drops_name, run: samples.into() }
}
