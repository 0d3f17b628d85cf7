//! The metadata of each target's metrics.
//!
//! Scrapers report metadata by job, so a target that is up has that of its whole job.

use super::api::{JsonResponse, Prometheus};
use super::failure::invalid;
use super::metadata::MetadataEntry;
use super::parameter::Parameters;
use super::query::TRUNCATED;
use super::target;
use crate::http::envelope::{Failure, FailureKind, Success};
use crate::scheduler::Weight;
use axum::extract::State;
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::records::Records;
use quorate_promql::{Budget, Error, LabelSet};
use quorate_query::host_job;
use quorate_query::selector::Selector;
use quorate_scrape::report::{MetadataReport, TargetReport};
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;

/// Metadata by metric name.
type Metrics = BTreeMap<String, MetadataEntry>;

/// One metric of one target.
#[derive(Serialize)]
struct Entry {
    #[serde(serialize_with = "as_object")]
    target: LabelSet,
    /// Prometheus leaves it out if the request names it.
    #[serde(skip_serializing_if = "Option::is_none")]
    metric: Option<String>,
    #[serde(flatten)]
    metadata: MetadataEntry,
}

/// A request's filters, and the entries that have passed them.
struct Listing {
    match_target: Option<Selector>,
    metric: Option<String>,
    targets_left: usize,
    entries: Vec<Entry>,
    is_truncated: bool,
}

/// `GET /api/v1/targets/metadata`.
pub(crate) async fn list(
    State(api): State<Prometheus>,
    parameters: Parameters,
) -> Result<JsonResponse, Failure> {
    let mut listing = Listing::new(&parameters)?;
    let host_series = host_series(listing.metric.clone())?;

    let own = api.clone();
    api.answer(Weight::Light, &parameters, move |work| {
        let snapshot = own.snapshots.borrow().clone();
        for node in &snapshot.nodes {
            let added = listing.add_agent(&own, node, &host_series, &mut work.budget);
            added.map_err(|error| work.fail(&error, "match_target"))?;
        }
        for (node, records) in own.scrapes.scrapers(&snapshot) {
            let added = listing.add_scraper(node, &records, &mut work.budget);
            added.map_err(|error| work.fail(&error, "match_target"))?;
        }

        let mut success = Success::of(listing.entries);
        if listing.is_truncated {
            success.warnings.push(TRUNCATED.to_owned());
        }
        Ok(success)
    })
    .await
}

/// Selects the host series of one metric, or of all.
fn host_series(metric: Option<String>) -> Result<Selector, Failure> {
    let all = Selector::parse(&LabelSet::new(host_job::labels()).to_string());
    let all = all.map_err(|error| Failure::new(FailureKind::Internal, error.to_string()))?;

    let mut selection = all.selection().clone();
    selection.name = metric;
    Ok(selection.into())
}

/// Unlike a query, `match_target` may have only negative matchers. The parser accepts those after a metric name.
fn parse_match_target(text: &str) -> Result<Selector, Failure> {
    if !text.trim_start().starts_with('{') {
        return Err(invalid("match_target", r#"expected label matchers, such as {job="node"}"#));
    }
    Selector::parse(&format!("_{text}")).map_err(|error| invalid("match_target", error))
}

impl Listing {
    fn new(parameters: &Parameters) -> Result<Listing, Failure> {
        Ok(Listing {
            match_target: parameters.get("match_target").map(parse_match_target).transpose()?,
            metric: parameters.get("metric").map(str::to_owned),
            targets_left: parameters.limit("limit")?,
            entries: Vec::new(),
            is_truncated: false,
        })
    }

    /// Adds an agent with the metrics of its host series.
    fn add_agent(
        &mut self,
        api: &Prometheus,
        node: &NodeVerdict,
        host_series: &Selector,
        budget: &mut Budget<'_>,
    ) -> Result<(), Error> {
        budget.check()?;
        let labels = LabelSet::new(target::agent(api, node).labels);
        if !self.wants_target(&labels) {
            return Ok(());
        }

        let mut metrics = Metrics::new();
        for (_, spec) in host_series.select(&*api.store, &node.member) {
            let name = spec.metric.name.to_string();
            metrics.entry(name).or_insert_with(|| MetadataEntry::of(&spec.metric));
        }
        self.add(&labels, &metrics, budget)
    }

    /// Adds the targets that an agent or the aggregator scrapes.
    fn add_scraper(
        &mut self,
        node: Option<&NodeVerdict>,
        records: &Records,
        budget: &mut Budget<'_>,
    ) -> Result<(), Error> {
        budget.check()?;
        if self.is_truncated {
            return Ok(());
        }

        let metrics_by_job = self.metrics_by_job(records);
        let mut targets = records.view::<TargetReport>();
        targets.refresh();

        for (id, report) in targets.iter() {
            let Some(metrics) = metrics_by_job.get(job_id(id)) else { continue };
            let target = target::scraped(node, report);
            let labels = LabelSet::new(target.labels);
            if target.state == "up" && self.wants_target(&labels) {
                self.add(&labels, metrics, budget)?;
            }
        }
        Ok(())
    }

    fn metrics_by_job(&self, records: &Records) -> BTreeMap<String, Metrics> {
        let mut reports = records.view::<MetadataReport>();
        reports.refresh();

        let mut by_job = BTreeMap::<String, Metrics>::new();
        for (id, report) in reports.iter() {
            let metrics = by_job.entry(job_id(id).to_owned()).or_default();
            for (name, metadata) in report.0.iter().filter(|(name, _)| self.wants_metric(name)) {
                metrics.insert(name.clone(), MetadataEntry::scraped(metadata));
            }
        }
        by_job
    }

    fn wants_target(&self, labels: &LabelSet) -> bool {
        if self.is_truncated {
            return false;
        }
        let Some(selector) = &self.match_target else { return true };
        selector.selection().all(|matcher| matcher.is_match(labels.get(&matcher.name)))
    }

    fn wants_metric(&self, name: &str) -> bool {
        self.metric.as_deref().is_none_or(|wanted| wanted == name)
    }

    /// A target without a wanted metric does not count towards the limit.
    fn add(&mut self, labels: &LabelSet, metrics: &Metrics, budget: &mut Budget<'_>) -> Result<(), Error> {
        if metrics.is_empty() {
            return Ok(());
        }
        if self.targets_left == 0 {
            self.is_truncated = true;
            return Ok(());
        }

        self.targets_left -= 1;
        for (name, metadata) in metrics {
            budget.take(size_of::<Entry>() + name.len() + metadata.text_bytes())?;
            let metric = if self.metric.is_none() { Some(name.clone()) } else { None };
            self.entries.push(Entry { target: labels.clone(), metric, metadata: metadata.clone() });
        }
        Ok(())
    }
}

/// A scraper starts the IDs of all records of a job with the same number and a slash.
fn job_id(record_id: &str) -> &str {
    record_id.split_once('/').map_or(record_id, |(job, _)| job)
}

fn as_object<S: Serializer>(labels: &LabelSet, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(labels.iter())
}
