//! Answers `QueryRange` with the remote store's samples, if the local store lacks a part of the range.

use super::Question;
use crate::grpc::evaluate::status_of;
use crate::prometheus::Prometheus;
use crate::scheduler::Weight;
use quorate_common::model::node::Member;
use quorate_promql::LabelSet;
use quorate_promql::labels::NAME;
use quorate_proto::v1;
use quorate_query::range::{Reading, RemoteRange, SeriesPoints};
use quorate_query::remote::{failure_warning, takeover_warning};
use quorate_query::tsdb_source::TsdbSource;
use quorate_tsdb::Select;
use tonic::Status;

/// What the remote store contributes to a query.
#[derive(Default)]
pub(crate) struct Answer {
    /// The whole result, including local samples; `None` if the local store alone answers.
    pub series: Option<SeriesPoints>,
    /// Why a part of the range is missing.
    pub warning: Option<String>,
}

/// Runs on the PromQL engine's threads and within its limits, because it holds all series at once.
pub(crate) async fn read(
    engine: Option<&Prometheus>,
    question: &Question,
    store: &dyn Select,
    members: &[Member],
) -> Result<Answer, Status> {
    let selector = question.selector.clone();
    let grid = question.grid;
    let reading = question.reading;
    let range = RemoteRange { stored: TsdbSource { members, store }, selector: &selector, grid, reading };
    let is_needed = (question.is_free || reading == Reading::Samples) && range.is_needed();
    let engine = if is_needed { engine } else { None };
    let Some(engine) = engine else {
        return Ok(Answer { series: None, warning: takeover_warning(store, grid.start_ms) });
    };

    let weight = Weight::of(grid.end_ms().saturating_sub(grid.start_ms));
    let answer = engine.work(weight, None, move |work| {
        let range = RemoteRange { stored: work.stored, selector: &selector, grid, reading };
        match range.read(&mut work.budget).map_err(failure_warning) {
            Ok(series) => Ok(Answer { series, warning: None }),
            Err(Ok(warning)) => Ok(Answer { series: None, warning: Some(warning) }),
            Err(Err(error)) => Err(work.fail(&error, "selector")),
        }
    });
    answer.await.map_err(status_of)
}

/// The labels of a series, metric name first.
pub(crate) fn labels(labels: &LabelSet) -> Vec<v1::Label> {
    let mut pairs: Vec<_> = labels.iter().collect();
    pairs.sort_by_key(|(name, _)| *name != NAME);
    crate::grpc::query::labels(pairs)
}
