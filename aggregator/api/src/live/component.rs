//! Publishes what applications report on the `performance` topic: component health, throughput, latency and observations.

use super::feed::{Feed, Subject};
use super::reporter::of_node;
use super::topic::Topic;
use crate::dto::component::{ComponentState, observation_record, valid_observations};
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::{Liveness, Member};
use quorate_common::records::{FleetRecords, FleetView};
use quorate_common::shutdown::Shutdown;
use quorate_component::{ComponentRecord, OPERATIONS_MAX, Observation, OperationRecord, components_of};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const EVERY: Duration = Duration::from_secs(2);
/// The beginning of these subjects, which sets them apart from resource usage.
const PART: &str = "application/";

/// Publishes application reports while the topic has subscribers.
pub struct ComponentReporter {
    feed: Feed,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    clock: Arc<dyn Clock>,
    components: FleetView<ComponentRecord>,
    operations: FleetView<OperationRecord>,
    observations: FleetView<Observation>,
}

impl ComponentReporter {
    /// A reporter of the records of all nodes.
    pub fn new(
        feed: Feed,
        snapshots: watch::Receiver<Arc<Snapshot>>,
        records: &FleetRecords,
        clock: Arc<dyn Clock>,
    ) -> ComponentReporter {
        let components = records.view();
        let operations = records.view();
        let observations = records.view();
        ComponentReporter { feed, snapshots, clock, components, operations, observations }
    }

    /// Publishes until shutdown.
    pub async fn run(self, shutdown: Shutdown) {
        tokio::select! {
            () = shutdown.asked() => {}
            () = self.follow() => {}
        }
    }

    async fn follow(mut self) {
        loop {
            self.feed.demand.wait_for_subscribers(Topic::Performance, true).await;
            // On the blocking pool, because a fleet can have many records.
            let published = tokio::task::spawn_blocking(move || {
                self.publish();
                self
            });
            let Ok(reporter) = published.await else { return };
            self = reporter;
            tokio::time::sleep(EVERY).await;
        }
    }

    /// Publishes the differences between the records and the feed's state.
    fn publish(&mut self) {
        self.components.refresh();
        self.operations.refresh();
        self.observations.refresh();

        let snapshot = self.snapshots.borrow().clone();
        let now = self.clock.now().wall;
        let (_, state) = self.feed.state(&[Topic::Performance]);
        let own = state.iter().filter(|message| message.subject.part.starts_with(PART));
        let mut published: BTreeMap<&Subject, &Value> = own.map(|it| (&it.subject, &it.record)).collect();
        for node in snapshot.nodes.iter().filter(|node| node.liveness == Liveness::Up) {
            for (part, record) in self.records(&node.member) {
                let subject = Subject { part: format!("{PART}{part}").into(), ..of_node(&node.member) };
                if published.remove(&subject) != Some(&record) {
                    self.feed.publish(Topic::Performance, subject, now, record, true);
                }
            }
        }

        for (subject, record) in published {
            let mut record = record.clone();
            record["removed"] = true.into();
            self.feed.publish(Topic::Performance, subject.clone(), now, record, false);
        }
    }

    fn records(&self, member: &Member) -> Vec<(String, Value)> {
        let components =
            self.components.node(member.id).map(|view| components_of(view, &member.name, |_| true));
        let components = components.into_iter().flatten().map(|component| {
            let part = component.component.clone();
            let mut record = json!(ComponentState::from(component));
            record["type"] = "component_health".into();
            record["timestamp"] = record["last_check"].clone();
            (part, record)
        });

        let operations = self.operations.node(member.id).into_iter().flat_map(|view| view.iter());
        let operations = operations.take(OPERATIONS_MAX).filter(|(_, it)| it.is_valid()).map(|(_, it)| {
            let mut record = json!(it.measurement);
            record["component"] = json!(it.component);
            record["operation"] = json!(it.operation);
            record["node"] = member.name.as_str().into();
            record["timestamp"] = it.at.to_string().into();
            (it.id(), record)
        });

        let observations = self.observations.node(member.id).into_iter().flat_map(valid_observations);
        let observations = observations.map(|it| (it.id(), observation_record(it, member)));
        components.chain(operations).chain(observations).collect()
    }
}
