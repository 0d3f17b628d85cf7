//! `Evaluate`: PromQL over gRPC. Queries run on the engine of the Prometheus HTTP API, and share its scheduler, limits
//! and caches. Only the request and response formats differ.

mod request;
mod response;

use crate::http::envelope::{Failure, FailureKind};
use crate::prometheus::Prometheus;
use quorate_common::model::time::WallTime;
use quorate_limits::{Reason, counted};
use quorate_proto::{status, v1};
use tonic::{Code, Status};

/// The message size that gRPC clients accept by default.
const RESPONSE_BYTES_DEFAULT: u32 = 4 << 20;
/// Bounds the memory of a response, which takes several times its encoded size.
const RESPONSE_BYTES_MAX: u32 = 64 << 20;

/// Evaluates a request. Dropping the future cancels the query.
pub(super) async fn run(
    engine: &Prometheus,
    request: v1::EvaluateRequest,
    now: WallTime,
) -> Result<v1::EvaluateResponse, Status> {
    let field = "response_bytes_max";
    let given = request.response_bytes_max;
    let bytes_max = super::query::within(field, given, RESPONSE_BYTES_DEFAULT, RESPONSE_BYTES_MAX)? as usize;
    let query = request::parse(request, now.as_millis())?;
    engine.evaluate(query, move |result, _| response::encode(result, bytes_max)).await.map_err(status_of)
}

pub(super) fn status_of(Failure { kind, error, .. }: Failure) -> Status {
    let code = match kind {
        FailureKind::BadData | FailureKind::Execution => {
            let problem = error.strip_prefix("invalid parameter \"query\": ").unwrap_or(&error);
            return status::field("query", format!("field `query`: {problem}"));
        }
        FailureKind::Timeout => Code::DeadlineExceeded,
        FailureKind::Canceled => Code::Cancelled,
        FailureKind::Unavailable => Code::Unavailable,
        FailureKind::TooLarge => return counted(Reason::QuerySize, Status::resource_exhausted(error)),
        FailureKind::TooMuch => Code::ResourceExhausted,
        _ => Code::Internal,
    };
    Status::new(code, error)
}

#[cfg(test)]
mod tests;
