//! Range queries: builds the request and assembles the streamed response.

use super::all;
use crate::view::{self, FromWire, Number, Stamp, stamp};
use quorate_common::model::time::WallTime;
use quorate_proto::convert::timestamp;
use quorate_proto::v1::{self, query_range_response::Part};
use std::time::Duration;
use tonic::{Status, Streaming};

/// Maximum number of values accepted in one response, matching the aggregator's limit.
const VALUES_MAX: usize = 20_000_000;

/// The parameters of a range query.
#[derive(Clone, Debug, PartialEq)]
pub struct RangeQuery {
    /// The series selector.
    pub selector: String,
    /// The first step.
    pub start: Stamp,
    /// The inclusive end of the range.
    pub end: Stamp,
    /// Interval between steps; `None` lets the aggregator choose.
    pub step: Option<Duration>,
    /// The resolution to read.
    pub resolution: Resolution,
    /// The aggregate to read from rollup buckets; `None` lets the aggregator choose.
    pub aggregate: Option<Aggregate>,
    /// Maximum number of series.
    pub limit: u32,
}

/// The resolution of the stored data to read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Resolution {
    /// Choose by the step
    #[default]
    Auto,
    /// Raw samples
    Raw,
    /// One-minute rollups
    #[value(name = "1m")]
    Minute,
    /// One-hour rollups
    #[value(name = "1h")]
    Hour,
}

/// The aggregate to read from rollup buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Aggregate {
    /// Average
    Avg,
    /// Minimum
    Min,
    /// Maximum
    Max,
    /// Last value
    Last,
}

impl From<Resolution> for v1::Resolution {
    fn from(resolution: Resolution) -> Self {
        match resolution {
            Resolution::Auto => v1::Resolution::Unspecified,
            Resolution::Raw => v1::Resolution::Raw,
            Resolution::Minute => v1::Resolution::Minute,
            Resolution::Hour => v1::Resolution::Hour,
        }
    }
}

impl From<RangeQuery> for v1::QueryRangeRequest {
    fn from(question: RangeQuery) -> Self {
        let resolution = v1::Resolution::from(question.resolution);
        let aggregate = match question.aggregate {
            None => v1::Aggregate::Unspecified,
            Some(Aggregate::Avg) => v1::Aggregate::Avg,
            Some(Aggregate::Min) => v1::Aggregate::Min,
            Some(Aggregate::Max) => v1::Aggregate::Max,
            Some(Aggregate::Last) => v1::Aggregate::Last,
        };

        v1::QueryRangeRequest {
            selector: question.selector,
            start: Some(timestamp(question.start.0)),
            end: Some(timestamp(question.end.0)),
            step: question.step.and_then(|step| prost_types::Duration::try_from(step).ok()),
            resolution: resolution.into(),
            aggregate: aggregate.into(),
            limit: question.limit,
        }
    }
}

/// Assembles the response; `None` if parts are missing or it has too many values.
pub(super) async fn whole(
    mut parts: Streaming<v1::QueryRangeResponse>,
) -> Result<Option<view::RangeResult>, Status> {
    let mut answer = None;
    let mut values = 0;
    while let Some(message) = parts.message().await? {
        match (message.part, &mut answer) {
            (Some(Part::Head(head)), None) => answer = begin(&head),
            (Some(Part::Series(one)), Some(answer)) => {
                values += one.values.len();
                answer.series.push(series(one, answer.start, answer.step_ms));
            }
            (Some(Part::End(end)), Some(_)) => return Ok(answer.map(|answer| ended(answer, end))),
            // Skip parts from a newer protocol version.
            (None, _) => {}
            _ => return Ok(None),
        }
        if values > VALUES_MAX {
            return Ok(None);
        }
    }
    Ok(None)
}

fn begin(head: &v1::RangeHead) -> Option<view::RangeResult> {
    let step = Duration::try_from(head.step?).ok()?;
    Some(view::RangeResult {
        start: stamp(head.start)?,
        end: stamp(head.end)?,
        step_ms: u64::try_from(step.as_millis()).ok()?,
        resolution: match head.resolution() {
            v1::Resolution::Raw => "raw",
            v1::Resolution::Minute => "1m",
            v1::Resolution::Hour => "1h",
            v1::Resolution::Unspecified => "unknown",
        },
        series: Vec::new(),
        left_out: 0,
        warnings: Vec::new(),
        infos: Vec::new(),
        gaps: Vec::new(),
    })
}

fn series(series: v1::RangeSeries, start: Stamp, step_ms: u64) -> view::RangeSeries {
    let moment = |step: u32| {
        let ns = u64::from(step).saturating_mul(step_ms).saturating_mul(1_000_000);
        Stamp(WallTime(start.0.0.saturating_add_unsigned(ns)))
    };
    let samples = series.steps.iter().zip(series.values);
    let sample =
        |(step, value): (&u32, f64)| view::Sample { timestamp: Some(moment(*step)), value: Number(value) };
    view::RangeSeries { labels: FromWire::from_wire(series.labels), samples: samples.map(sample).collect() }
}

fn ended(answer: view::RangeResult, end: v1::RangeEnd) -> view::RangeResult {
    let v1::RangeEnd { left_out, warnings, infos, gaps } = end;
    view::RangeResult { left_out, warnings, infos, gaps: all(gaps), ..answer }
}
