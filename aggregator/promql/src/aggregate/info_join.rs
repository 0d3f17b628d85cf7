//! Folds the left side of `sum by (v) (a * on (pod) group_left (v) info)` before the join.
//!
//! If `info` is always 1, the join only filters and adds labels. Series that agree in the labels that the join and the
//! aggregation use can then be aggregated first.

use crate::cell::is_absent;
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::grid::Grid;
use crate::labels::NAME;
use crate::matrix::{Matrix, Value};
use crate::parse::bare;
use promql_parser::parser::token::{T_GROUP, T_MAX, T_MIN, T_MUL, T_SUM};
use promql_parser::parser::{AggregateExpr, BinaryExpr, Expr, LabelModifier, VectorMatchCardinality};

impl Evaluator<'_, '_> {
    /// The input of an aggregation, or fewer series with the same aggregate.
    pub(super) fn input_of(&mut self, aggregate: &AggregateExpr, grid: Grid) -> Result<Matrix, Error> {
        if let Expr::Binary(binary) = bare(&aggregate.expr)
            && let Some(partial) = partial(aggregate, binary)
            && let Some(Value::Vector(matrix)) = self.join_folded(binary, &partial, grid)?
        {
            return Ok(matrix);
        }
        self.eval_vector(&aggregate.expr, grid)
    }

    fn join_folded(
        &mut self,
        binary: &BinaryExpr,
        partial: &AggregateExpr,
        grid: Grid,
    ) -> Result<Option<Value>, Error> {
        let before = self.budget.clone();
        let right = self.eval_vector(&binary.rhs, grid)?;
        let is_info = right.iter().flat_map(|it| &it.values).all(|value| is_absent(*value) || *value == 1.0);
        let folded = if is_info { self.folded(&binary.lhs, Some(partial), grid)? } else { None };
        let is_folded = folded.is_some();

        let left = folded.map_or_else(|| self.eval_vector(&binary.lhs, grid), Ok)?;
        match self.operate(binary, Value::Vector(left), Value::Vector(right), grid) {
            // Two groups can get the same labels although none of their series do.
            Err(error) if is_folded && !matches!(error, Error::Overrun(_)) => {
                *self.budget = before;
                Ok(None)
            }
            joined => joined.map(Some),
        }
    }
}

/// The aggregation that may precede the join. It keeps the labels that the join replaces, so duplicates still fail.
fn partial(aggregate: &AggregateExpr, binary: &BinaryExpr) -> Option<AggregateExpr> {
    let is_repeatable = matches!(aggregate.op.id(), T_SUM | T_MIN | T_MAX | T_GROUP);
    let modifier = binary.modifier.as_ref()?;
    if !is_repeatable || binary.op.id() != T_MUL {
        return None;
    }

    let (VectorMatchCardinality::ManyToOne(copied), Some(LabelModifier::Include(on))) =
        (&modifier.card, &modifier.matching)
    else {
        return None;
    };

    let by = match &aggregate.modifier {
        Some(LabelModifier::Include(by)) => by.labels.as_slice(),
        Some(LabelModifier::Exclude(_)) => return None,
        None => &[],
    };

    let mut kept = on.clone();
    kept.labels.extend(by.iter().chain(&copied.labels).cloned().chain([NAME.to_owned()]));

    // With `on ()`, the parser also accepts a scalar operand.
    (!on.labels.is_empty())
        .then(|| AggregateExpr { modifier: Some(LabelModifier::Include(kept)), ..aggregate.clone() })
}
