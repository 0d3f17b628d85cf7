//! Threshold expressions: a selector, an optional range function, arithmetic with constants, and a comparison with a
//! constant.
//!
//! ```text
//!   rate(m{…}[5m]) * 8 > 1e9        selection, look, steps
//! ```
//!
//! A caller that already has the samples can test such a condition without running a query. The result is
//! bit-identical, because the evaluator uses the same functions.

use crate::binary::Operator;
use crate::cell::{ABSENT, is_absent, is_stale, map, number};
use crate::evaluate::Options;
use crate::parse::{Query, bare};
use crate::range::{self, SampleExtent};
use crate::select::{ms_of, value_of};
use crate::source::{Sample, Selection};
use crate::window::Window;
use promql_parser::parser::{Call, Expr, MatrixSelector, VectorSelector};

/// Functions that need every sample in the range.
const WHOLE: [&str; 14] = [
    "avg_over_time",
    "changes",
    "count_over_time",
    "deriv",
    "idelta",
    "irate",
    "last_over_time",
    "max_over_time",
    "min_over_time",
    "present_over_time",
    "resets",
    "stddev_over_time",
    "stdvar_over_time",
    "sum_over_time",
];
/// Those of them that a threshold expression may use.
const THRESHOLD_WHOLE: [&str; 3] = ["avg_over_time", "min_over_time", "max_over_time"];

/// A threshold expression.
#[derive(Debug)]
pub struct Plain {
    /// The selected series.
    pub selection: Selection,
    /// The value computed from each series.
    pub look: SeriesReduction,
    steps: Vec<Step>,
}

/// A value that is computed from the samples of one series.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SeriesReduction {
    /// The latest sample.
    Newest,
    /// `rate`, `increase` or `delta`.
    Growth {
        /// The range length.
        range_ms: i64,
        /// Whether counter resets apply.
        is_counter: bool,
        /// The factor applied to the increase.
        scale: f64,
    },
    /// A function of all samples in a range.
    Whole {
        /// The range length.
        range_ms: i64,
        /// The function name.
        function: &'static str,
    },
}

/// An operator with a constant.
#[derive(Clone, Copy, Debug)]
struct Step {
    operator: Operator,
    constant: f64,
    /// The constant is the left operand.
    is_swapped: bool,
}

impl Plain {
    /// Recognizes a threshold expression. It must contain a filtering comparison.
    pub fn of(query: &Query) -> Option<Plain> {
        let mut expr = bare(query.expr());
        let mut steps = Vec::new();
        while let Expr::Binary(binary) = expr {
            let operator = Operator::of(binary.op.id(), binary.return_bool())?;
            let (constant, is_swapped) = match (constant(&binary.lhs), constant(&binary.rhs)) {
                (None, Some(constant)) => (constant, false),
                (Some(constant), None) => (constant, true),
                _ => return None,
            };
            steps.push(Step { operator, constant, is_swapped });
            expr = bare(if is_swapped { &binary.rhs } else { &binary.lhs });
        }

        steps.reverse();
        let (selector, look) = SeriesReduction::of(expr)?;
        if matches!(look, SeriesReduction::Whole { function, .. } if !THRESHOLD_WHOLE.contains(&function)) {
            return None;
        }

        let is_plain = selector.name.is_some() && selector.offset.is_none() && selector.at.is_none();
        let is_condition = steps.iter().any(|step| matches!(step.operator, Operator::Filter(_)));
        (is_plain && is_condition).then(|| Plain { selection: Selection::of(selector), look, steps })
    }

    /// How far back it looks.
    pub fn back_ms(&self) -> i64 {
        self.look.back_ms()
    }

    /// Applies the operators to a value; `None` if the condition is false.
    #[inline]
    pub fn result(&self, seen: f64) -> Option<f64> {
        let step = |value: f64, step: &Step| match is_absent(value) {
            true => value,
            false => step.operator.beside(value, step.constant, step.is_swapped),
        };
        Some(self.steps.iter().fold(seen, step)).filter(|value| !is_absent(*value))
    }

    /// Computes a series' value at `at_ms`. `samples` must be oldest first, with none after `at_ms`.
    pub fn see(&self, samples: &[Sample], at_ms: i64) -> f64 {
        self.look.apply(samples, at_ms)
    }
}

impl SeriesReduction {
    /// Recognizes a selector, or a range function of one that has no parameters.
    pub(crate) fn of(expr: &Expr) -> Option<(&VectorSelector, SeriesReduction)> {
        match expr {
            Expr::VectorSelector(selector) => Some((selector, SeriesReduction::Newest)),
            Expr::Call(call) => range_of(call),
            _ => None,
        }
    }

    /// How far back it looks.
    pub fn back_ms(self) -> i64 {
        match self {
            SeriesReduction::Newest => Options::instant(0).lookback_ms,
            SeriesReduction::Growth { range_ms, .. } | SeriesReduction::Whole { range_ms, .. } => range_ms,
        }
    }

    /// Computes a series' value at `at_ms`. `samples` must be oldest first, with none after `at_ms`.
    pub fn apply(self, samples: &[Sample], at_ms: i64) -> f64 {
        let start_ms = at_ms.saturating_sub(self.back_ms());
        let within = samples.partition_point(|sample| sample.at_ms <= start_ms);
        let samples = samples.get(within..).unwrap_or_default();
        let (range_ms, function) = match self {
            SeriesReduction::Newest => {
                let newest = samples.last().filter(|newest| !is_stale(newest.value));
                return newest.map_or(ABSENT, |newest| value_of(*newest));
            }
            SeriesReduction::Growth { range_ms, is_counter: false, .. } => (range_ms, "delta"),
            SeriesReduction::Growth { range_ms, scale: 1.0, .. } => (range_ms, "increase"),
            SeriesReduction::Growth { range_ms, .. } => (range_ms, "rate"),
            SeriesReduction::Whole { range_ms, function } => (range_ms, function),
        };

        let there = samples.iter().filter(|sample| !is_stale(sample.value));
        let mut columns = (Vec::with_capacity(samples.len()), Vec::with_capacity(samples.len()));
        columns.extend(there.map(|sample| (sample.at_ms, value_of(*sample))));
        let (times, values) = columns;
        range::once(function, &Window::whole(&times, &values, (at_ms.saturating_sub(range_ms), at_ms)))
    }

    /// The extrapolated growth of a series without counter resets, from its first and last values.
    #[inline]
    pub fn growth(self, (first, last): (f64, f64), reach: SampleExtent) -> f64 {
        match self {
            SeriesReduction::Growth { is_counter, scale, .. } => {
                number(reach.extrapolate(is_counter, scale, (first, last, 0.0)))
            }
            SeriesReduction::Newest | SeriesReduction::Whole { .. } => ABSENT,
        }
    }
}

/// Recognizes a supported range function call.
fn range_of(call: &Call) -> Option<(&VectorSelector, SeriesReduction)> {
    let [range] = call.args.args.as_slice() else { return None };
    let Expr::MatrixSelector(MatrixSelector { vs, range }) = bare(range) else { return None };
    let range_ms = ms_of(*range);
    let growth = |is_counter, scale| SeriesReduction::Growth { range_ms, is_counter, scale };
    let look = match call.func.name {
        "rate" => growth(true, range::per_second(range_ms)),
        "increase" => growth(true, 1.0),
        "delta" => growth(false, 1.0),
        name => SeriesReduction::Whole {
            range_ms,
            function: WHOLE.into_iter().find(|function| *function == name)?,
        },
    };
    Some((vs, look))
}

/// The value of a constant expression.
fn constant(expr: &Expr) -> Option<f64> {
    match bare(expr) {
        Expr::NumberLiteral(number) => Some(number.val),
        Expr::Unary(unary) => constant(&unary.expr).map(|value| map(value, |value| -value)),
        Expr::Binary(binary) => {
            let operator = Operator::of(binary.op.id(), binary.return_bool())?;
            Some(operator.scalar(constant(&binary.lhs)?, constant(&binary.rhs)?))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_threshold_expressions() {
        let rate = |scale| SeriesReduction::Growth { range_ms: 300_000, is_counter: true, scale };
        for (text, expect) in [
            ("m > 5", Some(SeriesReduction::Newest)),
            (r#"-1 * 2 < (m{a="b"} + 1) / (2 * 3)"#, Some(SeriesReduction::Newest)),
            ("rate(m[5m]) * 8 > 1e9", Some(rate(1.0 / 300.0))),
            ("increase((m[5m])) >= 1", Some(rate(1.0))),
            (
                "max_over_time(m[1m]) == 0",
                Some(SeriesReduction::Whole { range_ms: 60_000, function: "max_over_time" }),
            ),
            ("m", None),
            ("m > bool 5", None),
            ("m > n", None),
            ("m + 1", None),
            ("m > time()", None),
            ("m offset 1m > 5", None),
            ("rate(m[5m] @ 7) > 5", None),
            ("rate(m[5m:1m]) > 5", None),
            ("irate(m[5m]) > 5", None),
            ("abs(m) > 5", None),
            (r#"{a="b"} > 5"#, None),
            ("m > 5 and m", None),
            ("1 > bool 2", None),
        ] {
            assert_eq!(Plain::of(&Query::parse(text).unwrap()).map(|plain| plain.look), expect, "{text}");
        }
    }

    #[test]
    fn comparison_keeps_series_value() {
        let result = |text: &str, seen| Plain::of(&Query::parse(text).unwrap()).unwrap().result(seen);
        assert_eq!(result("m > 5", 5.0), None);
        assert_eq!(result("5 < m", 6.0), Some(6.0));
        assert_eq!(result("10 - m > 2 * 3", 3.0), Some(7.0));
        assert_eq!(result("(m > 5) * 2 < 20", 4.0), None);
        assert_eq!(result("m > 5", ABSENT), None);
    }
}
