//! `/api/v1/logs/patterns`: the groups of similar log lines.

use super::alert::moment;
use super::bridge::{Bridge, failure, rfc3339};
use super::error_schemas::CommonErrors;
use super::extract::{Query, limit};
use crate::http::envelope::{Failure, Success};
use crate::logs::Logs;
use quorate_common::model::time::WallTime;
use quorate_proto::convert::timestamp;
use quorate_proto::current::log_service_server::LogService;
use quorate_proto::v1;
use serde::{Deserialize, Serialize};

/// The lines to group.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct LogPatternParams {
    /// A LogQL log query.
    query: String,
    /// Inclusive start (RFC 3339 or Unix seconds). Default: one hour before `to`.
    from: Option<String>,
    /// Exclusive end. Default: now.
    to: Option<String>,
    /// Maximum number of patterns.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
}

/// The patterns of a log query.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct LogPatternList {
    /// New and surging patterns by level and count, then the others by count; the highest first.
    patterns: Vec<LogPatternRecord>,
    /// The number of patterns omitted because of the limit.
    omitted: u64,
}

/// The lines of one level that differ only in their variable parts.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct LogPatternRecord {
    /// `<_>` stands for the parts that vary. LogQL's `|>` filter takes it.
    pattern: String,
    /// One of the lines, cut to 2,000 bytes.
    example: String,
    /// The value of `detected_level`.
    level: String,
    count: u64,
    /// The number of lines in the equally long time before the range.
    previous_count: u64,
    /// `new`, `surging` or `steady`; empty if there is too little to compare with.
    trend: String,
    /// The first line in the range.
    first_time: String,
    last_time: String,
    /// The number of lines in each of up to 60 equal parts of the range.
    counts: Vec<u64>,
}

impl From<v1::LogPattern> for LogPatternRecord {
    fn from(found: v1::LogPattern) -> LogPatternRecord {
        LogPatternRecord {
            pattern: found.pattern,
            example: found.example,
            level: found.level,
            count: found.count,
            previous_count: found.previous_count,
            trend: found.trend,
            first_time: rfc3339(found.first_time).unwrap_or_default(),
            last_time: rfc3339(found.last_time).unwrap_or_default(),
            counts: found.counts,
        }
    }
}

/// Groups the lines of a log query, and marks the groups that are new or surging.
#[utoipa::path(get, path = "/api/v1/logs/patterns", tag = "logs", operation_id = "list_log_patterns",
    params(LogPatternParams), responses((status = 200, body = Success<LogPatternList>), CommonErrors))]
pub(crate) async fn list(
    logs: Bridge<Logs>,
    Query(params): Query<LogPatternParams>,
) -> Result<Success<LogPatternList>, Failure> {
    let from = moment("parameter from", params.from.as_deref())?;
    let to = moment("parameter to", params.to.as_deref())?.unwrap_or(WallTime(logs.service.now_ns()));
    if from.is_some_and(|from| from > to) {
        return Err(Failure::bad("parameter from: must not be after `to`, which defaults to now"));
    }

    let mut request = v1::ListLogPatternsRequest::default();
    request.query = params.query;
    request.start = from.map(timestamp);
    request.end = Some(timestamp(to));
    request.limit = u32::try_from(limit(params.limit, 100, 1000)?).unwrap_or(u32::MAX);

    let found = logs.service.list_log_patterns(logs.request(request)).await.map_err(failure)?.into_inner();
    let patterns = found.patterns.into_iter().map(Into::into).collect();
    Ok(Success {
        warnings: found.warnings,
        ..Success::of(LogPatternList { patterns, omitted: found.omitted })
    })
}
