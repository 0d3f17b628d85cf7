//! The recorder: reads `ClusterService.Watch` and stores every change with the time it was received.

use crate::process::Process;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_proto::v1;
use quorate_proto::v1::cluster_service_client::ClusterServiceClient;
use quorate_proto::v1::watch_response::Event;
use quorate_proto::v1::{Health, Liveness, QuorumStatus};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tonic::transport::Channel;

/// The name of the harness's cluster.
pub const CLUSTER: &str = "default";

/// Everything the aggregator has reported so far.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The newest state of each node.
    pub nodes: BTreeMap<String, v1::Node>,
    /// The newest health of each cluster.
    pub clusters: BTreeMap<String, v1::ClusterHealth>,
    /// Every change of a node's liveness, in order; the first is what it was when watching began.
    pub changes: Vec<Change>,
    /// Every transition that the aggregator reported, in order.
    pub transitions: Vec<v1::Transition>,
    /// Snapshots that the stream skipped, because the recorder or the aggregator was too slow.
    pub missed: u64,
    /// Why the stream ended, if it has.
    pub ended: Option<String>,
    /// The aggregator's log, which also has the transitions of skipped snapshots.
    log: PathBuf,
    /// The log's length in bytes when watching began.
    log_start: usize,
}

/// A node's liveness changed.
#[derive(Clone, Debug)]
pub struct Change {
    /// When the change was received.
    pub at: BootTime,
    /// Which node.
    pub node: String,
    /// The new liveness; `None` if the node was removed.
    pub liveness: Option<Liveness>,
}

impl Record {
    /// A node's current liveness.
    pub fn liveness(&self, node: &str) -> Option<Liveness> {
        self.nodes.get(node).map(v1::Node::liveness)
    }

    /// Whether all `nodes` have this liveness.
    pub fn all(&self, nodes: &[&str], liveness: Liveness) -> bool {
        nodes.iter().all(|node| self.liveness(node) == Some(liveness))
    }

    /// The health of the harness' cluster.
    pub fn health(&self) -> Health {
        self.clusters.get(CLUSTER).map_or(Health::Unspecified, v1::ClusterHealth::status)
    }

    /// The quorum status of the harness's cluster.
    pub fn quorum(&self) -> QuorumStatus {
        self.clusters.get(CLUSTER).map_or(QuorumStatus::Unspecified, v1::ClusterHealth::quorum_status)
    }

    /// When a node first changed to `liveness`, at or after `since`.
    pub fn became(&self, node: &str, liveness: Liveness, since: BootTime) -> Option<BootTime> {
        let mut changes = self.changes.iter().filter(|change| change.at >= since && change.node == node);
        changes.find(|change| change.liveness == Some(liveness)).map(|change| change.at)
    }

    /// Fails if any of `nodes` was reported as `liveness`, by state at or after `since` or by any transition, or if the
    /// stream has ended.
    pub fn assert_never(&self, liveness: Liveness, nodes: &[&str], since: BootTime) {
        assert_eq!(self.ended, None, "the stream has ended");
        let word = liveness.as_str_name().trim_start_matches("LIVENESS_").to_lowercase();
        for node in nodes {
            assert_eq!(self.became(node, liveness, since), None, "{node} was {word}\n{}", self.story());
        }
        // This covers transitions since the watch began, so such tests must start with a healthy cluster.
        let transition =
            |t: &&v1::Transition| t.kind == "node" && t.to == word && nodes.contains(&t.subject.as_str());
        assert!(self.transitions.iter().find(transition).is_none(), "{}", self.story());
        for line in self.logged("node changed") {
            assert!(line["to"] != word || nodes.iter().all(|node| line["node"] != *node), "{line}");
        }
    }

    /// The events of one kind that the aggregator has logged since watching began.
    pub fn logged(&self, event: &str) -> Vec<serde_json::Value> {
        let log = std::fs::read(&self.log).unwrap();
        let lines = log[self.log_start..].split(|byte| *byte == b'\n');
        let events = lines.filter_map(|line| serde_json::from_slice::<serde_json::Value>(line).ok());
        events.filter(|line| line["event"] == event).collect()
    }

    /// All changes as text, for messages of failed tests.
    pub fn story(&self) -> String {
        let mut text = String::new();
        let first = self.changes.first().map_or(BootTime(0), |change| change.at);
        for Change { at, node, liveness } in &self.changes {
            writeln!(text, "  +{:>6} ms {node} {liveness:?}", at.since(first).as_millis()).unwrap();
        }
        for v1::Transition { kind, subject, from, to, reason, .. } in &self.transitions {
            writeln!(text, "  {kind} {subject}: {from} → {to} ({reason})").unwrap();
        }
        writeln!(text, "  {:?} {:?} missed {} {:?}", self.health(), self.quorum(), self.missed, self.ended)
            .unwrap();
        text
    }

    fn take(&mut self, event: Event, at: BootTime) {
        match event {
            Event::Full(full) => {
                self.missed += full.missed;
                let gone: Vec<String> = self
                    .nodes
                    .keys()
                    .filter(|name| full.nodes.iter().all(|n| n.name != **name))
                    .cloned()
                    .collect();
                self.remove(gone, at);
                self.update(full.clusters, full.nodes, at);
            }
            Event::Changes(changes) => {
                self.remove(changes.removed_nodes, at);
                self.update(changes.clusters, changes.nodes, at);
                self.transitions.extend(changes.transitions);
            }
        }
    }

    fn update(&mut self, clusters: Vec<v1::ClusterHealth>, nodes: Vec<v1::Node>, at: BootTime) {
        self.clusters.extend(clusters.into_iter().map(|cluster| (cluster.cluster.clone(), cluster)));
        for node in nodes {
            let liveness = Some(node.liveness());
            if self.liveness(&node.name) != liveness {
                self.changes.push(Change { at, node: node.name.clone(), liveness });
            }
            self.nodes.insert(node.name.clone(), node);
        }
    }

    fn remove(&mut self, gone: Vec<String>, at: BootTime) {
        for node in gone {
            self.nodes.remove(&node);
            self.changes.push(Change { at, node, liveness: None });
        }
    }
}

/// Records the watch stream until dropped.
#[derive(Debug)]
pub struct Recorder {
    record: watch::Receiver<Record>,
    task: JoinHandle<()>,
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Recorder {
    /// Starts recording. Returns once the first full state has arrived.
    pub async fn begin(channel: Channel, aggregator: &Process) -> Recorder {
        let mut client = ClusterServiceClient::new(channel);
        let request = v1::WatchRequest { cluster: String::new() };
        let mut stream = client.watch(request).await.expect("a watch begins").into_inner();
        let log_start = std::fs::read(&aggregator.log).unwrap().len();
        let (write, record) =
            watch::channel(Record { log: aggregator.log.clone(), log_start, ..Record::default() });
        let first = stream.message().await.unwrap().and_then(|message| message.event).expect("a full state");
        write.send_modify(|record| record.take(first, SystemClock.now().boot));
        let task = tokio::spawn(async move {
            let why = loop {
                match stream.message().await {
                    Ok(Some(v1::WatchResponse { event: Some(event) })) => {
                        write.send_modify(|record| record.take(event, SystemClock.now().boot));
                    }
                    Ok(Some(_)) => break "an empty message".to_owned(),
                    Ok(None) => break "end of stream".to_owned(),
                    Err(status) => break status.to_string(),
                }
            };
            write.send_modify(|record| record.ended = Some(why));
            write.closed().await;
        });
        Recorder { record, task }
    }

    /// A copy of the record so far.
    pub fn record(&self) -> Record {
        self.record.borrow().clone()
    }

    /// Waits until `found` returns a value. After `limit`, panics with the recorded changes.
    pub async fn until<T>(&self, what: &str, limit: Duration, found: impl Fn(&Record) -> Option<T>) -> T {
        let mut record = self.record.clone();
        let wait = record.wait_for(|record| found(record).is_some());
        let result =
            tokio::time::timeout(limit, wait).await.map(|result| result.map(|record| found(&record)));
        match result {
            Ok(Ok(Some(value))) => value,
            _ => panic!("not within {limit:?}: {what}\n{}", self.record().story()),
        }
    }

    /// Keeps recording for `span`, then returns the record.
    pub async fn observe(&self, span: Duration) -> Record {
        tokio::time::sleep(span).await;
        self.record()
    }
}
