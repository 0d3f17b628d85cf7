//! Converts a query result to an `Evaluate` response. Conversion stops as soon as the response exceeds its size limit.

use super::RESPONSE_BYTES_MAX;
use crate::http::envelope::{Failure, FailureKind};
use crate::prometheus::QueryResult;
use prost::Message;
use prost_types::{Duration, Timestamp};
use quorate_promql::cell::is_absent;
use quorate_promql::{Data, Grid, LabelSet};
use quorate_proto::v1::{self, ResultType};

/// The smallest encoded size of a sample.
const SAMPLE_BYTES_MIN: usize = 13;

/// A response under construction.
struct Builder {
    response: v1::EvaluateResponse,
    /// The encoded size of the series so far.
    bytes: usize,
    bytes_max: usize,
    /// Whether a series has one value instead of a list of samples.
    is_single: bool,
}

pub(super) fn encode(result: QueryResult, bytes_max: usize) -> Result<v1::EvaluateResponse, Failure> {
    let QueryResult { values, warnings, infos } = result;
    let grid = values.grid;
    let is_instant = values.is_instant;
    let kind = match values.data {
        Data::Scalar(_) if is_instant => ResultType::Scalar,
        Data::Vector(_) if is_instant => ResultType::Vector,
        Data::Text(_) => ResultType::String,
        _ => ResultType::Matrix,
    };

    let range = if is_instant { v1::EvaluateResponse::default() } else { range(grid) };
    let response = v1::EvaluateResponse { result_type: kind.into(), warnings, infos, ..range };
    let mut builder = Builder { response, bytes: 0, bytes_max, is_single: kind != ResultType::Matrix };
    match values.data {
        Data::Text(text) => builder.response.text = Some(text),
        Data::Scalar(values) => builder.add(&LabelSet::default(), grid.times().zip(values))?,
        Data::Vector(all) => all.iter().try_for_each(|series| {
            let steps = grid.times().zip(series.values.iter().copied());
            builder.add(&series.labels, steps.filter(|(_, value)| !is_absent(*value)))
        })?,
        Data::Ranges(all) => all.iter().try_for_each(|(labels, samples)| {
            builder.add(labels, samples.iter().map(|sample| (sample.at_ms, sample.value)))
        })?,
    }

    check_size(builder.response.encoded_len(), bytes_max).map(|()| builder.response)
}

impl Builder {
    fn add(&mut self, labels: &LabelSet, points: impl Iterator<Item = (i64, f64)>) -> Result<(), Failure> {
        let labels = labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let mut series = v1::ResultSeries { labels, ..v1::ResultSeries::default() };
        let sample =
            |(at_ms, value)| v1::ResultSample { timestamp: Some(timestamp(at_ms)), value: Some(value) };

        // A series that is cut short here always fails the size check.
        let mut samples = points.take(self.bytes_max / SAMPLE_BYTES_MIN + 1).map(sample);
        if self.is_single {
            v1::ResultSample { timestamp: series.timestamp, value: series.value } =
                samples.next().unwrap_or_default();
        } else {
            series.samples = samples.collect();
        }

        self.bytes += series.encoded_len();
        self.response.series.push(series);
        check_size(self.bytes, self.bytes_max)
    }
}

fn check_size(bytes: usize, bytes_max: usize) -> Result<(), Failure> {
    if bytes <= bytes_max {
        return Ok(());
    }
    let alternative = if bytes_max < RESPONSE_BYTES_MAX as usize {
        "raise `response_bytes_max` and the client's message limit (grpcurl: -max-msg-sz)"
    } else {
        "use the HTTP API"
    };
    let text = format!(
        "the result exceeds {bytes_max} bytes: select fewer series, set `limit`, use a larger `step`, or {alternative}"
    );
    Err(Failure::new(FailureKind::TooLarge, text))
}

/// An empty response with the effective range.
fn range(grid: Grid) -> v1::EvaluateResponse {
    let Timestamp { seconds, nanos } = timestamp(grid.step_ms);
    v1::EvaluateResponse {
        start: Some(timestamp(grid.start_ms)),
        end: Some(timestamp(grid.end_ms())),
        step: Some(Duration { seconds, nanos }),
        ..v1::EvaluateResponse::default()
    }
}

fn timestamp(ms: i64) -> Timestamp {
    Timestamp {
        seconds: ms.div_euclid(1000),
        nanos: i32::try_from(ms.rem_euclid(1000) * 1_000_000).unwrap_or(0),
    }
}
