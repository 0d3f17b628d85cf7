//! The fake's PromQL results. The expression names the result type.

use super::{Fake, at};
use quorate_proto::v1::{EvaluateRequest, EvaluateResponse, ResultSample, ResultSeries, ResultType};

pub(super) fn evaluate(fake: &Fake, request: &EvaluateRequest) -> EvaluateResponse {
    let times = [request.time, request.start, request.end].map(|time| time.map(|time| time.seconds));
    let spans = [request.step, request.last].map(|span| span.map(|span| span.seconds));
    fake.note(format!("evaluate {times:?} {spans:?} limit={}", request.limit));
    let single = |value| ResultSeries { timestamp: at(0), value: Some(value), ..ResultSeries::default() };
    let of =
        |node: &str, value| ResultSeries { labels: [("node".into(), node.into())].into(), ..single(value) };
    let samples =
        [(10, 0.0), (0, 4.0)].map(|(ago, value)| ResultSample { timestamp: at(ago), value: Some(value) });
    let (kind, series) = match &*request.query {
        "vector" => (ResultType::Vector, vec![of("n1", 0.0), of("\u{1b}c", f64::INFINITY)]),
        "matrix" => {
            (ResultType::Matrix, vec![ResultSeries { samples: samples.into(), ..Default::default() }])
        }
        "scalar" => (ResultType::Scalar, vec![single(2.5)]),
        "string" => (ResultType::String, Vec::new()),
        _ => (ResultType::Vector, Vec::new()),
    };
    EvaluateResponse {
        result_type: kind.into(),
        series,
        text: (kind == ResultType::String).then(|| "text".to_owned()),
        start: request.last.and(at(10)),
        end: request.last.and(at(0)),
        step: request.last,
        warnings: vec!["n3 has a gap".into()],
        infos: vec!["read from rollups".into()],
    }
}
