//! Log lines, streams and declared gaps.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::{PromqlSeries, Stamp};
use quorate_common::model::time::WallTime;
use quorate_logs::{GAP_JOB, Gap, Level};
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;

/// One log entry. Its text may have several lines.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct LogLine {
    pub timestamp: Stamp,
    #[serde(serialize_with = "level_name")]
    pub level: Level,
    pub labels: BTreeMap<String, String>,
    pub fields: BTreeMap<String, String>,
    pub line: String,
}

/// One message of a query or a live tail, or several combined.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LogPage {
    pub lines: Vec<LogLine>,
    /// `Some` for a metric query.
    pub series: Option<Vec<PromqlSeries>>,
    pub warnings: Vec<String>,
    /// A query reached its limit, or a live tail skipped lines.
    pub is_incomplete: bool,
}

/// Streams, largest first.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct LogStreamList {
    pub streams: Vec<LogStream>,
    pub omitted: u64,
}

/// A stream and its size in a time range.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct LogStream {
    pub labels: BTreeMap<String, String>,
    pub lines: u64,
    pub bytes: u64,
}

/// Lines that were, or may have been, lost.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct LogGap {
    pub node: String,
    pub start: Stamp,
    pub end: Stamp,
    pub cause: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lines: Option<u64>,
    pub stream: BTreeMap<String, String>,
    pub detail: String,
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
        let (start, end) = (Stamp(WallTime(from_ns)), Stamp(WallTime(to_ns)));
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
