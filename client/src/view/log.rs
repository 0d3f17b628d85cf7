//! Log lines, streams and declared gaps.

use super::wire::{stamp, views};
use super::{PromqlSeries, Stamp};
use quorate_common::model::time::WallTime;
use quorate_logs::{GAP_JOB, Gap, Level};
use quorate_proto::v1;
use serde::Serializer;
use std::collections::BTreeMap;

views! {
    /// One log entry. Its text may have several lines.
    struct LogLine from v1::LogLine {
        timestamp: Stamp => |it| stamp(it.timestamp).unwrap_or(Stamp(WallTime(0))),
        #[serde(serialize_with = "level_name")]
        level: Level => |it| Level::from_word(&it.level).unwrap_or_default(),
        labels: BTreeMap<String, String>,
        fields: BTreeMap<String, String>,
        line: String,
    }

    /// Streams, largest first.
    struct LogStreamList from v1::ListLogStreamsResponse {
        streams: Vec<LogStream>,
        omitted: u64,
    }

    /// A stream and its size in a time range.
    struct LogStream from v1::LogStream {
        labels: BTreeMap<String, String>,
        lines: u64,
        bytes: u64,
    }

    /// Lines that were, or may have been, lost.
    struct LogGap {
        node: String,
        start: Stamp,
        end: Stamp,
        cause: String,
        lines: Option<u64>,
        stream: BTreeMap<String, String>,
        detail: String,
    }
}

/// One message of a query or a live tail, or several combined.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LogPage {
    pub lines: Vec<LogLine>,
    /// `Some` for a metric query.
    pub series: Option<Vec<PromqlSeries>>,
    pub warnings: Vec<LogWarning>,
    /// A query reached its limit, or a live tail skipped lines.
    pub is_incomplete: bool,
}

/// A warning of a query or a live tail.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LogWarning {
    pub text: String,
    pub kind: LogWarningKind,
}

/// What a warning is about.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum LogWarningKind {
    /// `summary` is the text without the gap's detail.
    LinesLost {
        summary: String,
    },
    ShardsOmitted,
    Other,
}

impl LogLine {
    /// The node; empty for a pushed line without one.
    pub(crate) fn node(&self) -> &str {
        self.labels.get("node").map_or("", String::as_str)
    }

    /// The service, or else the job.
    pub(crate) fn service(&self) -> &str {
        ["service_name", "job"].iter().find_map(|name| self.labels.get(*name)).map_or("", String::as_str)
    }

    /// The gap that this line declares, if it is from a gap stream.
    pub(crate) fn gap(&self) -> Option<LogGap> {
        self.labels.get("job").filter(|job| *job == GAP_JOB)?;
        let Gap { cause, detail, mut stream, from_ns, to_ns, lines } = Gap::parse(&self.line)?;
        stream.retain(|_, value| !value.is_empty());
        let start = Stamp(WallTime(from_ns));
        let end = Stamp(WallTime(to_ns));
        Some(LogGap { node: self.node().to_owned(), start, end, cause, lines, stream, detail })
    }
}

impl LogPage {
    /// Appends the next message.
    pub(crate) fn extend(&mut self, next: LogPage) {
        self.lines.extend(next.lines);
        if let Some(series) = next.series {
            self.series.get_or_insert_default().extend(series);
        }
        self.warnings.extend(next.warnings);
        self.is_incomplete |= next.is_incomplete;
    }
}

fn level_name<S: Serializer>(level: &Level, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(level.name())
}
