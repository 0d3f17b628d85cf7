//! Self-scrape: stores the contents of `/metrics` as internal series, so that their history can be queried.
//!
//! Collection runs on a detached thread, because some values come from components that write to disk. If the disk
//! hangs, only that thread blocks, and scrapes are skipped until it returns.

mod leftovers;

use crate::prometheus::exposition::Metrics;
use crate::prometheus::exposition::family::Family;
use leftovers::Leftovers;
use quorate_alerting::health_series;
use quorate_common::catalog;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Health, Member};
use quorate_common::shutdown::Shutdown;
use quorate_ingest::connections::KnownNode;
use quorate_ingest::samples::{InternalBatch, InternalWriter, Value};
use quorate_limits::Slots;
use quorate_promql::labels::NAME;
use quorate_query::host_job;
use quorate_query::selector::JOB;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// A typical Prometheus scrape interval.
const EVERY: Duration = Duration::from_secs(15);
/// The delay of a scrape that is due while the last one still runs.
const RETRY: Duration = Duration::from_secs(1);
/// Identifies this source among the internal series.
const SOURCE: &str = "metrics";

impl Metrics {
    /// Periodically passes all metrics to `writer`, until shutdown.
    pub async fn keep(self, writer: InternalWriter, shutdown: Shutdown) {
        let mut period = tokio::time::interval(EVERY);
        period.set_missed_tick_behavior(MissedTickBehavior::Skip);

        let rounds = Slots::default();
        let leftovers = Arc::new(Mutex::new(None));
        let mut snapshots = self.snapshots.clone();
        let mut scraped = snapshots.borrow().clone();
        let mut configuration = self.own.configuration.clone();
        loop {
            tokio::select! {
                () = shutdown.asked() => return,
                _ = period.tick() => {}
                // Queries and rules should not see a node's old labels for another interval.
                true = async { snapshots.wait_for(|now| is_edited(&scraped, now)).await.is_ok() } => {}
                // Nor should they see a failed reload after its repair.
                Ok(()) = configuration.changed() => {}
            }
            scraped = snapshots.borrow().clone();

            // The round that is still running may have missed the change.
            let Some(slot) = rounds.take(1) else {
                period.reset_after(RETRY);
                continue;
            };

            let known = self.agents.roll().await;
            let metrics = self.clone();
            let writer = writer.clone();
            let leftovers = leftovers.clone();
            let snapshot = scraped.clone();
            let gather = move || {
                let mut round = metrics.round(&known);
                let mut leftovers = leftovers.lock().unwrap_or_else(PoisonError::into_inner);
                leftovers.get_or_insert_with(|| metrics.leftovers()).end(&mut round.values, &snapshot);
                writer.keep(round);
                drop(slot);
            };
            if let Err(error) = thread::Builder::new().name("own metrics".into()).spawn(gather) {
                tracing::warn!(%error, "failed to start self-scrape thread");
            }
        }
    }

    fn leftovers(&self) -> Leftovers {
        let families = self.families(&[]);
        let is_scraped = |name: &str| {
            [health_series::UP, catalog::RELOAD_SUCCESS.name].contains(&name)
                || families.iter().any(|it| *it.name == *name)
        };
        Leftovers::find(&*self.store, &is_scraped, self.clock.now().wall)
    }

    /// Collects one scrape.
    pub(crate) fn round(&self, known: &[KnownNode]) -> InternalBatch {
        let snapshot = self.snapshots.borrow().clone();
        let mut values: Vec<Value> = self.families(known).into_iter().flat_map(values).collect();

        // A 0 for a node whose state is not known would look like an outage after each restart of the aggregator.
        let is_known = |value: &Value| {
            let node = value.labels.get("node").and_then(|name| snapshot.node(name));
            node.is_none_or(|node| node.health != Health::Unknown)
        };
        values.retain(|value| *value.metric != *catalog::NODE_UP.name || is_known(value));

        for value in &mut values {
            add_node_labels(value, &snapshot);
        }

        values.extend(health_series::series(&snapshot, health_series::UP).into_iter().filter_map(
            |(labels, value)| {
                // Reads apply the configured job.
                let is_stored = |name: &str| name != NAME && host_job::labels().all(|(own, _)| own != name);
                let labels = labels.iter().filter(|(name, _)| is_stored(name)).chain([("job", JOB)]);
                let labels = Labels::new(labels).ok()?;
                Some(Value { metric: health_series::UP.into(), labels, value })
            },
        ));

        InternalBatch { source: SOURCE.into(), at: self.clock.now().wall, values }
    }
}

/// Whether a node of `before` has since been forgotten, moved or relabelled, or `before` predates the first nodes.
fn is_edited(before: &Snapshot, now: &Snapshot) -> bool {
    let is_unchanged = |old: &Member| {
        let new = now.node(old.name.as_str()).map(|node| &node.member);
        new.is_some_and(|new| {
            (&new.cluster, &new.zone, new.labels()) == (&old.cluster, &old.zone, old.labels())
        })
    };
    before.revision != now.revision
        && (before.revision == 0 || !before.nodes.iter().all(|node| is_unchanged(&node.member)))
}

fn add_node_labels(value: &mut Value, snapshot: &Snapshot) {
    let node = value.labels.get("node").and_then(|name| snapshot.node(name));
    let Some(member) = node.map(|node| &node.member) else { return };
    let zone = member.zone.as_deref().map(|zone| ("zone", zone));
    let added: Vec<_> =
        member.labels().iter().chain(zone).filter(|(name, _)| value.labels.get(name).is_none()).collect();
    if !added.is_empty()
        && let Ok(labels) = Labels::new(value.labels.iter().chain(added))
    {
        value.labels = labels;
    }
}

/// Drops samples with labels that storage rejects, such as an overlong subject.
fn values(family: Family) -> impl Iterator<Item = Value> {
    let metric: Arc<str> = (&*family.name).into();
    family.points.into_iter().filter_map(move |point| {
        let labels = point.labels.into_iter().map(|(name, value)| (name.into_owned(), value));
        Some(Value { metric: metric.clone(), labels: Labels::new(labels).ok()?, value: point.value })
    })
}
