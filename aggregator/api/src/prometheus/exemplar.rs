//! The exemplars endpoint. It is always empty, because no collector produces exemplars.

use super::failure::invalid;
use super::parameter::Parameters;
use super::query::parse;
use crate::http::envelope::{Failure, Success};

/// `GET` and `POST /api/v1/query_exemplars`.
pub(crate) async fn none(parameters: Parameters) -> Result<Success<[(); 0]>, Failure> {
    let start_ms = parameters.time("start")?;
    let end_ms = parameters.time("end")?;
    if start_ms.zip(end_ms).is_some_and(|(start_ms, end_ms)| end_ms < start_ms) {
        return Err(invalid("end", "end timestamp must not be before start timestamp"));
    }
    parse(parameters.get("query").unwrap_or(""))?;
    Ok(Success::of([]))
}
