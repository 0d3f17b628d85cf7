//! `QueryService`: PromQL, latest, recent and range queries, gaps, process tables and the flight recorder.

use super::cluster::known_node;
use super::range::{Answers, Question, Ranges};
use super::{evaluate, gap, log_gap};
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::check_metric_name;
use quorate_common::model::node::Member;
use quorate_common::model::process::ProcessRow;
use quorate_common::model::session::{RecordedSeries, RecorderRange, RequestKind, ResponseBody};
use quorate_common::model::time::WallTime;
use quorate_ingest::connections::Agents;
use quorate_proto::convert::timestamp;
use quorate_proto::v1::query_service_server::QueryService;
use quorate_proto::{status, v1};
use quorate_query::selector::{Selector, SelectorError};
use quorate_query::series::{Found, Source, latest_of_all, recent_of_all};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Sample, Select};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// Timeout for requests to an agent.
const ASK_DEADLINE: Duration = Duration::from_secs(5);
/// Maximum range of `QueryRecent`.
const RECENT_SECONDS_MAX: u32 = 900;
/// The longest configurable range of a flight recorder.
const RECORDER_SECONDS_MAX: u32 = 3600;

/// Implements `QueryService`.
#[derive(Clone)]
pub struct Queries {
    /// The latest health snapshot.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The latest values.
    pub live: Arc<Live>,
    /// The sample store.
    pub store: Arc<dyn Select>,
    /// Current sessions.
    pub agents: Agents,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Runs range queries.
    pub ranges: Ranges,
}

impl Queries {
    fn members(&self) -> Vec<Member> {
        self.snapshots.borrow().nodes.iter().map(|node| node.member.clone()).collect()
    }

    fn ask<T>(&self, text: &str, run: impl FnOnce(Source<'_>, &Selector) -> T) -> Result<T, Status> {
        let selector = selector(text)?;
        let members = self.members();
        let now = self.clock.now().wall;
        Ok(run(Source { members: &members, live: &self.live, store: &*self.store, now }, &selector))
    }
}

#[tonic::async_trait]
impl QueryService for Queries {
    async fn evaluate(
        &self,
        request: Request<v1::EvaluateRequest>,
    ) -> Result<Response<v1::EvaluateResponse>, Status> {
        let engine = self.ranges.promql().ok_or_else(|| Status::unimplemented("PromQL is not enabled"))?;
        evaluate::run(engine, request.into_inner(), self.clock.now().wall).await.map(Response::new)
    }

    async fn query_latest(
        &self,
        request: Request<v1::QueryLatestRequest>,
    ) -> Result<Response<v1::QueryLatestResponse>, Status> {
        let request = request.into_inner();
        let limit = within("limit", request.limit, 1000, 10_000)? as usize;
        let describe = |found: &Found<'_>| v1::LatestSeries {
            labels: labels(found.labels()),
            sample: found.samples.first().map(sample),
        };
        let (series, left_out) = self.ask(&request.selector, |source, selector| {
            let answer = latest_of_all(source, selector, limit);
            (answer.series.iter().map(describe).collect(), answer.left_out)
        })?;
        Ok(Response::new(v1::QueryLatestResponse { series, left_out, warnings: warnings(left_out) }))
    }

    async fn query_recent(
        &self,
        request: Request<v1::QueryRecentRequest>,
    ) -> Result<Response<v1::QueryRecentResponse>, Status> {
        let request = request.into_inner();
        let limit = within("limit", request.limit, 100, 1000)? as usize;
        let seconds = within("seconds", request.seconds, 300, RECENT_SECONDS_MAX)?;
        let span = Duration::from_secs(u64::from(seconds));
        let describe = |found: &Found<'_>| v1::RecentSeries {
            labels: labels(found.labels()),
            samples: found.samples.iter().map(sample).collect(),
        };
        let (series, left_out) = self.ask(&request.selector, |source, selector| {
            let answer = recent_of_all(source, selector, span, limit);
            (answer.series.iter().map(describe).collect(), answer.left_out)
        })?;
        Ok(Response::new(v1::QueryRecentResponse { series, left_out, warnings: warnings(left_out) }))
    }

    type QueryRangeStream = Answers;

    async fn query_range(
        &self,
        request: Request<v1::QueryRangeRequest>,
    ) -> Result<Response<Self::QueryRangeStream>, Status> {
        let question = Question::read(request.into_inner(), self.clock.now().wall)?;
        let answers = self.ranges.ask(question, self.store.clone(), self.members()).await?;
        Ok(Response::new(answers))
    }

    async fn list_gaps(
        &self,
        request: Request<v1::ListGapsRequest>,
    ) -> Result<Response<v1::ListGapsResponse>, Status> {
        let snapshot = self.snapshots.borrow().clone();
        let now = self.clock.now().wall;
        let registry = self.ranges.registry();
        let logs = request.extensions().get().cloned();
        let request = request.into_inner();
        let mut list = gap::list(registry, &snapshot, request.clone(), now).await?;
        if let Some(logs) = logs {
            log_gap::add(&mut list, logs, &request, now).await?;
        }
        Ok(Response::new(list))
    }

    async fn list_processes(
        &self,
        request: Request<v1::ListProcessesRequest>,
    ) -> Result<Response<v1::ListProcessesResponse>, Status> {
        let request = request.into_inner();
        let snapshot = self.snapshots.borrow().clone();
        let member = known_node(&snapshot, &request.node, "node")?.member.clone();
        let answer = self.agents.ask(member.id, &member.name, RequestKind::ProcessTable, ASK_DEADLINE).await;
        let body = answer.map_err(|error| status::of(error.kind(), &error))?;
        let ResponseBody::Processes(mut rows) = body else {
            return Err(Status::internal(format!("node `{}` sent an unexpected response", member.name)));
        };

        sort(&mut rows);
        let limit = if request.limit == 0 { rows.len() } else { request.limit as usize };
        Ok(Response::new(v1::ListProcessesResponse {
            node: member.name.to_string(),
            timestamp: Some(timestamp(self.clock.now().wall)),
            left_out: rows.len().saturating_sub(limit) as u64,
            processes: rows.iter().take(limit).map(process).collect(),
        }))
    }

    async fn read_recorder(
        &self,
        request: Request<v1::ReadRecorderRequest>,
    ) -> Result<Response<v1::ReadRecorderResponse>, Status> {
        let request = request.into_inner();
        let seconds = within("seconds", request.seconds, 300, RECORDER_SECONDS_MAX)?;
        check_metric_name(&request.metric).map_err(|error| status::field("metric", error.to_string()))?;

        let snapshot = self.snapshots.borrow().clone();
        let member = known_node(&snapshot, &request.node, "node")?.member.clone();
        let question = RecorderRange { metric: request.metric, seconds };
        let answer = self.agents.ask(member.id, &member.name, question, ASK_DEADLINE).await;
        let body = answer.map_err(|error| status::of(error.kind(), &error))?;
        let ResponseBody::Recording(series) = body else {
            return Err(Status::internal(format!("node `{}` sent an unexpected response", member.name)));
        };

        let series = series.into_iter().map(recorded).collect();
        Ok(Response::new(v1::ReadRecorderResponse { node: member.name.to_string(), series }))
    }
}

/// Parses the field `selector`.
pub(crate) fn selector(text: &str) -> Result<Selector, Status> {
    Selector::parse(text).map_err(|error| {
        let hint = match error {
            SelectorError::Kind(_) | SelectorError::Modifier => {
                "; for PromQL, use `quorate query promql` or QueryService/Evaluate"
            }
            _ => "",
        };
        status::field("selector", format!("{error}{hint}"))
    })
}

/// Validates a numeric field: 0 selects `default`, and more than `max` is an error.
pub(crate) fn within(field: &str, value: u32, default: u32, max: u32) -> Result<u32, Status> {
    match value {
        0 => Ok(default),
        value if value <= max => Ok(value),
        value => Err(status::field(field, format!("field `{field}`: {value}, limit {max}"))),
    }
}

pub(crate) fn warnings(left_out: u64) -> Vec<String> {
    if left_out == 0 { Vec::new() } else { vec![format!("{left_out} more series match: raise the limit")] }
}

pub(crate) fn labels<N: Into<String>>(pairs: Vec<(N, &str)>) -> Vec<v1::Label> {
    pairs.into_iter().map(|(name, value)| v1::Label { name: name.into(), value: value.into() }).collect()
}

fn sample(sample: &Sample) -> v1::Sample {
    v1::Sample { timestamp: Some(timestamp(sample.at)), value: sample.value }
}

fn recorded(RecordedSeries { spec, samples }: RecordedSeries) -> v1::RecentSeries {
    let name = ("__name__", &*spec.metric.name);
    let samples = samples.into_iter().map(|(at, value)| sample(&Sample { at, value })).collect();
    v1::RecentSeries { labels: labels(std::iter::once(name).chain(spec.labels.iter()).collect()), samples }
}

fn process(row: &ProcessRow) -> v1::Process {
    let started_ms = (row.started_unix_seconds * 1000.0).round() as i64;
    v1::Process { started: Some(timestamp(WallTime(started_ms.saturating_mul(1_000_000)))), ..row.into() }
}

/// Sorts by CPU and then memory, both descending, and then by pid.
fn sort(rows: &mut [ProcessRow]) {
    rows.sort_by(|a, b| {
        b.cpu_percent
            .total_cmp(&a.cpu_percent)
            .then(b.memory_bytes.cmp(&a.memory_bytes))
            .then(a.pid.cmp(&b.pid))
    });
}
