//! Diagnostic endpoints: node snapshots, reports derived from them, and the aggregator's debug trace.

use super::Rest;
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, LookupErrors, UnavailableErrors};
use super::extract::{Path, Query};
use super::hostname::resolve;
use crate::dto::evidence::record::{PerformanceAnalysis, SnapshotRecord, SystemState};
use crate::dto::evidence::trace::DebugTrace;
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::extract::State;
use quorate_analysis::evidence::EvidenceSnapshot;
use quorate_analysis::evidence::collector::Inquiry;
use quorate_analysis::evidence::error_lines::ErrorLines;
use serde::Deserialize;

/// Selects a node.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct NodeParams {
    /// Node name or unique hostname.
    pub hostname: String,
}

async fn look(rest: &Rest, name: &str) -> Result<EvidenceSnapshot, Failure> {
    let node = resolve(&rest.snapshot(), name)?.clone();
    let _slot = rest.slot()?;
    let (agents, store, clock) = (rest.agents.clone(), rest.store.clone(), rest.clock.clone());
    let error_lines = ErrorLines::new(rest.board.alerts.logs().clone());
    let looked = Inquiry { agents, store, error_lines, clock }.snapshot(&node).await;
    looked.map_err(|error| Failure::new(FailureKind::Unavailable, error.to_string()))
}

/// Gets a node's current and recent activity, or its last known state if it does not respond.
#[utoipa::path(get, path = "/api/v1/nodes/{node}/snapshot", tag = "diagnostics",
    params(("node" = String, Path, description = "A node name or hostname")),
    responses((status = 200, body = Success<SnapshotRecord>), CommonErrors, LookupErrors, UnavailableErrors))]
pub(crate) async fn snapshot(
    State(rest): State<Rest>,
    Path(name): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<SnapshotRecord>, Failure> {
    Ok(Success::of(SnapshotRecord::new(look(&rest, &name).await?, None)))
}

/// Gets a node's memory usage and largest processes.
#[utoipa::path(get, path = "/api/v1/diagnostics/system-state", tag = "diagnostics", params(NodeParams),
    responses((status = 200, body = Success<SystemState>), CommonErrors, LookupErrors, UnavailableErrors))]
pub(crate) async fn system_state(
    State(rest): State<Rest>,
    Query(asked): Query<NodeParams>,
) -> Result<Success<SystemState>, Failure> {
    Ok(Success::of(SystemState::of(&look(&rest, &asked.hostname).await?)))
}

/// Gets a node's performance bottlenecks, with recommendations.
#[utoipa::path(get, path = "/api/v1/diagnostics/performance-analysis", tag = "diagnostics", params(NodeParams),
    responses((status = 200, body = Success<PerformanceAnalysis>), CommonErrors, LookupErrors, UnavailableErrors))]
pub(crate) async fn performance_analysis(
    State(rest): State<Rest>,
    Query(asked): Query<NodeParams>,
) -> Result<Success<PerformanceAnalysis>, Failure> {
    Ok(Success::of(PerformanceAnalysis::of(&look(&rest, &asked.hostname).await?)))
}

/// Gets the state of the aggregator's tasks, threads and queues.
#[utoipa::path(get, path = "/api/v1/diagnostics/debug-trace", tag = "diagnostics",
    responses((status = 200, body = Success<Vec<DebugTrace>>), CommonErrors))]
pub(crate) async fn debug_trace(
    State(rest): State<Rest>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<DebugTrace>>, Failure> {
    Ok(Success::of(rest.tracer.look(rest.clock.now().wall)))
}
