//! Diagnostic endpoints: node snapshots, reports derived from them, and debug traces.

use super::Rest;
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, LookupErrors, UnavailableErrors};
use super::extract::{Path, Query};
use super::hostname::resolve;
use crate::dto::component::{observation_record, observations};
use crate::dto::evidence::record::{PerformanceAnalysis, SnapshotRecord, SystemState};
use crate::dto::evidence::trace::DebugTrace;
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::extract::State;
use quorate_analysis::evidence::EvidenceSnapshot;
use quorate_analysis::evidence::collector::Inquiry;
use quorate_analysis::evidence::error_lines::ErrorLines;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::node::Member;
use quorate_component::ObservationKind;
use quorate_query::selector::Selector;
use quorate_query::series::{Source, latest};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// More than an agent has.
const COLLECTORS_MAX: usize = 200;

/// A series of an agent, the field of a trace that it fills, and the conversion of its value.
type AgentField = (&'static MetricDef, &'static str, fn(f64) -> Value);

const AGENT_FIELDS: [AgentField; 4] = [
    (&catalog::AGENT_CPU_SECONDS, "busy_ms", |seconds| ((seconds * 1000.0).round() as u64).into()),
    (&catalog::AGENT_RESIDENT_MEMORY, "memory_bytes", |bytes| (bytes as u64).into()),
    (&catalog::COLLECTOR_DURATION, "duration_seconds", |seconds| seconds.into()),
    (&catalog::COLLECTOR_SUCCESS, "success", |value| (value > 0.0).into()),
];

/// Selects a node.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct NodeParams {
    /// Node name or unique hostname.
    pub hostname: String,
}

/// Selects a node, or one of its components.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct AnalysisParams {
    /// Node name or unique hostname.
    pub hostname: String,
    /// A component that reports its own analyses. Default: `host`.
    pub component: Option<String>,
}

/// Selects debug traces.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct TraceParams {
    /// Node name or unique hostname. Default: the aggregator.
    pub hostname: Option<String>,
    /// Return only this component.
    pub component: Option<String>,
}

async fn look(rest: &Rest, name: &str) -> Result<EvidenceSnapshot, Failure> {
    let node = resolve(&rest.snapshot(), name)?.clone();
    let _slot = rest.slot()?;
    let agents = rest.agents.clone();
    let store = rest.store.clone();
    let clock = rest.clock.clone();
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
///
/// With `component`, returns the latest analysis that the component reported, in which a bottleneck may be any value.
#[utoipa::path(get, path = "/api/v1/diagnostics/performance-analysis", tag = "diagnostics", params(AnalysisParams),
    responses((status = 200, body = Success<PerformanceAnalysis>), CommonErrors, LookupErrors, UnavailableErrors))]
pub(crate) async fn performance_analysis(
    State(rest): State<Rest>,
    Query(asked): Query<AnalysisParams>,
) -> Result<Success<Value>, Failure> {
    let Some(component) = asked.component.filter(|component| component != "host") else {
        return Ok(Success::of(json!(PerformanceAnalysis::of(&look(&rest, &asked.hostname).await?))));
    };

    let member = resolve(&rest.snapshot(), &asked.hostname)?.member.clone();
    let all = observations(rest.agents.records(), &member).into_iter();
    let own = all.filter(|it| {
        it.kind == ObservationKind::PerformanceAnalysis && it.component.as_ref() == Some(&component)
    });
    let latest = own.max_by_key(|it| it.at).ok_or_else(|| {
        let component = component.escape_debug().to_string();
        let text =
            format!("component `{component:.200}` on `{}` has reported no recent analysis", member.name);
        Failure::new(FailureKind::NotFound, text)
    })?;
    Ok(Success::of(observation_record(&latest, &member)))
}

/// Gets the state of the aggregator's tasks, threads and queues.
///
/// With `hostname`, returns the state of that node's agent and collectors, and the traces that its applications reported.
#[utoipa::path(get, path = "/api/v1/diagnostics/debug-trace", tag = "diagnostics", params(TraceParams),
    responses((status = 200, body = Success<Vec<DebugTrace>>), CommonErrors, LookupErrors))]
pub(crate) async fn debug_trace(
    State(rest): State<Rest>,
    Query(asked): Query<TraceParams>,
) -> Result<Success<Vec<Value>>, Failure> {
    let mut traces = match asked.hostname {
        Some(hostname) => {
            let member = resolve(&rest.snapshot(), &hostname)?.member.clone();
            rest.read(move |rest| node_traces(rest, &member)).await?
        }
        None => rest.tracer.look(rest.clock.now().wall).iter().map(|trace| json!(trace)).collect(),
    };
    traces.retain(|trace| asked.component.as_ref().is_none_or(|component| trace["component"] == *component));
    Ok(Success::of(traces))
}

/// The agent's own traces, from its latest samples, and those of applications. May block.
fn node_traces(rest: &Rest, member: &Member) -> Vec<Value> {
    let members = std::slice::from_ref(member);
    let source = Source { members, live: &rest.live, store: &*rest.store, now: rest.clock.now().wall };
    let mut own: BTreeMap<String, Value> = BTreeMap::new();
    for (def, field, convert) in AGENT_FIELDS {
        let Ok(selector) = Selector::parse(def.name) else { continue };
        for found in latest(source, &selector, COLLECTORS_MAX).series {
            let Some(sample) = found.samples.last() else { continue };
            let (component, kind) = match found.label("collector") {
                "" => ("agent".to_owned(), "process"),
                collector => (format!("collector/{collector}"), "collector"),
            };
            let trace = own.entry(component).or_insert_with_key(|component| {
                let node = member.name.as_str();
                let timestamp = sample.at.to_string();
                json!({"node": node, "timestamp": timestamp, "component": component, "trace_type": kind})
            });
            trace["data"][field] = convert(sample.value);
        }
    }

    let reported = observations(rest.agents.records(), member);
    let reported = reported.iter().filter(|it| it.kind == ObservationKind::DebugTrace);
    own.into_values().chain(reported.map(|it| observation_record(it, member))).collect()
}
