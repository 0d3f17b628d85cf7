//! Keeps a clock step or a long pause from changing alerts. The skipped time has no data, so it empties the ranges of
//! rules until new data has filled them.

use super::analysis::{self, Shape, operands};
use super::{LOGS_STARTING_MS, PartialData, STARTING_MS, is_current, metrics};
use promql_parser::parser::{Expr, token};
use quorate_common::model::time::WallTime;
use quorate_rules::{Rule, is_shipped_name};
use std::collections::VecDeque;
use std::ops::Range;

/// The smallest step of the internal clock.
const GAP_MS_MIN: i64 = 10_000;
const GAPS_MAX: usize = 16;
/// The longest delay of a resolution.
const KEEP_MS_MAX: i64 = 3_600_000;

/// The latest gaps between the engine's readings of the clock.
#[derive(Debug, Default)]
pub(crate) struct SkippedTime {
    last: Option<WallTime>,
    gaps: VecDeque<Range<WallTime>>,
}

impl SkippedTime {
    pub(crate) fn observe(&mut self, now: WallTime) {
        let last = self.last.replace(now).unwrap_or(now);
        if now.as_millis() - last.as_millis() > GAP_MS_MIN {
            self.gaps.push_front(last..now);
            self.gaps.truncate(GAPS_MAX);
        }
    }

    /// Marks an evaluation as partial if it reads a gap. Returns whether the gap alone may have caused its results.
    pub(crate) fn mark(&self, rule: &Rule, at_ms: i64, partial: &mut Option<PartialData>) -> bool {
        if self.gaps.is_empty() {
            return false;
        }

        let reads = analysis::reads(rule, at_ms);
        let is_emptied = |gap: &&Range<WallTime>| match &rule.logql {
            Some(logql) => empties(gap, at_ms, logql.lookback_ms(), true),
            None => {
                reads.iter().any(|read| empties(gap, at_ms, at_ms.saturating_sub(read.from_ms), read.is_past))
            }
        };
        let Some(gap) = self.gaps.iter().find(is_emptied) else { return false };

        let reads_logs = rule.logql.is_some();
        if at_ms - gap.end.as_millis() < KEEP_MS_MAX {
            let other = partial.take();
            let is_exact = !reads_logs
                && reads.iter().all(|read| !read.is_past)
                && Shape::of(rule.expr.expr(), &is_current) <= Shape::PerSeries
                && other.as_ref().is_none_or(|other| other.proof.is_some());
            *partial = Some(PartialData {
                since: other.as_ref().map_or(gap.end, |other| other.since.max(gap.end)),
                proof: is_exact.then(|| metrics(&reads)),
                is_early: other.is_some_and(|other| other.is_early),
                is_for_aggregates: false,
            });
        }

        // Built-in rules use `unless` for exceptions, and must report a new failure at once.
        !is_shipped_name(&rule.name)
            && (rule.logql.as_ref().is_some_and(|logql| logql.condition.query().detects_absence())
                || detects_absence(rule.expr.expr(), reads_logs, at_ms - gap.end.as_millis()))
    }
}

/// Whether a gap took at least half of what a selector reads, and new data has not replaced that yet.
fn empties(gap: &Range<WallTime>, at_ms: i64, span_ms: i64, is_range: bool) -> bool {
    let start_ms = gap.start.as_millis();
    let end_ms = gap.end.as_millis();
    let refill_ms =
        if is_range { span_ms.max(LOGS_STARTING_MS.cast_signed()) } else { STARTING_MS.cast_signed() };
    end_ms - start_ms >= span_ms / 2 && at_ms > start_ms && at_ms - end_ms < refill_ms
}

/// Whether an expression looks for missing data, or for too little of it, in a part that may still lack data
/// `after_ms` after a gap.
fn detects_absence(expr: &Expr, reads_logs: bool, after_ms: i64) -> bool {
    let lacks_data = |expr: &Expr| reads_logs || after_ms < STARTING_MS.cast_signed() || reads_past(expr);
    let is_zero = |expr: &Expr| matches!(expr, Expr::NumberLiteral(number) if number.val == 0.0);

    let is_total = |expr: &Expr| match expr {
        Expr::Aggregate(aggregate) => matches!(aggregate.op.id(), token::T_SUM | token::T_COUNT),
        Expr::Call(call) => {
            matches!(
                call.func.name,
                "vector" | "rate" | "increase" | "delta" | "changes" | "count_over_time" | "sum_over_time"
            )
        }
        // In a log rule's outline, a selector stands for a range aggregation.
        Expr::VectorSelector(_) => reads_logs,
        _ => false,
    };

    contains(expr, &|expr| match expr {
        Expr::Call(call) => call.func.name.starts_with("absent") && lacks_data(expr),
        Expr::Binary(binary) => match (binary.op.id(), &*binary.lhs) {
            (token::T_LUNLESS, _) => lacks_data(&binary.rhs),
            (token::T_NEQ, left) if is_zero(left) || is_zero(&binary.rhs) => false,
            (token::T_GTR | token::T_GTE | token::T_EQLC | token::T_NEQ, Expr::NumberLiteral(_)) => {
                contains(&binary.rhs, &is_total) && lacks_data(expr)
            }
            (token::T_LSS | token::T_LTE | token::T_EQLC | token::T_NEQ, left) => {
                contains(left, &is_total) && lacks_data(expr)
            }
            _ => false,
        },
        _ => false,
    })
}

fn reads_past(expr: &Expr) -> bool {
    match expr {
        Expr::MatrixSelector(_) | Expr::Subquery(_) => true,
        Expr::VectorSelector(selector) => selector.offset.is_some(),
        _ => operands(expr).into_iter().any(reads_past),
    }
}

/// The parser limits the depth of the recursion.
fn contains(expr: &Expr, is_wanted: &dyn Fn(&Expr) -> bool) -> bool {
    match expr {
        Expr::Subquery(inner) => contains(&inner.expr, is_wanted),
        _ => is_wanted(expr) || operands(expr).into_iter().any(|operand| contains(operand, is_wanted)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::rule;

    #[test]
    fn a_step_keeps_alerts_and_delays_only_absence() {
        let mut skipped = SkippedTime::default();
        // A short pause follows the step.
        for second in [0, 7_200, 7_215] {
            skipped.observe(WallTime(second * 1_000_000_000));
        }
        // `Some` keeps earlier alerts, and says whether new samples can prove a recovery.
        for (expr, after_s, keeps, delays) in [
            ("x > 0", 20, Some(true), false),
            ("x == 0", 20, Some(true), false),
            ("x > 0", 75, None, false),
            ("quorate_service_problem", 20, Some(true), false),
            ("sum(x) > 5", 20, Some(false), false),
            ("rate(x[5m]) / rate(y[5m]) > 0.1", 290, Some(false), false),
            ("increase(x[1d]) > 5", 20, None, false),
            ("absent(x)", 20, Some(false), true),
            ("absent(x)", 75, None, false),
            ("absent_over_time(x[2h])", 4_000, None, true),
            ("count(x) < 3", 20, Some(false), true),
            ("3 > count(x)", 20, Some(false), true),
            ("x unless y", 20, Some(false), true),
            ("x unless x offset 15m", 80, Some(false), true),
            ("rate(x[1h]) > 1 unless y", 80, Some(false), false),
            ("rate(x[1h]) > 1 or absent(x)", 80, Some(false), false),
            ("increase(x[5m]) != 0", 20, Some(false), false),
        ] {
            let mut partial = None;
            let is_delayed = skipped.mark(&rule("own", expr, None), (7_200 + after_s) * 1_000, &mut partial);
            assert_eq!(
                (partial.map(|it| it.proof.is_some()), is_delayed),
                (keeps, delays),
                "{expr} {after_s}"
            );
        }
    }
}
