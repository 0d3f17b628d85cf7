//! Evaluates an expression a few steps at a time if its intermediate results would exceed a limit.
//!
//! Steps are independent, so the concatenation is the same result. It must fit the limits, and so must the samples
//! that all slices read together.

use crate::budget::Overrun;
use crate::cell::is_absent;
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::grid::Grid;
use crate::labels::LabelSet;
use crate::matrix::{SAME_LABELS, Series, Value};
use crate::parse::children;
use promql_parser::parser::Expr;
use std::collections::BTreeMap;

/// Failed attempts per query. Nested subqueries would multiply them.
const RETRIES_MAX: usize = 32;

impl Evaluator<'_, '_> {
    /// Like `eval`, but retries in slices.
    pub(super) fn eval_sliced(&mut self, expr: &Expr, grid: Grid) -> Result<Value, Error> {
        let before = self.budget.clone();
        self.eval(expr, grid).or_else(|error| {
            let length = self.shorter(expr, grid.count, error)?;
            *self.budget = before;
            self.concatenate(expr, grid, length)
        })
    }

    /// The number of steps to try after a failure, or the error if fewer cannot help.
    fn shorter(&mut self, expr: &Expr, steps: usize, error: Error) -> Result<usize, Error> {
        let is_size =
            matches!(error, Error::Overrun(Overrun::Samples(_) | Overrun::Series(..) | Overrun::Bytes(_)));
        let may_retry = self.retries < RETRIES_MAX && !self.budget.is_in_memory();
        if !(is_size && may_retry && steps > 1 && may_shrink(expr)) {
            return Err(error);
        }
        self.retries += 1;
        self.source.begin_slices().map(|max| max.clamp(1, steps.div_ceil(2))).ok_or(error)
    }

    fn concatenate(&mut self, expr: &Expr, grid: Grid, mut length: usize) -> Result<Value, Error> {
        self.budget.make(1, grid.count)?;
        let mut all = BTreeMap::new();
        let mut scalars = Vec::new();
        let mut first = 0;
        while first < grid.count {
            let before = self.budget.clone();
            let slice = grid.slice(first..grid.count.min(first + length));
            let value = self.eval(expr, slice);
            self.budget.release_to(before.bytes());

            match value {
                Ok(Value::Vector(matrix)) => {
                    for series in matrix.into_iter().filter(Series::has_values) {
                        self.append(&mut all, series, first, grid.count)?;
                    }
                }
                Ok(Value::Scalar(values)) => scalars.extend(values),
                Ok(text) => return Ok(text),
                Err(error) => {
                    length = self.shorter(expr, slice.count, error)?;
                    *self.budget = before;
                    continue;
                }
            }
            first += slice.count;
        }

        Ok(if scalars.is_empty() {
            Value::Vector(all.into_values().collect())
        } else {
            Value::Scalar(scalars)
        })
    }

    /// Copies the values of a slice that starts at step `first` into the series of all steps.
    fn append(
        &mut self,
        all: &mut BTreeMap<(LabelSet, bool), Series>,
        part: Series,
        first: usize,
        steps: usize,
    ) -> Result<(), Error> {
        let key = (part.labels.clone(), part.drops_name);
        if !all.contains_key(&key) {
            self.budget.grow(all.len(), steps, part.labels.bytes())?;
        }
        let whole = all.entry(key).or_insert_with(|| Series::empty(part.labels, part.drops_name, steps));
        for (own, value) in whole.values[first..].iter_mut().zip(part.values) {
            if !is_absent(value) && !is_absent(std::mem::replace(own, value)) {
                return Error::data(SAME_LABELS);
            }
        }
        Ok(())
    }
}

/// Whether the result can be smaller than an intermediate one.
fn may_shrink(expr: &Expr) -> bool {
    match expr {
        Expr::Aggregate(_) | Expr::Binary(_) | Expr::Subquery(_) => true,
        Expr::Call(call)
            if ["histogram_", "absent", "scalar"].iter().any(|it| call.func.name.starts_with(it)) =>
        {
            true
        }
        _ => children(expr).into_iter().any(may_shrink),
    }
}
