//! Log queries, live tails, stream lists and patterns.

use super::{CallError, Connection, MESSAGE_BYTES_MAX, all};
use crate::view::{self, LogPage, Number, Stamp, stamp};
use quorate_proto::convert::timestamp;
use quorate_proto::v1::log_pattern_service_client::LogPatternServiceClient;
use quorate_proto::v1::{self, log_service_client::LogServiceClient};
use std::ops::Range;
use std::time::Duration;
use tonic::Streaming;
use tonic::transport::Channel;

const QUERY: &str = "query logs";
const FOLLOW: &str = "follow logs";

/// A LogQL query over a time range.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LogQuery {
    /// LogQL.
    pub query: String,
    /// The times of the wanted lines.
    pub range: Range<Stamp>,
    /// The newest lines up to this number, newest first; `None` for all lines, oldest first.
    pub limit: Option<u64>,
    /// The step of a metric query; `None` evaluates it at the end of the range.
    pub step: Option<Duration>,
}

/// The messages of a query or a live tail.
#[derive(Debug)]
pub(crate) struct LogPages<T> {
    action: &'static str,
    messages: Streaming<T>,
    /// A page that was read ahead.
    first: Option<LogPage>,
}

/// The lines that are stored from now on.
pub(crate) type LogTail = LogPages<v1::TailLogsResponse>;

impl<T: Into<LogPage>> LogPages<T> {
    /// The next message; `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<LogPage>, CallError> {
        if let Some(page) = self.first.take() {
            return Ok(Some(page));
        }
        let message = self.messages.message().await;
        Ok(message.map_err(|status| CallError::refused(self.action, &status))?.map(Into::into))
    }
}

impl Connection {
    /// Starts a query. Only starting can time out, because the reader decides how long a large result takes.
    pub(crate) async fn log_pages(
        &self,
        query: LogQuery,
    ) -> Result<LogPages<v1::QueryLogsResponse>, CallError> {
        let request = v1::QueryLogsRequest {
            query: query.query,
            start: Some(timestamp(query.range.start.0)),
            end: Some(timestamp(query.range.end.0)),
            limit: query.limit.unwrap_or(u64::MAX),
            forward: query.limit.is_none(),
            step: query.step.and_then(|step| step.try_into().ok()),
        };
        Ok(LogPages {
            action: QUERY,
            first: None,
            messages: self.call(QUERY, self.log().query_logs(request)).await?,
        })
    }

    /// The whole result of a query with a limit. The lines are oldest first.
    pub(crate) async fn logs(&self, query: LogQuery) -> Result<LogPage, CallError> {
        let (mut pages, mut whole) = (self.log_pages(query).await?, LogPage::default());
        while let Some(page) = pages.next().await? {
            whole.extend(page);
        }
        whole.lines.reverse();
        Ok(whole)
    }

    /// Subscribes to new lines. A line that the tail does not deliver was stored before this returned.
    pub(crate) async fn tail_logs(&self, query: &str, start: Stamp) -> Result<LogTail, CallError> {
        let request =
            v1::TailLogsRequest { query: query.to_owned(), start: Some(timestamp(start.0)), limit: Some(0) };
        let (mut client, mut omits_shards) = (self.log(), false);
        let open = async {
            let response = client.tail_logs(request).await;
            response.inspect(|it| omits_shards = it.metadata().contains_key(super::shard::SHARDS_KEY))
        };
        let messages = self.call(FOLLOW, open).await?;
        let mut tail = LogPages { action: FOLLOW, first: None, messages };
        // The first message has no lines, and confirms the subscription. Its last warning names omitted shards.
        let note = tail.next().await?.and_then(|mut page| page.warnings.pop()).filter(|_| omits_shards);
        tail.first = note.map(|note| LogPage { warnings: vec![note], ..LogPage::default() });
        Ok(tail)
    }

    /// The streams that match a selector and have lines in a range.
    pub(crate) async fn log_streams(
        &self,
        selector: &str,
        range: Range<Stamp>,
        limit: u32,
    ) -> Result<view::LogStreamList, CallError> {
        let [start, end] = [range.start, range.end].map(|at| Some(timestamp(at.0)));
        let request =
            self.request(v1::ListLogStreamsRequest { selector: selector.to_owned(), start, end, limit });
        Ok(self.call("list log streams", self.log().list_log_streams(request)).await?.into())
    }

    /// Groups the lines of a log query in a range.
    pub(crate) async fn log_patterns(
        &self,
        query: &str,
        range: Range<Stamp>,
        limit: u32,
    ) -> Result<view::LogPatternList, CallError> {
        let mut request = v1::ListLogPatternsRequest::default();
        [request.start, request.end] = [range.start, range.end].map(|at| Some(timestamp(at.0)));
        (request.query, request.limit) = (query.to_owned(), limit);
        let mut client =
            LogPatternServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        Ok(self.call("list log patterns", client.list_log_patterns(self.request(request))).await?.into())
    }

    fn log(&self) -> LogServiceClient<Channel> {
        LogServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

impl From<v1::QueryLogsResponse> for LogPage {
    fn from(message: v1::QueryLogsResponse) -> Self {
        let sample =
            |it: v1::LogSample| view::Sample { timestamp: stamp(it.timestamp), value: Number(it.value) };
        let series = |it: v1::LogSeries| view::PromqlSeries {
            labels: it.labels.into_iter().collect(),
            sample: None,
            samples: it.samples.into_iter().map(sample).collect(),
        };
        let is_metric = message.is_metric || !message.series.is_empty();
        LogPage {
            lines: all(message.lines),
            series: is_metric.then(|| message.series.into_iter().map(series).collect()),
            warnings: message.warnings,
            is_incomplete: message.limit_reached,
        }
    }
}

impl From<v1::TailLogsResponse> for LogPage {
    fn from(v1::TailLogsResponse { lines, warnings, skipped }: v1::TailLogsResponse) -> Self {
        LogPage { lines: all(lines), series: None, warnings, is_incomplete: skipped }
    }
}
