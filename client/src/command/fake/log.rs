//! The fake's logs. A query selects its response by a word that it contains.

use super::{Fake, NOW, at, offset};
use quorate_logs::{GAP_JOB, Gap};
use quorate_proto::v1::log_pattern_service_server::LogPatternService;
use quorate_proto::v1::log_service_server::LogService;
use quorate_proto::v1::{
    ListLogPatternsRequest, ListLogPatternsResponse, ListLogStreamsRequest, ListLogStreamsResponse, LogLine,
    LogPattern, LogSample, LogSeries, LogStream, QueryLogsRequest, QueryLogsResponse, TailLogsRequest,
    TailLogsResponse,
};
use tonic::{Request, Response, Status};

type Messages<T> = tokio_stream::Iter<std::vec::IntoIter<Result<T, Status>>>;

/// A line of the service `chat`.
pub(crate) fn log_line(seconds_ago: i64, node: &str, level: &str, line: &str) -> LogLine {
    let labels = [("node".into(), node.into()), ("service_name".into(), "chat".into())].into();
    LogLine {
        timestamp: at(seconds_ago),
        labels,
        level: level.into(),
        line: line.into(),
        ..LogLine::default()
    }
}

fn stored() -> Vec<LogLine> {
    vec![
        log_line(3, "n1", "info", "=started \u{1b}[2J"),
        log_line(2, "db-3", "error", "Timeout\r\n\tat main"),
        log_line(1, "n1", "unknown", "done"),
    ]
}

fn gap(job: &str) -> LogLine {
    let gap = Gap {
        cause: "truncated".into(),
        detail: "the file was truncated".into(),
        stream: [("job".into(), job.into())].into(),
        from_ns: (NOW - 9) * 1_000_000_000,
        to_ns: (NOW - 5) * 1_000_000_000,
        lines: Some(7),
    };
    let mut line = log_line(5, "n1", "warn", &serde_json::to_string(&gap).unwrap());
    line.labels.insert("job".into(), GAP_JOB.into());
    line
}

fn respond<T>(messages: Vec<T>) -> Result<Response<Messages<T>>, Status> {
    Ok(Response::new(tokio_stream::iter(messages.into_iter().map(Ok).collect::<Vec<_>>())))
}

#[tonic::async_trait]
impl LogService for Fake {
    type QueryLogsStream = Messages<QueryLogsResponse>;
    type TailLogsStream = Messages<TailLogsResponse>;

    async fn query_logs(
        &self,
        request: Request<QueryLogsRequest>,
    ) -> Result<Response<Self::QueryLogsStream>, Status> {
        let QueryLogsRequest { query, start, end, limit, forward, step } = request.into_inner();
        let [start, end] = [start, end].map(|time| time.unwrap().seconds - NOW);
        self.note(format!("logs {query} {start}..{end} step={:?}", step.map(|step| step.seconds)));
        let mut last = QueryLogsResponse::default();
        let mut lines = Vec::new();
        if query.contains("broken") {
            return Err(Status::invalid_argument("parse error at 1:8"));
        } else if query.contains("rate(") {
            last.series = vec![LogSeries {
                samples: vec![LogSample { timestamp: at(0), value: 2.5 }],
                ..LogSeries::default()
            }];
            last.is_metric = true;
        } else if query.contains(GAP_JOB) {
            lines = vec![gap("app"), gap("other")];
        } else if query.contains("json") {
            lines = stored();
            for line in &mut lines[1..] {
                line.fields.insert("__error__".into(), "JSONParserErr".into());
                line.fields.insert("__error_details__".into(), format!("bad {}", line.level));
            }
        } else if !query.contains("nothing") && !query.contains("0123456789abcdef") {
            lines = stored();
            last.warnings.push("n3 has a gap".into());
        }
        if !forward {
            lines.reverse();
        }
        last.limit_reached = lines.len() as u64 > limit;
        let message = |line| QueryLogsResponse { lines: vec![line], ..QueryLogsResponse::default() };
        respond(lines.into_iter().take(limit as usize).map(message).chain([last]).collect())
    }

    async fn tail_logs(&self, _: Request<TailLogsRequest>) -> Result<Response<Self::TailLogsStream>, Status> {
        if self.refuse_watch {
            return Err(Status::unimplemented(""));
        }
        let mut messages = vec![TailLogsResponse::default()];
        if self.calls().is_empty() {
            let lines = vec![log_line(1, "n1", "unknown", "done"), log_line(0, "n1", "info", "live")];
            messages.push(TailLogsResponse { lines, warnings: Vec::new(), skipped: true });
        }
        respond(messages)
    }

    async fn list_log_streams(
        &self,
        _: Request<ListLogStreamsRequest>,
    ) -> Result<Response<ListLogStreamsResponse>, Status> {
        let stream = LogStream { labels: [("job".into(), "app".into())].into(), lines: 3, bytes: 2048 };
        Ok(Response::new(ListLogStreamsResponse { streams: vec![stream], omitted: 0 }))
    }
}

#[tonic::async_trait]
impl LogPatternService for Fake {
    async fn list_log_patterns(
        &self,
        request: Request<ListLogPatternsRequest>,
    ) -> Result<Response<ListLogPatternsResponse>, Status> {
        self.refuse_if_old()?;
        let ListLogPatternsRequest { query, start, end, limit, .. } = request.into_inner();
        self.note(format!("logs patterns {query} {:?}..{:?} limit={limit}", offset(start), offset(end)));
        let (mut response, mut pattern) = (ListLogPatternsResponse::default(), LogPattern::default());
        (pattern.pattern, pattern.level) = ("timeout <_> \u{1b}[2J".into(), "error".into());
        (pattern.count, pattern.trend, pattern.counts) = (8, "new".into(), vec![0, 1, 7]);
        if !query.contains("nothing") {
            (response.patterns, response.omitted) = (vec![pattern], 2);
        }
        Ok(Response::new(response))
    }
}
