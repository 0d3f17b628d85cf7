//! Compiles simple rules to PromQL.

use crate::parser;
use crate::recovery::Comparison;
use quorate_promql::Query;
use std::ops::RangeInclusive;

/// A metric that simple rules can use. `value` computes it over a window, and `witness` has a result only if there is
/// data from before the window. `$w` stands for the window, `$p` for the process name pattern.
pub(crate) struct Measure {
    /// Its name in rules.
    pub name: &'static str,
    scale: Scale,
    value: &'static str,
    witness: &'static str,
}

/// The values that a measure can take, and how far past the threshold it has to return.
#[derive(Clone, Copy)]
enum Scale {
    /// 0 to 100.
    Percent,
    /// Percent of one core, so it can exceed 100.
    CorePercent,
    /// Bytes, or bytes per second.
    Amount,
    /// The margin is a whole number: one thread can never be 5 % below one thread.
    Threads,
    /// No margin: the threshold is usually the exact number that a healthy service runs.
    Processes,
}

impl Scale {
    fn range(self) -> RangeInclusive<f64> {
        0.0..=if matches!(self, Scale::Percent) { 100.0 } else { f64::MAX }
    }

    fn margin(self, threshold: f64) -> f64 {
        match self {
            Scale::Percent | Scale::CorePercent => 5.0,
            Scale::Amount => threshold.abs() * 0.05,
            Scale::Threads => (threshold.abs() * 0.05).floor(),
            Scale::Processes => 0.0,
        }
    }
}

impl Measure {
    /// The threshold for recovery: a margin past the condition's, at most half way to the end of the range.
    fn recovery(&self, threshold: &Threshold) -> f64 {
        let range = self.scale.range();
        let value = threshold.value;
        let margin = |room: f64| self.scale.margin(value).min(room / 2.0).max(0.0);
        let number = match threshold.operator {
            ">" | ">=" => value - margin(value - range.start()),
            "<" | "<=" => value + margin(range.end() - value),
            _ => value,
        };
        // Rounding can move it onto the end of the range.
        if self.can_recover(threshold, number) { number } else { value }
    }

    fn can_recover(&self, threshold: &Threshold, number: f64) -> bool {
        let condition = Comparison { operator: threshold.operator, number: threshold.value };
        condition.can_recover(Comparison { operator: threshold.over, number }, self.scale.range())
    }

    /// Whether every possible value meets the condition, as with `>= 0`.
    pub(crate) fn always_holds(&self, threshold: &Threshold) -> bool {
        !self.can_recover(threshold, threshold.value)
    }
}

/// The metrics of `system_metric` rules.
pub(crate) const SYSTEM_MEASURES: &[Measure] = &[
    Measure {
        name: "cpu_usage_percent",
        scale: Scale::Percent,
        value: "100 * (1 - avg without (cpu) (sum without (mode) (rate(node_cpu_seconds_total{mode=~\"idle|iowait\"}[$w]))))",
        witness: "count without (cpu, mode) (node_cpu_seconds_total offset $w)",
    },
    Measure {
        name: "memory_percent",
        scale: Scale::Percent,
        value: "100 * (1 - (avg_over_time(node_memory_MemAvailable_bytes[$w]) \
                + clamp_min(avg_over_time(node_zfs_arc_size[$w]) - avg_over_time(node_zfs_arc_c_min[$w]), 0) \
                < avg_over_time(node_memory_MemTotal_bytes[$w]) or avg_over_time(node_memory_MemAvailable_bytes[$w])) \
                / avg_over_time(node_memory_MemTotal_bytes[$w]))",
        witness: "node_memory_MemTotal_bytes offset $w",
    },
    Measure {
        name: "disk_usage_percent",
        scale: Scale::Percent,
        value: "100 * (1 - avg_over_time(node_filesystem_avail_bytes[$w]) / (avg_over_time(node_filesystem_size_bytes[$w]) \
                - avg_over_time(node_filesystem_free_bytes[$w]) + avg_over_time(node_filesystem_avail_bytes[$w])))",
        witness: "node_filesystem_size_bytes offset $w",
    },
    Measure {
        name: "network_bytes_sent_per_second",
        scale: Scale::Amount,
        value: "sum without (device) (rate(node_network_transmit_bytes_total{device!=\"lo\"}[$w]) \
                unless last_over_time(quorate_network_stacked[$w]))",
        witness: "count without (device) (node_network_transmit_bytes_total offset $w)",
    },
    Measure {
        name: "network_bytes_received_per_second",
        scale: Scale::Amount,
        value: "sum without (device) (rate(node_network_receive_bytes_total{device!=\"lo\"}[$w]) \
                unless last_over_time(quorate_network_stacked[$w]))",
        witness: "count without (device) (node_network_receive_bytes_total offset $w)",
    },
];

/// A window that has two samples at the longest sampling interval, a minute, even if one is late.
const SAMPLED_MINUTES: u64 = 3;
const READ_ONLY: &str = "node_filesystem_readonly == 1";
const PROCESS_WITNESS: &str = "namedprocess_namegroup_num_procs{groupname=~$p} offset $w";

/// The metrics of `process_metric` rules.
pub(crate) const PROCESS_MEASURES: &[Measure] = &[
    Measure {
        name: "cpu_percent",
        scale: Scale::CorePercent,
        value: "100 * sum without (mode) (rate(namedprocess_namegroup_cpu_seconds_total{groupname=~$p}[$w]))",
        witness: PROCESS_WITNESS,
    },
    Measure {
        name: "memory_percent",
        scale: Scale::Percent,
        value: "100 * sum without (memtype) (avg_over_time(namedprocess_namegroup_memory_bytes{groupname=~$p,memtype=\"resident\"}[$w])) \
                / on (node) group_left () avg_over_time(node_memory_MemTotal_bytes[$w])",
        witness: PROCESS_WITNESS,
    },
    Measure {
        name: "memory_bytes",
        scale: Scale::Amount,
        value: "sum without (memtype) (avg_over_time(namedprocess_namegroup_memory_bytes{groupname=~$p,memtype=\"resident\"}[$w]))",
        witness: PROCESS_WITNESS,
    },
    Measure {
        name: "read_bytes_per_second",
        scale: Scale::Amount,
        value: "rate(namedprocess_namegroup_read_bytes_total{groupname=~$p}[$w])",
        witness: PROCESS_WITNESS,
    },
    Measure {
        name: "written_bytes_per_second",
        scale: Scale::Amount,
        value: "rate(namedprocess_namegroup_write_bytes_total{groupname=~$p}[$w])",
        witness: PROCESS_WITNESS,
    },
    Measure {
        name: "threads",
        scale: Scale::Threads,
        value: "avg_over_time(namedprocess_namegroup_num_threads{groupname=~$p}[$w])",
        witness: PROCESS_WITNESS,
    },
    Measure {
        name: "processes",
        scale: Scale::Processes,
        value: "avg_over_time(namedprocess_namegroup_num_procs{groupname=~$p}[$w])",
        witness: PROCESS_WITNESS,
    },
];

/// Each operator and its negation, which is used for recovery.
pub(crate) const OPERATORS: &[(&str, &str)] =
    &[(">", "<="), (">=", "<"), ("<", ">="), ("<=", ">"), ("==", "!="), ("!=", "==")];

/// A comparison with a threshold.
pub(crate) struct Threshold {
    /// The operator that fires the alert.
    pub operator: &'static str,
    /// The operator that resolves it.
    pub over: &'static str,
    /// The threshold.
    pub value: f64,
}

/// The condition of a node or process rule.
pub(crate) struct MetricCondition<'a> {
    /// The metric.
    pub measure: &'static Measure,
    /// The process name, without a version suffix. Empty for a node rule.
    pub program: &'a str,
    /// The window.
    pub minutes: u64,
    /// The comparison.
    pub threshold: Threshold,
}

/// A compiled condition.
pub(crate) struct CompiledCondition {
    /// The alert expression.
    pub expr: String,
    /// The recovery expression.
    pub recover: String,
    /// How long the recovery expression must hold.
    pub minutes: u64,
    /// The summary template.
    pub summary: String,
    /// The threshold, for the `threshold` annotation.
    pub threshold: String,
}

impl CompiledCondition {
    /// Parses the alert and recovery expressions.
    pub(crate) fn queries(&self) -> Result<[Query; 2], String> {
        Ok([parser::query(&self.expr)?, parser::query(&self.recover)?])
    }
}

impl MetricCondition<'_> {
    /// The alert resolves once the value has been past the recovery threshold for a whole window.
    pub(crate) fn plan(&self) -> CompiledCondition {
        let MetricCondition { measure, program, minutes, threshold: Threshold { operator, over, value } } =
            self;
        let recovered = measure.recovery(&self.threshold);

        // `python` also matches `python3` and `python3.11`.
        let pattern = quoted(&format!("{}[0-9.]*", regex::escape(program)));
        let fill = |text: &str| text.replace("$w", &format!("{minutes}m")).replace("$p", &pattern);
        let number = fill(&for_any_interval(measure.value, *minutes));
        let witness = fill(measure.witness);
        let of = if program.is_empty() { "" } else { " of {{ $labels.groupname }}" };
        let shown = "{{ $value | printf \"%.1f\" }}";

        let (witness, exempt) = match measure.name {
            // A read-only filesystem cannot fill up, and nothing can be deleted from it.
            "disk_usage_percent" => (format!("({witness} unless {READ_ONLY})"), format!(" or {READ_ONLY}")),
            _ => (witness, String::new()),
        };

        CompiledCondition {
            expr: format!("{number} {operator} {value} and {witness}"),
            recover: format!("{number} {over} {recovered}{exempt}"),
            minutes: *minutes,
            summary: format!(
                "{}{of} on {{{{ $labels.node }}}} is {shown} ({operator} {value})",
                measure.name
            ),
            threshold: value.to_string(),
        }
    }
}

/// Gives each range function a fallback if the window can be too short for the longest sampling interval.
fn for_any_interval(expr: &str, minutes: u64) -> String {
    if minutes >= SAMPLED_MINUTES {
        return expr.to_owned();
    }

    let rewrite = |part: &str| {
        let (before, selector) = part.strip_suffix("[$w])")?.rsplit_once('(')?;
        let head = before.trim_end_matches(|c: char| c.is_ascii_lowercase() || c == '_');
        // The instant selector ends with the series, as when a process exits.
        let fallback = match &before[head.len()..] {
            "rate" => format!("irate({selector}[{SAMPLED_MINUTES}m]) and {selector}"),
            _ => selector.to_owned(),
        };
        Some(format!("{head}({} or {fallback})", &part[head.len()..]))
    };
    expr.split_inclusive("[$w])").map(|part| rewrite(part).unwrap_or_else(|| part.to_owned())).collect()
}

/// Compiles a service rule, which fires when a probe fails or takes too long.
pub(crate) fn service(name: &str, longest_ms: f64, minutes: u64) -> CompiledCondition {
    let label = quoted(name);
    let time = format!("1000 * probe_duration_seconds{{service={label}}}");
    let recovered_ms = longest_ms * 0.95;
    let shown = "{{ $value | printf \"%.0f\" }} ms";
    CompiledCondition {
        expr: format!("{time} > {longest_ms} or {time} and probe_success{{service={label}}} == 0"),
        recover: format!("{time} <= {recovered_ms} and probe_success{{service={label}}} == 1"),
        minutes,
        summary: format!("{} is failing or slow: response time {shown}", plain(name)),
        threshold: longest_ms.to_string(),
    }
}

/// Quotes a name as a PromQL string.
fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

/// Escapes `{{` so that a name is literal text in a template.
fn plain(name: &str) -> String {
    name.replace("{{", "{ {")
}
