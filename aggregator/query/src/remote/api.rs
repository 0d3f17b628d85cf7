//! Reads a remote store through the Prometheus HTTP API, which VictoriaMetrics, Thanos and Mimir also serve.
//!
//! An instant query of a range selector returns raw samples. VictoriaMetrics applies neither its result cache nor
//! `-search.latencyOffset` to it. Long ranges are read in slices, newest first, whose length follows the size of the
//! responses.

use super::selector_text::RemoteSelection;
use super::store_labels::StoreLabels;
use super::{Extent, SHARD_LABEL};
use crate::scan::APART_MS;
use crate::selector::Selector;
use quorate_common::terminal::text::clean;
use quorate_promql::cell::STALE;
use quorate_promql::{Budget, Error, LabelSet, Need, Overrun, Sample, Selection, SourceSeries};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// The length of the first slice.
const SLICE_MS: i64 = 600_000;
/// A shorter slice would not help: the response is large because of its number of series.
const SLICE_MS_MIN: i64 = 1_000;
/// Slices grow until their responses have about this size.
const RESPONSE_BYTES: usize = 8 << 20;
/// Stores treat the time 0 as unset, and refuse times beyond the year 2262.
const TIMES_MS: (i64, i64) = (1_000, 9_000_000_000_000);
/// How far before a read the store's own labels are looked for, and for how many times they are remembered.
const STORE_LABELS_AGE_MS_MAX: i64 = 30 * 86_400_000;
const STORE_LABELS_KEPT: usize = 256;
const MESSAGE_CHARS_MAX: usize = 300;

/// A request to the Prometheus HTTP API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiRequest {
    /// The path segments after `/api/v1`.
    pub path: Vec<String>,
    /// The parameters.
    pub parameters: Vec<(&'static str, String)>,
    /// Whether the endpoint accepts its parameters as a form.
    pub is_post: bool,
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RemoteError {
    /// The response exceeds the transport's limit.
    #[error("remote read failed: the response is too large, select fewer series")]
    TooLarge,
    /// The query was stopped.
    #[error(transparent)]
    Stopped(#[from] Overrun),
    /// Any other failure, in one line without secrets.
    #[error("remote read failed: {0}")]
    Failed(String),
}

/// Sends requests.
pub trait Transport: Send + Sync {
    /// Returns the body of a successful response. Blocks, and polls the budget for cancellation.
    ///
    /// # Errors
    /// There is no such response.
    fn send(&self, request: ApiRequest, budget: &Budget<'_>) -> Result<Vec<u8>, RemoteError>;
}

/// A remote store.
pub struct RemoteStore {
    transport: Box<dyn Transport>,
    external_labels: BTreeMap<String, String>,
    reads_recent: bool,
    /// The labels that the store added, by the number of the slice; `None` if they are not looked for.
    store_labels: Option<Mutex<BTreeMap<i64, StoreLabels>>>,
    succeeded: AtomicU64,
    failed: AtomicU64,
}

#[derive(Deserialize)]
struct Envelope<T> {
    data: T,
    /// Thanos reports a partial response here.
    #[serde(default)]
    warnings: Vec<String>,
    /// A VictoriaMetrics cluster does so here.
    #[serde(default, rename = "isPartial")]
    is_partial: bool,
}

#[derive(Deserialize)]
struct Matrix<'a> {
    #[serde(borrow)]
    result: Vec<MatrixSeries<'a>>,
}

#[derive(Deserialize)]
struct MatrixSeries<'a> {
    metric: BTreeMap<String, String>,
    /// Absent for native histograms.
    #[serde(default, borrow)]
    values: Vec<(f64, &'a str)>,
}

type SamplesBySeries = BTreeMap<LabelSet, Vec<Sample>>;

impl From<RemoteError> for Error {
    fn from(error: RemoteError) -> Error {
        match error {
            RemoteError::Stopped(overrun) => overrun.into(),
            failure => Error::Source(Box::new(failure)),
        }
    }
}

impl RemoteStore {
    /// A store whose series have the `external_labels`. With `reads_recent`, it is read for every range.
    pub fn new(
        transport: Box<dyn Transport>,
        external_labels: BTreeMap<String, String>,
        reads_recent: bool,
    ) -> RemoteStore {
        let (succeeded, failed) = Default::default();
        RemoteStore { transport, external_labels, reads_recent, store_labels: None, succeeded, failed }
    }

    /// Removes the labels that the store adds to all exported series.
    #[must_use]
    pub fn hiding_store_labels(self) -> RemoteStore {
        RemoteStore { store_labels: Some(Mutex::default()), ..self }
    }

    /// Whether it is also read for ranges that the local store has.
    pub fn reads_recent(&self) -> bool {
        self.reads_recent
    }

    /// The number of requests, by result.
    pub fn requests(&self) -> [(&'static str, u64); 2] {
        [("success", &self.succeeded), ("error", &self.failed)]
            .map(|(name, count)| (name, count.load(Ordering::Relaxed)))
    }

    pub(super) fn selection<'a>(
        &'a self,
        selection: Option<&'a Selection>,
        extent: Extent,
    ) -> RemoteSelection<'a> {
        let own = RemoteSelection::new(selection, &self.external_labels);
        if extent == Extent::Configured && self.reads_recent { own.for_any(SHARD_LABEL) } else { own }
    }

    /// The labels that the store added at the end of a span, or else earlier in it, or else adds now. VictoriaMetrics
    /// lists series and labels by the day, also for a span from before the first export.
    pub(super) fn store_labels(
        &self,
        span_ms: (i64, i64),
        budget: &Budget<'_>,
    ) -> Result<StoreLabels, Error> {
        let (Some(cache), Ok(reference)) = (&self.store_labels, Selector::parse(&StoreLabels::reference()))
        else {
            return Ok(StoreLabels::default());
        };

        let to_ms = span_ms.1.clamp(TIMES_MS.0, TIMES_MS.1);
        let cache = || cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = cache().get(&(to_ms / SLICE_MS)) {
            return Ok(known.clone());
        }

        let selection = self.selection(Some(reference.selection()), Extent::Missing);
        let text = selection.texts().concat();
        let length_ms = to_ms.saturating_sub(span_ms.0);
        let recent = format!("{text}[{SLICE_MS}ms]");
        let earlier = format!("last_over_time({text}[{}ms])", length_ms.min(STORE_LABELS_AGE_MS_MAX));

        let at_end = |query| vec![("query", query), ("time", seconds(to_ms))];
        let earlier = (length_ms > SLICE_MS).then(|| at_end(earlier));
        for parameters in
            [Some(at_end(recent.clone())), earlier, Some(vec![("query", recent)])].into_iter().flatten()
        {
            let body = self.send(&["query"], parameters, budget)?;
            let copies = self.parse::<Matrix<'_>>(&body)?.result;
            if let Some(found) = StoreLabels::of(copies.iter().filter_map(|it| selection.accept(&it.metric)))
            {
                let mut cache = cache();
                if cache.len() >= STORE_LABELS_KEPT {
                    cache.clear();
                }
                cache.insert(to_ms / SLICE_MS, found.clone());
                return Ok(found);
            }
        }

        Ok(StoreLabels::default())
    }

    /// The needed samples up to `until_ms`, sorted by labels.
    pub(super) fn samples(
        &self,
        selection: &RemoteSelection<'_>,
        need: &Need<'_>,
        until_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let mut all = SamplesBySeries::new();
        let mut slice_ms = SLICE_MS;
        for text in selection.texts() {
            for (from_ms, to_ms) in need.stretches(APART_MS) {
                let from_ms = from_ms.max(TIMES_MS.0);
                let mut to_ms = to_ms.min(until_ms).min(TIMES_MS.1);
                while from_ms <= to_ms {
                    let length_ms = slice_ms.min(to_ms - from_ms + 1);
                    let parameters =
                        vec![("query", format!("{text}[{length_ms}ms]")), ("time", seconds(to_ms))];
                    let body = match self.send(&["query"], parameters, budget) {
                        Err(RemoteError::TooLarge) if length_ms > SLICE_MS_MIN => {
                            slice_ms = (length_ms / 8).max(SLICE_MS_MIN);
                            continue;
                        }
                        body => body?,
                    };

                    let slice = (to_ms - length_ms + 1, to_ms);
                    let is_needed =
                        |at_ms, next_ms| (slice.0..=slice.1).contains(&at_ms) && need.has(at_ms, next_ms);
                    add(self.parse(&body)?, selection, is_needed, &mut all, budget)?;

                    let growth = (RESPONSE_BYTES / body.len().max(1)).clamp(1, 4);
                    slice_ms = slice_ms.max(length_ms * i64::try_from(growth).unwrap_or(1));
                    to_ms -= length_ms;
                }
            }
        }

        for samples in all.values_mut() {
            samples.sort_by_key(|sample| sample.at_ms);
            // VictoriaMetrics keeps the duplicates that a repeated export sends.
            samples.dedup_by_key(|sample| sample.at_ms);
        }

        Ok(all.into_iter().collect())
    }

    pub(super) fn series(
        &self,
        selection: &RemoteSelection<'_>,
        span_ms: (i64, i64),
        budget: &mut Budget<'_>,
    ) -> Result<Vec<LabelSet>, Error> {
        let body = self.send(&["series"], metadata_parameters(selection, span_ms.0, span_ms.1), budget)?;
        let found: Vec<BTreeMap<String, String>> = self.parse(&body)?;
        budget.take(body.len())?;
        Ok(found.iter().filter_map(|labels| selection.accept(labels)).collect())
    }

    pub(super) fn labels(
        &self,
        selectors: &[Selector],
        label: Option<&str>,
        span_ms: (i64, i64),
        extent: Extent,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<String>, Error> {
        let each = selectors.iter().map(|selector| Some(selector.selection()));
        let mut all = Vec::new();
        for selection in each.chain(selectors.is_empty().then_some(None)) {
            let selection = self.selection(selection, extent);
            let path = match label {
                // The name becomes a path segment.
                Some(label) if selection.is_added(label) || matches!(label, "." | "..") => continue,
                Some(label) => vec!["label", label, "values"],
                None => vec!["labels"],
            };
            let body = self.send(&path, metadata_parameters(&selection, span_ms.0, span_ms.1), budget)?;
            let found: Option<Vec<String>> = self.parse(&body)?;
            budget.take(body.len())?;
            all.extend(
                found.into_iter().flatten().filter(|text| label.is_some() || !selection.is_added(text)),
            );
        }
        Ok(all)
    }

    fn send(
        &self,
        path: &[&str],
        parameters: Vec<(&'static str, String)>,
        budget: &Budget<'_>,
    ) -> Result<Vec<u8>, RemoteError> {
        budget.fetch()?;
        let is_post = path.len() == 1;
        let path = path.iter().map(|&segment| segment.to_owned()).collect();
        let sent = self.transport.send(ApiRequest { path, parameters, is_post }, budget);
        if matches!(sent, Err(RemoteError::Failed(_) | RemoteError::TooLarge)) {
            self.failed.fetch_add(1, Ordering::Relaxed);
        }
        let body = sent?;
        // The body is held only while it is parsed.
        budget.clone().take(body.len())?;
        Ok(body)
    }

    /// The data of a complete response.
    fn parse<'a, T: Deserialize<'a>>(&self, body: &'a [u8]) -> Result<T, RemoteError> {
        let data = match serde_json::from_slice::<Envelope<T>>(body) {
            Ok(Envelope { data, warnings, is_partial: false }) if warnings.is_empty() => Ok(data),
            Ok(Envelope { warnings, .. }) => {
                Err(format!("the store has only a part of the data {}", warnings.join("; ")))
            }
            Err(error) => {
                Err(format!("not a response of the Prometheus API, check `remote_read.url`: {error}"))
            }
        };
        if data.is_ok() { &self.succeeded } else { &self.failed }.fetch_add(1, Ordering::Relaxed);
        data.map_err(|text| {
            RemoteError::Failed(clean(&text.trim().chars().take(MESSAGE_CHARS_MAX).collect::<String>()))
        })
    }
}

/// Adds the needed samples of a slice. Prometheus 2 also returns a sample at the open end of a range.
fn add(
    matrix: Matrix<'_>,
    selection: &RemoteSelection<'_>,
    is_needed: impl Fn(i64, Option<i64>) -> bool,
    all: &mut SamplesBySeries,
    budget: &mut Budget<'_>,
) -> Result<(), Error> {
    let time = |(seconds, _): &(f64, &str)| (seconds * 1e3).round() as i64;
    for MatrixSeries { metric, values } in matrix.result {
        budget.read(values.len())?;
        let Some(labels) = selection.accept(&metric) else { continue };
        let next = values.iter().skip(1).map(|next| Some(time(next))).chain([None]);
        let needed = values.iter().zip(next).filter(|(point, next_ms)| is_needed(time(point), *next_ms));
        let samples = needed.map(|(point, _)| Ok(Sample { at_ms: time(point), value: value(point.1)? }));
        let samples = samples.collect::<Result<Vec<_>, RemoteError>>()?;
        if !samples.is_empty() {
            let label_bytes = if all.contains_key(&labels) { 0 } else { labels.bytes() };
            budget.take(size_of_val(samples.as_slice()) + label_bytes)?;
            all.entry(labels).or_default().extend(samples);
            budget.make(all.len(), 0)?;
        }
    }
    Ok(())
}

/// VictoriaMetrics returns staleness markers as NaN, and stores no other NaN.
fn value(text: &str) -> Result<f64, RemoteError> {
    let value: f64 = text.parse().map_err(|_| RemoteError::Failed("a sample is not a number".to_owned()))?;
    Ok(if value.is_nan() { STALE } else { value })
}

fn metadata_parameters(
    selection: &RemoteSelection<'_>,
    from_ms: i64,
    to_ms: i64,
) -> Vec<(&'static str, String)> {
    let times = [("start", from_ms), ("end", to_ms)]
        .map(|(name, ms)| (name, seconds(ms.clamp(TIMES_MS.0, TIMES_MS.1))));
    selection.texts().into_iter().map(|text| ("match[]", text)).chain(times).collect()
}

/// The extra 0.2 ms gives the same millisecond whether a store rounds or truncates.
fn seconds(ms: i64) -> String {
    format!("{}.{:03}2", ms / 1_000, ms % 1_000)
}
