//! Simple rules: a threshold on a node, service or process metric, compiled to PromQL. Node and process rules wait for
//! a full window of samples, because a node is busy right after it starts.
//!
//! ```text
//!   {"name": "High CPU Usage", "rule_type": "system_metric", "severity": "high", "cooldown_minutes": 15,
//!    "condition": {"metric_type": "cpu_usage_percent", "operator": ">", "threshold": 85.0, "time_window_minutes": 5}}
//! ```

mod compile;

use crate::document::{Node, Value};
use crate::field_reader::{Findings, Table, advice};
use crate::template::Template;
use crate::{Condition, Kind, NoData, Recover, Rule, Simple};
use compile::{
    CompiledCondition, Measure, MetricCondition, OPERATORS, PROCESS_MEASURES, SYSTEM_MEASURES, Threshold,
};
use quorate_common::model::alert::Severity;
use quorate_common::words;
use std::sync::Arc;

words! {
    /// The subject of a simple rule.
    RuleType {
        /// A node.
        SystemMetric = "system_metric",
        /// A service.
        ServiceHealth = "service_health",
        /// The processes of one name on a node.
        ProcessMetric = "process_metric",
    }
}

/// The last three keys are for rule files.
const RULE: &[&str] =
    &["name", "rule_type", "condition", "severity", "cooldown_minutes", "group", "interval", "description"];
const SYSTEM: &[&str] = &["metric_type", "operator", "threshold", "time_window_minutes"];
const SERVICE: &[&str] = &["service_name", "max_response_time_ms"];
const PROCESS: &[&str] = &["process_name", "metric_field", "operator", "threshold"];
/// The window of process and service rules.
const PROCESS_MINUTES: u64 = 1;
/// Maximum window: one day.
const WINDOW_MINUTES_MAX: u64 = 1440;

/// Whether a table is a simple rule.
pub(crate) fn is_simple(node: &Node) -> bool {
    let is_type = |key: &Node| matches!(&key.value, Value::Scalar(name) if **name == *"rule_type");
    matches!(&node.value, Value::Table(pairs) if pairs.iter().any(|(key, _)| is_type(key)))
}

/// Parses a simple rule.
pub(crate) fn rule(node: &Node, findings: &mut Findings<'_>) -> Option<Rule> {
    let mut table = Table::read(node, ("a rule", RULE), findings)?;
    let (name, _) = table.required("name", findings)?;
    table.what = format!("rule `{name}`");

    let kinds = RuleType::ALL.iter().map(|kind| kind.as_str()).collect::<Vec<_>>().join(", ");
    let kind = table.parsed(("rule_type", &format!("one of {kinds}")), |text| text.parse().ok(), findings);
    let severity = table.parsed(("severity", "medium, high or critical"), Severity::of, findings);
    let severity_label = table.text("severity", findings).map_or("warning", |(text, _)| text);
    let cooldown = table.parsed(("cooldown_minutes", "a number of minutes"), minutes, findings).unwrap_or(0);

    let Some(condition) = table.get("condition") else {
        findings.add(table.place, format_args!("{} has no `condition`", table.what));
        return None;
    };

    let kind: RuleType = kind?;
    let simple = Some(Simple { rule_type: kind.as_str(), condition: written(condition) });

    let plan = match kind {
        RuleType::SystemMetric => system(condition, &table.what, findings),
        RuleType::ServiceHealth => service(condition, &table.what, findings),
        RuleType::ProcessMetric => process(condition, &table.what, findings),
    }?;
    let [expr, recover] = plan.queries().map_err(|message| findings.add(condition.place, message)).ok()?;

    let text = |text: &str| Template::parse(text).ok();
    let description = table.parsed(("description", "a template"), text, findings);
    let condition = Condition {
        for_ms: 0,
        keep_firing_for_ms: 0,
        recover: Some(Recover { expr: Some(recover), for_ms: plan.minutes * 60_000 }),
        cooldown_ms: cooldown * 60_000,
        on_no_data: NoData::default(),
        severity: severity.unwrap_or(Severity::Warning),
        severity_label: severity_label.into(),
        annotations: [("summary", text(&plan.summary)?), ("threshold", text(&plan.threshold)?)]
            .into_iter()
            .chain(description.map(|template| ("description", template)))
            .map(|(name, template)| (name.into(), template))
            .collect(),
    };

    let kind = Kind::Alert(condition);
    let line = table.place.line;
    Some(Rule {
        id: name.into(),
        name: name.into(),
        text: plan.expr.into(),
        expr,
        logql: None,
        labels: Vec::new(),
        kind,
        simple,
        line,
    })
}

/// Why the alerts of a simple rule cannot resolve, if its condition is always true.
pub(super) fn recovery_warning(simple: &Simple) -> Option<String> {
    let get = |key: &str| simple.condition.iter().find(|(own, _)| **own == *key).map(|(_, text)| &**text);
    let (name, measures) = match get("metric_type") {
        Some(name) => (name, SYSTEM_MEASURES),
        None => (get("metric_field")?, PROCESS_MEASURES),
    };
    let measure = measures.iter().find(|measure| measure.name == name)?;
    let &(operator, over) = OPERATORS.iter().find(|(operator, _)| Some(*operator) == get("operator"))?;
    let value = number(get("threshold")?)?;
    let always_holds = measure.always_holds(&Threshold { operator, over, value });
    always_holds
        .then(|| format!("cannot resolve: `{name} {operator} {value}` is always true; change the threshold"))
}

/// The keys of a condition and their values.
fn written(condition: &Node) -> Vec<(Arc<str>, Arc<str>)> {
    let Value::Table(pairs) = &condition.value else { return Vec::new() };
    let text = |node: &Node| if let Value::Scalar(text) = &node.value { Some(text.clone()) } else { None };
    pairs.iter().filter_map(|(key, value)| text(key).zip(text(value))).collect()
}

fn system(node: &Node, what: &str, findings: &mut Findings<'_>) -> Option<CompiledCondition> {
    let table = Table::read(node, (&format!("the condition of {what}"), SYSTEM), findings)?;
    let measure = measure(&table, "metric_type", SYSTEM_MEASURES, findings);
    let window = table.parsed(("time_window_minutes", "1 to 1440 minutes"), window, findings);
    let threshold = threshold(&table, findings);
    Some(
        MetricCondition {
            measure: measure?,
            program: "",
            minutes: window.unwrap_or(1),
            threshold: threshold?,
        }
        .plan(),
    )
}

fn process(node: &Node, what: &str, findings: &mut Findings<'_>) -> Option<CompiledCondition> {
    let table = Table::read(node, (&format!("the condition of {what}"), PROCESS), findings)?;
    let program = table.required("process_name", findings);
    let measure = measure(&table, "metric_field", PROCESS_MEASURES, findings);
    let threshold = threshold(&table, findings);
    let asked = MetricCondition {
        measure: measure?,
        program: program?.0,
        minutes: PROCESS_MINUTES,
        threshold: threshold?,
    };
    Some(asked.plan())
}

fn service(node: &Node, what: &str, findings: &mut Findings<'_>) -> Option<CompiledCondition> {
    let table = Table::read(node, (&format!("the condition of {what}"), SERVICE), findings)?;
    let service = table.required("service_name", findings);
    let longest_ms = table.parsed(("max_response_time_ms", "milliseconds"), positive, findings);
    Some(compile::service(service?.0, longest_ms.unwrap_or(5000.0), PROCESS_MINUTES))
}

fn measure(
    table: &Table<'_>,
    key: &str,
    measures: &'static [Measure],
    findings: &mut Findings<'_>,
) -> Option<&'static Measure> {
    let (name, place) = table.required(key, findings)?;
    let found = measures.iter().find(|measure| measure.name == name);
    if found.is_none() {
        let known: Vec<&str> = measures.iter().map(|measure| measure.name).collect();
        findings.add(
            place,
            format_args!("`{key}` of {}: unknown `{name}`, {}", table.what, advice(name, &known)),
        );
    }
    found
}

fn threshold(table: &Table<'_>, findings: &mut Findings<'_>) -> Option<Threshold> {
    let operators: Vec<&str> = OPERATORS.iter().map(|(operator, _)| *operator).collect();
    let find = |text: &str| OPERATORS.iter().find(|(operator, _)| *operator == text).copied();
    let has_all = [table.required("operator", findings), table.required("threshold", findings)];
    let operator = table.parsed(("operator", &format!("one of {}", operators.join(", "))), find, findings);
    let value = table.parsed(("threshold", "a number"), number, findings);
    if has_all.iter().any(Option::is_none) {
        return None;
    }

    let (operator, over) = operator?;
    Some(Threshold { operator, over, value: value? })
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

fn positive(text: &str) -> Option<f64> {
    number(text).filter(|number| *number > 0.0)
}

/// Accepts both `5` and `5.0`.
fn minutes(text: &str) -> Option<u64> {
    let number = number(text).filter(|number| number.fract() == 0.0 && (0.0..=525_600.0).contains(number))?;
    Some(number as u64)
}

fn window(text: &str) -> Option<u64> {
    minutes(text).filter(|minutes| (1..=WINDOW_MINUTES_MAX).contains(minutes))
}
