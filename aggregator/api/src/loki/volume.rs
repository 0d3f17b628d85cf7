//! `index/volume` and `index/volume_range`: the bytes of log lines, grouped by labels.

use super::error::LokiError;
use super::params::Params;
use super::response::{JsonBody, QueryData, stats};
use crate::logs::{HOUR_NS, LIMIT_DEFAULT, Logs, MILLI_NS, StreamSet};
use crate::scheduler::Weight;
use axum::extract::State;
use quorate_common::model::label::Labels;
use quorate_logs::{LogSource, ScanStats};
use quorate_promql::{Budget, Error};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The memory of one point while it is encoded.
const POINT_BYTES: usize = 160;

/// The labels of a series in the result.
type Group = BTreeMap<String, String>;
/// Bytes by the end of their interval, in nanoseconds.
type Points = BTreeMap<i64, u64>;

struct VolumeQuery {
    selector: String,
    /// `targetLabels`. Streams that lack one of them do not count.
    targets: Vec<String>,
    /// Whether to group by label name instead of by label values.
    is_by_name: bool,
    limit: usize,
}

pub(super) async fn total(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    respond(&logs, &params, vec![params.range(HOUR_NS)?], "vector").await
}

pub(super) async fn by_step(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    let range = params.range(HOUR_NS)?;
    let grid = params.grid(&range)?;
    let starts = grid.times().map(|at_ms| at_ms.saturating_mul(MILLI_NS));
    let step_ns = grid.step_ms.saturating_mul(MILLI_NS);
    let intervals = starts.map(|at| at.max(range.start)..at.saturating_add(step_ns).min(range.end));
    respond(&logs, &params, intervals.filter(|interval| !interval.is_empty()).collect(), "matrix").await
}

async fn respond(
    logs: &Logs,
    params: &Params,
    intervals: Vec<Range<i64>>,
    result_type: &'static str,
) -> Result<JsonBody, LokiError> {
    let query = VolumeQuery::parse(params)?;
    let body = logs.read(Weight::Light, move |source, budget| {
        let series = query.evaluate(source, intervals, budget)?.into_iter().map(|(metric, points)| {
            let mut points = points.into_iter().map(point);
            match result_type {
                "vector" => json!({"metric": metric, "value": points.next()}),
                _ => json!({"metric": metric, "values": points.collect::<Value>()}),
            }
        });
        let result = series.collect::<Value>();
        let stats = stats(&ScanStats::default(), 0, Duration::ZERO);
        JsonBody::success(QueryData { result_type, encoding_flags: None, result, stats }, budget)
    });
    Ok(body.await?)
}

fn point((at_ns, bytes): (i64, u64)) -> Value {
    json!([at_ns.div_euclid(MILLI_NS) as f64 / 1000.0, bytes.to_string()])
}

impl VolumeQuery {
    fn parse(params: &Params) -> Result<VolumeQuery, LokiError> {
        let targets = params.all.get("targetLabels").unwrap_or_default().split(',').map(str::trim);
        let is_by_name = |text: &str| ["series", "labels"].contains(&text).then_some(text == "labels");
        let limit = params.parsed("limit", |text| text.parse().ok(), "a number of series")?;
        Ok(VolumeQuery {
            selector: params.query(),
            targets: targets.filter(|name| !name.is_empty()).map(str::to_owned).collect(),
            is_by_name: params.parsed("aggregateBy", is_by_name, "series or labels")?.unwrap_or(false),
            limit: limit.filter(|limit| *limit > 0).unwrap_or(LIMIT_DEFAULT),
        })
    }

    /// Returns the largest groups, largest first.
    fn evaluate(
        &self,
        source: &dyn LogSource,
        intervals: Vec<Range<i64>>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<(Group, Points)>, Error> {
        let selected = StreamSet::parse(&self.selector)?;
        let names = match self.targets.is_empty() && !self.is_by_name {
            true => selected.label_names(),
            false => self.targets.iter().map(String::as_str).collect(),
        };

        let mut volumes: BTreeMap<Group, Points> = BTreeMap::new();
        for interval in intervals {
            budget.check()?;
            for stream in selected.read(source, interval.clone())? {
                for group in self.groups(&stream.labels, &names) {
                    let bytes = volumes.entry(group).or_default().entry(interval.end).or_default();
                    budget.take(if *bytes == 0 { POINT_BYTES } else { 0 })?;
                    *bytes += stream.bytes;
                }
            }
        }

        let mut volumes: Vec<(Group, Points)> = volumes.into_iter().collect();
        volumes.sort_by_cached_key(|(_, points)| Reverse(points.values().sum::<u64>()));
        volumes.truncate(self.limit);
        Ok(volumes)
    }

    /// The groups that a stream counts for, by its labels with these names, or by all if there are none.
    fn groups(&self, labels: &Labels, names: &[&str]) -> Vec<Group> {
        if self.targets.iter().any(|name| labels.get(name).is_none()) {
            return Vec::new();
        }
        let labels = labels.iter().filter(|(name, _)| names.is_empty() || names.contains(name));
        match self.is_by_name {
            true => labels.map(|(name, _)| Group::from([(name.to_owned(), String::new())])).collect(),
            false => vec![labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()],
        }
    }
}
