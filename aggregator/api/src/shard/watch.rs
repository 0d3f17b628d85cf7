//! Merges one watch stream from each shard into one. The client gets the full state again whenever a shard is lost or
//! returns.
//!
//! Streams are read only as fast as the client reads, so each shard's own limits deal with a slow client.

use super::grpc::Call;
use super::link::{Link, PAUSE, within};
use super::raw::{decode, encode};
use super::unknown::{NodePage, Unknown};
use super::{LIST_DEADLINE, Shards, merge};
use bytes::Bytes;
use futures_util::stream::{self, BoxStream, SelectAll, StreamExt};
use quorate_proto::current::{self, watch_alerts_response, watch_response};
use quorate_proto::v1::{self, UnreachableShard};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use tonic::Status;

/// A response stream.
pub(super) type Messages = BoxStream<'static, Result<Bytes, Status>>;

/// What a message means for the client.
#[derive(Debug, PartialEq)]
enum Update {
    Nothing,
    Changes(Bytes),
    /// The full state is due. It has this number of missed updates.
    Full(u64),
}

/// The state of all shards for one client. Source 0 is this shard.
trait FleetState: Send + 'static {
    fn receive(&mut self, source: usize, message: &[u8]) -> Result<Update, Status>;
    fn lose(&mut self, source: usize);
    fn full(&mut self, missed: u64, unknown: &Unknown<'_>) -> Bytes;
}

pub(super) async fn clusters(call: Call, request: Bytes) -> Result<Messages, Status> {
    let v1::WatchRequest { cluster } = decode(&request)?;
    let auth_cache = call.shards.auth_cache();
    if !cluster.is_empty() && !auth_cache.foreign_members().iter().any(|member| *member.cluster == *cluster) {
        return Ok(call.open_local(request).await?.boxed());
    }
    // Shards refuse to watch a cluster that they lack, so the filter is applied here.
    start(call, Bytes::new(), Box::new(Clusters { only: cluster, ..Clusters::default() })).await
}

pub(super) async fn alerts(call: Call, request: Bytes) -> Result<Messages, Status> {
    start(call, request, Box::new(Alerts::default())).await
}

enum Event {
    Message(Bytes),
    Lost(UnreachableShard),
    /// This shard's stream ended.
    End(Option<Status>),
}

struct Merged {
    shards: Arc<Shards>,
    events: SelectAll<BoxStream<'static, (usize, Event)>>,
    state: Box<dyn FleetState>,
    /// Sources without a first event. Nothing is sent until there are none.
    awaited: HashSet<usize>,
    lost: BTreeMap<usize, UnreachableShard>,
}

async fn start(call: Call, request: Bytes, state: Box<dyn FleetState>) -> Result<Messages, Status> {
    let local = call.open_local(request.clone()).await?;
    let local = local.map(|result| result.map_or_else(|status| Event::End(Some(status)), Event::Message));
    let mut events = SelectAll::new();
    events.push(local.chain(stream::iter([Event::End(None)])).map(|event| (0, event)).boxed());

    for (link, source) in call.shards.links.iter().zip(1..) {
        let call = call.clone();
        let link = link.clone();
        let request = request.clone();
        let remote = Remote { call, link, request, stream: None, has_failed: false };
        let next = move |mut remote: Remote| async move { Some(((source, remote.next().await), remote)) };
        events.push(stream::unfold(remote, next).boxed());
    }

    let awaited = (0..events.len()).collect();
    let merged = Merged { shards: call.shards, events, state, awaited, lost: BTreeMap::new() };
    let next = |mut merged: Merged| async move { Some((merged.next().await.transpose()?, merged)) };
    Ok(stream::unfold(merged, next).boxed())
}

impl Merged {
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        while let Some((source, event)) = self.events.next().await {
            let update = match event {
                Event::End(status) => return status.map_or(Ok(None), Err),
                Event::Message(message) => {
                    self.lost.remove(&source);
                    self.state.receive(source, &message)?
                }
                Event::Lost(shard) => {
                    self.state.lose(source);
                    self.lost.insert(source, shard).map_or(Update::Full(0), |_| Update::Nothing)
                }
            };

            self.awaited.remove(&source);
            match update {
                _ if !self.awaited.is_empty() => {}
                Update::Nothing => {}
                Update::Changes(message) => return Ok(Some(message)),
                Update::Full(missed) => {
                    let unreachable: Vec<_> = self.lost.values().cloned().collect();
                    return Ok(Some(self.state.full(missed, &self.shards.unknown(&unreachable))));
                }
            }
        }
        Ok(None)
    }
}

/// Another shard's stream, which is reopened whenever it fails.
struct Remote {
    call: Call,
    link: Arc<Link>,
    request: Bytes,
    stream: Option<Messages>,
    has_failed: bool,
}

impl Remote {
    async fn next(&mut self) -> Event {
        if self.has_failed {
            tokio::time::sleep(PAUSE).await;
        }
        let result = self.read().await;
        self.has_failed = result.is_err();
        result.map_or_else(|status| Event::Lost(self.link.failure(&status)), Event::Message)
    }

    async fn read(&mut self) -> Result<Bytes, Status> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => within(LIST_DEADLINE, self.call.open_stream(&self.link, self.request.clone())).await?,
        };
        let message = stream.next().await.ok_or_else(|| Status::unavailable("its leader is stopping"))??;
        self.stream = Some(stream);
        Ok(message)
    }
}

#[derive(Default)]
struct Clusters {
    /// The watched cluster; empty for all.
    only: String,
    revision: u64,
    sources: BTreeMap<usize, ShardHealth>,
}

#[derive(Default)]
struct ShardHealth {
    clusters: BTreeMap<String, current::ClusterHealth>,
    nodes: BTreeMap<String, v1::Node>,
}

impl Clusters {
    /// Applies a shard's changes, and reduces them to what concerns the client.
    fn apply(&mut self, source: usize, changes: &mut current::Changes) {
        let mut shard = self.sources.remove(&source).unwrap_or_default();
        let is_watched = |cluster: &str| self.only.is_empty() || cluster == self.only;
        changes.clusters.retain(|it| is_watched(&it.cluster));

        // A node that was edited out of the watched cluster is gone for the client.
        changes
            .removed_nodes
            .extend(changes.nodes.extract_if(.., |it| !is_watched(&it.cluster)).map(|it| it.name));
        shard.clusters.extend(changes.clusters.iter().map(|it| (it.cluster.clone(), it.clone())));
        shard.nodes.extend(changes.nodes.iter().map(|node| (node.name.clone(), node.clone())));
        changes.transitions.retain(|it| match &*it.kind {
            "quorum" | "cluster" => is_watched(&it.subject),
            _ => shard.nodes.contains_key(&it.subject),
        });

        // A node that moves may appear on its new shard before it leaves the old one.
        let is_elsewhere = |name: &String| self.sources.values().any(|other| other.nodes.contains_key(name));
        changes.removed_nodes.retain(|name| shard.nodes.remove(name).is_some() && !is_elsewhere(name));
        self.sources.insert(source, shard);
    }

    fn message(event: watch_response::Event) -> Bytes {
        encode(&crate::grpc::watch::cluster::response(event))
    }
}

impl FleetState for Clusters {
    fn receive(&mut self, source: usize, message: &[u8]) -> Result<Update, Status> {
        Ok(match decode::<current::WatchResponse>(message)?.event {
            Some(watch_response::Event::Full(current::FullState { clusters, nodes, missed, .. })) => {
                self.lose(source);
                let mut changes = current::Changes::default();
                changes.clusters = clusters;
                changes.nodes = nodes;
                self.apply(source, &mut changes);
                Update::Full(missed)
            }
            Some(watch_response::Event::Changes(mut changes)) => {
                self.apply(source, &mut changes);
                changes.revision = 0;
                if changes == current::Changes::default() {
                    return Ok(Update::Nothing);
                }
                self.revision += 1;
                changes.revision = self.revision;
                Update::Changes(Clusters::message(watch_response::Event::Changes(changes)))
            }
            _ => Update::Nothing,
        })
    }

    fn lose(&mut self, source: usize) {
        self.sources.remove(&source);
    }

    fn full(&mut self, missed: u64, unknown: &Unknown<'_>) -> Bytes {
        let mut clusters = Vec::new();
        let mut nodes = Vec::new();
        for shard in self.sources.values() {
            // Changes do not announce that a cluster has lost its last member.
            let in_use: HashSet<&String> = shard.nodes.values().map(|node| &node.cluster).collect();
            clusters.extend(shard.clusters.values().filter(|it| in_use.contains(&it.cluster)).cloned());
            nodes.extend(shard.nodes.values().cloned());
        }

        merge::clusters(&mut clusters, &self.only, unknown);
        merge::nodes(&mut nodes, NodePage { cluster: &self.only, after: "", size: usize::MAX }, unknown);
        self.revision += 1;

        let mut full = current::FullState::default();
        full.revision = self.revision;
        full.clusters = clusters;
        full.nodes = nodes;
        full.missed = missed;
        full.unreachable_shards = unknown.unreachable.to_vec();
        Clusters::message(watch_response::Event::Full(full))
    }
}

/// Unresolved alerts, by source and ID.
#[derive(Default)]
struct Alerts(BTreeMap<usize, BTreeMap<String, current::Alert>>);

impl FleetState for Alerts {
    fn receive(&mut self, source: usize, message: &[u8]) -> Result<Update, Status> {
        let known = self.0.entry(source).or_default();
        let entry = |alert: current::Alert| (alert.id.clone(), alert);
        Ok(match decode::<current::WatchAlertsResponse>(message)?.event {
            Some(watch_alerts_response::Event::Full(full)) => {
                *known = full.alerts.into_iter().map(entry).collect();
                Update::Full(full.missed)
            }
            Some(watch_alerts_response::Event::Changes(changes)) => {
                for alert in changes.alerts {
                    match alert.state() {
                        v1::AlertState::Resolved => known.remove(&alert.id),
                        _ => known.insert(alert.id.clone(), alert),
                    };
                }
                for id in &changes.removed_alerts {
                    drop(known.remove(id));
                }
                Update::Changes(Bytes::copy_from_slice(message))
            }
            _ => Update::Nothing,
        })
    }

    /// The alerts stay as stale, because dropping them would look like a recovery.
    fn lose(&mut self, source: usize) {
        for alert in self.0.entry(source).or_default().values_mut() {
            alert.stale = true;
        }
    }

    fn full(&mut self, missed: u64, unknown: &Unknown<'_>) -> Bytes {
        let mut full = current::AlertsState::default();
        full.alerts = self.0.values().flat_map(BTreeMap::values).cloned().collect();
        full.missed = missed;
        full.unreachable_shards = unknown.unreachable.to_vec();
        encode(&crate::grpc::alert::watch::response(watch_alerts_response::Event::Full(full)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::merge::tests::{auth_cache, down};
    use quorate_common::model::time::WallTime;

    fn changes(nodes: &[&str], removed: &[&str]) -> Bytes {
        let node = |name: &&str| v1::Node {
            name: (*name).into(),
            cluster: name[name.len() - 1..].into(),
            ..Default::default()
        };
        let (nodes, removed_nodes) =
            (nodes.iter().map(node).collect(), removed.iter().map(|name| (*name).into()).collect());
        let changes = v1::Changes { revision: 1, nodes, removed_nodes, ..Default::default() };
        Clusters::message(watch_response::Event::Changes(current::recode(&changes)))
    }

    #[test]
    fn a_node_that_moves_is_not_removed() {
        let mut state = Clusters::default();
        state.receive(0, &changes(&["n1b"], &[])).unwrap();
        state.receive(1, &changes(&["n1b"], &[])).unwrap();
        assert_eq!(state.receive(0, &changes(&[], &["n1b"])).unwrap(), Update::Nothing);
        assert!(matches!(state.receive(1, &changes(&[], &["n1b"])).unwrap(), Update::Changes(_)));
    }

    #[test]
    fn other_clusters_are_filtered_out() {
        let mut state = Clusters { only: "b".into(), ..Clusters::default() };
        assert_eq!(state.receive(0, &changes(&["n1a"], &["n2a"])).unwrap(), Update::Nothing);
        let update = state.receive(1, &changes(&["n3b", "n4c"], &[])).unwrap();
        assert_eq!(update, Update::Changes(changes(&["n3b"], &[])));
    }

    #[test]
    fn alerts_of_a_lost_shard_stay_as_stale() {
        let full = |stale, unreachable_shards| {
            let alerts = vec![v1::Alert { id: "a".into(), stale, ..Default::default() }];
            let full = v1::AlertsState { alerts, missed: 0, unreachable_shards };
            encode(&v1::WatchAlertsResponse { event: Some(v1::watch_alerts_response::Event::Full(full)) })
        };
        let mut state = Alerts::default();
        state.receive(1, &full(false, Vec::new())).unwrap();
        state.lose(1);
        let unknown = Unknown { auth_cache: auth_cache(&[]), unreachable: &down("b"), now: WallTime(0) };
        assert_eq!(state.full(0, &unknown), full(true, down("b").into()));
    }
}
