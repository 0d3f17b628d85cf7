//! Once one side of `and` or `unless` is known, only the series of the other side that can match it need to be read.
//!
//! ```text
//!   disk_free < 0.1   and on (instance)   sum by (instance) (deriv(disk_free[1h])) < 0
//!   └─ instance is a or b ──────────────────────────────────────►  └─ only of a and b
//! ```

use crate::aggregate::is_kept;
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::functions::with_scalars;
use crate::labels::NAME;
use crate::matrix::Series;
use crate::parse::{children, place_of};
use crate::{number, range};
use promql_parser::parser::token::{T_COUNT_VALUES, T_LOR, T_LUNLESS};
use promql_parser::parser::value::ValueType;
use promql_parser::parser::{BinaryExpr, Expr, LabelModifier, VectorSelector};
use std::collections::HashSet;
use std::sync::Arc;

/// The label values of the series of a selector that can affect the result. A source may leave out the others.
#[derive(Clone, Debug, Default)]
pub struct Narrowing(Vec<Arc<LabelValues>>);

#[derive(Debug)]
pub(crate) struct LabelValues {
    name: String,
    /// An empty value stands for a series without the label.
    values: HashSet<String>,
}

/// What is required of selectors, by their addresses.
pub(crate) type Requirements = Vec<(usize, Arc<LabelValues>)>;

impl Narrowing {
    /// Whether every series is needed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a series is needed. `value_of` gives the value of each of its labels.
    pub fn needs<'a>(&self, value_of: impl Fn(&str) -> &'a str) -> bool {
        self.0.iter().all(|label| label.values.contains(value_of(&label.name)))
    }
}

impl Evaluator<'_, '_> {
    /// The narrowing that holds for a selector now.
    pub(super) fn narrowing(&self, selector: &VectorSelector) -> Narrowing {
        let own = self.requirements.iter().filter(|(place, _)| *place == place_of(selector));
        Narrowing(own.map(|(_, label)| label.clone()).collect())
    }

    /// Narrows one operand of `binary` to what can match `known`, the series of the other.
    pub(super) fn narrow(
        &mut self,
        binary: &BinaryExpr,
        known: &[Series],
        operand: &Expr,
    ) -> Result<(), Error> {
        let known: Vec<&Series> = known.iter().filter(|series| series.has_values()).collect();
        let Some(first) = known.first() else { return Ok(()) };

        for (name, _) in first.labels.iter().filter(|(name, _)| *name != NAME && is_matched(name, binary)) {
            let selectors = origins(operand, name);
            if selectors.is_empty() {
                continue;
            }

            let values: HashSet<&str> = known.iter().map(|series| series.labels.get(name)).collect();
            self.budget.take(values.iter().map(|value| size_of::<String>() + value.len()).sum())?;

            let values = values.into_iter().map(str::to_owned).collect();
            let label = Arc::new(LabelValues { name: name.to_owned(), values });
            self.requirements.extend(selectors.into_iter().map(|it| (place_of(it), label.clone())));
        }
        Ok(())
    }
}

/// The selectors in which a series with some value of a label affects only results with the same value.
///
/// Subqueries are left whole, because their steps are kept for later queries.
fn origins<'q>(expr: &'q Expr, label: &str) -> Vec<&'q VectorSelector> {
    let mut selectors = Vec::new();
    let mut open = vec![expr];
    while let Some(expr) = open.pop() {
        match expr {
            Expr::VectorSelector(selector) => selectors.push(selector),
            Expr::MatrixSelector(range) => selectors.push(&range.vs),
            _ if keeps_values_apart(expr, label) => {
                open.extend(children(expr).into_iter().filter(|child| !is_scalar(child)));
            }
            _ => {}
        }
    }
    selectors
}

/// Whether the outermost operation keeps a label, and never combines series that differ in it.
fn keeps_values_apart(expr: &Expr, label: &str) -> bool {
    match expr {
        Expr::Paren(_) | Expr::Unary(_) => true,
        Expr::Aggregate(aggregate) => {
            aggregate.op.id() != T_COUNT_VALUES && is_kept(label, aggregate.modifier.as_ref())
        }
        // If only one of their sides were narrowed, the other could add series, and so cause duplicates.
        Expr::Binary(binary) if matches!(binary.op.id(), T_LOR | T_LUNLESS) => false,
        Expr::Binary(binary) => is_scalar(&binary.lhs) || is_scalar(&binary.rhs) || is_matched(label, binary),
        Expr::Call(call) => {
            let name = call.func.name;
            range::drops_name(name).is_some()
                || number::function(name).is_some()
                || with_scalars(name).is_some()
        }
        _ => false,
    }
}

/// Whether the series that an operator matches have the same value of a label.
fn is_matched(label: &str, binary: &BinaryExpr) -> bool {
    match binary.modifier.as_ref().and_then(|modifier| modifier.matching.as_ref()) {
        Some(LabelModifier::Include(names)) => names.labels.iter().any(|name| name == label),
        Some(LabelModifier::Exclude(names)) => names.labels.iter().all(|name| name != label),
        None => true,
    }
}

fn is_scalar(expr: &Expr) -> bool {
    expr.value_type() == ValueType::Scalar
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::Query;

    #[test]
    fn follows_a_label_only_where_its_values_stay_apart() {
        for (text, expected) in [
            ("-abs(rate(a[1m])) > 1", "a"),
            ("clamp_max(a, scalar(b))", "a"),
            ("sum by (l) (a) / sum without (m) (b) and c", "a b c"),
            ("a or b unless c", ""),
            ("topk by (l) (scalar(b), a)", "a"),
            ("a / ignoring (m) b", "a b"),
            ("a / ignoring (l) b", ""),
            ("a * on (m) group_left b", ""),
            ("sum(a) + sum by (m) (b) + sum without (l) (c) + topk(1, d)", ""),
            ("count_values by (l) ('l', a)", ""),
            ("label_replace(a, 'l', 'x', '', '')", ""),
            ("absent(a) or absent_over_time(b[1m]) or vector(scalar(c))", ""),
            ("histogram_quantile(0.5, a)", ""),
            ("max_over_time(a[5m:])", ""),
        ] {
            let query = Query::parse(text).unwrap();
            let mut names: Vec<_> =
                origins(query.expr(), "l").iter().filter_map(|it| it.name.clone()).collect();
            names.sort();
            assert_eq!(names.join(" "), expected, "{text}");
        }
    }
}
