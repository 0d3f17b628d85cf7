//! The series endpoint.

use super::api::{JsonResponse, Prometheus};
use super::parameter::Parameters;
use super::query::TRUNCATED;
use super::result::Labels;
use crate::http::envelope::{Failure, Success};
use crate::scheduler::Weight;
use axum::extract::State;
use quorate_promql::{Budget, Error, LabelSet};
use quorate_query::selector::{Owner, seen};
use serde::Serialize;
use serde::ser::Serializer;
use std::collections::BTreeSet;

/// Estimated memory per label.
const LABEL_BYTES: usize = 64;

/// Labels of series, sorted.
struct Listed(Vec<LabelSet>);

impl Serialize for Listed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(Labels))
    }
}

/// `GET` and `POST /api/v1/series`.
pub(crate) async fn list(
    State(api): State<Prometheus>,
    parameters: Parameters,
) -> Result<JsonResponse, Failure> {
    let selectors = parameters.selectors()?;
    let span_ms = parameters.span_ms()?;
    let limit = parameters.limit("limit")?;

    if selectors.is_empty() {
        return Err(Failure::bad("no match[] parameter provided"));
    }

    api.answer(Weight::Light, &parameters, move |work| {
        let mut found: BTreeSet<LabelSet> = BTreeSet::new();
        let gather = |owner: Owner<'_>, spec: &_, budget: &mut Budget<'_>| {
            // Collect one extra series to detect truncation.
            if found.len() <= limit {
                let labels = LabelSet::new(seen(owner, spec));
                budget.take(labels.iter().count() * LABEL_BYTES)?;
                found.insert(labels);
            }
            Ok::<(), Error>(())
        };
        let outcome = work.stored.each(&selectors, span_ms, &mut work.budget, gather);
        outcome.map_err(|error| work.fail(&error, "match[]"))?;

        let (remote, warning) = work.list_remote(span_ms, |part, budget| part.series(&selectors, budget))?;
        found.extend(remote);
        let is_cut = found.len() > limit;
        let mut success = Success::of(Listed(found.into_iter().take(limit).collect()));
        success.warnings.extend(warning.into_iter().chain(is_cut.then(|| TRUNCATED.to_owned())));
        Ok(success)
    })
    .await
}
