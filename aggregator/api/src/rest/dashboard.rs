//! Dashboard endpoints: overview and fleet-wide metric summary.

use super::Rest;
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, LookupErrors};
use super::extract::Query;
use super::history::{self, MetricType, Point, TimeRange};
use super::host_stats::HostStats;
use super::hostname::resolve_or_all;
use super::service::ServiceChecks;
use super::system::{self, Overview};
use crate::http::envelope::{Failure, Success};
use axum::extract::State;
use quorate_checks::Service;
use quorate_common::model::cluster::NodeVerdict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The history of a larger fleet takes too long to read for callers that may want only the current values.
const CHARTED_NODES_MAX: usize = 100;

const CPU: &str = "cpu_usage_percent";
const MEMORY: &str = "memory_percent";
const DISK: &str = "disk_usage_percent";
const NETWORK: &str = "network_bytes_per_second";

/// Gets the dashboard overview. Same as `/api/v1/system/overview`.
#[utoipa::path(get, path = "/api/v1/dashboard/overview", tag = "dashboard", operation_id = "get_dashboard_overview",
    responses((status = 200, body = Success<Overview>), CommonErrors))]
pub(crate) async fn overview(
    rest: State<Rest>,
    checks: ServiceChecks,
    nothing: Query<NoParams>,
) -> Result<Success<Overview>, Failure> {
    system::overview(rest, checks, nothing).await
}

/// Parameters of a summary.
#[derive(Default, PartialEq, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct SummaryParams {
    /// Filter by node name or unique hostname.
    pub hostname: Option<String>,
    /// Start of `points`, in Unix seconds; must not be after `to`. Default: one hour before `to`.
    #[param(minimum = 0, maximum = 9000000000i64)]
    pub from: Option<f64>,
    /// End of `points`, in Unix seconds. Default: now.
    #[param(minimum = 0, maximum = 9000000000i64)]
    pub to: Option<f64>,
    /// Maximum number of evenly spaced points per statistic.
    #[param(minimum = 1, maximum = 1000, default = 60)]
    pub limit: Option<u32>,
}

/// A host statistic aggregated over the nodes that report it now, or else its last point.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
#[schema(as = Spread)]
pub(crate) struct StatisticSummary {
    /// Name of the statistic.
    pub metric_type: &'static str,
    /// Minimum.
    pub min: f64,
    /// The average over nodes.
    pub avg: f64,
    /// Maximum.
    pub max: f64,
    /// The node with the maximum.
    pub max_node: String,
    /// Number of nodes that report it now.
    pub nodes: usize,
    /// The same over time, oldest first. Empty for `service_response_time_ms`.
    pub points: Vec<SummaryPoint>,
}

impl StatisticSummary {
    /// Uses the last point if no node reports the statistic now.
    fn of(
        metric_type: &'static str,
        all: &[(f64, &str)],
        points: Vec<SummaryPoint>,
    ) -> Option<StatisticSummary> {
        let mut now = SummaryPoint::default();
        for (value, node) in all {
            now.add(*value, node);
        }
        let SummaryPoint { min, avg, max, max_node, .. } =
            if all.is_empty() { points.last()?.clone() } else { now };
        Some(StatisticSummary { metric_type, min, avg, max, max_node, nodes: all.len(), points })
    }
}

/// A host statistic at one time, aggregated over the nodes that have a value then.
#[derive(Clone, Debug, Default, Serialize, utoipa::ToSchema)]
pub(crate) struct SummaryPoint {
    /// Time of the point.
    timestamp: String,
    /// Minimum.
    min: f64,
    /// The average over nodes.
    avg: f64,
    /// Maximum.
    max: f64,
    /// The node with the maximum.
    max_node: String,
    /// Number of nodes.
    nodes: usize,
}

impl SummaryPoint {
    fn add(&mut self, value: f64, node: &str) {
        if self.nodes == 0 || value >= self.max {
            self.max = value;
            self.max_node = node.to_owned();
        }
        self.min = if self.nodes == 0 { value } else { self.min.min(value) };
        self.nodes += 1;
        self.avg += (value - self.avg) / self.nodes as f64;
    }
}

/// Points by statistic and timestamp.
type Charts = BTreeMap<&'static str, BTreeMap<String, SummaryPoint>>;

/// Aggregates the history of the nodes. May block.
fn charts(rest: &Rest, nodes: &[NodeVerdict], range: TimeRange) -> Result<Charts, Failure> {
    let mut charts = Charts::new();
    let mut sent = BTreeMap::new();
    history::read(rest, nodes, range, None, |Point { node, metric_type, value, timestamp, .. }| {
        let (name, value) = match metric_type {
            MetricType::CpuUsagePercent => (CPU, value),
            MetricType::MemoryPercent => (MEMORY, value),
            MetricType::DiskUsagePercent => (DISK, value),
            // A node's sent bytes come before its received ones.
            MetricType::NetworkBytesSentPerSecond => {
                sent.insert(timestamp, value);
                return;
            }
            MetricType::NetworkBytesReceivedPerSecond => {
                (NETWORK, value + sent.remove(&timestamp).unwrap_or(0.0))
            }
        };

        let point = charts.entry(name).or_default().entry(timestamp);
        point
            .or_insert_with_key(|at| SummaryPoint { timestamp: at.clone(), ..SummaryPoint::default() })
            .add(value, &node);
    })?;
    Ok(charts)
}

/// Aggregates each statistic, omitting those without any value.
fn spreads(all: &[HostStats], mut charts: Charts) -> Vec<StatisticSummary> {
    type Read = fn(&HostStats) -> Option<f64>;
    let figures: [(&'static str, Read); 4] = [
        (CPU, |it| it.cpu_usage_percent),
        (MEMORY, |it| it.memory_percent),
        (DISK, |it| it.disk_usage_percent),
        (NETWORK, |it| it.network_bytes_per_second),
    ];
    let spread = |(name, read): (&'static str, Read)| {
        let reported: Vec<_> = all.iter().filter_map(|it| Some((read(it)?, it.node.as_str()))).collect();
        StatisticSummary::of(name, &reported, charts.remove(name).unwrap_or_default().into_values().collect())
    };
    figures.into_iter().filter_map(spread).collect()
}

/// The response time of service checks, where each location counts as a node with the mean of its checks.
fn response_times(services: &[Service], only: Option<&str>) -> Option<StatisticSummary> {
    let mut locations: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for result in services.iter().flat_map(|service| &service.results) {
        if let Some(seconds) = result.response_seconds {
            locations.entry(&result.location).or_default().push(seconds * 1000.0);
        }
    }
    locations.retain(|location, _| only.is_none_or(|only| only == *location));
    let means = locations.iter().map(|(name, all)| (all.iter().sum::<f64>() / all.len() as f64, *name));
    StatisticSummary::of("service_response_time_ms", &means.collect::<Vec<_>>(), Vec::new())
}

/// Summarizes each host statistic across nodes, now and over time, and the current response time of services.
///
/// A fleet of more than 100 nodes gets `points` only if the request has a parameter.
#[utoipa::path(get, path = "/api/v1/dashboard/metrics/summary", tag = "dashboard", params(SummaryParams),
    responses((status = 200, body = Success<Vec<StatisticSummary>>), CommonErrors, LookupErrors))]
pub(crate) async fn summary(
    State(rest): State<Rest>,
    checks: ServiceChecks,
    Query(asked): Query<SummaryParams>,
) -> Result<Success<Vec<StatisticSummary>>, Failure> {
    let range = TimeRange::new(&rest, asked.from, asked.to, asked.limit)?;
    let nodes = resolve_or_all(&rest.snapshot(), asked.hostname.as_deref())?;
    let location = asked.hostname.as_ref().and(nodes.first()).map(|node| node.member.name.to_string());
    let is_charted = nodes.len() <= CHARTED_NODES_MAX || asked != SummaryParams::default();
    let wants_history = asked.from.is_some() || asked.to.is_some() || asked.limit.is_some();

    let read = move |rest: &Rest| {
        let charts = if is_charted { charts(rest, &nodes, range)? } else { Charts::new() };
        let current: Vec<_> = nodes.iter().map(|node| HostStats::read(rest, node)).collect();
        Ok::<_, Failure>(spreads(&current, charts))
    };
    let mut answer = Success::of(rest.read(read).await??);

    // Other callers would take the last values of dead nodes for current ones.
    answer.data.retain(|statistic| wants_history || statistic.nodes > 0);
    answer.data.extend(response_times(&checks.services(), location.as_deref()));

    if !is_charted {
        answer.infos.push(format!("`points` of more than {CHARTED_NODES_MAX} nodes need `from` or `limit`"));
    }
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_values_do_not_count_as_zero() {
        let describe =
            |node: &str, cpu| HostStats { node: node.into(), cpu_usage_percent: cpu, ..HostStats::default() };
        let all = spreads(
            &[describe("a", Some(10.0)), describe("b", None), describe("c", Some(30.0))],
            Charts::new(),
        );
        assert_eq!(all.len(), 1, "no node reports the other statistics");
        assert_eq!((all[0].min, all[0].avg, all[0].max, all[0].nodes), (10.0, 20.0, 30.0, 2));
        assert_eq!(all[0].max_node, "c");
    }
}
