//! Splits a condition into its comparisons, each with its values, to show which of them did not hold.

use promql_parser::parser::Expr;
use promql_parser::parser::token::{
    T_EQLC, T_GTE, T_GTR, T_LAND, T_LOR, T_LSS, T_LTE, T_LUNLESS, T_NEQ, TokenId,
};
use quorate_promql::{LabelSet, text_of};
use quorate_rules::LogExpr;

/// Maximum values shown per comparison.
const SHOWN_MAX: usize = 3;
/// The comparison operators and their spellings.
const COMPARISONS: [(TokenId, &str); 6] =
    [(T_GTR, ">"), (T_LSS, "<"), (T_GTE, ">="), (T_LTE, "<="), (T_EQLC, "=="), (T_NEQ, "!=")];

/// The operator of a part that must have no result.
const UNLESS: &str = "unless";

/// One comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The expression on the left, or the whole if nothing is compared.
    pub left: String,
    /// The operator; empty if nothing is compared.
    pub operator: &'static str,
    /// The expression on the right.
    pub right: String,
}

/// A comparison with its evaluated operands.
#[derive(Clone, Debug, PartialEq)]
pub struct Measured {
    /// The part.
    pub part: Part,
    /// The left operand's values that match the labels in question.
    pub left: Vec<(LabelSet, f64)>,
    /// The right operand's values.
    pub right: Vec<(LabelSet, f64)>,
}

/// Splits an expression at `and`, `or` and `unless`.
pub fn parts(expr: &Expr) -> Vec<Part> {
    let whole = || vec![Part { left: expr.to_string(), operator: "", right: String::new() }];
    match expr {
        Expr::Paren(paren) => parts(&paren.expr),
        Expr::Binary(binary) if binary.op.id() == T_LUNLESS => {
            let exception = Part { left: binary.rhs.to_string(), operator: UNLESS, right: String::new() };
            [parts(&binary.lhs), vec![exception]].concat()
        }
        Expr::Binary(binary) if [T_LAND, T_LOR].contains(&binary.op.id()) => {
            [parts(&binary.lhs), parts(&binary.rhs)].concat()
        }
        Expr::Binary(binary) => {
            let operator = COMPARISONS.iter().find(|(id, _)| *id == binary.op.id());
            operator.map_or_else(whole, |(_, operator)| {
                vec![Part { left: binary.lhs.to_string(), operator, right: binary.rhs.to_string() }]
            })
        }
        _ => whole(),
    }
}

impl Measured {
    /// Measures a LogQL condition, as one part.
    pub(super) fn of_logs(expr: &LogExpr, measure: impl Fn(&LogExpr) -> Vec<(LabelSet, f64)>) -> Measured {
        let Some((left, operator, number)) = expr.split() else {
            let part = Part { left: expr.text.to_string(), operator: "", right: String::new() };
            return Measured { part, left: measure(expr), right: Vec::new() };
        };
        let part = Part { left: left.text.to_string(), operator, right: text_of(number) };
        Measured { part, left: measure(&left), right: vec![(LabelSet::default(), number)] }
    }

    /// Whether any value satisfies the comparison.
    pub fn holds(&self) -> bool {
        match self.part.operator {
            "" => !self.left.is_empty(),
            UNLESS => self.left.is_empty(),
            operator => self.left.iter().any(|(_, left)| {
                let right = self.right.first().map_or(f64::NAN, |(_, right)| *right);
                compare(*left, operator, right)
            }),
        }
    }

    /// Describes the actual and the required values.
    pub fn text(&self) -> String {
        let Part { left, operator, right } = &self.part;
        let values: Vec<String> = self.left.iter().take(SHOWN_MAX).map(|(_, value)| shown(*value)).collect();
        let more = self.left.len().saturating_sub(SHOWN_MAX);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let was = if values.is_empty() {
            "had no value".to_owned()
        } else {
            format!("was {}{more}", values.join(", "))
        };

        let limit = match self.right.first() {
            Some((_, value)) if right.parse::<f64>().is_err() => {
                format!("{right}, which was {}", shown(*value))
            }
            _ => right.clone(),
        };

        match *operator {
            "" => format!("`{left}` {was}"),
            UNLESS if self.holds() => format!("the exception `{left}` did not apply"),
            UNLESS => format!("the exception `{left}` applied"),
            operator => format!("`{left}` {was}; the rule requires {operator} {limit}"),
        }
    }
}

fn compare(left: f64, operator: &str, right: f64) -> bool {
    match operator {
        ">" => left > right,
        "<" => left < right,
        ">=" => left >= right,
        "<=" => left <= right,
        "==" => left == right,
        _ => left != right,
    }
}

/// Formats a value. Three decimals are enough to compare it with a threshold.
fn shown(value: f64) -> String {
    if value != 0.0 && !(1e-3..1e15).contains(&value.abs()) {
        return text_of(value);
    }
    format!("{value:.3}").trim_end_matches('0').trim_end_matches('.').to_owned()
}
