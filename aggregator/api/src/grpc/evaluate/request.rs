//! Validates an `Evaluate` request and applies its defaults. Errors name the invalid field.

use crate::prometheus::PromQueryRequest;
use prost_types::{Duration, Timestamp};
use quorate_promql::{Grid, Options, STEPS_MAX};
use quorate_proto::{status, v1};
use quorate_query::resolution::RequestedResolution;
use quorate_tsdb::bucket::Resolution;
use std::ops::RangeInclusive;
use tonic::Status;

/// The default step divides the range into at most this many intervals.
const STEPS_DEFAULT: u64 = 240;
const RANGE_DEFAULT_MS: i64 = 3_600_000;
/// The years 1 to 9999, which a protobuf timestamp can represent.
const TIMES_MS: RangeInclusive<i64> = -62_135_596_800_000..=253_402_300_799_999;

pub(super) fn parse(request: v1::EvaluateRequest, now_ms: i64) -> Result<PromQueryRequest, Status> {
    if request.query.trim().is_empty() {
        let text = r#"field `query` is missing: send a PromQL expression, such as {"query": "up"}"#;
        return Err(status::field("query", text));
    }

    let resolution = match v1::Resolution::try_from(request.resolution) {
        Ok(v1::Resolution::Unspecified) => RequestedResolution::Auto,
        Ok(v1::Resolution::Raw) => RequestedResolution::Samples,
        Ok(v1::Resolution::Minute) => RequestedResolution::Buckets(Resolution::Minute),
        Ok(v1::Resolution::Hour) => RequestedResolution::Buckets(Resolution::Hour),
        Err(_) => return Err(invalid("resolution", "unknown value")),
    };

    let limit = if request.limit == 0 { usize::MAX } else { request.limit as usize };
    let options = options(&request, now_ms)?;
    Ok(PromQueryRequest { text: request.query, options, limit, resolution, timeout: None, uses_cache: true })
}

fn options(request: &v1::EvaluateRequest, now_ms: i64) -> Result<Options, Status> {
    let v1::EvaluateRequest { start, end, step, last, .. } = request;
    let is_range = start.is_some() || end.is_some() || step.is_some() || last.is_some();
    match time_ms("time", request.time)? {
        at_ms if !is_range => Ok(Options::instant(at_ms.unwrap_or(now_ms))),
        Some(_) => Err(invalid("time", "is for instant queries; set `end` for a range")),
        None => grid(request, now_ms).map(Options::range),
    }
}

fn grid(request: &v1::EvaluateRequest, now_ms: i64) -> Result<Grid, Status> {
    let end_ms = time_ms("end", request.end)?.unwrap_or(now_ms);
    let start_ms = match (time_ms("start", request.start)?, duration_ms("last", request.last)?) {
        (Some(_), Some(_)) => return Err(invalid("last", "cannot be combined with `start`")),
        (Some(start_ms), None) => start_ms,
        (None, last_ms) => end_ms.saturating_sub(last_ms.unwrap_or(RANGE_DEFAULT_MS)),
    };
    if !TIMES_MS.contains(&start_ms) {
        return Err(invalid("last", "the range starts before the year 1"));
    }

    let span_ms = end_ms.abs_diff(start_ms);
    let default_ms = span_ms.div_ceil(STEPS_DEFAULT * 1000).max(1).cast_signed() * 1000;
    let step_ms = duration_ms("step", request.step)?.unwrap_or(default_ms);
    let grid = Grid::range(start_ms, end_ms, step_ms);
    let grid = grid.ok_or_else(|| invalid("start", "is after `end`, which defaults to now"))?;
    grid.bounded().map_err(|_| {
        let least = span_ms.div_ceil(STEPS_MAX as u64 * 1000);
        invalid("step", &format!("gives {} steps, limit {STEPS_MAX}; use {least}s or more", grid.count))
    })
}

fn time_ms(field: &str, time: Option<Timestamp>) -> Result<Option<i64>, Status> {
    match time.map(|time| millis(time.seconds, time.nanos)) {
        Some(ms) if !TIMES_MS.contains(&ms) => Err(invalid(field, "must be in the years 1 to 9999")),
        ms => Ok(ms),
    }
}

fn duration_ms(field: &str, duration: Option<Duration>) -> Result<Option<i64>, Status> {
    match duration.map(|duration| millis(duration.seconds, duration.nanos)) {
        Some(..=0) => Err(invalid(field, "must be at least 1 ms")),
        ms => Ok(ms),
    }
}

fn millis(seconds: i64, nanos: i32) -> i64 {
    seconds.saturating_mul(1000).saturating_add(i64::from(nanos) / 1_000_000)
}

fn invalid(field: &str, problem: &str) -> Status {
    status::field(field, format!("field `{field}`: {problem}"))
}
