//! Dashboard endpoints: overview and fleet-wide metric summary.

use super::Rest;
use super::cluster::NoParams;
use super::error_schemas::CommonErrors;
use super::extract::Query;
use super::host_stats::HostStats;
use super::service::ServiceChecks;
use super::system::{self, Overview};
use crate::http::envelope::{Failure, Success};
use axum::extract::State;
use quorate_checks::Service;
use serde::Serialize;
use std::collections::BTreeMap;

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

/// A host statistic aggregated over the nodes that report it.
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
    /// Number of nodes that report it.
    pub nodes: usize,
}

impl StatisticSummary {
    fn of(metric_type: &'static str, all: &[(f64, &str)]) -> Option<StatisticSummary> {
        let (max, node) = all.iter().max_by(|left, right| left.0.total_cmp(&right.0))?;
        let min = all.iter().map(|(value, _)| *value).fold(f64::INFINITY, f64::min);
        let avg = all.iter().map(|(value, _)| value).sum::<f64>() / all.len() as f64;
        Some(StatisticSummary {
            metric_type,
            min,
            avg,
            max: *max,
            max_node: (*node).to_owned(),
            nodes: all.len(),
        })
    }
}

/// Aggregates each statistic, omitting those that no node reports.
fn spreads(all: &[HostStats]) -> Vec<StatisticSummary> {
    type Read = fn(&HostStats) -> Option<f64>;
    let figures: [(&'static str, Read); 4] = [
        ("cpu_usage_percent", |it| it.cpu_usage_percent),
        ("memory_percent", |it| it.memory_percent),
        ("disk_usage_percent", |it| it.disk_usage_percent),
        ("network_bytes_per_second", |it| it.network_bytes_per_second),
    ];
    let spread = |(name, read): (&'static str, Read)| {
        let reported: Vec<_> = all.iter().filter_map(|it| Some((read(it)?, it.node.as_str()))).collect();
        StatisticSummary::of(name, &reported)
    };
    figures.into_iter().filter_map(spread).collect()
}

/// The response time of service checks, where each location counts as a node with the mean of its checks.
fn response_times(services: &[Service]) -> Option<StatisticSummary> {
    let mut locations: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for result in services.iter().flat_map(|service| &service.results) {
        if let Some(seconds) = result.response_seconds {
            locations.entry(&result.location).or_default().push(seconds * 1000.0);
        }
    }
    let means = locations.iter().map(|(name, all)| (all.iter().sum::<f64>() / all.len() as f64, *name));
    StatisticSummary::of("service_response_time_ms", &means.collect::<Vec<_>>())
}

/// Summarizes each host statistic, and the response time of services, across all nodes.
#[utoipa::path(get, path = "/api/v1/dashboard/metrics/summary", tag = "dashboard",
    responses((status = 200, body = Success<Vec<StatisticSummary>>), CommonErrors))]
pub(crate) async fn summary(
    State(rest): State<Rest>,
    checks: ServiceChecks,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<StatisticSummary>>, Failure> {
    let read = |rest: &Rest| {
        let nodes = &rest.snapshot().nodes;
        spreads(&nodes.iter().map(|node| HostStats::read(rest, node)).collect::<Vec<_>>())
    };
    let mut summaries = rest.read(read).await?;
    summaries.extend(response_times(&checks.services()));
    Ok(Success::of(summaries))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_values_do_not_count_as_zero() {
        let describe =
            |node: &str, cpu| HostStats { node: node.into(), cpu_usage_percent: cpu, ..HostStats::default() };
        let all = spreads(&[describe("a", Some(10.0)), describe("b", None), describe("c", Some(30.0))]);
        assert_eq!(all.len(), 1, "no node reports the other statistics");
        assert_eq!((all[0].min, all[0].avg, all[0].max, all[0].nodes), (10.0, 20.0, 30.0, 2));
        assert_eq!(all[0].max_node, "c");
    }
}
