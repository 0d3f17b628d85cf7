//! The rules and series of the rule benchmarks.

use quorate_common::model::label::Labels;
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesSpec};
use std::fmt::Write as _;

/// Rules per group.
pub const GROUP: usize = 100;
/// The evaluation interval in the rule file. The figures are per evaluation.
pub const PEER_EVERY_S: u64 = 10;

/// The rules of one service, with `$` for its name. An empty name makes an alert. Only the first two share a selector.
const SERVICE_RULES: [(&str, &str); 10] = [
    ("instance:$_requests:rate5m", "sum by (instance) (rate($_requests_total[5m]))"),
    (
        "",
        r#"sum by (cluster) (rate($_requests_total{code=~"5.."}[5m])) / sum by (cluster) (rate($_requests_total[5m])) > 0.52"#,
    ),
    (
        "cluster:$_duration:p99",
        "histogram_quantile(0.99, sum by (cluster, le) (rate($_duration_bucket[5m])))",
    ),
    ("", "$_used_bytes / $_limit_bytes > 500"),
    ("", "rate($_failures_total[5m]) / rate($_operations_total[5m]) > 10"),
    ("", "$_queue_length * on (instance) group_left (version) $_build_info > 99900"),
    ("", "max by (cluster) (max_over_time($_connections[5m])) > 99998"),
    ("cluster:$_load:avg5m", "avg by (cluster) (avg_over_time($_load[5m]))"),
    ("", "sum by (instance) (increase($_written_bytes_total[5m])) > 10000000"),
    ("", "instance:$_requests:rate5m > 3 * scalar(avg(avg_over_time(instance:$_requests:rate5m[5m])))"),
];
/// The series of one service on each node: name, and a label.
const SERVICE_SERIES: [(&str, Option<(&str, &str)>); 15] = [
    ("requests_total", Some(("code", "200"))),
    ("requests_total", Some(("code", "500"))),
    ("duration_bucket", Some(("le", "0.1"))),
    ("duration_bucket", Some(("le", "0.5"))),
    ("duration_bucket", Some(("le", "2.5"))),
    ("duration_bucket", Some(("le", "+Inf"))),
    ("used_bytes", None),
    ("limit_bytes", None),
    ("failures_total", None),
    ("operations_total", None),
    ("queue_length", None),
    ("build_info", Some(("version", "1.4.2"))),
    ("connections", None),
    ("load", None),
    ("written_bytes_total", None),
];

/// The kind of rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mix {
    /// Each rule compares its own metric, or that metric's rate, with a constant.
    Thresholds,
    /// Aggregations, ratios, joins, quantiles and recording rules, ten for each service.
    Ordinary,
}

/// How samples arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Agents collect them, as integers.
    Host,
    /// Agents scrape them from a target, as floats.
    Scraped,
    /// By remote write.
    Remote,
}

/// What one benchmark evaluates.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    pub mix: Mix,
    pub source: Source,
    pub nodes: usize,
    pub rules: usize,
    /// Seconds between samples.
    pub every_s: u64,
}

impl Workload {
    /// Ticks that fill a five-minute range.
    pub fn history(&self) -> u64 {
        300 / self.every_s + 1
    }

    /// The series of a node. Only a scraped target has an `instance` of its own.
    pub fn series(&self, node: usize) -> anyhow::Result<Vec<SeriesSpec>> {
        let form = if self.source == Source::Host { CellForm::COUNT } else { CellForm::Float };
        let instance = format!("n{node}:8080");
        let spec = |name: String, label: Option<(&str, &str)>| {
            let job = (self.source != Source::Host).then_some(("job", "app"));
            let instance = (self.source == Source::Scraped).then_some(("instance", &*instance));
            let is_counter = name.ends_with("_total") || name.ends_with("_bucket");
            let kind = if is_counter { MetricKind::Counter } else { MetricKind::Gauge };
            let labels = Labels::new([label, job, instance].into_iter().flatten())?;
            Ok(SeriesSpec { metric: Metric { name: name.into(), kind, form }, labels })
        };
        match self.mix {
            Mix::Thresholds => (0..self.rules).map(|rule| spec(threshold_metric(rule), None)).collect(),
            Mix::Ordinary => (0..self.rules.div_ceil(SERVICE_RULES.len()))
                .flat_map(|service| {
                    SERVICE_SERIES.map(|(name, label)| spec(format!("s{service}_{name}"), label))
                })
                .collect(),
        }
    }

    /// Changes the value on every tick. A few series are sometimes high, and a few always.
    pub fn advance(&self, value: &mut i64, node: usize, series: usize, tick: u64) {
        let seed = (node as u64) << 40 ^ (series as u64) << 20 ^ tick;
        let mixed =
            seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let drawn = (mixed >> 40) as i64 % 100_000;
        let place = series % SERVICE_SERIES.len();
        let (name, busy_one_in) = match self.mix {
            Mix::Thresholds => (if series % 2 == 1 { "_total" } else { "" }, 100_003),
            Mix::Ordinary => (SERVICE_SERIES.get(place).map_or("", |(name, _)| name), 997),
        };
        let is_busy = (node * 1_009 + series) % busy_one_in == 1;
        match name {
            "build_info" => *value = 1,
            // Each bucket grows by more than the one before.
            "duration_bucket" => *value += place as i64 * 1_000 + drawn % 1_000,
            _ if name.ends_with("_total") => *value += 1 + drawn % 1_000 + if is_busy { 50_000 } else { 0 },
            _ => *value = if *value == drawn { drawn + 1 } else { drawn },
        }
    }

    /// The rules for both sides, in Prometheus' format.
    pub fn rule_file(&self) -> anyhow::Result<String> {
        let mut text = "groups:\n".to_owned();
        for (rule, (record, expr)) in SERVICE_RULES.into_iter().cycle().take(self.rules).enumerate() {
            if rule.is_multiple_of(GROUP) {
                writeln!(text, "- name: group {}\n  interval: {PEER_EVERY_S}s\n  rules:", rule / GROUP)?;
            }
            let named = |text: &str| text.replace('$', &format!("s{}", rule / SERVICE_RULES.len()));
            let (record, expr) = match self.mix {
                Mix::Ordinary => (named(record), named(expr)),
                Mix::Thresholds if rule % 2 == 1 => {
                    (String::new(), format!("rate({}[5m]) > 1000", threshold_metric(rule)))
                }
                Mix::Thresholds => (String::new(), format!("{} > 99990", threshold_metric(rule))),
            };
            let head =
                if record.is_empty() { format!("alert: rule {rule}") } else { format!("record: {record}") };
            writeln!(text, "  - {head}\n    expr: '{expr}'")?;
        }
        Ok(text)
    }
}

fn threshold_metric(rule: usize) -> String {
    if rule % 2 == 1 { format!("work_{rule}_total") } else { format!("level_{rule}") }
}
