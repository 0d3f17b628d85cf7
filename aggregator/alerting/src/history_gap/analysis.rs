//! How far back a rule reads, and how its results change when data is missing.

use super::lookback_ms;
use promql_parser::parser::{AtModifier, Expr, Offset, token};
use quorate_promql::Selection;
use quorate_rules::{Kind, Rule};
use std::time::{Duration, UNIX_EPOCH};

/// The data that one selector reads.
pub(crate) struct Read {
    pub selection: Selection,
    /// The earliest time.
    pub from_ms: i64,
    /// Whether it needs more than the latest samples.
    pub is_past: bool,
}

/// What more data does to an expression. Up to `Growing`, it is monotonic: a result stays a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Shape {
    /// Nothing.
    Constant,
    /// It adds results, and changes none.
    PerSeries,
    /// It adds results, and raises values.
    Growing,
    /// Anything.
    Any,
}

/// The selectors of a rule's condition and recovery condition, at an evaluation time.
pub(crate) fn reads(rule: &Rule, at_ms: i64) -> Vec<Read> {
    let mut reads = Vec::new();
    for query in [&rule.expr].into_iter().chain(rule.recovery()) {
        // Each expression with the earliest time at which it is evaluated.
        let mut open = vec![(query.expr(), at_ms)];
        while let Some((expr, step_ms)) = open.pop() {
            let shifted = |at: &Option<AtModifier>, offset: &Option<Offset>| {
                let base_ms = match at {
                    Some(AtModifier::At(time)) => time.duration_since(UNIX_EPOCH).map_or(0, ms),
                    Some(_) => at_ms,
                    None => step_ms,
                };
                match offset {
                    Some(Offset::Pos(offset)) => base_ms.saturating_sub(ms(*offset)),
                    _ => base_ms,
                }
            };

            let (selector, range) = match expr {
                Expr::VectorSelector(selector) => (selector, None),
                Expr::MatrixSelector(matrix) => (&matrix.vs, Some(matrix.range)),
                Expr::Subquery(inner) => {
                    open.push((
                        &inner.expr,
                        shifted(&inner.at, &inner.offset).saturating_sub(ms(inner.range)),
                    ));
                    continue;
                }
                _ => {
                    open.extend(operands(expr).into_iter().map(|operand| (operand, step_ms)));
                    continue;
                }
            };

            let end_ms = shifted(&selector.at, &selector.offset);
            let from_ms = end_ms.saturating_sub(range.map_or(lookback_ms(), ms)).saturating_add(1);
            let is_past = range.is_some() || end_ms < at_ms;
            reads.push(Read { selection: query.selection(selector), from_ms, is_past });
        }
    }
    reads
}

/// Whether a log rule is an alert on too many lines, which missing lines cannot fire.
pub(crate) fn is_monotonic_log_alert(rule: &Rule) -> bool {
    // In the outline, a selector stands for a range aggregation. Without `unwrap`, that counts lines or bytes.
    let counts = rule.logql.as_ref().is_none_or(|logql| logql.condition.query().only_counts());
    let shape = Shape::with_selectors(rule.expr.expr(), &|_| Shape::Growing);
    counts && shape <= Shape::Growing && matches!(rule.kind, Kind::Alert(_))
}

impl Shape {
    /// The shape of an expression. `is_current` says whether the latest values of a selection need no history.
    pub(crate) fn of(expr: &Expr, is_current: &dyn Fn(&Selection) -> bool) -> Shape {
        Shape::with_selectors(expr, &|expr| match expr {
            Expr::VectorSelector(selector)
                if selector.offset.is_none()
                    && selector.at.is_none()
                    && is_current(&Selection::of(selector)) =>
            {
                Shape::Constant
            }
            _ => Shape::PerSeries,
        })
    }

    /// The parser limits the depth of the recursion.
    fn with_selectors(expr: &Expr, of_selector: &dyn Fn(&Expr) -> Shape) -> Shape {
        let shapes: Vec<Shape> =
            operands(expr).into_iter().map(|it| Shape::with_selectors(it, of_selector)).collect();
        let most = shapes.iter().copied().max().unwrap_or(Shape::Constant);
        let per_series = if most <= Shape::PerSeries { most } else { Shape::Any };
        match expr {
            Expr::VectorSelector(_) => of_selector(expr),
            Expr::MatrixSelector(_) | Expr::Subquery(_) => Shape::Any,
            _ if most == Shape::Constant => most,
            Expr::Paren(_) => most,
            Expr::Aggregate(aggregate) => match aggregate.op.id() {
                token::T_SUM | token::T_COUNT | token::T_MAX | token::T_GROUP => most.max(Shape::Growing),
                _ => Shape::Any,
            },
            Expr::Binary(binary) => match (binary.op.id(), shapes.as_slice()) {
                (token::T_LAND | token::T_LOR, _) | (token::T_LUNLESS, [_, Shape::Constant]) => most,
                (token::T_LUNLESS, _) => Shape::Any,
                (token::T_GTR | token::T_GTE, [_, Shape::Constant]) => most,
                _ => per_series,
            },
            Expr::Call(call) => match (call.func.name, operands(expr).as_slice()) {
                ("last_over_time" | "present_over_time", [Expr::MatrixSelector(_)]) => Shape::PerSeries,
                (
                    "rate" | "increase" | "changes" | "resets" | "count_over_time" | "max_over_time",
                    [Expr::MatrixSelector(_)],
                ) => Shape::Growing,
                ("absent" | "scalar" | "histogram_quantile" | "histogram_fraction", _) => Shape::Any,
                _ => per_series,
            },
            _ => per_series,
        }
    }
}

/// The direct operands of an expression, except that of a subquery.
pub(crate) fn operands(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Aggregate(aggregate) => {
            aggregate.param.iter().chain([&aggregate.expr]).map(|it| &**it).collect()
        }
        Expr::Unary(unary) => vec![&unary.expr],
        Expr::Binary(binary) => vec![&binary.lhs, &binary.rhs],
        Expr::Paren(paren) => vec![&paren.expr],
        Expr::Call(call) => call.args.args.iter().map(|it| &**it).collect(),
        _ => Vec::new(),
    }
}

fn ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
