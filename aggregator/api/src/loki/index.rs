//! Label names and values, streams and their sizes. These routes read only the store's index.

use super::error::LokiError;
use super::params::Params;
use super::response::JsonBody;
use crate::logs::{HOUR_NS, Logs, StreamSet};
use crate::scheduler::Weight;
use axum::extract::{Path, State};
use quorate_logs::StreamVolume;
use quorate_promql::{Budget, Error};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The default range of the label routes.
const LABELS_SINCE_NS: i64 = 6 * HOUR_NS;

pub(super) async fn names(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    respond(&logs, &params, LABELS_SINCE_NS, |streams, warnings, budget| {
        JsonBody::with_warnings(values_by_name(streams).into_keys().collect::<Vec<_>>(), warnings, budget)
    })
    .await
}

pub(super) async fn values(
    State(logs): State<Logs>,
    Path(name): Path<String>,
    params: Params,
) -> Result<JsonBody, LokiError> {
    respond(&logs, &params, LABELS_SINCE_NS, move |streams, warnings, budget| {
        let values = streams.iter().filter_map(|stream| stream.labels.get(&name));
        JsonBody::with_warnings(values.collect::<BTreeSet<_>>(), warnings, budget)
    })
    .await
}

pub(super) async fn series(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    // LogCLI sends `match`.
    let texts = params.all.all("match[]").chain(params.all.all("match"));
    let mut texts = texts.map(str::to_owned).collect::<Vec<_>>();
    let range = params.range(HOUR_NS)?;

    if texts.is_empty() {
        texts.push(String::new());
    }

    let body = logs.read(Weight::Light, move |source, budget| {
        let mut streams = BTreeSet::new();
        // One selector at a time, because each may hold megabytes of compiled regular expressions.
        for text in texts {
            budget.check()?;
            let selected = StreamSet::parse(&text)?.read_with_remote(source, range.clone())?;
            streams.extend(selected.into_iter().map(|stream| stream.labels));
        }
        let labels = streams.iter().map(|labels| labels.iter().collect::<BTreeMap<_, _>>());
        JsonBody::with_warnings(labels.collect::<Vec<_>>(), source.remote_failure().as_slice(), budget)
    });
    Ok(body.await?)
}

pub(super) async fn stats(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    respond(&logs, &params, HOUR_NS, |streams, _, budget| {
        let sum = |count: fn(&StreamVolume) -> u64| streams.iter().map(count).sum::<u64>();
        JsonBody::of(
            &json!({
                "streams": streams.len(),
                "chunks": sum(|stream| stream.chunks),
                "entries": sum(|stream| stream.lines),
                "bytes": sum(|stream| stream.bytes),
            }),
            budget,
        )
    })
    .await
}

/// `detected_labels`: each label with its number of values.
pub(super) async fn cardinalities(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    respond(&logs, &params, HOUR_NS, |streams, _, budget| {
        let labels = values_by_name(streams).into_iter();
        let labels = labels.map(|(name, values)| json!({"label": name, "cardinality": values.len()}));
        JsonBody::of(&json!({"detectedLabels": labels.collect::<Value>()}), budget)
    })
    .await
}

/// Encodes the streams that `query` selects, and the warnings. Without a start, the range is `since_ns` long.
async fn respond(
    logs: &Logs,
    params: &Params,
    since_ns: i64,
    encode: impl FnOnce(&[StreamVolume], &[String], &mut Budget<'_>) -> Result<JsonBody, Error> + Send + 'static,
) -> Result<JsonBody, LokiError> {
    let text = params.query();
    let range = params.range(since_ns)?;
    Ok(logs
        .read(Weight::Light, move |source, budget| {
            let streams = StreamSet::parse(&text)?.read_with_remote(source, range)?;
            encode(&streams, source.remote_failure().as_slice(), budget)
        })
        .await?)
}

fn values_by_name(streams: &[StreamVolume]) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut labels: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (name, value) in streams.iter().flat_map(|stream| stream.labels.iter()) {
        labels.entry(name).or_default().insert(value);
    }
    labels
}
