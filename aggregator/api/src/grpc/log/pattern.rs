//! `ListLogPatterns`: the groups of similar lines, and which of them are new or surging.

use super::LIST_BYTES_MAX;
use crate::grpc::evaluate::status_of;
use crate::grpc::query::within;
use crate::logs::{Counting, Logs};
use prost::Message;
use quorate_common::model::time::WallTime;
use quorate_logql::{LogPattern, Trend};
use quorate_proto::convert::timestamp;
use quorate_proto::v1;
use std::ops::Range;
use tonic::{Request, Response, Status};

const PATTERNS_DEFAULT: u32 = 100;
const PATTERNS_MAX: u32 = 1000;

impl Logs {
    pub(super) async fn patterns_response(
        &self,
        request: Request<v1::ListLogPatternsRequest>,
    ) -> Result<Response<v1::ListLogPatternsResponse>, Status> {
        let request = request.into_inner();
        let range = self.range(request.start, request.end)?;
        let limit = within("limit", request.limit, PATTERNS_DEFAULT, PATTERNS_MAX)? as usize;
        let listed = self.patterns(request.query, range, Counting::WithTrends, move |found, steps, _| {
            let total = found.patterns.len();
            let mut bytes = 0;
            let fits = |pattern: &v1::LogPattern| {
                bytes += pattern.encoded_len();
                bytes <= LIST_BYTES_MAX
            };
            let messages = found.patterns.into_iter().take(limit).map(|one| message(one, steps.clone()));
            let mut response = v1::ListLogPatternsResponse::default();
            response.patterns = messages.take_while(fits).collect();
            response.omitted = (total - response.patterns.len()) as u64;
            response.warnings = found.warnings;
            Ok(response)
        });

        listed.await.map(Response::new).map_err(status_of)
    }
}

fn message(found: LogPattern, steps: Range<i64>) -> v1::LogPattern {
    let mut message = v1::LogPattern::default();
    message.counts = steps.map(|step| found.counts.get(&step).copied().unwrap_or_default()).collect();
    message.pattern = found.pattern;
    message.example = found.example;
    message.count = found.count;
    message.previous_count = found.previous_count;
    message.level = found.level.name().to_owned();
    message.trend = found.trend.map_or("", Trend::as_str).to_owned();
    message.first_time = Some(timestamp(WallTime(found.first_ns)));
    message.last_time = Some(timestamp(WallTime(found.last_ns)));
    message
}
