//! The set operators `and`, `or` and `unless`.

use super::is_present;
use super::join::signature;
use crate::cell::ABSENT;
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::grid::Grid;
use crate::labels::LabelSet;
use crate::matrix::{Matrix, Series};
use promql_parser::parser::BinaryExpr;
use promql_parser::parser::token::{T_LAND, T_LOR};
use std::collections::HashMap;

/// For each signature, the steps at which it has a sample.
struct Presence(HashMap<LabelSet, Vec<bool>>);

impl Presence {
    fn of(matrix: &Matrix, binary: &BinaryExpr, grid: Grid) -> Presence {
        let mut steps: HashMap<LabelSet, Vec<bool>> = HashMap::with_capacity(matrix.len());
        for series in matrix {
            let own =
                steps.entry(signature(&series.labels, binary)).or_insert_with(|| vec![false; grid.count]);
            for (own, value) in own.iter_mut().zip(&series.values) {
                *own |= is_present(*value);
            }
        }
        Presence(steps)
    }

    /// Keeps only the values at steps that have a match, or that have none if `with_counterpart` is false.
    fn keep(&self, series: &mut Series, binary: &BinaryExpr, with_counterpart: bool) {
        let steps = self.0.get(&signature(&series.labels, binary));
        for (step, value) in series.values.iter_mut().enumerate() {
            let has_counterpart = steps.and_then(|steps| steps.get(step)).copied().unwrap_or(false);
            if has_counterpart != with_counterpart {
                *value = ABSENT;
            }
        }
    }
}

impl Evaluator<'_, '_> {
    /// Evaluates a set operation.
    pub(super) fn combine(
        &mut self,
        binary: &BinaryExpr,
        mut left: Matrix,
        mut right: Matrix,
        grid: Grid,
    ) -> Result<Matrix, Error> {
        self.budget.make(left.len() + right.len(), grid.count)?;
        if binary.op.id() == T_LOR {
            let presence = Presence::of(&left, binary, grid);
            for series in &mut right {
                presence.keep(series, binary, false);
            }
            left.append(&mut right);
        } else {
            let presence = Presence::of(&right, binary, grid);
            let with_counterpart = binary.op.id() == T_LAND;
            for series in &mut left {
                presence.keep(series, binary, with_counterpart);
            }
        }

        left.retain(Series::has_values);
        Ok(left)
    }
}
