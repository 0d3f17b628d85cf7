//! Node endpoints: health state and latest statistics.

use super::Rest;
use super::bridge::non_empty;
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, LookupErrors};
use super::extract::{Path, Query, limit};
use super::host_stats::HostStats;
use super::hostname::{hostname_of, resolve};
use crate::dto::component::{ComponentState, observation_record, observations, reported};
use crate::dto::due::Due;
use crate::dto::listener::{Listener, listeners};
use crate::http::envelope::{Failure, Success};
use axum::extract::State;
use quorate_common::model::cluster::NodeVerdict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Filters for listing nodes.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct NodesParams {
    /// Filter by cluster.
    pub cluster: Option<String>,
    /// Maximum number of nodes.
    #[param(minimum = 1, maximum = 10000, default = 1000)]
    pub limit: Option<u32>,
    /// Pagination cursor: the name of the last node on the previous page.
    pub after: Option<String>,
}

impl NodesParams {
    pub(crate) fn page_size(&self) -> Result<usize, Failure> {
        limit(self.limit, 1000, 10_000)
    }
}

/// One node.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Node {
    /// The name in its certificate.
    pub node: String,
    /// The hostname reported by its agent.
    pub hostname: String,
    /// The cluster it belongs to.
    pub cluster: String,
    /// Its zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// `voter` or `observer`.
    pub role: &'static str,
    /// Voting weight.
    pub weight: u32,
    /// Labels that are added to its series and alerts.
    pub labels: BTreeMap<String, String>,
    /// Whether it is forgotten, without an alert, when it stays absent.
    pub ephemeral: bool,
    /// `healthy`, `degraded`, `unhealthy` or `unknown`.
    pub status: &'static str,
    /// `up`, `suspect`, `down`, `left` or `unknown`.
    pub liveness: &'static str,
    /// `liveness`, with `down` refined to `agent_dead` or `isolated` if probes reach the host.
    pub liveness_detail: &'static str,
    /// Reasons why the node is not healthy.
    pub reasons: Vec<String>,
    /// Whether the node is flapping.
    pub flapping: bool,
    /// Whether the node is in maintenance.
    pub maintenance: bool,
    /// When its maintenance ends; absent if it has no end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_until: Option<String>,
    /// The reason given for its maintenance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_reason: Option<String>,
    /// Why and when its certificate was revoked or frozen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoked: Option<String>,
    /// Time of the last liveness change.
    pub since: String,
    /// Time of last contact; absent if there was none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_heard: Option<String>,
    /// Version of its agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_version: Option<String>,
    /// Its operating system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub os: Option<String>,
    /// What is due on it. Only `/api/v1/nodes` has it, and only if its agent has reported it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due: Option<Due>,
}

impl Node {
    fn with_due(node: &NodeVerdict, rest: &Rest) -> Node {
        Node { due: Due::of(rest.agents.records(), &node.member), ..Node::from(node) }
    }
}

impl From<&NodeVerdict> for Node {
    fn from(node: &NodeVerdict) -> Node {
        let facts = node.facts.as_ref();
        let maintenance = node.member.maintenance.as_ref();
        Node {
            node: node.member.name.to_string(),
            hostname: hostname_of(node),
            cluster: node.member.cluster.to_string(),
            zone: node.member.zone.as_ref().map(ToString::to_string),
            role: node.member.role.as_str(),
            weight: node.member.weight,
            labels: node.member.labels().iter().map(|(name, value)| (name.into(), value.into())).collect(),
            ephemeral: node.member.is_ephemeral(),
            status: node.health.as_str(),
            liveness: node.liveness.as_str(),
            liveness_detail: node.liveness_detail().as_str(),
            reasons: node.reasons.clone(),
            flapping: node.flapping,
            maintenance: maintenance.is_some(),
            maintenance_until: maintenance.and_then(|it| it.until).map(|until| until.to_string()),
            maintenance_reason: maintenance.and_then(|it| non_empty(it.reason.to_string())),
            revoked: node.member.barred.as_deref().map(str::to_owned),
            since: node.since.to_string(),
            last_heard: node.last_heard.map(|at| at.to_string()),
            agent_version: facts.map(|facts| facts.agent_version.clone()),
            os: facts.map(|facts| facts.os.clone()),
            due: None,
        }
    }
}

/// A node and its statistics.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct NodeDetail {
    /// The node.
    #[serde(flatten)]
    pub node: Node,
    /// Its latest statistics.
    pub metrics: HostStats,
    /// The components that applications report on it.
    components: Vec<ComponentState>,
    /// The latest health checks, resource usage, debug traces and performance analyses that they reported.
    #[schema(value_type = Vec<Object>)]
    reports: Vec<serde_json::Value>,
    /// The services that listen on it; none if its agent is too old to list them.
    listeners: Vec<Listener>,
    /// Its instances without a TCP port, such as workers.
    portless_instances: Vec<Listener>,
}

/// Lists nodes, sorted by name.
#[utoipa::path(get, path = "/api/v1/nodes", tag = "nodes", operation_id = "list_nodes", params(NodesParams),
    responses((status = 200, body = Success<Vec<Node>>), CommonErrors))]
pub(crate) async fn list(
    State(rest): State<Rest>,
    Query(asked): Query<NodesParams>,
) -> Result<Success<Vec<Node>>, Failure> {
    let most = asked.page_size()?;
    let snapshot = rest.snapshot();
    let of = |node: &&NodeVerdict| asked.cluster.as_deref().is_none_or(|it| it == &*node.member.cluster);
    let after = asked.after.as_deref().unwrap_or("");
    let all: Vec<&NodeVerdict> =
        snapshot.nodes.iter().filter(of).filter(|node| node.member.name.as_str() > after).collect();
    let mut answer = Success::of(all.iter().take(most).map(|node| Node::with_due(node, &rest)).collect());
    if all.len() > most {
        answer.infos.push(format!("{} more nodes match: repeat the request with `after`", all.len() - most));
    }
    Ok(answer)
}

/// Gets a node by name or unique hostname.
#[utoipa::path(get, path = "/api/v1/nodes/{node}", tag = "nodes", operation_id = "get_node",
    params(("node" = String, Path, description = "A node name or hostname")),
    responses((status = 200, body = Success<NodeDetail>), CommonErrors, LookupErrors))]
pub(crate) async fn get(
    State(rest): State<Rest>,
    Path(name): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<NodeDetail>, Failure> {
    let node = resolve(&rest.snapshot(), &name)?.clone();
    let detail = move |rest: &Rest| {
        let (listeners, portless_instances) =
            listeners(rest.agents.records(), &node.member).into_iter().partition(Listener::has_address);
        NodeDetail {
            node: Node::with_due(&node, rest),
            metrics: HostStats::read(rest, &node),
            components: reported(rest.agents.records(), &node).into_iter().map(Into::into).collect(),
            reports: (observations(rest.agents.records(), &node.member).iter())
                .map(|observation| observation_record(observation, &node.member))
                .collect(),
            listeners,
            portless_instances,
        }
    };

    Ok(Success::of(rest.read(detail).await?))
}
