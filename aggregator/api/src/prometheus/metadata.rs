//! The metadata endpoint: type, help and unit of each metric.

use super::api::{JsonResponse, Prometheus};
use super::parameter::Parameters;
use crate::http::envelope::{Failure, Success};
use crate::scheduler::Weight;
use axum::extract::State;
use quorate_common::catalog;
use quorate_common::model::series::{Metric, MetricKind};
use quorate_promql::Error;
use quorate_scrape::report::{MetadataReport, MetricMetadata};
use serde::Serialize;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The most descriptions of one metric.
const VARIANTS_MAX: usize = 16;

/// Metadata of a metric.
#[derive(Serialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MetadataEntry {
    #[serde(rename = "type")]
    kind: Cow<'static, str>,
    help: Cow<'static, str>,
    unit: Cow<'static, str>,
}

impl MetadataEntry {
    /// Metrics outside the catalog have only a type.
    pub(super) fn of(metric: &Metric) -> MetadataEntry {
        let kind = match metric.kind {
            MetricKind::Counter => "counter",
            MetricKind::Gauge => "gauge",
        };
        let (help, unit) = catalog::find(&metric.name).map_or(("", ""), |def| (def.help, def.unit));
        // Report a unit only if the name ends with it; otherwise it just describes what is counted.
        let base = metric.name.strip_suffix("_total").unwrap_or(&metric.name);
        let is_unit = base.strip_suffix(unit).is_some_and(|stem| stem.ends_with('_'));
        MetadataEntry { kind: kind.into(), help: help.into(), unit: if is_unit { unit } else { "" }.into() }
    }

    pub(super) fn scraped(metadata: &MetricMetadata) -> MetadataEntry {
        let kind = if metadata.kind.is_empty() { "unknown".into() } else { metadata.kind.clone().into() };
        MetadataEntry { kind, help: metadata.help.clone().into(), unit: metadata.unit.clone().into() }
    }

    pub(super) fn text_bytes(&self) -> usize {
        self.kind.len() + self.help.len() + self.unit.len()
    }
}

/// `GET /api/v1/metadata`.
pub(crate) async fn list(
    State(api): State<Prometheus>,
    parameters: Parameters,
) -> Result<JsonResponse, Failure> {
    let limit = parameters.limit("limit")?;
    let per_metric = parameters.limit("limit_per_metric")?;
    let wanted = parameters.get("metric").map(str::to_owned);
    let scrapes = api.scrapes.clone();
    let snapshot = api.snapshots.borrow().clone();
    api.answer(Weight::Light, &parameters, move |work| {
        let mut found: BTreeMap<String, BTreeSet<MetadataEntry>> = BTreeMap::new();
        let outcome = work.stored.each(&[], None, &mut work.budget, |_, spec, _| {
            let name = &*spec.metric.name;
            if wanted.as_deref().is_none_or(|wanted| wanted == name) {
                match found.get_mut(name) {
                    Some(known) => drop(known.insert(MetadataEntry::of(&spec.metric))),
                    None => {
                        drop(found.insert(name.to_owned(), BTreeSet::from([MetadataEntry::of(&spec.metric)])))
                    }
                }
            }
            Ok::<(), Error>(())
        });

        outcome.map_err(|error| work.fail(&error, "metric"))?;
        scrapes.each(&snapshot, |_, report: &MetadataReport| {
            for (name, metadata) in
                report.0.iter().filter(|(name, _)| wanted.as_ref().is_none_or(|one| one == *name))
            {
                add_scraped(&mut found, name, MetadataEntry::scraped(metadata));
            }
        });

        let shown = found.into_iter().take(limit);
        let shown = shown.map(|(name, known)| (name, known.into_iter().take(per_metric).collect()));
        Ok(Success::of(shown.collect::<BTreeMap<String, Vec<MetadataEntry>>>()))
    })
    .await
}

/// What a target declares replaces the type that was inferred from the name.
fn add_scraped(found: &mut BTreeMap<String, BTreeSet<MetadataEntry>>, name: &str, entry: MetadataEntry) {
    let known = found.entry(name.to_owned()).or_default();
    known.retain(|known| !known.help.is_empty());
    if known.len() < VARIANTS_MAX && (known.is_empty() || !entry.help.is_empty()) {
        known.insert(entry);
    }
}
