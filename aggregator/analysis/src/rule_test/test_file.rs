//! Parses test files, which use the keys of `promtool`.

use super::series_syntax::{self, Values};
use super::{log_input, node_input};
use quorate_alerting::render::External;
use quorate_common::model::cluster::Snapshot;
use quorate_logs::MemorySource;
use quorate_promql::LabelSet;
use quorate_rules::document::{Node, Place, Value};
use quorate_rules::field_reader::{Findings, Table};

const FILE: &[&str] =
    &["rule_files", "log_rule_files", "evaluation_interval", "group_eval_order", "fuzzy_compare", "tests"];
const TEST: &[&str] = &[
    "name",
    "interval",
    "input_series",
    "input_logs",
    "nodes",
    "alert_rule_test",
    "promql_expr_test",
    "external_labels",
    "external_url",
    "start_timestamp",
];

/// An alert's labels and annotations. Empty values are omitted.
pub(crate) type RenderedAlert = (LabelSet, LabelSet);

/// A test file.
pub(crate) struct Script {
    /// The rule files under test.
    pub files: Vec<String>,
    /// The files under test whose rules are LogQL.
    pub log_files: Vec<String>,
    /// The evaluation interval.
    pub interval_ms: i64,
    /// Groups that are evaluated in this order, after all others.
    pub group_order: Vec<String>,
    /// The tests, each with its own series.
    pub tests: Vec<Test>,
}

/// Input series and expected results.
pub(crate) struct Test {
    /// Its position in the file.
    pub place: Place,
    /// The time of the first sample and the first evaluation. Each `eval_time` is relative to it.
    pub start_ms: i64,
    /// The time between samples.
    pub step_ms: i64,
    /// The labels and values of each series.
    pub series: Vec<(LabelSet, Values)>,
    /// The input of log rules.
    pub logs: MemorySource,
    /// The enrolled nodes.
    pub nodes: Snapshot,
    /// Expected alerts.
    pub alerts: Vec<AlertCase>,
    /// Expected query results.
    pub queries: Vec<QueryCase>,
    /// For templates.
    pub external: External,
}

/// The alerts of one name that must be firing at a given time.
pub(crate) struct AlertCase {
    /// Its position in the file.
    pub place: Place,
    /// The evaluation time.
    pub at_ms: i64,
    /// The alert name.
    pub name: String,
    /// The complete set of expected alerts.
    pub expected: Vec<RenderedAlert>,
}

/// The expected result of an instant query.
pub(crate) struct QueryCase {
    /// Its position in the file.
    pub place: Place,
    /// The evaluation time.
    pub at_ms: i64,
    /// The query.
    pub text: String,
    /// The complete expected result.
    pub expected: Vec<(LabelSet, f64)>,
}

impl Script {
    /// Parses a test file.
    pub(crate) fn read(root: &Node, findings: &mut Findings<'_>) -> Option<Script> {
        let table = Table::read(root, ("the file", FILE), findings)?;
        let interval_ms =
            period(&table, "evaluation_interval", findings).filter(|ms| *ms > 0).unwrap_or(60_000);
        let [files, log_files, group_order] =
            ["rule_files", "log_rule_files", "group_eval_order"].map(|key| {
                let names = nodes(&table, key, findings);
                names.iter().filter_map(|node| scalar(node, "a name", findings)).collect()
            });
        let tests = nodes(&table, "tests", findings);
        let tests = tests.iter().filter_map(|node| test(node, interval_ms, findings)).collect();
        Some(Script { files, log_files, interval_ms, group_order, tests })
    }
}

fn test(node: &Node, interval_ms: i64, findings: &mut Findings<'_>) -> Option<Test> {
    let table = Table::read(node, ("a test", TEST), findings)?;
    let step_ms = period(&table, "interval", findings).filter(|ms| *ms > 0).unwrap_or(interval_ms);
    let start = ("start_timestamp", "Unix seconds or a time such as 2021-01-01T00:00:00Z");
    let start_ms = table.parsed(start, timestamp_ms, findings).unwrap_or(0);
    let input = nodes(&table, "input_series", findings);
    let series = input.iter().filter_map(|node| series(node, findings)).collect();

    let logs = log_input::read(nodes(&table, "input_logs", findings), (start_ms, step_ms), findings);
    let alerts = nodes(&table, "alert_rule_test", findings);
    let alerts = alerts.iter().filter_map(|node| alert_case(node, findings)).collect();
    let queries = nodes(&table, "promql_expr_test", findings);
    let queries = queries.iter().filter_map(|node| query_case(node, findings)).collect();

    let external_labels = labels(table.get("external_labels"), findings);
    let external_url = table.text("external_url", findings).map_or("", |(text, _)| text).to_owned();
    let external = External::new(external_url, external_labels);
    let nodes = node_input::read(nodes(&table, "nodes", findings), findings);
    Some(Test { place: table.place, start_ms, step_ms, series, logs, nodes, alerts, queries, external })
}

fn timestamp_ms(text: &str) -> Option<i64> {
    let at = match text.parse::<f64>() {
        Ok(seconds) => {
            jiff::Timestamp::from_millisecond(seconds.is_finite().then(|| (seconds * 1e3).round() as i64)?)
        }
        Err(_) => text.parse(),
    };
    at.ok().map(jiff::Timestamp::as_millisecond)
}

/// A number, also as YAML writes it: `.inf`, `.nan` or `1_000`.
fn number(text: &str) -> Option<f64> {
    text.to_ascii_lowercase().replace('_', "").replace(".inf", "inf").replace(".nan", "nan").parse().ok()
}

fn series(node: &Node, findings: &mut Findings<'_>) -> Option<(LabelSet, Values)> {
    let table = Table::read(node, ("a series", &["series", "values"]), findings)?;
    let labels = noted(&table, "series", series_syntax::labels, findings);
    labels.zip(noted(&table, "values", series_syntax::values, findings))
}

fn alert_case(node: &Node, findings: &mut Findings<'_>) -> Option<AlertCase> {
    let table = Table::read(node, ("an alert test", &["eval_time", "alertname", "exp_alerts"]), findings)?;
    let name = table.required("alertname", findings)?.0;
    let at_ms = period(&table, "eval_time", findings).unwrap_or(0);
    let mut expected = Vec::new();
    for node in nodes(&table, "exp_alerts", findings) {
        let keys = ["exp_labels", "exp_annotations"];
        // An empty item expects an alert without labels of its own.
        let alert = match node.value {
            Value::Nothing => Some(Table::again(node)),
            _ => Table::read(node, ("an expected alert", &keys), findings),
        };
        let Some(alert) = alert else { continue };
        let mut own = labels(alert.get("exp_labels"), findings);
        own.set("alertname", name);
        expected.push((own, labels(alert.get("exp_annotations"), findings)));
    }

    Some(AlertCase { place: table.place, at_ms, name: name.to_owned(), expected })
}

fn query_case(node: &Node, findings: &mut Findings<'_>) -> Option<QueryCase> {
    let table = Table::read(node, ("a query test", &["expr", "eval_time", "exp_samples"]), findings)?;
    let text = table.required("expr", findings)?.0.to_owned();
    let at_ms = period(&table, "eval_time", findings).unwrap_or(0);
    let mut expected = Vec::new();
    for node in nodes(&table, "exp_samples", findings) {
        let Some(sample) = Table::read(node, ("an expected sample", &["labels", "value"]), findings) else {
            continue;
        };
        let labels = noted(&sample, "labels", series_syntax::labels, findings).unwrap_or_default();
        let value = sample.parsed(("value", "a number"), number, findings).unwrap_or(0.0);
        expected.push((labels, value));
    }

    Some(QueryCase { place: table.place, at_ms, text, expected })
}

fn nodes<'n>(table: &Table<'n>, key: &str, findings: &mut Findings<'_>) -> &'n [Node] {
    table.get(key).map(|node| findings.list(node, key)).unwrap_or_default()
}

fn period(table: &Table<'_>, key: &str, findings: &mut Findings<'_>) -> Option<i64> {
    table.period_ms(key, findings).map(|ms| i64::try_from(ms).unwrap_or(i64::MAX))
}

pub(super) fn noted<T>(
    table: &Table<'_>,
    key: &str,
    parse: fn(&str) -> Result<T, String>,
    findings: &mut Findings<'_>,
) -> Option<T> {
    let (text, place) = table.text(key, findings)?;
    parse(text)
        .map_err(|message| findings.add(place, format_args!("`{key}` of {}: {message}", table.what)))
        .ok()
}

/// Reads a table of strings.
pub(super) fn labels(node: Option<&Node>, findings: &mut Findings<'_>) -> LabelSet {
    let Some(node) = node else { return LabelSet::default() };
    let Value::Table(pairs) = &node.value else {
        findings.add(node.place, format_args!("expected a table, got {}", node.value.kind()));
        return LabelSet::default();
    };

    let mut labels = LabelSet::default();
    for (name, value) in pairs.iter().filter(|(_, value)| value.value != Value::Nothing) {
        if let Some((name, value)) = scalar(name, "a name", findings).zip(scalar(value, "a string", findings))
        {
            labels.set(&name, &value);
        }
    }
    labels
}

fn scalar(node: &Node, expected: &str, findings: &mut Findings<'_>) -> Option<String> {
    if let Value::Scalar(text) = &node.value {
        return Some(text.to_string());
    }
    findings.add(node.place, format_args!("expected {expected}, got {}", node.value.kind()));
    None
}
