//! Host metric endpoints: history and latest values.

use super::Rest;
use super::error_schemas::{CommonErrors, LookupErrors};
use super::extract::{Path, Query, limit};
use super::history::{MetricType, Point, TimeRange, read};
use super::host_stats::HostStats;
use super::hostname::{resolve, resolve_or_all};
use crate::http::envelope::{Failure, Success};
use axum::extract::State;
use quorate_common::model::cluster::NodeVerdict;
use quorate_query::selector::Selector;
use quorate_query::series::{Found, Source, latest as newest};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Largest accepted timestamp, in seconds.
const SECONDS_MAX: f64 = 9_000_000_000.0;

/// Parameters of a history request.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct HistoryParams {
    /// Filter by node name or unique hostname.
    pub hostname: Option<String>,
    /// Return only this statistic.
    #[param(inline)]
    pub metric_type: Option<MetricType>,
    /// Start, in Unix seconds; must not be after `to`. Default: one hour before `to`.
    #[param(minimum = 0, maximum = 9000000000i64)]
    pub from: Option<f64>,
    /// End, in Unix seconds. Default: now.
    #[param(minimum = 0, maximum = 9000000000i64)]
    pub to: Option<f64>,
    /// Maximum number of evenly spaced points per statistic and node.
    #[param(minimum = 1, maximum = 1000, default = 60)]
    pub limit: Option<u32>,
}

pub(super) fn moment(field: &str, value: Option<f64>, default: f64) -> Result<f64, Failure> {
    let value = value.unwrap_or(default);
    if (0.0..=SECONDS_MAX).contains(&value) {
        return Ok(value);
    }
    Err(Failure::bad(format!("parameter {field}: {value} is not between 0 and {SECONDS_MAX}")))
}

/// Gets host statistics over time.
#[utoipa::path(get, path = "/api/v1/metrics/system", tag = "metrics", params(HistoryParams),
    responses((status = 200, body = Success<Vec<Point>>), CommonErrors, LookupErrors))]
pub(crate) async fn history(
    State(rest): State<Rest>,
    Query(asked): Query<HistoryParams>,
) -> Result<Success<Vec<Point>>, Failure> {
    let range = TimeRange::new(&rest, asked.from, asked.to, asked.limit)?;
    let nodes = resolve_or_all(&rest.snapshot(), asked.hostname.as_deref())?;
    let points = move |rest: &Rest| {
        let mut points = Vec::new();
        read(rest, &nodes, range, asked.metric_type, |point| points.push(point))?;
        Ok(Success::of(points))
    };
    rest.read(points).await?
}

/// Parameters of a latest-values request.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct LatestParams {
    /// Maximum number of series.
    #[param(minimum = 1, maximum = 10000, default = 1000)]
    pub limit: Option<u32>,
}

/// The latest value of a series.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Newest {
    /// Labels, including `__name__`.
    pub labels: BTreeMap<String, String>,
    /// The value; `null` if it is NaN or infinite.
    pub value: Option<f64>,
    /// When it was sampled.
    pub timestamp: String,
}

/// The latest data of a host.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Latest {
    /// Summary statistics.
    #[serde(flatten)]
    pub figures: HostStats,
    /// Latest value of each series.
    pub metrics: Vec<Newest>,
}

fn read_latest(rest: &Rest, node: &NodeVerdict, most: usize) -> Success<Latest> {
    let members = std::slice::from_ref(&node.member);
    let source = Source { members, live: &rest.live, store: &*rest.store, now: rest.clock.now().wall };
    let found =
        Selector::parse(r#"{__name__=~".+"}"#).map(|all| newest(source, &all, most)).unwrap_or_default();
    let one = |found: &Found<'_>| {
        let sample = found.samples.last()?;
        let value = Some(sample.value).filter(|value| value.is_finite());
        let labels = found.labels().into_iter().map(|(name, value)| (name.into_owned(), value.to_owned()));
        Some(Newest { labels: labels.collect(), value, timestamp: sample.at.to_string() })
    };
    let metrics = found.series.iter().filter_map(one).collect();
    let mut answer = Success::of(Latest { figures: HostStats::read(rest, node), metrics });
    if found.left_out > 0 {
        answer.warnings.push(format!("{} more series: raise the limit", found.left_out));
    }
    answer
}

/// Gets the latest statistics and series values of a host.
#[utoipa::path(get, path = "/api/v1/metrics/latest/{hostname}", tag = "metrics",
    params(("hostname" = String, Path, description = "A node name or hostname"), LatestParams),
    responses((status = 200, body = Success<Latest>), CommonErrors, LookupErrors))]
pub(crate) async fn latest(
    State(rest): State<Rest>,
    Path(hostname): Path,
    Query(asked): Query<LatestParams>,
) -> Result<Success<Latest>, Failure> {
    let most = limit(asked.limit, 1000, 10_000)?;
    let node = resolve(&rest.snapshot(), &hostname)?.clone();
    rest.read(move |rest| read_latest(rest, &node, most)).await
}
