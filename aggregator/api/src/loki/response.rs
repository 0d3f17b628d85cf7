//! The JSON of query results.
//!
//! ```text
//!   merged        {"stream": {labels, metadata and parsed labels}, "values": [[time, line], …]}
//!   categorized   {"stream": {labels}, "values": [[time, line, {"structuredMetadata": …, "parsed": …}], …]}
//! ```
//!
//! Grafana reads a response in one pass, so the order of keys matters: `resultType` and `encodingFlags` precede
//! `result`, and `stream` precedes `values`.

use crate::response_memory::to_json;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use quorate_logql::Line;
use quorate_logs::ScanStats;
use quorate_promql::{Budget, Error};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const CATEGORIZE: &str = "categorize-labels";

/// Where a line's metadata and parsed labels go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Merged,
    Categorized,
}

/// Serialized JSON. Queries serialize on their own thread, because results can be large.
pub(super) struct JsonBody(pub Vec<u8>);

/// The successful response of a query.
#[derive(Serialize)]
#[serde(tag = "status", rename = "success")]
pub(super) struct Envelope<'a, T> {
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    pub warnings: &'a [String],
    pub data: T,
}

/// The `data` of a query's response.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct QueryData<T> {
    pub result_type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encoding_flags: Option<[&'static str; 1]>,
    pub result: T,
    pub stats: Value,
}

/// Lines with the same labels.
#[derive(Serialize)]
pub(super) struct Stream<'a> {
    #[serde(serialize_with = "as_map")]
    stream: Vec<(&'a str, &'a str)>,
    values: Vec<Entry<'a>>,
}

struct Entry<'a>(&'a Line, Layout);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Categories<'a> {
    #[serde(serialize_with = "as_map", skip_serializing_if = "<[_]>::is_empty")]
    structured_metadata: &'a [(String, String)],
    #[serde(serialize_with = "as_map", skip_serializing_if = "<[_]>::is_empty")]
    parsed: &'a [(String, String)],
}

impl Layout {
    pub(crate) fn requested(headers: &HeaderMap) -> Layout {
        let values = headers.get_all("x-loki-response-encoding-flags").iter();
        let mut flags = values.flat_map(|value| value.to_str().unwrap_or_default().split(','));
        if flags.any(|flag| flag.trim() == CATEGORIZE) { Layout::Categorized } else { Layout::Merged }
    }

    /// The value of `encodingFlags`.
    pub(crate) fn flags(self) -> Option<[&'static str; 1]> {
        (self == Layout::Categorized).then_some([CATEGORIZE])
    }

    /// Groups lines by their labels, and keeps their order within each group.
    pub(crate) fn streams(self, lines: &[Line]) -> Vec<Stream<'_>> {
        let mut streams: BTreeMap<Vec<(&str, &str)>, Vec<Entry<'_>>> = BTreeMap::new();
        for line in lines {
            let mut labels: Vec<(&str, &str)> = Vec::new();
            if self == Layout::Merged {
                let fields = line.parsed.iter().chain(&line.metadata);
                labels.extend(fields.map(|(name, value)| (name.as_str(), value.as_str())));
            }
            labels.extend(line.labels.iter());
            labels.sort_by_key(|(name, _)| *name);
            labels.dedup_by_key(|(name, _)| *name);
            streams.entry(labels).or_default().push(Entry(line, self));
        }
        streams.into_iter().map(|(stream, values)| Stream { stream, values }).collect()
    }
}

impl Serialize for Entry<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Entry(Line { at_ns, line, metadata, parsed, .. }, layout) = self;
        let categories = Categories { structured_metadata: metadata, parsed };
        match layout {
            Layout::Merged => (at_ns.to_string(), line).serialize(serializer),
            Layout::Categorized => (at_ns.to_string(), line, categories).serialize(serializer),
        }
    }
}

fn as_map<S: Serializer, T: Serialize>(pairs: &[(T, T)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(pairs.iter().map(|(name, value)| (name, value)))
}

/// The `stats` of a query that returned `entries` lines.
pub(super) fn stats(scan: &ScanStats, entries: usize, elapsed: Duration) -> Value {
    let per_second = |count: u64| (count as f64 / elapsed.as_secs_f64().max(1e-6)) as u64;
    json!({
        "summary": {
            "bytesProcessedPerSecond": per_second(scan.bytes),
            "linesProcessedPerSecond": per_second(scan.lines),
            "totalBytesProcessed": scan.bytes,
            "totalLinesProcessed": scan.lines,
            "totalEntriesReturned": entries,
            "execTime": elapsed.as_secs_f64(),
        },
        "store": {
            "totalChunksDownloaded": scan.chunks,
            "decompressedBytes": scan.bytes,
            "decompressedLines": scan.lines,
        },
    })
}

impl JsonBody {
    pub(crate) fn of(value: &impl Serialize, budget: &mut Budget<'_>) -> Result<JsonBody, Error> {
        to_json(value, budget).map(JsonBody)
    }

    /// A successful response.
    pub(crate) fn with_warnings(
        data: impl Serialize,
        warnings: &[String],
        budget: &mut Budget<'_>,
    ) -> Result<JsonBody, Error> {
        JsonBody::of(&Envelope { warnings, data }, budget)
    }

    /// A successful response without warnings.
    pub(crate) fn success(data: impl Serialize, budget: &mut Budget<'_>) -> Result<JsonBody, Error> {
        JsonBody::of(&Envelope { warnings: &[], data }, budget)
    }
}

impl IntoResponse for JsonBody {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, "application/json")], self.0).into_response()
    }
}
