//! Log queries, live tails, stream lists and patterns.

use super::{CallError, Connection, MESSAGE_BYTES_MAX, all, legacy};
use crate::view::{self, LogPage, LogWarning, LogWarningKind, Number, Stamp, stamp};
use quorate_proto::convert::timestamp;
use quorate_proto::current::{self, LogWarningReason, log_service_client::LogServiceClient};
use quorate_proto::v1;
use quorate_proto::v1::log_pattern_service_client::LogPatternServiceClient;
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
pub(crate) type LogTail = LogPages<current::TailLogsResponse>;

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
    ) -> Result<LogPages<current::QueryLogsResponse>, CallError> {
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
        let mut pages = self.log_pages(query).await?;
        let mut whole = LogPage::default();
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
        let messages = self.call(FOLLOW, self.log().tail_logs(request)).await?;
        let mut tail = LogPages { action: FOLLOW, first: None, messages };
        // The first message has no lines, and confirms the subscription.
        let mut first = tail.next().await?.unwrap_or_default();
        first.warnings.retain(|warning| warning.kind == LogWarningKind::ShardsOmitted);
        tail.first =
            (!first.warnings.is_empty()).then(|| LogPage { warnings: first.warnings, ..LogPage::default() });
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
        request.query = query.to_owned();
        request.limit = limit;
        let mut client =
            LogPatternServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        Ok(self.call("list log patterns", client.list_log_patterns(self.request(request))).await?.into())
    }

    fn log(&self) -> LogServiceClient<Channel> {
        LogServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

impl From<current::QueryLogsResponse> for LogPage {
    fn from(message: current::QueryLogsResponse) -> Self {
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
            warnings: warnings(message.warnings, &message.warning_details, message.shard_omission.as_ref()),
            is_incomplete: message.limit_reached,
        }
    }
}

impl From<current::TailLogsResponse> for LogPage {
    fn from(message: current::TailLogsResponse) -> Self {
        LogPage {
            lines: all(message.lines),
            series: None,
            warnings: warnings(message.warnings, &message.warning_details, message.shard_omission.as_ref()),
            is_incomplete: message.skipped,
        }
    }
}

fn warnings(
    texts: Vec<String>,
    details: &[current::LogWarning],
    omission: Option<&current::ShardOmission>,
) -> Vec<LogWarning> {
    let kind = |text: &str| match details.iter().find(|detail| detail.text == text) {
        Some(detail) if detail.reason() == LogWarningReason::LinesLost => {
            LogWarningKind::LinesLost { summary: detail.summary.clone() }
        }
        Some(_) => LogWarningKind::Other,
        None if omission.is_some_and(|omission| omission.note == text) => LogWarningKind::ShardsOmitted,
        None => legacy::log_warning_kind(text),
    };
    texts.into_iter().map(|text| LogWarning { kind: kind(&text), text }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use LogWarningKind::{LinesLost, Other, ShardsOmitted};

    #[test]
    fn wording_classifies_only_the_warnings_of_an_old_aggregator() {
        let texts =
            ["2 lines were lost between 1 and 2 (full): fix it", "the result covers only shard a", "x"];
        let mut response = current::QueryLogsResponse::default();
        response.warnings = texts.map(str::to_owned).into();
        let kinds = |page: LogPage| Vec::from_iter(page.warnings.into_iter().map(|warning| warning.kind));
        let summary = "2 lines were lost between 1 and 2 (full)".to_owned();
        assert_eq!(kinds(response.clone().into()), [LinesLost { summary }, ShardsOmitted, Other]);

        for (text, reason) in
            texts.into_iter().zip([LogWarningReason::Unspecified, LogWarningReason::LinesLost])
        {
            let mut detail = current::LogWarning::default();
            detail.text = text.into();
            detail.summary = "short".into();
            detail.set_reason(reason);
            response.warning_details.push(detail);
        }
        response.shard_omission.get_or_insert_default().note = "x".into();
        assert_eq!(kinds(response.into()), [Other, LinesLost { summary: "short".into() }, ShardsOmitted]);
    }
}
