//! Publishes each node's resource usage and bottlenecks. Both are computed from stored samples, only while there are
//! subscribers, and each in its own task so that health updates do not wait for them.

use super::feed::{Feed, Subject};
use super::record;
use super::reporter::of_node;
use super::topic::Topic;
use crate::dto::evidence::record::PerformanceAnalysis;
use quorate_analysis::evidence::EvidenceSnapshot;
use quorate_analysis::evidence::history::last_minute;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::{Liveness, Member};
use quorate_common::model::resource::{ResourceType, ResourceUsage};
use quorate_common::shutdown::Shutdown;
use quorate_query::resource::usage;
use quorate_query::series::Source;
use quorate_tsdb::Select;
use quorate_tsdb::latest::Live;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

/// Interval between resource usage updates.
const RESOURCES_EVERY: Duration = Duration::from_secs(5);
/// Interval between analyses, each of which covers the last minute.
const ANALYSES_EVERY: Duration = Duration::from_secs(15);

/// Publishes the performance topics.
#[derive(Clone)]
pub struct Performance {
    /// The feed to publish to.
    pub feed: Feed,
    /// The latest health snapshot.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The latest sample values.
    pub live: Arc<Live>,
    /// Sample storage.
    pub store: Arc<dyn Select>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

/// Computes and publishes a topic for some nodes.
type PublishFn = fn(&Performance, &[Member]);

impl Performance {
    /// Publishes each node's resource usage until shutdown.
    pub async fn resources(self, shutdown: Shutdown) {
        tokio::select! {
            () = shutdown.asked() => {}
            () = self.follow(Topic::Performance, RESOURCES_EVERY, Performance::measure) => {}
        }
    }

    /// Publishes each node's bottlenecks until shutdown.
    pub async fn analyses(self, shutdown: Shutdown) {
        tokio::select! {
            () = shutdown.asked() => {}
            () = self.follow(Topic::PerformanceAnalysis, ANALYSES_EVERY, Performance::analyse) => {}
        }
    }

    /// Computes a topic when the first subscriber arrives and then periodically. Clears it when the last one leaves.
    async fn follow(&self, topic: Topic, every: Duration, report: PublishFn) {
        loop {
            self.feed.forget(topic);
            self.feed.demand.wait_for_subscribers(topic, true).await;
            let mut period = tokio::time::interval(every);
            period.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                tokio::select! {
                    () = self.feed.demand.wait_for_subscribers(topic, false) => break,
                    _ = period.tick() => self.read(report).await,
                }
                self.feed.demand.fulfil(topic);
            }
        }
    }

    /// Runs on the blocking pool, because there can be many series.
    async fn read(&self, report: PublishFn) {
        let own = self.clone();
        let snapshot = self.snapshots.borrow().clone();
        let reported = tokio::task::spawn_blocking(move || {
            let up = snapshot.nodes.iter().filter(|node| node.liveness == Liveness::Up);
            report(&own, &up.map(|node| node.member.clone()).collect::<Vec<_>>());
        });
        reported.await.ok();
    }

    fn measure(&self, members: &[Member]) {
        for member in members {
            let now = self.clock.now().wall;
            let members = std::slice::from_ref(member);
            let source = Source { members, live: &self.live, store: &*self.store, now };
            for used in usage(source, member) {
                let subject = Subject { part: part(&used).into(), ..of_node(member) };
                self.feed.publish(Topic::Performance, subject, now, record::resource_usage(&used), true);
            }
        }
    }

    /// Publishes a node's analysis if its set of bottlenecks has changed.
    fn analyse(&self, members: &[Member]) {
        let (_, messages) = self.feed.state(&[Topic::PerformanceAnalysis]);
        let reported: BTreeMap<&Subject, &Value> =
            messages.iter().map(|it| (&it.subject, &it.record)).collect();
        for member in members {
            let Some(evidence) = last_minute(&*self.store, member.id) else { continue };
            let node = member.name.as_str().into();
            let at = self.clock.now().wall;
            let subject = of_node(member);

            let record = json!(PerformanceAnalysis::of(&EvidenceSnapshot {
                node,
                at,
                reason: None,
                evidence,
                error_lines: Vec::new()
            }));
            if reported.get(&subject).is_none_or(|reported| measures(reported) != measures(&record)) {
                self.feed.publish(Topic::PerformanceAnalysis, subject, at, record, true);
            }
        }
    }
}

/// The bottlenecks of an analysis, without their magnitudes.
fn measures(analysis: &Value) -> BTreeSet<&str> {
    let bottlenecks = analysis["results"]["bottlenecks"].as_array().into_iter().flatten();
    bottlenecks.filter_map(|one| one["measure"].as_str()).collect()
}

fn part(usage: &ResourceUsage) -> &'static str {
    match usage.resource_type {
        ResourceType::Cpu => "cpu",
        ResourceType::Memory => "memory",
        ResourceType::Disk => "disk",
        ResourceType::Network => "network",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_analysis::evidence::test_util::snapshot_of;
    use quorate_common::model::evidence::Vital;

    #[test]
    fn ignores_changes_in_bottleneck_magnitude() {
        let analysis = |busy| json!(PerformanceAnalysis::of(&snapshot_of(&[(Vital::CpuBusy, busy)])));
        let (idle, busy, busier) = (analysis(1.0), analysis(90.0), analysis(99.0));
        assert_eq!(measures(&busy), measures(&busier));
        assert_ne!(measures(&busy), measures(&idle));
    }
}
