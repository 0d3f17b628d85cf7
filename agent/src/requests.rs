//! Responds to the aggregator's requests. Responses use a separate connection, so a large one never delays a frame.
//!
//! Only the requests in [`RequestKind`] exist, and none names a path or a command.

use crate::sample::{HostPaths, Sampling};
use crate::{evidence, recorder};
use quorate_common::error::chain;
use quorate_common::model::evidence::Evidence;
use quorate_common::model::process::ProcessRow;
use quorate_common::model::session::{Rate, RecordedSeries, Request, RequestKind, Response, ResponseBody};
use quorate_common::records::Records;
use quorate_common::shutdown::Shutdown;
use quorate_proto::connect::{Options, channel};
use quorate_proto::v1;
use quorate_proto::v1::ingest_service_client::IngestServiceClient;
use rustls::ClientConfig;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// Rows per response part, small enough for any message size limit.
const ROWS_PER_PART: usize = 500;
/// Samples per response part, for the same reason.
const SAMPLES_PER_PART: usize = 10_000;
/// Maximum concurrent requests. Further ones are dropped and time out on the aggregator.
const ANSWERS_MAX: usize = 4;

/// Why a request was not answered.
#[derive(Debug, thiserror::Error)]
enum AnswerError {
    #[error("failed to open a connection for the response")]
    Connect(#[source] quorate_proto::connect::ConnectError),
    #[error("failed to send the response: {}", .0.message())]
    Send(tonic::Status),
}

/// Handles requests from the aggregator.
#[derive(Clone)]
pub struct RequestHandler {
    tls: watch::Receiver<Arc<ClientConfig>>,
    sampling: Sampling,
    recorder: Option<recorder::Shared>,
    evidence: evidence::Config,
    paths: Arc<HostPaths>,
    /// What the agent reports, and what the aggregator assigns.
    pub(crate) records: (Records, Records),
    room: Arc<Semaphore>,
    shutdown: Shutdown,
}

impl RequestHandler {
    /// Creates a handler that reads from the sampler and the flight recorder.
    pub fn new(
        tls: watch::Receiver<Arc<ClientConfig>>,
        sampling: Sampling,
        (recorder, evidence): (Option<recorder::Shared>, evidence::Config),
        shutdown: Shutdown,
    ) -> RequestHandler {
        let room = Arc::new(Semaphore::new(ANSWERS_MAX));
        let (paths, records) = Default::default();
        RequestHandler { tls, sampling, recorder, evidence, paths, records, room, shutdown }
    }

    /// Reads evidence from the host's files at `paths`.
    pub(crate) fn with_paths(self, paths: HostPaths) -> RequestHandler {
        RequestHandler { paths: Arc::new(paths), ..self }
    }

    /// Spawns a task that sends the response to the aggregator at `address`.
    pub fn answer(&self, request: Request, address: String) {
        let Ok(permit) = self.room.clone().try_acquire_owned() else {
            tracing::warn!(class = "failure", id = request.id, "too many concurrent requests, dropping one");
            return;
        };

        let answerer = self.clone();
        self.shutdown.spawn("answer", async move {
            let deadline = Duration::from_millis(u64::from(request.deadline_ms));
            let answered = tokio::time::timeout(deadline, answerer.run(&request, &address)).await;
            if let Ok(Err(error)) = answered {
                tracing::warn!(
                    class = "failure",
                    id = request.id,
                    error = chain(&error),
                    "failed to answer request"
                );
            }
            drop(permit);
        });
    }

    /// Passes on the session's quota for host series.
    pub(crate) fn set_quota(&self, series_max: u32) {
        self.sampling.set_quota(series_max);
    }

    pub(crate) fn changes(&self) -> &crate::sample::ChangeFeed {
        &self.sampling.changes
    }

    /// Cancels the faster sampling rates that were requested during the session.
    pub fn session_ended(&self) {
        self.sampling.end_rates();
    }

    async fn set_rate(&self, rate: Option<Rate>) -> Result<Vec<ResponseBody>, String> {
        let rate = rate.ok_or("the request has no rate")?;
        tracing::info!(
            class = "action",
            collector = rate.collector,
            interval_ms = rate.interval_ms,
            for_ms = rate.for_ms,
            "faster sampling requested"
        );
        let done = self.sampling.set_rate(rate).await.map_err(|error| chain(&error))?;
        done.map(|()| vec![ResponseBody::Done]).map_err(|error| chain(&error))
    }

    async fn run(&self, request: &Request, address: &str) -> Result<(), AnswerError> {
        let bodies = match request.kind {
            RequestKind::ProcessTable => {
                self.sampling.process_table().await.map(parts).map_err(|e| chain(&e))
            }
            RequestKind::CollectNow => {
                self.sampling.collect_now().await.map(|()| vec![ResponseBody::Done]).map_err(|e| chain(&e))
            }
            RequestKind::Recorder => self.recorded(request).await.map(recorded_parts),
            RequestKind::Snapshot => {
                self.observed().await.map(|evidence| vec![ResponseBody::Evidence(Box::new(evidence))])
            }
            RequestKind::Drain => Ok(vec![ResponseBody::Done]),
            RequestKind::SetRate => self.set_rate(request.rate.clone()).await,
        };

        let bodies = bodies.unwrap_or_else(|error| vec![ResponseBody::Failed(error)]);
        let count = bodies.len();
        let messages: Vec<v1::AnswerRequest> = (0..)
            .zip(bodies)
            .map(|(part, body)| {
                Response { id: request.id, part, last: part as usize + 1 == count, body }.into()
            })
            .collect();

        let tls = self.tls.borrow().clone();
        let channel = channel(address, tls, Options::CALL).await.map_err(AnswerError::Connect)?;
        let mut client = IngestServiceClient::new(channel);
        client.answer(tokio_stream::iter(messages)).await.map_err(AnswerError::Send)?;
        Ok(())
    }
}

impl RequestHandler {
    async fn observed(&self) -> Result<Evidence, String> {
        let rows = self.sampling.process_table().await.map_err(|error| chain(&error))?;
        let recording = self.recorder.as_ref().map(recorder::Shared::recording);
        let config = self.evidence;
        let paths = self.paths.clone();
        // Blocking: replays a recording and reads files.
        let take = move || evidence::take_at(rows, recording.as_ref(), config, &paths);
        tokio::task::spawn_blocking(take).await.map_err(|error| chain(&error))
    }

    async fn recorded(&self, request: &Request) -> Result<Vec<RecordedSeries>, String> {
        let recorder = self.recorder.as_ref().ok_or("the flight recorder is disabled")?;
        let range = request.range.clone().ok_or("the request has no metric")?;
        let recording = recorder.recording();
        let span = Duration::from_secs(u64::from(range.seconds));
        // Many minutes of many series take a while to replay.
        let read = tokio::task::spawn_blocking(move || recording.read(&range.metric, span)).await;
        read.map_err(|error| chain(&error))?.map_err(|error| chain(&error))
    }
}

/// Splits series into parts of bounded size. A single series is never split, since the recorder holds at most 60
/// minutes.
fn recorded_parts(series: Vec<RecordedSeries>) -> Vec<ResponseBody> {
    let mut parts = Vec::new();
    let mut open = Vec::new();
    let mut samples = 0;
    for one in series {
        samples += one.samples.len();
        if samples > SAMPLES_PER_PART && !open.is_empty() {
            parts.push(ResponseBody::Recording(std::mem::take(&mut open)));
            samples = one.samples.len();
        }
        open.push(one);
    }

    parts.push(ResponseBody::Recording(open));
    parts
}

fn parts(rows: Vec<ProcessRow>) -> Vec<ResponseBody> {
    if rows.is_empty() {
        return vec![ResponseBody::Processes(rows)];
    }
    rows.chunks(ROWS_PER_PART).map(|rows| ResponseBody::Processes(rows.to_vec())).collect()
}
