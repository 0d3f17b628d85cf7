//! The rows of Live Metrics: their PromQL, units, thresholds and five-minute histories.

use super::settings::Settings;
use crate::quantity::{age, bytes, figure};
use crate::text::Style;
use crate::view::Stamp;
use quorate_common::catalog;
use std::time::Duration;

/// The length of a history.
pub(crate) const WINDOW: Duration = Duration::from_secs(300);
/// The largest distance between two points of a history.
pub(crate) const STEP: Duration = Duration::from_secs(2);
/// The label that tells the rows of a combined query apart.
pub(crate) const ROW_LABEL: &str = "top_row";

// Indexes of the built-in rows that are also columns of the node lists.
pub(crate) const CPU: usize = 0;
pub(crate) const MEMORY: usize = 1;
pub(crate) const DISK: usize = 2;
pub(crate) const CONNECTIONS: usize = 8;
pub(crate) const CHANNELS: usize = 9;
pub(crate) const COLUMNS: [usize; 5] = [CPU, MEMORY, DISK, CONNECTIONS, CHANNELS];

/// The matcher that selects the current node.
const NODE: &str = r#"node="$node""#;
/// Has two samples at the longest sampling interval, a minute, even if one is late.
pub(crate) const RATE_RANGE: &str = "3m";
/// A value is yellow from this share of its threshold.
const WARNING_SHARE: f64 = 0.8;
const NO_SAMPLES: &str = "no samples";

/// One row.
#[derive(Clone, Debug)]
pub(crate) struct Metric {
    pub name: String,
    pub unit: Unit,
    pub threshold: Option<f64>,
    /// Shown instead of the sparkline if there is no data.
    pub hint: &'static str,
    expr: String,
    is_built_in: bool,
}

impl Metric {
    /// The name as it is shown. The settings refer to `name`.
    pub(crate) fn label(&self) -> &str {
        if self.is_built_in && self.name == "Disk" { "Disk (max)" } else { &self.name }
    }
}

/// How a value is written.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(from = "String")]
pub(crate) enum Unit {
    Percent,
    Bytes,
    BytesPerSecond,
    /// A counter, for which only the increase is of interest.
    Total,
    Suffix(String),
}

/// The direction of the last ten seconds, compared with the rest of the last minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trend {
    Down,
    Flat,
    Rising,
    Up,
}

/// The recent values of one row.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// Finite values, oldest first.
    pub points: Vec<(Stamp, f64)>,
    /// The end of the last successful query.
    pub until: Option<Stamp>,
    /// Whether the next query may continue from `until`.
    pub is_complete: bool,
}

/// The built-in rows, then the user's.
pub(crate) fn all(settings: &Settings) -> Vec<Metric> {
    let mut metrics = [host(settings), application(settings)].concat();
    for row in &settings.metric {
        let mut own = metric(&row.name, &row.expr, Unit::from(""), None);
        let index = metrics.iter().position(|old| old.is_built_in && old.name == row.name);
        let old = index.map_or(&own, |index| &metrics[index]).clone();
        own.unit = row.unit.clone().unwrap_or(old.unit);
        own.threshold = row.threshold.or(old.threshold);
        own.hint = "the query returns nothing";
        own.is_built_in = false;
        match index {
            Some(index) => metrics[index] = own,
            None => metrics.push(own),
        }
    }
    metrics
}

/// The rows that share a query: all built-in ones, and each of the user's alone, so that its errors stay its own.
pub(crate) fn groups(metrics: &[Metric]) -> Vec<Vec<usize>> {
    let (built_in, own): (Vec<_>, Vec<_>) = (0..metrics.len()).partition(|row| metrics[*row].is_built_in);
    let groups = std::iter::once(built_in).chain(own.into_iter().map(|row| vec![row]));
    groups.filter(|rows| !rows.is_empty()).collect()
}

/// One query for `rows`, about the given nodes or, if there are none, all nodes.
pub(crate) fn query(metrics: &[Metric], rows: &[usize], nodes: &[&str]) -> String {
    let labelled = |row: &usize| match rows.len() {
        1 => metrics[*row].expr.clone(),
        _ => format!(r#"label_replace({}, "{ROW_LABEL}", "{row}", "", "")"#, metrics[*row].expr),
    };
    let expr = rows.iter().map(labelled).collect::<Vec<_>>().join(" or ");
    match nodes {
        [] => expr.replace(NODE, r#"node!="""#),
        [node] => expr.replace("$node", &escaped(node)),
        _ => expr.replace(NODE, &format!(r#"node=~"{}""#, escaped(&nodes.join("|").replace('.', r"\.")))),
    }
}

/// Escapes text for a PromQL string in double quotes.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n")
}

fn metric(name: &str, expr: &str, unit: Unit, threshold: Option<f64>) -> Metric {
    Metric { name: name.into(), expr: expr.into(), unit, threshold, hint: NO_SAMPLES, is_built_in: true }
}

/// The rate between the last two samples. It ends when the node is down, although the samples are still in range.
fn latest_rate(series: &str) -> String {
    format!("(irate({series}[{RATE_RANGE}]) unless on (node) quorate_node_up{{{NODE}}} == 0)")
}

fn host(settings: &Settings) -> Vec<Metric> {
    let high = &settings.thresholds;
    let idle = latest_rate(&format!(r#"node_cpu_seconds_total{{{NODE},mode=~"idle|iowait"}}"#));
    let cpu = format!("clamp(100 * (1 - avg by (node) (sum by (node, cpu) ({idle}))), 0, 100)");
    let [available, total] = ["Available", "Total"].map(|it| format!("node_memory_Mem{it}_bytes{{{NODE}}}"));
    let [arc, arc_min] = ["size", "c_min"].map(|it| format!("node_zfs_arc_{it}{{{NODE}}}"));
    let available = format!("({available} + clamp_min({arc} - {arc_min}, 0) < {total} or {available})");
    let memory = format!("clamp_min(max by (node) (100 * (1 - {available} / {total})), 0)");
    let [avail, size, free] =
        ["avail", "size", "free"].map(|it| format!("node_filesystem_{it}_bytes{{{NODE}}}"));

    let disk = format!(
        "max by (node) (100 * (1 - {avail} / ({size} - {free} + {avail})) \
         unless node_filesystem_readonly{{{NODE}}} == 1)"
    );
    let stacked = format!("last_over_time(quorate_network_stacked{{{NODE}}}[{RATE_RANGE}])");
    let network = |what| {
        let rate = latest_rate(&format!(r#"node_network_{what}_total{{{NODE},device!="lo"}}"#));
        format!("sum by (node) ({rate} unless {stacked})")
    };
    vec![
        metric("CPU Usage", &cpu, Unit::Percent, Some(high.cpu_high)),
        metric("Memory", &memory, Unit::Percent, Some(high.memory_high)),
        metric("Disk", &disk, Unit::Percent, Some(high.disk_high)),
        metric("Net In", &network("receive_bytes"), Unit::BytesPerSecond, None),
        metric("Net Out", &network("transmit_bytes"), Unit::BytesPerSecond, None),
        metric("Packets In", &network("receive_packets"), "/s".into(), None),
        metric("Packets Out", &network("transmit_packets"), "/s".into(), None),
    ]
}

/// Each row uses the first of its sources that the node has.
fn application(settings: &Settings) -> Vec<Metric> {
    const OTEL: &str = "http_server_request_duration_seconds";
    let high = &settings.thresholds;
    let sum = |name: &str| format!("sum by (node) ({name}{{{NODE}}})");
    let rates = |series: String| format!("rate({series}[1m]) or {}", latest_rate(&series));
    let rate =
        |name: &str, filter: &str| format!("sum by (node) ({})", rates(format!("{name}{{{NODE}{filter}}}")));

    let detail = |name: &str| format!(r#"quorate_component_detail{{{NODE},detail=~"{name}"}}"#);
    let p95 = |name: &str| {
        let buckets = rates(format!("{name}_bucket{{{NODE}}}"));
        format!("1000 * histogram_quantile(0.95, sum by (node, le) ({buckets})) >= 0")
    };
    let response = [
        p95("http_request_duration_seconds"),
        p95(OTEL),
        format!("1000 * max by (node) (quorate_operation_latency_seconds{{{NODE}}})"),
        format!("max by (node) ({})", detail("response_time_ms")),
    ];

    let active = |what: &str| {
        let reported = detail(&format!("{what}|active_{what}"));
        format!("{} or sum by (node) ({reported})", sum(&format!("active_{what}")))
    };
    let connections = format!("{} or {}", active("connections"), sum(catalog::NETSTAT_TCP_CURR_ESTAB.name));
    let requests = format!("{OTEL}_count");
    let counters = ["messages_total", catalog::OPERATIONS.name, "http_requests_total", &requests];

    let errors = |name: &str, label: &str| {
        let failed = rate(name, &format!(r#",{label}=~"5..""#));
        let all = rate(name, "");
        format!("100 * ({failed} or 0 * {all}) / ({all} > 0)")
    };

    let errors = [
        errors("http_requests_total", "status") + " > 0",
        errors("http_requests_total", "code"),
        errors(&requests, "http_response_status_code"),
    ];

    let hinted = |hint, metric| Metric { hint, ..metric };
    let rates = counters.map(|name| rate(name, "")).join(" or ");
    vec![
        hinted(
            "needs http_request_duration_seconds",
            metric("Response", &response.join(" or "), "ms".into(), Some(high.response_time_high)),
        ),
        hinted("needs active_connections", metric("Connections", &connections, "".into(), None)),
        hinted("needs active_channels", metric("Channels", &active("channels"), "".into(), None)),
        hinted(
            "needs messages_total",
            metric("Messages", &counters.map(sum).join(" or "), Unit::Total, None),
        ),
        hinted("needs messages_total", metric("Message Rate", &rates, "/s".into(), None)),
        hinted(
            "needs http_requests_total",
            metric("Error Rate", &errors.join(" or "), Unit::Percent, Some(high.error_rate_high)),
        ),
    ]
}

impl Metric {
    /// The threshold colour of a value.
    pub(crate) fn style(&self, value: f64) -> Style {
        match self.threshold {
            None => Style::Plain,
            Some(high) if value >= high => Style::Bad,
            Some(high) if value >= high * WARNING_SHARE => Style::Warn,
            Some(_) => Style::Good,
        }
    }
}

impl From<&str> for Unit {
    fn from(text: &str) -> Unit {
        match text {
            "%" => Unit::Percent,
            "bytes" => Unit::Bytes,
            "bytes/s" => Unit::BytesPerSecond,
            _ => Unit::Suffix(text.to_owned()),
        }
    }
}

impl From<String> for Unit {
    fn from(text: String) -> Unit {
        Unit::from(text.as_str())
    }
}

impl Unit {
    /// A value with its unit.
    pub(crate) fn format(&self, value: f64) -> String {
        let size = || format!("{}{}", if value < 0.0 { "-" } else { "" }, bytes(value.abs() as u64));
        let number = figure(if value.abs() >= 1.0 { (value * 10.0).round() / 10.0 } else { value });
        match self {
            Unit::Percent => format!("{value:.1}%"),
            Unit::Bytes => size(),
            Unit::BytesPerSecond => format!("{}/s", size()),
            Unit::Total => number,
            Unit::Suffix(suffix) if suffix.is_empty() || suffix.starts_with('/') => number + suffix,
            Unit::Suffix(suffix) if suffix == "ms" && value.abs() >= 999.95 => {
                format!("{:.2} s", value / 1000.0)
            }
            Unit::Suffix(suffix) => format!("{number} {suffix}"),
        }
    }
}

impl History {
    /// Replaces everything from `start` on with `points`, and forgets what has left the window.
    pub(crate) fn merge(&mut self, start: Stamp, end: Stamp, points: impl Iterator<Item = (Stamp, f64)>) {
        self.points.retain(|(at, _)| (end.before(WINDOW)..start).contains(at));
        self.points.extend(points.filter(|(_, value)| value.is_finite()));
        self.until = Some(end);
        self.is_complete = true;
    }

    /// The value at the end of the last query. An older point is not a current value.
    pub(crate) fn value(&self) -> Option<f64> {
        self.points.last().filter(|(at, _)| Some(*at) == self.until).map(|(_, value)| *value)
    }

    /// `None` until there is enough to compare.
    pub(crate) fn trend(&self, unit: &Unit) -> Option<Trend> {
        let end = self.until?;
        let mean = |seconds: std::ops::Range<u64>| {
            let points = self.points.iter().filter(|(at, _)| seconds.contains(&age(end, *at).as_secs()));
            let (sum, count) = points.fold((0.0, 0.0), |(sum, count), (_, value)| (sum + value, count + 1.0));
            (count > 0.0).then(|| sum / count)
        };
        let recent = mean(0..10)?;
        let earlier = mean(10..60)?;

        // After a burst, the mean would point away from the value that is shown.
        if (self.value()? - earlier) * (recent - earlier) < 0.0 {
            return Some(Trend::Flat);
        }

        let scale = match unit {
            // A change from 1 % to 1.5 % is noise.
            Unit::Percent => earlier.abs().max(20.0),
            Unit::Total if recent > earlier => return Some(Trend::Rising),
            _ => earlier.abs().max(f64::MIN_POSITIVE),
        };

        Some(match (recent - earlier) / scale {
            0.5.. => Trend::Up,
            0.1.. => Trend::Rising,
            ..=-0.1 => Trend::Down,
            _ => Trend::Flat,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_long_response_times_in_seconds() {
        let shown = [48.0, 999.99, 1933.0].map(|ms| Unit::from("ms").format(ms));
        assert_eq!(shown, ["48 ms", "1.00 s", "1.93 s"]);
    }
}
