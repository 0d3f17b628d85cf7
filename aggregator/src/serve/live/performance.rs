//! How nodes perform: how much of its resources each uses, and what keeps it from being faster. Both follow from history
//! and are read only while somebody listens, each in a task of its own: verdicts do not wait for them.

use super::feed::{Feed, Subject};
use super::record;
use super::reporter::of_node;
use super::topic::Topic;
use crate::evidence::Exhibit;
use crate::evidence::history::last_minute;
use crate::query::resource::usage;
use crate::query::series::Source;
use crate::serve::evidence::record::PerformanceAnalysis;
use crate::store::Select;
use crate::store::live::Live;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::{Liveness, Member};
use quorate_common::model::resource::{ResourceType, ResourceUsage};
use quorate_common::shutdown::Shutdown;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

/// How often resources are told of.
const RESOURCES_EVERY: Duration = Duration::from_secs(5);
/// How often nodes are analysed: it is their last minute that is looked at.
const ANALYSES_EVERY: Duration = Duration::from_secs(15);

/// What is read.
#[derive(Clone)]
pub struct Performance {
    /// Where it is said.
    pub feed: Feed,
    /// The newest verdicts.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The newest values.
    pub live: Arc<Live>,
    /// History.
    pub store: Arc<dyn Select>,
    /// The time.
    pub clock: Arc<dyn Clock>,
}

/// What is told of some nodes.
type Tell = fn(&Performance, &[Member]);

impl Performance {
    /// Tells how much of its resources each node uses, until asked to stop.
    pub async fn resources(self, shutdown: Shutdown) {
        tokio::select! {
            () = shutdown.asked() => {}
            () = self.follow(Topic::Performance, (RESOURCES_EVERY, Performance::measure)) => {}
        }
    }

    /// Tells what keeps nodes from being faster, until asked to stop.
    pub async fn analyses(self, shutdown: Shutdown) {
        tokio::select! {
            () = shutdown.asked() => {}
            () = self.follow(Topic::PerformanceAnalysis, (ANALYSES_EVERY, Performance::analyse)) => {}
        }
    }

    /// Reads at once when somebody begins to listen, then again and again, and forgets all when nobody does any more.
    async fn follow(&self, topic: Topic, (every, tell): (Duration, Tell)) {
        loop {
            self.feed.forget(topic);
            self.feed.demand.heard(topic, true).await;
            let mut period = tokio::time::interval(every);
            period.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                tokio::select! {
                    () = self.feed.demand.heard(topic, false) => break,
                    _ = period.tick() => self.read(tell).await,
                }
                self.feed.demand.fulfil(topic);
            }
        }
    }

    /// Reads aside: there may be many series.
    async fn read(&self, tell: Tell) {
        let (own, snapshot) = (self.clone(), self.snapshots.borrow().clone());
        let told = tokio::task::spawn_blocking(move || {
            let up = snapshot.nodes.iter().filter(|node| node.liveness == Liveness::Up);
            tell(&own, &up.map(|node| node.member.clone()).collect::<Vec<_>>());
        });
        told.await.ok();
    }

    fn measure(&self, members: &[Member]) {
        for member in members {
            let now = self.clock.now().wall;
            let members = std::slice::from_ref(member);
            let source = Source { members, live: &self.live, store: &*self.store, now };
            for used in usage(source, member) {
                let subject = Subject { part: part(&used).into(), ..of_node(member) };
                self.feed.say(Topic::Performance, subject, now, record::resource_usage(&used), true);
            }
        }
    }

    /// Says what is wrong with a node if it is something else than what was said last.
    fn analyse(&self, members: &[Member]) {
        let (_, said) = self.feed.state(&[Topic::PerformanceAnalysis]);
        let said: BTreeMap<&Subject, &Value> = said.iter().map(|it| (&it.subject, &it.record)).collect();
        for member in members {
            let Some(evidence) = last_minute(&*self.store, member.id) else { continue };
            let (node, at, subject) = (member.name.as_str().into(), self.clock.now().wall, of_node(member));
            let record = json!(PerformanceAnalysis::of(&Exhibit { node, at, reason: None, evidence }));
            if said.get(&subject).is_none_or(|said| measures(said) != measures(&record)) {
                self.feed.say(Topic::PerformanceAnalysis, subject, at, record, true);
            }
        }
    }
}

/// What is wrong by an analysis, and not how much.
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
    use crate::evidence::tests::exhibit;
    use quorate_common::model::evidence::Vital;

    #[test]
    fn by_how_much_something_is_wrong_is_no_news() {
        let analysis = |busy| json!(PerformanceAnalysis::of(&exhibit(&[(Vital::CpuBusy, busy)])));
        let (idle, busy, busier) = (analysis(1.0), analysis(90.0), analysis(99.0));
        assert_eq!(measures(&busy), measures(&busier));
        assert_ne!(measures(&busy), measures(&idle));
    }
}
