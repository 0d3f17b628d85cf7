//! Checks whether the alerts of a threshold rule can ever resolve.

use crate::{Kind, LogRule, Rule, simple};
use promql_parser::parser::token::{T_EQLC, T_GTE, T_GTR, T_LSS, T_LTE, T_NEQ};
use promql_parser::parser::{BinaryExpr, Expr};
use std::ops::RangeInclusive;

/// A PromQL comparison operator and the number on its right.
#[derive(Clone, Copy, Debug)]
pub(super) struct Comparison {
    pub operator: &'static str,
    pub number: f64,
}

impl Comparison {
    /// Splits `x > 85` into its left side and the comparison. `x > bool 85` filters nothing and is not one.
    pub(crate) fn of(expr: &Expr) -> Option<(&Expr, Comparison)> {
        let Expr::Binary(binary) = bare(expr) else { return None };
        let Expr::NumberLiteral(number) = bare(&binary.rhs) else { return None };
        let comparison = Comparison { operator: operator(binary)?, number: number.val };
        (!binary.return_bool()).then(|| (bare(&binary.lhs), comparison))
    }

    /// Whether a value satisfies it.
    pub(crate) fn holds(self, value: f64) -> bool {
        match self.operator {
            ">" => value > self.number,
            ">=" => value >= self.number,
            "<" => value < self.number,
            "<=" => value <= self.number,
            "==" => value == self.number,
            _ => value != self.number,
        }
    }

    /// Whether any value in `range` resolves an alert: the condition is false and `recover` is true.
    pub(crate) fn can_recover(self, recover: Comparison, range: RangeInclusive<f64>) -> bool {
        // The outcome changes only at the two numbers.
        let near =
            [self.number, recover.number].into_iter().flat_map(|at| [at.next_down(), at, at.next_up()]);
        let mut candidates = near.chain([*range.start(), *range.end()]);
        candidates.any(|value| range.contains(&value) && !self.holds(value) && recover.holds(value))
    }
}

/// The operator of a comparison; `None` for other binary expressions.
pub(super) fn operator(binary: &BinaryExpr) -> Option<&'static str> {
    let all = [(T_GTR, ">"), (T_GTE, ">="), (T_LSS, "<"), (T_LTE, "<="), (T_EQLC, "=="), (T_NEQ, "!=")];
    all.into_iter().find(|(token, _)| *token == binary.op.id()).map(|(_, text)| text)
}

pub(crate) fn bare(mut expr: &Expr) -> &Expr {
    while let Expr::Paren(inner) = expr {
        expr = &inner.expr;
    }
    expr
}

impl Rule {
    /// Why no value can resolve this rule's alerts, where that follows from the rule alone.
    pub fn recovery_warning(&self) -> Option<String> {
        let Kind::Alert(_) = &self.kind else { return None };
        if let Some(written) = &self.simple {
            return simple::recovery_warning(written);
        }

        if matches!(bare(self.expr.expr()), Expr::Binary(binary) if binary.return_bool()) {
            return Some(
                "cannot resolve: a comparison with `bool` always has a result; remove `bool`".to_owned(),
            );
        }

        let (value, condition) = Comparison::of(self.expr.expr())?;
        let (recovered, recover) = Comparison::of(self.recovery()?.expr())?;
        let is_stuck = !condition.can_recover(recover, f64::MIN..=f64::MAX)
            && self
                .logql
                .as_ref()
                .map_or_else(|| value.to_string() == recovered.to_string(), LogRule::recovers_on_own_value);

        is_stuck.then(|| {
            format!(
                "cannot resolve: no value is `{} {}` without also being `{} {}`; change `recover`",
                recover.operator, recover.number, condition.operator, condition.number
            )
        })
    }
}

#[cfg(test)]
mod tests;
