//! Converts the results of log queries to protobuf messages.

use crate::logs::{MILLI_NS, TailUpdate};
use quorate_common::model::time::WallTime;
use quorate_logql::{Line, Warning};
use quorate_logs::{LEVEL_LABEL, StreamVolume};
use quorate_promql::cell::is_absent;
use quorate_promql::{Data, Grid, LabelSet};
use quorate_proto::convert::timestamp;
use quorate_proto::{current, v1};
use std::collections::HashMap;

pub(super) fn lines(lines: Vec<Line>) -> Vec<v1::LogLine> {
    let convert = |line: Line| v1::LogLine {
        timestamp: Some(timestamp(WallTime(line.at_ns))),
        labels: labels(line.labels.iter()),
        // The level has its own field.
        fields: line
            .metadata
            .into_iter()
            .filter(|(name, _)| name != LEVEL_LABEL)
            .chain(line.parsed)
            .collect(),
        level: line.level.name().to_owned(),
        line: line.line,
    };
    lines.into_iter().map(convert).collect()
}

pub(super) fn update(update: TailUpdate) -> current::TailLogsResponse {
    let mut response = current::TailLogsResponse::default();
    response.lines = lines(update.lines);
    response.warning_details = update.warnings.iter().map(warning).collect();
    response.warnings = update.warnings.into_iter().map(|warning| warning.text).collect();
    response.skipped = update.is_skipped;
    response
}

/// The last message of a query.
pub(super) fn last(warnings: Vec<Warning>) -> current::QueryLogsResponse {
    let mut response = current::QueryLogsResponse::default();
    response.warning_details = warnings.iter().map(warning).collect();
    response.warnings = warnings.into_iter().map(|warning| warning.text).collect();
    response
}

fn warning(warning: &Warning) -> current::LogWarning {
    let mut message = current::LogWarning::default();
    message.text.clone_from(&warning.text);
    if let Some(summary) = &warning.loss {
        message.set_reason(current::LogWarningReason::LinesLost);
        message.summary.clone_from(summary);
    }
    message
}

pub(super) fn stream(stream: &StreamVolume) -> v1::LogStream {
    v1::LogStream { labels: labels(stream.labels.iter()), lines: stream.lines, bytes: stream.bytes }
}

/// A scalar becomes a series without labels.
pub(super) fn series(data: Data, grid: Grid) -> impl Iterator<Item = v1::LogSeries> {
    let all = match data {
        Data::Scalar(values) => vec![(LabelSet::default(), values)],
        Data::Vector(all) => all.into_iter().map(|series| (series.labels, series.values)).collect(),
        // LogQL has no expression of these types.
        Data::Text(_) | Data::Ranges(_) => Vec::new(),
    };
    all.into_iter().map(move |(label_set, values)| {
        let present = grid.times().zip(values).filter(|(_, value)| !is_absent(*value));
        let sample = |(at_ms, value): (i64, f64)| v1::LogSample {
            timestamp: Some(timestamp(WallTime(at_ms.saturating_mul(MILLI_NS)))),
            value,
        };
        v1::LogSeries { labels: labels(label_set.iter()), samples: present.map(sample).collect() }
    })
}

fn labels<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> HashMap<String, String> {
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
