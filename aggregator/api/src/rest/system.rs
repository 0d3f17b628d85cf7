//! System-wide overview and health endpoints.

use super::Rest;
use super::cluster::{ClusterHealth, NoParams};
use super::error_schemas::CommonErrors;
use super::extract::Query;
use super::health::Health;
use super::host_stats::HostStats;
use super::node::Node;
use super::service::ServiceChecks;
use crate::dto::service::{ServiceCounts, ServiceRecord};
use crate::grpc::alert::pagination::ACTIVE;
use crate::http::envelope::{Failure, Success};
use axum::extract::State;
use quorate_checks::Service;
use quorate_common::model::alert::Severity;
use serde::Serialize;
use std::collections::BTreeMap;

/// Node counts by health status.
#[derive(Clone, Debug, Default, Serialize, utoipa::ToSchema)]
pub(crate) struct Counts {
    /// All declared nodes.
    pub total: u32,
    /// Healthy nodes.
    pub healthy: u32,
    /// Nodes that respond but have a known problem.
    pub degraded: u32,
    /// Nodes that do not respond.
    pub unhealthy: u32,
    /// Nodes whose state is unknown.
    pub unknown: u32,
}

impl Counts {
    /// Counts the nodes in the latest snapshot.
    pub(crate) fn of(rest: &Rest) -> Counts {
        let mut counts = Counts::default();
        for node in &rest.snapshot().nodes {
            counts.total += 1;
            match node.health.as_str() {
                "healthy" => counts.healthy += 1,
                "degraded" => counts.degraded += 1,
                "unhealthy" => counts.unhealthy += 1,
                _ => counts.unknown += 1,
            }
        }
        counts
    }
}

/// Active alert counts by status and severity.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct AlertCounts {
    /// `pending`, `firing` and `acknowledged`.
    pub by_status: BTreeMap<String, u32>,
    /// `info`, `warning`, `high` and `critical`.
    pub by_severity: BTreeMap<String, u32>,
}

impl AlertCounts {
    fn of(rest: &Rest) -> AlertCounts {
        let shown = rest.board.alerts.shown().borrow().clone();
        let mut counts = AlertCounts {
            by_status: ACTIVE.iter().map(|state| (state.to_string(), 0)).collect(),
            by_severity: Severity::ALL.iter().map(|severity| (severity.to_string(), 0)).collect(),
        };
        for alert in shown.alerts.iter().filter(|alert| ACTIVE.contains(&alert.state)) {
            *counts.by_status.entry(alert.state.to_string()).or_default() += 1;
            *counts.by_severity.entry(alert.severity.to_string()).or_default() += 1;
        }
        counts
    }
}

/// Overview of nodes, alerts, clusters and services.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Overview {
    /// Node counts.
    pub nodes: Counts,
    /// Active alert counts.
    pub alerts: AlertCounts,
    /// Every cluster.
    pub clusters: Vec<ClusterHealth>,
    /// Service counts.
    pub services: ServiceCounts,
    /// Every service, without its uptime.
    pub service_details: Vec<ServiceRecord>,
    /// The latest statistics of every node.
    pub systems: Vec<HostStats>,
    /// Time of the response.
    pub timestamp: String,
}

impl Overview {
    /// Builds the overview. May block.
    pub(crate) fn read(rest: &Rest, services: &[Service]) -> Overview {
        Overview {
            nodes: Counts::of(rest),
            alerts: AlertCounts::of(rest),
            clusters: ClusterHealth::all(rest),
            services: ServiceCounts::of(services),
            service_details: ServiceRecord::all(services),
            systems: rest.snapshot().nodes.iter().map(|node| HostStats::read(rest, node)).collect(),
            timestamp: rest.clock.now().wall.to_string(),
        }
    }
}

/// Gets the system overview.
#[utoipa::path(get, path = "/api/v1/system/overview", tag = "system", operation_id = "get_system_overview",
    responses((status = 200, body = Success<Overview>), CommonErrors))]
pub(crate) async fn overview(
    State(rest): State<Rest>,
    checks: ServiceChecks,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Overview>, Failure> {
    Ok(Success::of(rest.read(move |rest| Overview::read(rest, &checks.services())).await?))
}

/// Health of the aggregator, services, clusters and nodes.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct SystemHealth {
    /// The aggregator.
    pub aggregator: Health,
    /// Services that are checked, by name.
    pub services: BTreeMap<String, String>,
    /// The same services with their reasons and response times.
    pub service_details: Vec<ServiceRecord>,
    /// Every cluster.
    pub clusters: Vec<ClusterHealth>,
    /// Every node.
    pub nodes: Vec<Node>,
}

/// Gets the health of all services, clusters and nodes.
#[utoipa::path(get, path = "/api/v1/system/health", tag = "system",
    responses((status = 200, body = Success<SystemHealth>), CommonErrors))]
pub(crate) async fn health(
    State(rest): State<Rest>,
    sources: super::health::HealthSources,
    checks: ServiceChecks,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<SystemHealth>, Failure> {
    let services = checks.services();
    let aggregator = Health::of(&rest, &services, &sources);
    let mut answer = Success::of(SystemHealth {
        services: aggregator.services.clone(),
        service_details: ServiceRecord::all(&services),
        aggregator,
        clusters: ClusterHealth::all(&rest),
        nodes: rest.snapshot().nodes.iter().map(Node::from).collect(),
    });
    if services.is_empty() {
        answer.infos.push("no services are checked".to_owned());
    }
    Ok(answer)
}
