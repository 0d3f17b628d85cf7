//! Receives externally evaluated alerts. Each stays active for as long as its sender keeps it valid.
//!
//! Each alert is parsed and validated alone: an invalid one is refused with the reason, an oversized one is truncated,
//! and the rest of the batch takes effect. `severity` is read as in a Prometheus rule.

use super::Alertmanager;
use super::body::{BoundedList, OptionalTime, Pairs, read, unparsable};
use super::refusal::AlertmanagerError;
use super::truncate;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use quorate_alerting::active_alerts::AlertContent;
use quorate_alerting::external::SOURCE;
use quorate_alerting::request::AlertError;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use quorate_rules::meaning;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::sync::{Arc, PoisonError};

/// Maximum number of alerts per request. Prometheus sends batches of 64.
const ALERTS_MAX: usize = 10_000;
/// Maximum number of rejection reasons in a response; the rest are only counted.
const REASONS_MAX: usize = 20;

/// A posted alert.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Posted {
    labels: Option<Pairs>,
    annotations: Option<Pairs>,
    #[serde(default)]
    starts_at: OptionalTime,
    #[serde(default)]
    ends_at: OptionalTime,
    #[serde(default, rename = "generatorURL")]
    generator_url: Option<String>,
}

/// Start and end time.
type Span = (Option<WallTime>, Option<WallTime>);

/// `POST /api/v2/alerts`.
pub(crate) async fn take(
    State(api): State<Alertmanager>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, AlertmanagerError> {
    let BoundedList(batch) = read::<BoundedList<Box<RawValue>, ALERTS_MAX>>("alerts", &headers, &body)?;
    let mut good = Vec::new();
    let mut invalid = Vec::new();
    let mut malformed = None;
    for (at, json) in batch.iter().enumerate() {
        match parse(at, json).map(draft) {
            Ok(Ok(alert)) => good.push(alert),
            Ok(Err(reason)) => invalid.push(reason),
            Err(refusal) => malformed = malformed.or(Some(refusal)),
        }
    }

    api.alerts.post(api.timed(good.into_iter())).await.map_err(|error| refused(&error))?;
    let refusal = malformed
        .or_else(|| (!invalid.is_empty()).then(|| AlertmanagerError::bad(rejection_message(&invalid))));
    refusal.map_or(Ok(StatusCode::OK), Err)
}

/// The alert at index `at` of a batch.
fn parse(at: usize, json: &RawValue) -> Result<Posted, AlertmanagerError> {
    let posted: Posted =
        serde_json::from_str(json.get()).map_err(|error| unparsable(&format!("alerts.{at}"), &error))?;
    if posted.labels.is_some() {
        Ok(posted)
    } else {
        Err(AlertmanagerError::missing(&format!("{at}.labels")))
    }
}

impl Alertmanager {
    /// Pairs each alert with its lifetime in milliseconds and its start.
    fn timed(
        &self,
        drafts: impl Iterator<Item = (AlertContent, Span)>,
    ) -> Vec<(AlertContent, u64, Option<WallTime>)> {
        let now = self.pages.now();
        let mut senders = self.senders.lock().unwrap_or_else(PoisonError::into_inner);
        let timed = |(draft, span): (AlertContent, Span)| {
            let lasts_ms = senders.lasts_ms(&draft.labels, span, now);
            (draft, lasts_ms, span.0.filter(|start| start.0 > 0))
        };
        drafts.map(timed).collect()
    }
}

fn rejection_message(bad: &[String]) -> String {
    let mut texts = bad.iter().take(REASONS_MAX).cloned().collect::<Vec<_>>();
    if bad.len() > REASONS_MAX {
        texts.push(format!("and {} more", bad.len() - REASONS_MAX));
    }
    texts.join("; ")
}

fn draft(posted: Posted) -> Result<(AlertContent, Span), String> {
    let Posted {
        labels,
        annotations,
        starts_at: OptionalTime(start),
        ends_at: OptionalTime(end),
        generator_url,
    } = posted;
    let labels = labels.unwrap_or_default().0;
    let annotations = annotations.unwrap_or_default().0;

    if start.zip(end).is_some_and(|(start, end)| end < start) {
        return Err("start time must be before end time".to_owned());
    }
    if labels.is_empty() {
        return Err("at least one label pair required".to_owned());
    }
    if labels.iter().any(|(name, _)| name.is_empty()) {
        return Err("invalid label set: invalid name \"\"".to_owned());
    }

    let labels = labels.into_iter().map(printable).collect();
    let annotations = annotations.into_iter().filter(|(name, _)| !name.is_empty()).map(printable).collect();
    let labels = LabelSet::new(truncate::labels(labels));
    let source = generator_url.filter(|url| !url.is_empty()).map(|url| (SOURCE.to_owned(), url));
    let annotations = truncate::annotations(annotations, source);
    let annotations =
        annotations.into_iter().map(|(name, text)| (Arc::from(name), Arc::from(text))).collect();
    let severity = meaning(labels.get("severity"));
    Ok((AlertContent { labels, annotations, severity, value: 1.0 }, (start, end)))
}

/// Any name is valid, as in Alertmanager from 0.27 on. Control characters are escaped, since names reach terminals.
fn printable((name, value): (String, String)) -> (String, String) {
    (if name.contains(char::is_control) { name.escape_debug().to_string() } else { name }, value)
}

fn refused(error: &AlertError) -> AlertmanagerError {
    let status = match error {
        AlertError::Full(_) => StatusCode::TOO_MANY_REQUESTS,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    AlertmanagerError::new(status, chain(error))
}
