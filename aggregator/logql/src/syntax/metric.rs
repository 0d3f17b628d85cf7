//! The grammar of metric queries. Everything outside range aggregations is rewritten as PromQL.

use super::lexer::Kind;
use super::{Parsed, Parser, SyntaxError, quote};
use crate::metric::{Grouping, MetricQuery, Operation, PLACEHOLDER, RangeAggregation, Unwrap};
use crate::pipeline::Pipeline;
use crate::pipeline::pattern::is_name;
use crate::units::{Unit, excerpt, parse_duration_ns};
use quorate_common::config::nearest;
use quorate_regexp::Usage;
use std::sync::Arc;

const RANGE_FUNCTIONS: &[(&str, Operation)] = &[
    ("count_over_time", Operation::Count),
    ("rate", Operation::Rate),
    ("bytes_over_time", Operation::Bytes),
    ("bytes_rate", Operation::BytesRate),
    ("absent_over_time", Operation::Absent),
    ("rate_counter", Operation::RateCounter),
    ("sum_over_time", Operation::Sum),
    ("avg_over_time", Operation::Avg),
    ("min_over_time", Operation::Min),
    ("max_over_time", Operation::Max),
    ("first_over_time", Operation::First),
    ("last_over_time", Operation::Last),
    ("stdvar_over_time", Operation::Stdvar),
    ("stddev_over_time", Operation::Stddev),
    ("quantile_over_time", Operation::Quantile(0.0)),
];
const AGGREGATORS: &[&str] =
    &["sum", "avg", "min", "max", "count", "stddev", "stdvar", "topk", "bottomk", "approx_topk"];
const FUNCTIONS: &[&str] = &["sort", "sort_desc", "vector", "label_replace"];
/// Binary operators by rising precedence, which is the same in PromQL.
const OPERATORS: &[&[&str]] = &[
    &["or"],
    &["and", "unless"],
    &["==", "!=", ">", ">=", "<", "<="],
    &["+", "-"],
    &["*", "/", "%"],
    &["^"],
];
const COMPARISON: usize = 2;

/// A subexpression in PromQL.
struct Expr {
    text: String,
    is_scalar: bool,
    /// Its index, if it is just a range aggregation.
    aggregation: Option<usize>,
}

impl Expr {
    fn vector(text: String) -> Expr {
        Expr { text, is_scalar: false, aggregation: None }
    }
}

/// The argument of a range function while it is parsed.
struct LogRange {
    pipeline: Pipeline,
    unwrap: Option<Unwrap>,
    /// The range and the offset.
    window_ns: Option<(i64, i64)>,
}

impl Parser<'_> {
    pub(super) fn metric_query(&mut self) -> Parsed<MetricQuery> {
        let promql_text = self.expr(0)?.text;
        let promql = quorate_promql::Query::parse(&promql_text).map_err(|error| {
            // Its position refers to the rewritten text.
            let message = error.to_string();
            let message =
                message.split_once("parse error: ").map_or(&*message, |(_, cause)| cause).to_owned();
            SyntaxError { at: 0, message }
        })?;

        let aggregations = std::mem::take(&mut self.aggregations);
        Ok(MetricQuery {
            text: self.formatted(),
            promql_text,
            promql: Arc::new(promql.with_logql_division()),
            aggregations,
        })
    }

    /// An expression whose operators have at least this precedence.
    fn expr(&mut self, precedence_min: usize) -> Parsed<Expr> {
        let mut left = self.nested(Self::operand)?;
        loop {
            let at = self.peek().at;
            let mut levels = OPERATORS.iter().enumerate().skip(precedence_min);
            let Some((precedence, operator)) =
                levels.find_map(|(level, all)| Some((level, self.take_any(all)?)))
            else {
                return Ok(left);
            };

            let has_bool = self.take("bool");
            let matching = self.matching()?;
            let right = self.nested(|parser| parser.expr(precedence + usize::from(operator != "^")))?;
            let has_scalar = left.is_scalar || right.is_scalar;
            let is_scalar = left.is_scalar && right.is_scalar;

            let problem = match precedence {
                ..COMPARISON if has_scalar => {
                    Some("needs series on both sides; write a number as vector(...)")
                }
                ..COMPARISON if matching.contains(" group_") => {
                    Some("does not allow group_left or group_right")
                }
                _ if has_bool && precedence != COMPARISON => {
                    Some("is not a comparison, so it does not allow `bool`")
                }
                _ if has_scalar && !matching.is_empty() => {
                    Some("needs series on both sides to use `on` or `ignoring`")
                }
                _ => None,
            };

            if let Some(problem) = problem {
                return Err(SyntaxError { at, message: format!("`{operator}` {problem}") });
            }

            let modifier = if has_bool || (is_scalar && precedence == COMPARISON) { " bool" } else { "" };
            left.text.extend([" ", operator, modifier, &matching, " ", &right.text]);
            left = Expr { text: left.text, is_scalar, aggregation: None };
        }
    }

    fn matching(&mut self) -> Parsed<String> {
        let Some(keyword) = self.take_any(&["on", "ignoring"]) else { return Ok(String::new()) };
        let mut text = format!(" {keyword} {}", name_list(&self.names()?));
        if let Some(side) = self.take_any(&["group_left", "group_right"]) {
            let has_names =
                self.is("(") && (self.ahead(1).text == ")" || matches!(self.ahead(2).text, "," | ")"));
            let names = if has_names { self.names()? } else { Vec::new() };
            text.push_str(&format!(" {side} {}", name_list(&names)));
        }
        Ok(text)
    }

    /// Label names in parentheses, sorted.
    fn names(&mut self) -> Parsed<Vec<String>> {
        self.expect("(")?;
        let mut names = if self.is(")") { Vec::new() } else { self.list(Self::name)? };
        names.sort_unstable();
        names.dedup();
        self.expect(")").map(|()| names)
    }

    fn grouping(&mut self) -> Parsed<Option<Grouping>> {
        Ok(match self.take_any(&["by", "without"]) {
            Some("by") => Some(Grouping::By(self.names()?)),
            Some(_) => Some(Grouping::Without(self.names()?)),
            None => None,
        })
    }

    fn number(&mut self) -> Parsed<f64> {
        let error = self.unexpected("a number");
        self.signed_number().filter(|(unit, _)| *unit == Unit::Number).map(|(_, value)| value).ok_or(error)
    }

    fn operand(&mut self) -> Parsed<Expr> {
        if self.take("(") {
            let inner = self.expr(0)?;
            return self.expect(")").map(|()| Expr { text: format!("({})", inner.text), ..inner });
        }

        if let Some((name, operation)) = RANGE_FUNCTIONS.iter().find(|(name, _)| self.is(name)) {
            return self.range_aggregation(name, *operation);
        }
        if let Some(aggregator) = self.take_any(AGGREGATORS) {
            return self.vector_aggregation(aggregator);
        }
        if let Some(function) = self.take_any(FUNCTIONS) {
            return self.call(function);
        }

        if matches!(self.peek().kind, Kind::Number(..)) || self.is("-") || self.is("+") {
            // The sign belongs to the number, so `-2 ^ 2` is 4.
            let value = self.number()?;
            let text = if value.is_sign_negative() { format!("({value:?})") } else { format!("{value:?}") };
            return Ok(Expr { text, is_scalar: true, aggregation: None });
        }

        Err(self.not_an_operand())
    }

    fn not_an_operand(&self) -> SyntaxError {
        let word = excerpt(self.peek().text);
        if self.is("{") {
            return self.error("a log query needs a range function here, such as count_over_time({...}[5m])");
        }
        if self.peek().kind != Kind::Word || !matches!(self.ahead(1).text, "(" | "by" | "without") {
            return self.unexpected("a stream selector such as {job=\"app\"}, a function or a number");
        }
        let range_functions = RANGE_FUNCTIONS.iter().map(|(name, _)| name);
        let known: Vec<&str> = range_functions.chain(AGGREGATORS).chain(FUNCTIONS).copied().collect();
        let advice =
            nearest(word, &known).map(|near| format!("; did you mean `{near}`?")).unwrap_or_default();
        self.error(format!("the function `{word}` is not supported{advice}"))
    }

    /// An argument that must yield series.
    fn series(&mut self, function: &str) -> Parsed<Expr> {
        let error = self.error(format!("`{function}` needs series; write a number as vector(...)"));
        Some(self.expr(0)?).filter(|expr| !expr.is_scalar).ok_or(error)
    }

    fn call(&mut self, function: &str) -> Parsed<Expr> {
        self.attach().expect("(")?;
        let mut arguments = match function {
            "vector" => format!("{:?}", self.number()?),
            _ => self.series(function)?.text,
        };
        if function == "label_replace" {
            self.expect(",")?;
            let target = self.string_as(|name| match is_name(name) {
                true => Ok(name.to_owned()),
                false => Err(format!("{:?} is not a valid label name", excerpt(name))),
            })?;
            let replacement = self.expect(",").and_then(|()| self.string())?;
            let source = self.expect(",").and_then(|()| self.string())?;
            let (pattern, _) = self.expect(",").and_then(|()| self.regex(Usage::Capture))?;
            for text in [target, replacement, source, pattern] {
                arguments.extend([", ", &quote(&text)]);
            }
        }

        self.expect(")").map(|()| Expr::vector(format!("{function}({arguments})")))
    }

    fn vector_aggregation(&mut self, aggregator: &str) -> Parsed<Expr> {
        let before = self.grouping()?;
        if before.is_none() {
            self.attach();
        }

        self.expect("(")?;
        let mut parameter = String::new();
        if matches!(aggregator, "topk" | "bottomk" | "approx_topk") {
            let error =
                self.error(format!("the first argument of `{aggregator}` must be a positive integer"));
            let count =
                self.number().ok().filter(|count| *count >= 1.0 && count.fract() == 0.0).ok_or(error)?;
            parameter = format!("{count:?}, ");
            self.expect(",")?;
        }

        let inner = self.series(aggregator)?;
        self.expect(")")?;

        let error = self.error("`approx_topk` does not allow grouping; use `topk`");
        let (aggregator, grouping) =
            match (aggregator, if before.is_some() { before } else { self.grouping()? }) {
                ("approx_topk", Some(_)) => return Err(error),
                // The exact result is the best approximation.
                ("approx_topk", None) => ("topk", Grouping::By(Vec::new())),
                (_, grouping) => (aggregator, grouping.unwrap_or(Grouping::By(Vec::new()))),
            };

        let clause = match &grouping {
            Grouping::By(names) => format!("by {}", name_list(names)),
            Grouping::Without(names) => format!("without {}", name_list(names)),
        };

        if let Some(aggregation) = inner.aggregation.and_then(|index| self.aggregations.get_mut(index)) {
            aggregation.push_down(aggregator, grouping);
        }

        Ok(Expr::vector(format!("{aggregator} {clause} ({parameter}{})", inner.text)))
    }

    fn range_aggregation(&mut self, name: &str, mut operation: Operation) -> Parsed<Expr> {
        use Operation::{Absent, Bytes, BytesRate, Count, Quantile, Rate, RateCounter};
        let at = self.peek().at;
        self.advance();
        self.attach().expect("(")?;

        if let Quantile(quantile) = &mut operation {
            *quantile = self.number()?;
            self.expect(",")?;
        }

        let LogRange { pipeline, unwrap, window_ns } = self.log_range()?;
        let (range_ns, offset_ns) = window_ns.ok_or_else(|| self.unexpected("a range such as [5m]"))?;
        self.expect(")")?;

        let grouping = self.grouping()?;
        let problem = match (operation, &unwrap) {
            (Count | Bytes | BytesRate, Some(_)) => Some("does not allow `unwrap`"),
            (Count | Bytes | BytesRate | Rate | Absent | RateCounter, _) if grouping.is_some() => {
                Some("does not allow grouping; put sum by (...) around it")
            }
            (Count | Bytes | BytesRate | Rate | Absent, _) | (_, Some(_)) => None,
            (_, None) => Some("needs a value; add | unwrap with a label name"),
        };
        if let Some(problem) = problem {
            return Err(SyntaxError { at, message: format!("`{name}` {problem}") });
        }

        let mut aggregation = RangeAggregation {
            operation,
            pipeline,
            unwrap,
            range_ns,
            offset_ns,
            grouping,
            keeps_empty_labels: true,
            has_helper: false,
        };
        if operation == Absent {
            aggregation.group(Grouping::By(Vec::new()));
        }

        let index = self.aggregations.len();
        self.aggregations.push(aggregation);
        Ok(Expr { text: format!("{PLACEHOLDER}{index}"), is_scalar: false, aggregation: Some(index) })
    }

    /// A selector with its pipeline, and the range before or after the pipeline.
    fn log_range(&mut self) -> Parsed<LogRange> {
        let mut range = if self.take("(") {
            let inner = self.nested(Self::log_range)?;
            self.expect(")").map(|()| inner)?
        } else {
            let pipeline = Pipeline { selector: self.selector()?, stages: Vec::new() };
            LogRange { pipeline, unwrap: None, window_ns: None }
        };
        if range.window_ns.is_none() {
            range.window_ns = self.window()?;
        }

        if range.unwrap.is_none() && range.pipeline.stages.is_empty() {
            range.pipeline.stages = self.stages()?;
            range.unwrap = self.unwrap_stage()?;
        }

        if range.window_ns.is_none() {
            range.window_ns = self.window()?;
        }
        Ok(range)
    }

    /// `[5m] offset 1h`.
    fn window(&mut self) -> Parsed<Option<(i64, i64)>> {
        if !self.take("[") {
            return Ok(None);
        }

        let range_ns = parse_duration_ns(self.peek().text).filter(|ns| *ns > 0);
        let range_ns = range_ns.ok_or_else(|| self.unexpected("a positive duration such as 5m"))?;
        self.advance();
        self.expect("]")?;

        if !self.take("offset") {
            return Ok(Some((range_ns, 0)));
        }

        let is_negative = self.take("-");
        if is_negative {
            self.attach();
        }

        let offset_ns =
            parse_duration_ns(self.peek().text).ok_or_else(|| self.unexpected("a duration such as 1h"))?;
        self.advance();
        Ok(Some((range_ns, if is_negative { -offset_ns } else { offset_ns })))
    }

    fn unwrap_stage(&mut self) -> Parsed<Option<Unwrap>> {
        if !self.take("|") {
            return Ok(None);
        }

        self.expect("unwrap")?;
        let (label, unit) = if self.ahead(1).text == "(" {
            let conversion = self.take_any(&["duration", "duration_seconds", "bytes"]);
            let conversion =
                conversion.ok_or_else(|| self.unexpected("duration, duration_seconds or bytes"))?;
            self.attach().expect("(")?;
            let label = self.name()?;
            self.expect(")")?;
            (label, if conversion == "bytes" { Unit::Bytes } else { Unit::Duration })
        } else {
            (self.name()?, Unit::Number)
        };

        let mut filters = Vec::new();
        while self.take("|") {
            if self.peek().kind == Kind::Word && !self.ahead(1).text.starts_with(['=', '!', '<', '>']) {
                return Err(self.error("only label filters can follow `unwrap`"));
            }
            filters.push(self.label_filter()?);
        }

        Ok(Some(Unwrap { label, unit, filters }))
    }
}

/// Label names for PromQL, which reads a few of them as keywords or numbers unless they are quoted.
fn name_list(names: &[String]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| quote(name)).collect();
    format!("({})", quoted.join(", "))
}
