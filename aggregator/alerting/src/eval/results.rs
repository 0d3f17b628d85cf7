//! The results of a rule's expression. Templates see their metric names; the keys of alerts usually leave them out.

use promql_parser::parser::Expr;
use promql_parser::parser::value::ValueType;
use quorate_promql::labels::NAME;
use quorate_promql::{Budget, Data, Error, LabelSet, Options, Query, Source, evaluate};
use std::collections::HashSet;

/// Labels and values.
pub type Rows = Vec<(LabelSet, f64)>;

/// The results of an instant query, with their metric names.
///
/// # Errors
/// The query fails, or returns neither an instant vector nor a scalar.
pub fn instant(
    source: &dyn Source,
    query: &Query,
    options: Options,
    budget: &mut Budget<'_>,
) -> Result<Rows, Error> {
    match evaluate(query, source, options, budget)?.data {
        Data::Vector(series) => Ok(series.into_iter().map(|one| (one.labels.clone(), one.at(0))).collect()),
        Data::Scalar(values) => Ok(values.into_iter().map(|value| (LabelSet::default(), value)).collect()),
        Data::Text(_) | Data::Ranges(_) => Error::data("a rule needs an instant vector or a scalar"),
    }
}

/// The labels that identify a result.
pub fn result_key(labels: &LabelSet, is_keyed_by_name: bool) -> LabelSet {
    if is_keyed_by_name { labels.clone() } else { labels.without(NAME) }
}

/// The same results in the same order, under their keys.
///
/// # Errors
/// Two results have the same key.
pub fn keyed(named: &[(LabelSet, f64)], is_keyed_by_name: bool) -> Result<Rows, Error> {
    let rows: Rows =
        named.iter().map(|(labels, value)| (result_key(labels, is_keyed_by_name), *value)).collect();
    let mut seen = HashSet::new();
    if let Some((labels, _)) = rows.iter().find(|(labels, _)| !seen.insert(labels)) {
        return Error::data(format!("two results have the same labels {labels}"));
    }
    Ok(rows)
}

/// Restores the metric name of a result, if the query only filters one metric. For results that were computed without
/// their names.
pub fn with_kept_name(mut labels: LabelSet, query: &Query) -> LabelSet {
    let mut expr = query.expr();
    loop {
        expr = match expr {
            Expr::Paren(inner) => &inner.expr,
            Expr::Binary(binary) if binary.op.is_comparison_operator() && !binary.return_bool() => {
                if binary.lhs.value_type() == ValueType::Scalar { &binary.rhs } else { &binary.lhs }
            }
            Expr::VectorSelector(selector) => {
                if let Some(name) = &selector.name {
                    labels.set(NAME, name);
                }
                return labels;
            }
            _ => return labels,
        };
    }
}
