//! Parses one rule from its table. Native rules are named by `name`, Prometheus rules by `alert`.

use crate::document::{Node, Place};
use crate::field_reader::{Findings, ParseTemplate, Table};
use crate::template::Template;
use crate::{Condition, Kind, Language, LogExpr, LogRecover, LogRule, NoData, Recover, Rule};
use crate::{log_rule, recovery};
use promql_parser::parser::Expr;
use promql_parser::parser::value::ValueType;
use quorate_common::config::nearest;
use quorate_common::model::alert::Severity;
use quorate_promql::Query;
use std::sync::Arc;

/// The keys of a Prometheus rule, and `language`.
const PROMETHEUS: &[&str] =
    &["alert", "record", "expr", "for", "keep_firing_for", "labels", "annotations", "language"];
/// The keys of a native rule.
const OURS: &[&str] = &[
    "name",
    "record",
    "expr",
    "for",
    "keep_firing_for",
    "recover",
    "recover_for",
    "cooldown",
    "on_no_data",
    "severity",
    "labels",
    "annotations",
    "group",
    "interval",
    "language",
];
/// Keys that only alerting rules may have.
const OF_ALERTS: &[&str] = &[
    "for",
    "keep_firing_for",
    "recover",
    "recover_for",
    "cooldown",
    "on_no_data",
    "severity",
    "annotations",
];

const NO_THRESHOLD: &str = "a number requires `expr` to end in a numeric comparison, such as `x > 85`";

pub(crate) type Templates = Vec<(Arc<str>, Template)>;

/// The format that a rule is written in.
#[derive(Clone, Copy)]
pub(crate) enum Format<'a> {
    /// Quorate's own.
    Native,
    /// Prometheus', with the labels of the rule's group.
    Prometheus(&'a [(Arc<str>, Template)]),
}

impl Format<'_> {
    /// Prometheus loads templates with invalid calls, and does not expand the labels of recording rules.
    fn template_parser(self, is_record: bool) -> ParseTemplate {
        match self {
            Format::Native => Template::parse,
            Format::Prometheus(_) if is_record => |text| Ok(Template::literal(text)),
            Format::Prometheus(_) => Template::parse_lenient,
        }
    }
}

/// Parses a rule. `language` applies unless it declares one.
pub(crate) fn rule(
    node: &Node,
    format: Format<'_>,
    language: Option<Language>,
    findings: &mut Findings<'_>,
) -> Option<Rule> {
    let (name_key, keys, group_labels) = match format {
        Format::Native => ("name", OURS, &[][..]),
        Format::Prometheus(group_labels) => ("alert", PROMETHEUS, group_labels),
    };
    let mut table = Table::read(node, ("a rule", keys), findings)?;
    let is_record = table.has("record");
    if is_record && table.has(name_key) {
        findings.add(table.place, format_args!("a rule has `{name_key}` or `record`, not both"));
        return None;
    }

    let (name, place) = table.required(if is_record { "record" } else { name_key }, findings)?;
    table.what = format!("rule `{name}`");

    // Braces show that an expression ended up in the wrong key.
    if is_record && (!is_name(name) || name.contains(['{', '}'])) {
        findings.add(place, format_args!("`{}` is not a valid metric name", name.escape_debug()));
    }

    let language = self::language(&table, findings).or(language);
    let (expr, mut logql) = match expression(&table, format, language, findings) {
        Some((text, expr, logql)) => (Some((text, expr)), logql),
        None => (None, None),
    };

    let mut labels =
        table.templates_with("labels", is_label_name, format.template_parser(is_record), findings);
    for (name, template) in group_labels {
        if !labels.iter().any(|(own, _)| own == name) {
            labels.push((
                name.clone(),
                if is_record { Template::literal(template.text()) } else { template.clone() },
            ));
        }
    }

    let kind = if is_record {
        refuse_alert_keys(&table, findings);
        Some(Kind::Record)
    } else {
        condition(&table, format, &mut labels, logql.as_mut(), findings).map(Kind::Alert)
    };

    let (text, expr) = expr?;
    let id = name.into();
    let name = name.into();
    let kind = kind?;
    let line = table.place.line;
    Some(Rule { id, name, text, expr, logql, labels, kind, simple: None, line })
}

/// Generators write `for: 0s` and `annotations: {}` on every rule, so only other values are errors.
fn refuse_alert_keys(table: &Table<'_>, findings: &mut Findings<'_>) {
    for key in OF_ALERTS.iter().filter(|key| table.has(key)) {
        let is_zero = key.ends_with("for") && table.period_ms(key, findings).is_none_or(|ms| ms == 0);
        if !is_zero && let Some(node) = table.get(key) {
            findings
                .add(node.place, format_args!("`{key}` of {}: not valid in a recording rule", table.what));
        }
    }
}

/// The language that a rule or group declares.
pub(crate) fn language(table: &Table<'_>, findings: &mut Findings<'_>) -> Option<Language> {
    table.parsed(("language", "promql or logql"), |text| text.to_ascii_lowercase().parse().ok(), findings)
}

/// Parses `expr`, which must return an instant vector or a scalar. Prometheus loads other types too, and fails
/// only that rule.
fn expression(
    table: &Table<'_>,
    format: Format<'_>,
    language: Option<Language>,
    findings: &mut Findings<'_>,
) -> Option<(Arc<str>, Query, Option<LogRule>)> {
    let (text, place) = table.required("expr", findings)?;
    let is_lenient = matches!(format, Format::Prometheus(_)) && language != Some(Language::Logql);
    let of_any_type = |error| match Query::parse(text) {
        Ok(query) if is_lenient => Ok((query, None)),
        _ => Err(error),
    };
    match log_rule::expression(text, language).or_else(of_any_type) {
        Ok((query, logql)) => {
            Some((text.into(), query, logql.map(|condition| LogRule { condition, recover: None })))
        }
        Err(message) => {
            findings.add(place, format_args!("`expr` of {}: {message}", table.what));
            None
        }
    }
}

/// Parses a query and checks that it returns an instant vector or a scalar.
pub(crate) fn query(text: &str) -> Result<Query, String> {
    let query = Query::parse(text).map_err(|error| error.to_string())?;
    wrong_type(&query).map_or(Ok(query), |message| Err(message.to_owned()))
}

/// Why a query cannot be evaluated as a rule, if its type is the reason.
pub(crate) fn wrong_type(query: &Query) -> Option<&'static str> {
    match query.expr().value_type() {
        ValueType::Matrix => Some("expected an instant vector, got a range vector"),
        ValueType::String => Some("expected an instant vector, got a string"),
        _ => None,
    }
}

fn condition(
    table: &Table<'_>,
    format: Format<'_>,
    labels: &mut Templates,
    logql: Option<&mut LogRule>,
    findings: &mut Findings<'_>,
) -> Option<Condition> {
    let for_ms = table.period_ms("for", findings).unwrap_or(0);
    let keep_firing_for_ms = table.period_ms("keep_firing_for", findings).unwrap_or(0);
    let cooldown_ms = table.period_ms("cooldown", findings).unwrap_or(0);
    let recover = recover(table, logql, findings);
    let no_data =
        table.parsed(("on_no_data", "unknown, ok, alert or nan_fires"), |text| text.parse().ok(), findings);

    let (severity, severity_label) = severity(table, labels, findings)?;
    let annotations = table.templates_with("annotations", is_name, format.template_parser(false), findings);
    let default = if matches!(format, Format::Native) { NoData::default() } else { NoData::NanFires };
    Some(Condition {
        for_ms,
        keep_firing_for_ms,
        recover,
        cooldown_ms,
        on_no_data: no_data.unwrap_or(default),
        severity,
        severity_label,
        annotations,
    })
}

/// The `severity` key must be a known severity. A `severity` label may have any value. A templated label is unknown
/// until the alert fires, so it gets the default severity.
fn severity(
    table: &Table<'_>,
    labels: &mut Templates,
    findings: &mut Findings<'_>,
) -> Option<(Severity, Arc<str>)> {
    if let Some((word, place)) = table.text("severity", findings) {
        let severity = Severity::of(word);
        if severity.is_none() {
            findings.add(place, format_args!("`severity` of {}: {}", table.what, no_severity(word)));
        }
        return severity.map(|severity| (severity, word.into()));
    }
    let is_fixed = |text: &str| !text.is_empty() && !text.contains("{{");
    let at = labels.iter().position(|(name, template)| **name == *"severity" && is_fixed(template.text()));
    let label: Arc<str> = at.map_or_else(|| "".into(), |at| labels.remove(at).1.text().into());
    Some((meaning(&label), label))
}

/// The error message for an unknown severity.
pub(crate) fn no_severity(word: &str) -> String {
    let known: Vec<&str> = Severity::ALL.iter().map(|severity| severity.as_str()).collect();
    match nearest(word, &known) {
        Some(near) => format!("unknown severity `{word}`, did you mean `{near}`?"),
        None => format!("unknown severity `{word}`, expected one of {}", known.join(", ")),
    }
}

/// Maps the `severity` label of a Prometheus rule: `page` is critical, `none` is info, unknown values are warnings.
pub fn meaning(word: &str) -> Severity {
    match &*word.to_ascii_lowercase() {
        "page" => Severity::Critical,
        "none" => Severity::Info,
        _ => Severity::of(word).unwrap_or(Severity::Warning),
    }
}

fn recover(table: &Table<'_>, logql: Option<&mut LogRule>, findings: &mut Findings<'_>) -> Option<Recover> {
    let for_ms = table.period_ms("recover_for", findings);
    let written = table.text("recover", findings);
    let expr = written.and_then(|(text, place)| {
        let condition = table.text("expr", findings).map_or("", |(text, _)| text);
        let found = match (logql, text.parse::<f64>()) {
            (Some(logql), _) => log_recover(logql, text),
            (None, Ok(threshold)) => beyond(condition, threshold),
            (None, Err(_)) => query(text),
        };
        found
            .map_err(|message| report(findings, place, format!("`recover` of {}: {message}", table.what)))
            .ok()
    });
    (for_ms.is_some() || written.is_some()).then(|| Recover { expr, for_ms: for_ms.unwrap_or(0) })
}

fn report(findings: &mut Findings<'_>, place: Place, message: String) {
    findings.add(place, message);
}

/// Builds the recovery query for a numeric `recover`: `x > 85` with 80 becomes `x <= 80`, and `up == 0` with 1 becomes
/// `up == 1`. The condition's own threshold means "the condition is false".
fn beyond(condition: &str, threshold: f64) -> Result<Query, String> {
    let condition = Query::parse(condition).map_err(|_| NO_THRESHOLD.to_owned())?;
    let Expr::Binary(binary) = condition.expr() else { return Err(NO_THRESHOLD.to_owned()) };
    let (Some(operator), Expr::NumberLiteral(own)) = (recovery::operator(binary), &*binary.rhs) else {
        return Err(NO_THRESHOLD.to_owned());
    };
    query(&format!("({}) {} {threshold}", binary.lhs, opposite(operator, own.val == threshold)))
}

/// Sets the recovery condition of a log rule, and returns its outline.
fn log_recover(rule: &mut LogRule, written: &str) -> Result<Query, String> {
    let text = match written.parse::<f64>() {
        Ok(threshold) => {
            let (left, operator, own) = rule.condition.split().ok_or(NO_THRESHOLD)?;
            format!("{} {} {threshold}", left.text, opposite(operator, own == threshold))
        }
        Err(_) => written.to_owned(),
    };
    rule.recover = Some(LogRecover::parse(&text)?);
    LogExpr::parse(&text)?.outline()
}

/// The operator that compares with a numeric `recover`.
fn opposite(operator: &str, is_same_threshold: bool) -> &'static str {
    match (operator, is_same_threshold) {
        (">=", true) => "<",
        ("<=", true) => ">",
        ("==", true) => "!=",
        (">" | ">=", _) => "<=",
        ("<" | "<=", _) => ">=",
        _ => "==",
    }
}

/// Whether a rule may set this label.
pub(crate) fn is_label_name(name: &str) -> bool {
    name != "__name__" && is_name(name)
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && !name.contains(char::is_control)
}
