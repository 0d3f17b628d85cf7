//! PromQL queries.

use super::{CallError, Connection, MESSAGE_BYTES_MAX, Resolution};
use crate::view::{self, Number, Stamp, stamp};
use quorate_proto::convert::timestamp;
use quorate_proto::v1;
use std::time::Duration;

/// An instant query, or a range query if `start`, `end`, `step` or `last` is set. The aggregator supplies defaults.
pub(crate) struct PromqlQuery {
    pub expression: String,
    pub time: Option<Stamp>,
    pub start: Option<Stamp>,
    pub end: Option<Stamp>,
    pub step: Option<Duration>,
    pub last: Option<Duration>,
    pub resolution: Resolution,
    pub limit: Option<u32>,
}

impl Connection {
    /// Evaluates a PromQL expression.
    pub(crate) async fn evaluate(&self, query: PromqlQuery) -> Result<view::PromqlResult, CallError> {
        self.evaluate_within(query, MESSAGE_BYTES_MAX).await
    }

    /// As [`Connection::evaluate`], but the aggregator refuses a result of more than `bytes_max`.
    pub(crate) async fn evaluate_within(
        &self,
        query: PromqlQuery,
        bytes_max: usize,
    ) -> Result<view::PromqlResult, CallError> {
        let [time, start, end] = [query.time, query.start, query.end].map(|at| at.map(|at| timestamp(at.0)));
        let [step, last] = [query.step, query.last].map(|span| span.and_then(|span| span.try_into().ok()));
        let request = self.request(v1::EvaluateRequest {
            query: query.expression,
            time,
            start,
            end,
            step,
            last,
            limit: query.limit.unwrap_or(0),
            resolution: v1::Resolution::from(query.resolution).into(),
            response_bytes_max: u32::try_from(bytes_max).unwrap_or(0),
        });
        self.call("query", self.query().evaluate(request)).await.map(result)
    }
}

fn result(response: v1::EvaluateResponse) -> view::PromqlResult {
    view::PromqlResult {
        result_type: match response.result_type() {
            v1::ResultType::Vector => "vector",
            v1::ResultType::Matrix => "matrix",
            v1::ResultType::Scalar => "scalar",
            v1::ResultType::String => "string",
            v1::ResultType::Unspecified => "unknown",
        },
        range: range(&response),
        series: response.series.into_iter().map(series).collect(),
        text: response.text,
        warnings: response.warnings,
        infos: response.infos,
    }
}

fn range(response: &v1::EvaluateResponse) -> Option<view::PromqlRange> {
    let step_ms = Duration::try_from(response.step?).ok()?.as_millis().try_into().ok()?;
    Some(view::PromqlRange { start: stamp(response.start)?, end: stamp(response.end)?, step_ms })
}

fn series(series: v1::ResultSeries) -> view::PromqlSeries {
    let sample = |at, value: Option<f64>| Some(view::Sample { timestamp: stamp(at), value: Number(value?) });
    view::PromqlSeries {
        labels: series.labels.into_iter().collect(),
        sample: sample(series.timestamp, series.value),
        samples: series.samples.iter().filter_map(|one| sample(one.timestamp, one.value)).collect(),
    }
}
