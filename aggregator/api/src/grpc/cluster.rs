//! `ClusterService`: the evaluated health of clusters and nodes.

use super::watch::cluster::HealthWatch;
use super::watch::{Outbox, WatchHub, WatchSource};
use crate::dto::due::Due;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::component::ComponentHealth;
use quorate_common::model::node::{Health, Liveness, NodeId};
use quorate_common::model::time::WallTime;
use quorate_identity::auth_cache::IdentityKeys;
use quorate_identity::registry::{GapFilter, Registry};
use quorate_ingest::connections::Agents;
use quorate_limits::peer::Peer;
use quorate_proto::convert::timestamp;
use quorate_proto::current::cluster_service_server::ClusterService;
use quorate_proto::{current, status, v1};
use quorate_query::resource::usage;
use quorate_query::series::Source;
use quorate_tsdb::Select;
use quorate_tsdb::latest::Live;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

/// Timeout for counting gaps.
const COUNT_MAX: Duration = Duration::from_millis(250);
/// Maximum page size.
const PAGE_MAX: usize = 1000;
const DAY_NS: i64 = 86_400 * 1_000_000_000;

/// Implements `ClusterService`.
#[derive(Clone)]
pub struct Clusters {
    /// The latest health snapshot.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Node identities and gaps.
    pub registry: Registry,
    /// The latest values.
    pub live: Arc<Live>,
    /// The sample store.
    pub store: Arc<dyn Select>,
    /// Current sessions.
    pub agents: Agents,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Serves watch streams.
    pub readers: WatchHub,
}

impl Clusters {
    fn snapshot(&self) -> Arc<Snapshot> {
        self.snapshots.borrow().clone()
    }

    /// Starts a watch stream.
    pub(crate) fn follow<S: WatchSource>(
        &self,
        request: Request<v1::WatchRequest>,
        source: fn(String, watch::Receiver<Arc<Snapshot>>) -> S,
    ) -> Result<Outbox<S::Message>, Status> {
        let peer = request.extensions().get::<Arc<Peer>>().cloned();
        let cluster = request.into_inner().cluster;
        known_cluster(&self.snapshot(), &cluster)?;
        self.readers.follow(source(cluster, self.snapshots.clone()), peer)
    }

    fn identity(&self, name: &str) -> Option<v1::NodeIdentity> {
        let auth_cache = self.registry.auth_cache();
        let auth_cache = auth_cache.borrow();
        let entry = auth_cache.node(name)?;
        let IdentityKeys::Keys(keys) = &entry.held else { return None };
        let enrolled = WallTime(keys.generation.enrolment.saturating_mul(1_000_000));
        Some(v1::NodeIdentity {
            generation: keys.generation.number,
            enrolled: Some(timestamp(enrolled)),
            certified: entry.certified.map(timestamp),
            revoked: entry.revoked.map(timestamp),
            frozen: entry.frozen.map(timestamp),
        })
    }

    /// `None` if the registry is slow, so that a slow disk does not delay `GetNode`.
    async fn gaps_of_day(&self, node: NodeId, now: WallTime) -> Option<u32> {
        let from = WallTime(now.0.saturating_sub(DAY_NS));
        let filter = GapFilter { node: Some(node), from, to: now };
        let count = tokio::time::timeout(COUNT_MAX, self.registry.count_gaps(filter)).await.ok()?.ok()?;
        Some(u32::try_from(count).unwrap_or(u32::MAX))
    }

    fn due(&self, node: &NodeVerdict) -> Option<current::Due> {
        Due::of(self.agents.records(), &node.member).map(Due::into_message)
    }

    fn components(&self, node: &NodeVerdict) -> Vec<ComponentHealth> {
        let activity = self.live.get(node.member.id).map(|row| row.facts());
        let at =
            activity.as_ref().and_then(|activity| activity.last_frame).map_or(node.since, |now| now.wall);
        let component = |name: String, status, details| ComponentHealth {
            component: name,
            node: node.member.name.clone(),
            status,
            details,
            last_check: at,
        };

        let agent = match node.liveness {
            Liveness::Up | Liveness::Suspect | Liveness::Isolated => Health::Healthy,
            Liveness::Down | Liveness::Left | Liveness::AgentDead => Health::Unhealthy,
            Liveness::Unknown => Health::Unknown,
        };

        let mut details = BTreeMap::new();
        if let Some(facts) = &node.facts {
            details.insert("version".to_owned(), facts.agent_version.clone());
        }

        let failing = activity.map(|activity| activity.failing).unwrap_or_default();
        let collectors = failing.into_iter().map(|(name, rounds)| {
            let details = BTreeMap::from([("failed_rounds".to_owned(), rounds.to_string())]);
            component(format!("collector/{name}"), Health::Degraded, details)
        });
        let own = std::iter::once(component("agent".to_owned(), agent, details)).chain(collectors);
        own.chain(crate::dto::component::reported(self.agents.records(), node)).collect()
    }
}

#[tonic::async_trait]
impl ClusterService for Clusters {
    async fn get_health(
        &self,
        request: Request<v1::GetHealthRequest>,
    ) -> Result<Response<current::GetHealthResponse>, Status> {
        let snapshot = self.snapshot();
        let cluster = request.into_inner().cluster;
        known_cluster(&snapshot, &cluster)?;
        let clusters = snapshot.clusters.iter().filter(|c| cluster.is_empty() || *c.name == *cluster);
        let mut response = current::GetHealthResponse::default();
        response.clusters = clusters.map(|cluster| current::ClusterHealth::of(cluster, &snapshot)).collect();
        response.timestamp = Some(timestamp(snapshot.at));
        Ok(Response::new(response))
    }

    async fn list_nodes(
        &self,
        request: Request<v1::ListNodesRequest>,
    ) -> Result<Response<current::ListNodesResponse>, Status> {
        let request = request.into_inner();
        let snapshot = self.snapshot();
        known_cluster(&snapshot, &request.cluster)?;

        let size = match request.page_size as usize {
            0 => PAGE_MAX,
            size => size.min(PAGE_MAX),
        };

        // Nodes are sorted by name, so the name of the last one on a page is where the next begins.
        let mut rest = snapshot.nodes.iter().filter(|node| {
            in_cluster(node, &request.cluster) && node.member.name.as_str() > request.page_token.as_str()
        });
        let nodes: Vec<&NodeVerdict> = rest.by_ref().take(size).collect();
        let more = rest.next().is_some();
        let next_page_token = match nodes.last() {
            Some(last) if more => last.member.name.to_string(),
            _ => String::new(),
        };

        let mut response = current::ListNodesResponse::default();
        response.due =
            nodes.iter().filter_map(|it| Some((it.member.name.to_string(), self.due(it)?))).collect();
        response.nodes = nodes.into_iter().map(Into::into).collect();
        response.lists_unreported_nodes = true;
        response.next_page_token = next_page_token;
        Ok(Response::new(response))
    }

    async fn get_node(
        &self,
        request: Request<v1::GetNodeRequest>,
    ) -> Result<Response<current::GetNodeResponse>, Status> {
        let name = request.into_inner().name;
        let snapshot = self.snapshot();
        let node = known_node(&snapshot, &name, "name")?;
        let members = std::slice::from_ref(&node.member);
        let now = self.clock.now().wall;
        let source = Source { members, live: &self.live, store: &*self.store, now };
        let resources = usage(source, &node.member).iter().map(Into::into).collect();

        let components = self.components(node).iter().map(Into::into).collect();
        let delivery = self.agents.delivery(node.member.id).await.map(|delivery| delivery.counts());
        let series = self.live.get(node.member.id).map_or(0, |row| row.series_count());
        let delivery = delivery.map(|counts| v1::Delivery {
            collected: counts.collected,
            stored: counts.stored,
            dropped_by_cause: counts.dropped.iter().map(|(c, n)| (c.as_str().to_owned(), *n)).collect(),
            series: u32::try_from(series).unwrap_or(u32::MAX),
        });

        let mut response = current::GetNodeResponse::default();
        response.node = Some(node.into());
        response.components = components;
        response.resources = resources;
        response.delivery = delivery;
        response.identity = self.identity(&name);
        response.gaps_of_day = self.gaps_of_day(node.member.id, now).await;
        response.due = self.due(node);
        Ok(Response::new(response))
    }

    async fn watch(
        &self,
        request: Request<v1::WatchRequest>,
    ) -> Result<Response<BoxStream<current::WatchResponse>>, Status> {
        Ok(Response::new(Box::pin(self.follow(request, HealthWatch::new)?)))
    }
}

/// Whether a node is in this cluster. An empty name matches every node.
pub(crate) fn in_cluster(node: &NodeVerdict, cluster: &str) -> bool {
    cluster.is_empty() || *node.member.cluster == *cluster
}

fn known_cluster(snapshot: &Snapshot, cluster: &str) -> Result<(), Status> {
    if cluster.is_empty() || snapshot.cluster(cluster).is_some() {
        return Ok(());
    }
    Err(Status::not_found(format!("cluster `{}` has no members", cluster.escape_debug())))
}

/// Looks up a declared node by name. `field` is the request field to name in errors.
pub fn known_node<'a>(snapshot: &'a Snapshot, name: &str, field: &str) -> Result<&'a NodeVerdict, Status> {
    if name.is_empty() {
        return Err(status::field(field, format!("field `{field}` is missing")));
    }
    snapshot
        .node(name)
        .ok_or_else(|| Status::not_found(format!("no node is named `{}`", name.escape_debug())))
}
