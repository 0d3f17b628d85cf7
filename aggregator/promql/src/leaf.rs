//! The leaves of an instant query: its selectors, each with the samples that it needs. A caller that evaluates a query
//! repeatedly can keep those samples, and compute the function that is applied directly to a selector itself.
//!
//! ```text
//!   sum by (job) (rate(m[5m])) / on (job) n offset 1h
//!                 └─ reduced ┘            └ samples ┘
//! ```

use crate::error::Error;
use crate::evaluate::{Evaluator, Options};
use crate::matrix::{Matrix, Series};
use crate::parse::{Query, bare, children, descendants};
use crate::select::{ms_of, offset_ms};
use crate::source::Selection;
use crate::threshold_expr::SeriesReduction;
use promql_parser::parser::token::T_QUANTILE;
use promql_parser::parser::value::ValueType;
use promql_parser::parser::{Expr, VectorSelector};

/// A selector of an instant query with the default lookback.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Leaf {
    /// The selected series. It shares its matchers with the selection that the evaluator passes to its source.
    pub selection: Selection,
    /// How long before the evaluation time its samples start, exclusive.
    pub back_ms: i64,
    /// How long before the evaluation time its samples end, inclusive.
    pub offset_ms: i64,
    /// It needs only the latest sample at the evaluation time.
    pub is_latest: bool,
    /// The value that [`crate::Source::precomputed`] may return in place of the samples.
    pub reduction: Option<SeriesReduction>,
}

/// The times at which a subexpression is evaluated, as distances from the evaluation time.
#[derive(Clone, Copy, Default, PartialEq)]
struct Steps {
    earliest_ms: i64,
    latest_ms: i64,
}

impl Steps {
    fn shifted(self, range_ms: i64, offset_ms: i64) -> Steps {
        Steps {
            earliest_ms: self.earliest_ms.saturating_add(offset_ms).saturating_add(range_ms),
            latest_ms: self.latest_ms.saturating_add(offset_ms),
        }
    }
}

impl Query {
    /// Its leaves, except those under an `@` modifier.
    pub fn leaves(&self) -> Vec<Leaf> {
        self.leaves_of(self.expr(), Options::instant(0).lookback_ms)
    }

    /// The least and the greatest age of the samples that a step reads. `None` if it reads none, or if its result
    /// depends on the range of the query.
    pub fn sample_ages_ms(&self, lookback_ms: i64) -> Option<(i64, i64)> {
        sample_ages_ms(self, self.expr(), lookback_ms)
    }

    fn leaves_of(&self, expr: &Expr, lookback_ms: i64) -> Vec<Leaf> {
        let mut leaves = Vec::new();
        let mut open = vec![(expr, Steps::default())];
        while let Some((expr, steps)) = open.pop() {
            let leaf = |selector: &VectorSelector, range_ms: i64, reduction: Option<SeriesReduction>| {
                let own_ms = offset_ms(selector.offset.as_ref());
                let is_now = steps == Steps::default() && own_ms == 0;
                let Steps { earliest_ms, latest_ms } = steps.shifted(range_ms, own_ms);
                selector.at.is_none().then(|| Leaf {
                    selection: self.selection(selector),
                    back_ms: earliest_ms,
                    offset_ms: latest_ms,
                    is_latest: is_now && reduction == Some(SeriesReduction::Newest),
                    reduction: if is_now { reduction } else { None },
                })
            };
            match (SeriesReduction::of(expr), timestamp_of(expr), expr) {
                (Some((selector, reduction)), ..) => {
                    let back_ms =
                        if reduction == SeriesReduction::Newest { lookback_ms } else { reduction.back_ms() };
                    leaves.extend(leaf(selector, back_ms, Some(reduction)));
                }
                (_, Some(selector), _) => {
                    let leaf = leaf(selector, lookback_ms, Some(SeriesReduction::Newest));
                    leaves.extend(leaf.map(|leaf| Leaf { reduction: None, ..leaf }));
                }
                (.., Expr::MatrixSelector(range)) => leaves.extend(leaf(&range.vs, ms_of(range.range), None)),
                (.., Expr::Subquery(subquery)) => {
                    let inner = steps.shifted(ms_of(subquery.range), offset_ms(subquery.offset.as_ref()));
                    if subquery.at.is_none() {
                        open.push((&*subquery.expr, inner));
                    }
                }
                _ => open.extend(children(expr).into_iter().map(|child| (child, steps))),
            }
        }
        leaves
    }
}

/// Like [`Query::sample_ages_ms`], for a part of the query.
pub(crate) fn sample_ages_ms(query: &Query, expr: &Expr, lookback_ms: i64) -> Option<(i64, i64)> {
    if descendants(expr).any(depends_on_range) {
        return None;
    }
    let ages = query.leaves_of(expr, lookback_ms).into_iter().map(|leaf| (leaf.offset_ms, leaf.back_ms));
    ages.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
}

/// Whether the outermost operation can give another result at the same step of another range.
fn depends_on_range(expr: &Expr) -> bool {
    // Such a parameter is checked at all steps if any step has a series. Only a function makes a scalar vary.
    let has_varying_parameter = || {
        let mut scalars = children(expr).into_iter().filter(|it| it.value_type() == ValueType::Scalar);
        scalars.any(|scalar| descendants(scalar).any(|it| matches!(it, Expr::Call(_))))
    };
    match expr {
        Expr::VectorSelector(selector) => selector.at.is_some(),
        Expr::MatrixSelector(range) => range.vs.at.is_some(),
        Expr::Subquery(subquery) => subquery.at.is_some(),
        Expr::Aggregate(aggregate) => aggregate.op.id() == T_QUANTILE && has_varying_parameter(),
        Expr::Call(call) => match call.func.name {
            "start" | "end" | "range" => true,
            "double_exponential_smoothing" => has_varying_parameter(),
            name => name.contains("quantile") && has_varying_parameter(),
        },
        _ => matches!(expr, Expr::Extension(_)),
    }
}

/// The selector in `timestamp(selector)`, which reads the sample's time instead of its value.
fn timestamp_of(expr: &Expr) -> Option<&VectorSelector> {
    let Expr::Call(call) = expr else { return None };
    match (call.func.name, bare(call.args.args.first()?)) {
        ("timestamp", Expr::VectorSelector(selector)) => Some(selector),
        _ => None,
    }
}

impl Evaluator<'_, '_> {
    /// The value of an expression, if it is a leaf that the source has reduced.
    pub(super) fn precomputed(&mut self, expr: &Expr) -> Result<Option<Matrix>, Error> {
        let leaf = if self.is_instant() { SeriesReduction::of(expr) } else { None };
        let Some((selector, reduction)) = leaf else { return Ok(None) };
        let Some(values) = self.source.precomputed(&self.query.selection(selector)) else { return Ok(None) };
        self.budget.make(values.len(), 1)?;
        let drops_name = !matches!(
            reduction,
            SeriesReduction::Newest | SeriesReduction::Whole { function: "last_over_time", .. }
        );
        let series = |(labels, value)| Series { labels, drops_name, values: vec![value] };
        Ok(Some(values.into_iter().map(series).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_sample_ages_unless_the_range_matters() {
        for (text, expect) in [
            ("m offset -1s + rate(m[5s])", Some((-1_000, 8_000))),
            ("quantile(1 / 2, timestamp(m))", Some((0, 9_000))),
            ("quantile(1 / time(), m)", None),
            ("m + rate(m[1m] @ end())", None),
        ] {
            assert_eq!(Query::parse(text).unwrap().sample_ages_ms(9_000), expect, "{text}");
        }
    }

    #[test]
    fn finds_the_samples_that_each_selector_needs() {
        // Seconds back, seconds of offset, whether the latest sample is enough, and whether it can be reduced.
        for (text, expect) in [
            ("sum(m)", Some((300, 0, true, true))),
            ("sum(rate((m[1m]))) > 1", Some((60, 0, false, true))),
            ("timestamp((m))", Some((300, 0, true, false))),
            ("m offset 1m", Some((360, 60, false, false))),
            ("quantile_over_time(0.5, m[2m])", Some((120, 0, false, false))),
            ("max_over_time(rate(m[1m] offset 5s)[10m:1m] offset 2s)", Some((667, 7, false, false))),
            ("rate(m[1m] @ 5)", None),
            ("max_over_time(m[5m:1m] @ 5)", None),
        ] {
            let leaves = Query::parse(text).unwrap().leaves();
            let found = leaves.iter().map(|leaf| {
                (leaf.back_ms / 1000, leaf.offset_ms / 1000, leaf.is_latest, leaf.reduction.is_some())
            });
            assert_eq!(Vec::from_iter(found), Vec::from_iter(expect), "{text}");
        }
    }
}
