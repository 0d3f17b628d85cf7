//! Process tables, fetched from agents on demand, and the history of processes.

use super::Rest;
use super::error_schemas::{CommonErrors, LookupErrors, UnavailableErrors};
use super::extract::{Query, limit};
use super::fan_out::ask;
use super::history::TimeRange;
use super::history::process::{ProcessPoint, read};
use super::hostname::{hostname_of, resolve_or_all};
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use quorate_common::model::process::ProcessRow;
use quorate_common::model::session::{RequestKind, ResponseBody};
use serde::{Deserialize, Serialize};

/// Filters for listing processes.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ProcessesParams {
    /// Filter by node name or unique hostname.
    pub hostname: Option<String>,
    /// Filter by exact process name.
    pub process_name: Option<String>,
    /// Maximum number of processes.
    #[param(minimum = 1, maximum = 10000, default = 100)]
    pub limit: Option<u32>,
    // Either of these makes it a history request, whose response has another schema.
    #[param(ignore)]
    pub from: Option<f64>,
    #[param(ignore)]
    pub to: Option<f64>,
}

/// Parameters of a request for the history of processes.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ProcessHistoryParams {
    /// Filter by node name or unique hostname.
    pub hostname: Option<String>,
    /// Filter by the exact name of a process group.
    pub process_name: Option<String>,
    /// Start, in Unix seconds; must not be after `to`. Default: one hour before `to`.
    #[param(minimum = 0, maximum = 9000000000i64)]
    pub from: Option<f64>,
    /// End, in Unix seconds. Default: now.
    #[param(minimum = 0, maximum = 9000000000i64)]
    pub to: Option<f64>,
    /// Maximum number of evenly spaced points per process name and node.
    #[param(minimum = 1, maximum = 1000, default = 60)]
    pub limit: Option<u32>,
}

/// One process.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Process {
    /// Node name.
    pub node: String,
    /// Its hostname.
    pub hostname: String,
    /// Process id.
    pub pid: u32,
    /// Parent process id.
    pub parent_pid: u32,
    /// Process name.
    pub process_name: String,
    /// Owning user.
    pub user: String,
    /// The kernel's one-letter process state.
    pub state: String,
    /// CPU usage, in percent of one CPU.
    pub cpu_percent: f64,
    /// Resident memory.
    pub memory_bytes: u64,
    /// Resident memory, in percent of the host's memory.
    pub memory_percent: f64,
    /// Number of threads.
    pub threads: u32,
    /// Bytes read from storage; absent if the agent lacks permission.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_bytes: Option<u64>,
    /// Bytes written to storage; absent if the agent lacks permission.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_bytes: Option<u64>,
}

fn process((node, hostname): (&str, &str), row: ProcessRow) -> Process {
    Process {
        node: node.to_owned(),
        hostname: hostname.to_owned(),
        pid: row.pid,
        parent_pid: row.parent_pid,
        process_name: row.name,
        user: row.user,
        state: row.state,
        cpu_percent: row.cpu_percent,
        memory_bytes: row.memory_bytes,
        memory_percent: row.memory_percent,
        threads: row.threads,
        read_bytes: row.read_bytes,
        written_bytes: row.written_bytes,
    }
}

/// Gets the CPU, memory and disk I/O of processes over time, summed by name.
#[utoipa::path(get, path = "/api/v1/metrics/processes/history", tag = "metrics", operation_id = "get_process_history",
    params(ProcessHistoryParams),
    responses((status = 200, body = Success<Vec<ProcessPoint>>), CommonErrors, LookupErrors))]
pub(crate) async fn history(
    State(rest): State<Rest>,
    Query(asked): Query<ProcessHistoryParams>,
) -> Result<Success<Vec<ProcessPoint>>, Failure> {
    let range = TimeRange::new(&rest, asked.from, asked.to, asked.limit)?;
    let nodes = resolve_or_all(&rest.snapshot(), asked.hostname.as_deref())?;
    rest.read(move |rest| read(rest, &nodes, range, asked.process_name.as_deref())).await?
}

/// Lists current processes, highest CPU usage first.
///
/// An unresponsive node produces a warning, or an error if it was selected by `hostname`. With `from` or `to`, the
/// request is answered as by `/api/v1/metrics/processes/history`.
#[utoipa::path(get, path = "/api/v1/metrics/processes", tag = "metrics", operation_id = "list_processes",
    params(ProcessesParams),
    responses((status = 200, body = Success<Vec<Process>>), CommonErrors, LookupErrors, UnavailableErrors))]
pub(crate) async fn list(
    State(rest): State<Rest>,
    Query(asked): Query<ProcessesParams>,
) -> Result<Response, Failure> {
    if asked.from.or(asked.to).is_none() {
        return Ok(current(&rest, &asked).await?.into_response());
    }
    let ProcessesParams { hostname, process_name, limit, from, to } = asked;
    let asked = ProcessHistoryParams { hostname, process_name, from, to, limit };
    Ok(history(State(rest), Query(asked)).await?.into_response())
}

async fn current(rest: &Rest, asked: &ProcessesParams) -> Result<Success<Vec<Process>>, Failure> {
    let most = limit(asked.limit, 100, 10_000)?;
    let nodes = resolve_or_all(&rest.snapshot(), asked.hostname.as_deref())?;
    let mut rows = Vec::new();
    let mut warnings = Vec::new();
    for (node, answer) in ask(rest, nodes, RequestKind::ProcessTable).await? {
        match answer {
            Ok(ResponseBody::Processes(table)) => {
                let names = (node.member.name.as_str(), &*hostname_of(&node));
                let wanted =
                    |row: &ProcessRow| asked.process_name.as_ref().is_none_or(|name| *name == row.name);
                rows.extend(table.into_iter().filter(wanted).map(|row| process(names, row)));
            }
            Ok(_) => warnings.push(format!("node `{}` sent an unexpected response", node.member.name)),
            Err(error) if asked.hostname.is_some() => {
                return Err(Failure::new(FailureKind::Unavailable, error.to_string()));
            }
            Err(error) => warnings.push(error.to_string()),
        }
    }

    rows.sort_by(|a, b| b.cpu_percent.total_cmp(&a.cpu_percent).then(b.memory_bytes.cmp(&a.memory_bytes)));
    rows.truncate(most);
    Ok(Success { data: rows, warnings, infos: Vec::new() })
}
