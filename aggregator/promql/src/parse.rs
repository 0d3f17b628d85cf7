//! Parses a query into a syntax tree whose depth is safe for recursion.

use crate::error::Error;
use crate::pattern::PatternBudget;
use crate::select::ms_of;
use crate::source::Selection;
use crate::span::{self, Spans};
use crate::syntax::{SyntaxError, parse_expr};
use crate::syntax_error;
use promql_parser::parser::{Expr, VectorSelector};
use std::sync::Arc;

/// Maximum nesting depth that fits in a thread's stack.
const DEPTH_MAX: usize = 100;
/// Maximum tree height. The evaluator handles operator chains in a loop, but other tree walkers recurse.
const HEIGHT_MAX: usize = 200;

/// A parsed and type-checked query.
#[derive(Clone, Debug)]
pub struct Query {
    /// Shared, so that node addresses are stable, and the same in a clone.
    expr: Arc<Expr>,
    spans: Arc<Spans>,
    /// Each selector's selection, by node address, so that regexes are compiled once and keep their caches.
    asked: Arc<[(usize, Selection)]>,
    pattern_bytes: usize,
    pub(crate) has_logql_division: bool,
}

impl Query {
    /// Parses and type-checks a query. Complexity limits are checked before the parser runs.
    pub fn parse(text: &str) -> Result<Query, Error> {
        let refuse = |reason: &str| Error::Parse(syntax_error::describe(text, reason));
        if text.trim().is_empty() {
            return Err(refuse("no expression found in input"));
        }

        let mut budget = PatternBudget::default();
        let expr = parse_expr(text, &mut budget).map(Arc::new).map_err(|error| match &error {
            SyntaxError::String(at, _) => located(text, *at, &error),
            SyntaxError::NotUtf8(at, quoted) => {
                invalid_name(text, *at, quoted).unwrap_or_else(|| located(text, *at, &error))
            }
            _ => refuse(&error.to_string()),
        })?;
        let (depth, height) = measure(&expr);
        if depth > DEPTH_MAX {
            return Err(refuse(&format!("expression nests deeper than {DEPTH_MAX}")));
        }
        if height > HEIGHT_MAX {
            return Err(refuse(&format!("expression has more than {HEIGHT_MAX} operators in a row")));
        }

        let spans = Arc::new(span::locate(text, &expr));
        let asked = selectors(&expr).into_iter().map(|(one, _)| (place_of(one), Selection::of(one)));
        let asked = asked.collect();
        Ok(Query { expr, spans, asked, pattern_bytes: budget.bytes(), has_logql_division: false })
    }

    /// Makes every division by zero `NaN`, as in LogQL.
    pub fn with_logql_division(self) -> Query {
        Query { has_logql_division: true, ..self }
    }

    /// The syntax tree.
    pub fn expr(&self) -> &Expr {
        &self.expr
    }

    /// The number of selectors.
    pub fn selectors(&self) -> usize {
        descendants(&self.expr)
            .filter(|it| matches!(it, Expr::VectorSelector(_) | Expr::MatrixSelector(_)))
            .count()
    }

    /// The longest range that it reads before a step, in milliseconds.
    pub fn span_ms(&self) -> i64 {
        span_ms(&self.expr)
    }

    /// Its selections, each with whether it needs more than the latest values.
    pub fn selections(&self) -> Vec<(Selection, bool)> {
        let all = selectors(&self.expr).into_iter();
        all.map(|(selector, is_past)| (self.selection(selector), is_past)).collect()
    }

    /// The selection of one of its selectors.
    pub fn selection(&self, selector: &VectorSelector) -> Selection {
        let place = place_of(selector);
        let known = self.asked.iter().find(|(own, _)| *own == place);
        known.map_or_else(|| Selection::of(selector), |(_, selection)| selection.clone())
    }

    /// The number of regex matchers.
    pub fn patterns(&self) -> usize {
        self.asked.iter().map(|(_, selection)| selection.patterns()).sum()
    }

    /// An upper bound on the memory of its long or complex regexes.
    pub fn pattern_bytes(&self) -> usize {
        self.pattern_bytes
    }

    /// The source positions of its calls.
    pub fn spans(&self) -> &Spans {
        &self.spans
    }
}

/// All selectors, each with whether it needs more than the latest values.
fn selectors(expr: &Expr) -> Vec<(&VectorSelector, bool)> {
    let mut found = Vec::new();
    let mut open = vec![(expr, false)];
    while let Some((expr, is_inner)) = open.pop() {
        match expr {
            Expr::VectorSelector(one) => {
                found.push((one, is_inner || one.offset.is_some() || one.at.is_some()));
            }
            Expr::MatrixSelector(range) => found.push((&range.vs, true)),
            _ => {}
        }
        let is_inner = is_inner || matches!(expr, Expr::Subquery(_));
        open.extend(children(expr).into_iter().map(|child| (child, is_inner)));
    }
    found
}

/// See [`Query::span_ms`].
pub(crate) fn span_ms(expr: &Expr) -> i64 {
    let mut longest = 0;
    let mut open = vec![(expr, 0_i64)];
    while let Some((expr, outer_ms)) = open.pop() {
        let own_ms = match expr {
            Expr::MatrixSelector(selector) => ms_of(selector.range),
            Expr::Subquery(subquery) => ms_of(subquery.range),
            _ => 0,
        };
        let span_ms = outer_ms.saturating_add(own_ms);
        longest = longest.max(span_ms);
        open.extend(children(expr).into_iter().map(|child| (child, span_ms)));
    }
    longest
}

/// An expression and all of its parts.
pub(crate) fn descendants(expr: &Expr) -> impl Iterator<Item = &Expr> {
    let mut open = vec![expr];
    std::iter::from_fn(move || {
        let expr = open.pop()?;
        open.extend(children(expr));
        Some(expr)
    })
}

/// The address that identifies a selector within its query.
pub(crate) fn place_of(selector: &VectorSelector) -> usize {
    std::ptr::from_ref(selector).addr()
}

fn located(text: &str, at: usize, error: &SyntaxError) -> Error {
    Error::Parse(format!("{}: parse error: {error}", span::position(text, at)))
}

/// The error for a label name that is not UTF-8. Prometheus rejects it only at evaluation.
fn invalid_name(text: &str, at: usize, quoted: &str) -> Option<Error> {
    let names = [("count_values", 0), ("label_replace", 1), ("label_join", 1)];
    Some(Error::Evaluate(match names.into_iter().find(|place| span::is_argument(text, *place, at))? {
        ("count_values", _) => format!("invalid label name {quoted}"),
        (call, _) => format!("invalid destination label name in {call}(): {quoted}"),
    }))
}

/// Strips enclosing parentheses.
pub(crate) fn bare(mut expr: &Expr) -> &Expr {
    while let Expr::Paren(paren) = expr {
        expr = &paren.expr;
    }
    expr
}

/// The subexpressions, in source order.
pub(crate) fn children(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Aggregate(aggregate) => {
            aggregate.param.iter().map(|param| &**param).chain([&*aggregate.expr]).collect()
        }
        Expr::Unary(unary) => vec![&unary.expr],
        Expr::Binary(binary) => vec![&binary.lhs, &binary.rhs],
        Expr::Paren(paren) => vec![&paren.expr],
        Expr::Subquery(subquery) => vec![&subquery.expr],
        Expr::Call(call) => call.args.args.iter().map(|arg| &**arg).collect(),
        _ => Vec::new(),
    }
}

/// The nesting depth, in which an operator chain counts as one level, and the tree height. Not recursive.
fn measure(expr: &Expr) -> (usize, usize) {
    let mut deepest = 0;
    let mut highest = 0;
    let mut open = vec![(expr, 1, 1)];
    while let Some((expr, depth, height)) = open.pop() {
        deepest = deepest.max(depth);
        highest = highest.max(height);
        open.extend(children(expr).into_iter().enumerate().map(|(at, child)| {
            // The left operand is the first child.
            let is_row = at == 0 && matches!((expr, child), (Expr::Binary(_), Expr::Binary(_)));
            (child, depth + usize::from(!is_row), height + 1)
        }));
    }
    (deepest, highest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn depth_is_bounded() {
        let nested = |levels: usize| format!("{}1{}", "(".repeat(levels), ")".repeat(levels));
        assert!(Query::parse(&nested(DEPTH_MAX - 1)).is_ok());
        let error = Query::parse(&nested(DEPTH_MAX)).unwrap_err();
        assert_eq!(error.to_string(), "1:1: parse error: expression nests deeper than 100");
        let error = Query::parse(&nested(5000)).unwrap_err();
        assert!(error.to_string().contains("limit 2048"), "{error}");
    }

    #[test]
    fn operator_chains_do_not_count_as_depth() {
        let panels = |count: usize| {
            let one = |number| {
                format!(r#"sum by (a) (rate(x{number}{{b=~"c.+",d!="e",f="{}"}}[5m]))"#, "g".repeat(200))
            };
            (0..count).map(one).collect::<Vec<_>>().join(" or ")
        };
        let query = Query::parse(&panels(190)).unwrap();
        assert_eq!((query.selectors(), measure(query.expr())), (190, (4, 192)));
        let error = Query::parse(&panels(205)).unwrap_err().to_string();
        assert!(error.contains("more than 200 operators in a row"), "{error}");
        let to_the_right = format!("{}1", "1 ^ ".repeat(DEPTH_MAX));
        assert!(Query::parse(&to_the_right).unwrap_err().to_string().contains("nests deeper than 100"));
    }

    #[test]
    fn computes_longest_range() {
        for (text, seconds) in [
            ("x", 0),
            ("rate(x[5m]) + rate(y[1m])", 300),
            ("max_over_time(rate(x[5m])[1h:1m])", 3900),
            ("x[1m] offset 1d", 60),
        ] {
            assert_eq!(Query::parse(text).unwrap().span_ms(), seconds * 1000, "{text}");
        }
    }

    #[test]
    fn all_selections_are_found() {
        let check = |text: &str, expect: &[(&str, bool)]| {
            let found = Query::parse(text).unwrap().selections();
            let mut found: Vec<_> =
                found.iter().map(|(one, is_past)| (one.name.as_deref().unwrap_or(""), *is_past)).collect();
            found.sort_unstable();
            assert_eq!(found, expect, "{text}");
        };
        check("1 + 2", &[]);
        check("(a > 1) and on(x) sum(rate(b[1m])) by (x)", &[("a", false), ("b", true)]);
        check("max_over_time(a[1h:1m]) + b offset 1m + {c=\"1\"}", &[("", false), ("a", true), ("b", true)]);
    }

    #[test]
    fn rejects_escapes_that_are_not_utf8() {
        for (text, is_refused) in [
            (r#""\xff""#, true),
            (r#""a\377""#, true),
            (r#""\\xff""#, false),
            (r#""\x41\101""#, false),
            (r"`\xff`", false),
            (r#""\u00e9é""#, false),
        ] {
            assert_eq!(Query::parse(text).is_err(), is_refused, "{text}");
        }
    }

    #[test]
    fn reports_byte_escape_as_invalid_label_name() {
        let reports = |text: &str| Query::parse(text).unwrap_err().to_string();
        assert_eq!(reports(r#"count_values(("a\xc5z"), x)"#), r#"invalid label name "a\xc5z""#);
        assert!(reports(r#"count_values("a", x{b="\xc5"})"#).contains("is not valid UTF-8"));
    }

    #[test]
    fn rejects_type_errors() {
        for text in ["", "rate(x)", "1 and 2", "sum(1)", "x > bool", "nothing(x)"] {
            assert!(matches!(Query::parse(text), Err(Error::Parse(_))), "{text}");
        }
    }
}
