//! `LogService`: LogQL queries, live tail, streams and patterns.

mod convert;
mod pattern;

use super::evaluate::status_of;
use super::query::within;
use crate::http::envelope::FailureKind;
use crate::logs::{Extent, HOUR_NS, LIMIT_DEFAULT, Logs, MILLI_NS, Pager, StreamSet, TailEnd, TailRequest};
use crate::logs::{line_bytes, split};
use crate::scheduler::Weight;
use futures_util::stream::{self, BoxStream, StreamExt};
use prost::Message;
use prost_types::Timestamp;
use quorate_identity::close_reason::Ending;
use quorate_limits::{Reason, counted};
use quorate_logql::{MetricQuery, Query};
use quorate_logs::Direction;
use quorate_promql::{Data, Grid, Options};
use quorate_proto::convert::wall_time;
use quorate_proto::current::log_service_server::LogService;
use quorate_proto::current::{QueryLogsResponse, TailLogsResponse};
use quorate_proto::{status, v1};
use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

/// Maximum number of open `QueryLogs` streams. Each holds a page of lines and a snapshot of the store.
const QUERY_STREAMS_MAX: u32 = 64;
/// How long a client may pause, as in a pager, before its query ends.
const PAUSE_MAX: Duration = Duration::from_secs(600);
const STREAMS_DEFAULT: u32 = 1_000;
const STREAMS_MAX: u32 = 10_000;
/// Keeps a list of streams or patterns within the default message limit of clients.
const LIST_BYTES_MAX: usize = 3 << 20;

#[tonic::async_trait]
impl LogService for Logs {
    async fn query_logs(&self, request: Request<v1::QueryLogsRequest>) -> Result<Response<Messages>, Status> {
        let ending = ending(&request);
        let request = request.into_inner();
        let query = self.parse(request.query).await.map_err(status_of)?;
        let range = self.range(request.start, request.end)?;
        let slot = self.query_streams.take(QUERY_STREAMS_MAX).ok_or_else(|| {
            let text = format!("too many log queries are running, the limit is {QUERY_STREAMS_MAX}");
            counted(Reason::Ranges, Status::resource_exhausted(text))
        })?;

        let messages = match query {
            Query::Metric(query) => self.series(query, options(&range, request.step)?).await?,
            Query::Logs(query) => {
                let direction = if request.forward { Direction::Forward } else { Direction::Backward };
                let limit = usize::try_from(request.limit).unwrap_or(usize::MAX);
                let limit = if limit == 0 { LIMIT_DEFAULT } else { limit };
                let extent = Extent { range, direction, limit };
                lines(Pager::new(self, Arc::new(query), self.store.snapshot(), extent)).await?
            }
        };

        // A task forwards the messages, so that a client that stops reading does not hold the snapshot forever.
        let (sender, receiver) = mpsc::channel(1);
        let (finish, finished) = oneshot::channel();
        let shutdown = self.shutdown.clone();
        self.shutdown.spawn("log query", async move {
            let error = tokio::select! {
                result = forward(messages, &sender) => result.err(),
                () = sender.closed() => None,
                () = shutdown.asked() => Some(ended(TailEnd::Shutdown)),
                reason = ending.reason() => Some(ended(TailEnd::Credential(reason))),
            };
            finish.send(error).ok();
            drop(slot);
        });

        let error = stream::once(finished).filter_map(|error| async { error.ok().flatten().map(Err) });
        Ok(Response::new(ReceiverStream::new(receiver).map(Ok).chain(error).boxed()))
    }

    async fn tail_logs(
        &self,
        request: Request<v1::TailLogsRequest>,
    ) -> Result<Response<BoxStream<'static, Result<TailLogsResponse, Status>>>, Status> {
        let ending = ending(&request);
        let request = request.into_inner();
        let request = TailRequest {
            query: self.parse(request.query).await.map_err(status_of)?,
            start_ns: request.start.map_or(self.now_ns() - HOUR_NS, |start| wall_time(&start).0),
            limit: request.limit.map_or(LIMIT_DEFAULT, |limit| limit as usize),
            delay: Duration::ZERO,
        };
        let updates = self.tail(request, ending).await.map_err(status_of)?;
        Ok(Response::new(updates.map(|update| update.map(convert::update).map_err(ended)).boxed()))
    }

    async fn list_log_streams(
        &self,
        request: Request<v1::ListLogStreamsRequest>,
    ) -> Result<Response<v1::ListLogStreamsResponse>, Status> {
        let request = request.into_inner();
        let range = self.range(request.start, request.end)?;
        let limit = within("limit", request.limit, STREAMS_DEFAULT, STREAMS_MAX)? as usize;
        let listed = self.read(Weight::Light, move |source, _| {
            let mut all = StreamSet::parse(&request.selector)?.read_with_remote(source, range)?;
            let mut bytes = 0;
            all.sort_by_key(|stream| Reverse(stream.bytes));
            let fits = |stream: &v1::LogStream| {
                bytes += stream.encoded_len();
                bytes <= LIST_BYTES_MAX
            };
            let streams: Vec<_> = all.iter().take(limit).map(convert::stream).take_while(fits).collect();
            Ok(v1::ListLogStreamsResponse { omitted: (all.len() - streams.len()) as u64, streams })
        });

        listed.await.map(Response::new).map_err(|failure| match failure.kind {
            FailureKind::BadData => status::field("selector", format!("field `selector`: {failure}")),
            _ => status_of(failure),
        })
    }

    async fn list_log_patterns(
        &self,
        request: Request<v1::ListLogPatternsRequest>,
    ) -> Result<Response<v1::ListLogPatternsResponse>, Status> {
        self.patterns_response(request).await
    }
}

type Messages = BoxStream<'static, Result<QueryLogsResponse, Status>>;

impl Logs {
    fn range(&self, start: Option<Timestamp>, end: Option<Timestamp>) -> Result<Range<i64>, Status> {
        let end_ns = end.map_or(self.now_ns(), |end| wall_time(&end).0);
        let start_ns = start.map_or(end_ns.saturating_sub(HOUR_NS), |start| wall_time(&start).0);
        if start_ns > end_ns {
            return Err(status::field("start", "field `start`: is after `end`, which defaults to now"));
        }
        Ok(start_ns..end_ns)
    }

    /// Evaluates a metric query. Its series are converted as the client reads them.
    async fn series(&self, query: MetricQuery, options: Options) -> Result<Messages, Status> {
        let evaluated = self.evaluate(query, options, |answer, _, warnings, _| Ok((answer.data, warnings)));
        let (data, warnings) = evaluated.await.map_err(status_of)?;
        let series = if let Data::Vector(series) = &data { series.as_slice() } else { &[] };
        let bytes = series.iter().map(|series| series.labels.bytes() + size_of_val(&*series.values)).sum();
        let reservation = self.reserve(bytes).map_err(status_of)?;

        let messages = split(convert::series(data, options.grid), Message::encoded_len);
        let messages = messages.map(move |series| {
            let _until_sent = &reservation;
            let mut message = QueryLogsResponse::default();
            message.series = series;
            message
        });

        let mut last = convert::last(warnings);
        last.is_metric = true;
        Ok(stream::iter(messages.chain([last])).map(Ok).boxed())
    }
}

/// Reads the first page, so that its errors fail the call. Further pages are read as the client needs them.
async fn lines(mut pager: Pager) -> Result<Messages, Status> {
    let messages = |page| {
        let message = |lines| {
            let mut message = QueryLogsResponse::default();
            message.lines = convert::lines(lines);
            message
        };
        split(page, line_bytes).map(message).map(Ok).collect::<Vec<_>>()
    };
    let first = messages(pager.next().await.map_err(status_of)?.unwrap_or_default());

    let rest = stream::unfold(Some(pager), move |pager| async move {
        let mut pager = pager?;
        Some(match pager.next().await {
            Ok(Some(page)) => (messages(page), Some(pager)),
            Ok(None) => {
                let mut last = convert::last(pager.warnings);
                last.limit_reached = pager.is_limit_reached;
                (vec![Ok(last)], None)
            }
            Err(failure) => (vec![Err(status_of(failure))], None),
        })
    });

    Ok(stream::iter(first).chain(rest.flat_map(stream::iter)).boxed())
}

async fn forward(mut messages: Messages, sender: &mpsc::Sender<QueryLogsResponse>) -> Result<(), Status> {
    while let Some(message) = messages.next().await {
        if tokio::time::timeout(PAUSE_MAX, sender.send(message?)).await.is_err() {
            let text = format!("slow consumer: nothing read for {PAUSE_MAX:?}");
            return Err(counted(Reason::SlowConsumer, Status::resource_exhausted(text)));
        }
    }
    Ok(())
}

fn options(range: &Range<i64>, step: Option<prost_types::Duration>) -> Result<Options, Status> {
    let start_ms = range.start.div_euclid(MILLI_NS);
    let end_ms = range.end.div_euclid(MILLI_NS);
    let Some(step) = step else { return Ok(Options::instant(end_ms)) };
    let step_ms = step.seconds.saturating_mul(1000).saturating_add(i64::from(step.nanos) / MILLI_NS);
    let grid = Grid::query(start_ms, end_ms, step_ms);
    grid.map(Options::range).map_err(|error| status::field("step", format!("field `step`: {error}")))
}

fn ending<T>(request: &Request<T>) -> Ending {
    request.extensions().get().cloned().unwrap_or_default()
}

fn ended(end: TailEnd) -> Status {
    match end {
        TailEnd::Credential(_) => Status::unauthenticated(end.to_string()),
        TailEnd::Shutdown => Status::unavailable(end.to_string()),
        TailEnd::Failed => Status::internal(end.to_string()),
    }
}
