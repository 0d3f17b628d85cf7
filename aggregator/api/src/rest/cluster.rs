//! Cluster endpoint: health, quorum, failure margin and zones.

use super::Rest;
use super::error_schemas::CommonErrors;
use super::extract::Query;
use super::service_quorum::ServiceQuorum;
use super::voters::{self, Link, Side, Vote};
use crate::http::envelope::{Failure, Success};
use axum::extract::State;
use quorate_common::model::cluster::ClusterVerdict;
use quorate_common::model::node::NodeName;
use quorate_common::model::time::WallTime;
use serde::{Deserialize, Serialize};

/// No parameters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NoParams {}

/// A zone and the effect of losing it.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Zone {
    /// Zone name; empty for nodes without a zone.
    pub zone: String,
    /// Total weight of the zone's voters.
    pub weight: u32,
    /// Weight of the zone's live voters.
    pub alive: u32,
    /// Whether losing this zone would lose the current quorum.
    pub decides: bool,
}

/// Health and quorum of a cluster.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct ClusterHealth {
    /// Cluster name.
    pub name: String,
    /// `healthy`, `degraded`, `unhealthy` or `unknown`.
    pub status: &'static str,
    /// Reasons why the cluster is not healthy.
    pub reasons: Vec<String>,
    /// Members that respond: healthy or degraded.
    pub healthy_nodes: u32,
    /// Declared members.
    pub total_nodes: u32,
    /// Members that are degraded.
    pub degraded_nodes: Vec<String>,
    /// Members that do not respond.
    pub unhealthy_nodes: Vec<String>,
    /// Members whose state is unknown.
    pub unknown_nodes: Vec<String>,
    /// `available`, `at_risk`, `lost`, `unknown` or `not_applicable`.
    pub quorum_status: &'static str,
    /// Total votes.
    pub votes_total: u32,
    /// Votes needed for quorum.
    pub votes_needed: u32,
    /// Votes of members known to be alive.
    pub votes_alive: u32,
    /// Votes of members whose state is unknown.
    pub votes_unknown: u32,
    /// Number of further failures that the quorum is certain to survive; absent without quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub margin: Option<u32>,
    /// Zones that have voters.
    pub zones: Vec<Zone>,
    /// One per voter if the votes follow a check.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub votes: Vec<Vote>,
    /// The reachability matrix, if the voters' agents allow peer probes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    /// The sides of a partition.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sides: Vec<Side>,
    /// The quorums of the services that have a member in it. The cluster's figures are those of its worst quorum.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub quorums: Vec<ServiceQuorum>,
    /// What the count of its declared voters rests on: `heartbeats` or `check`. Absent if it has no voters, or if
    /// `quorums` cover them all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub basis: Option<&'static str>,
    /// One-sentence summary, present if many nodes were lost at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mass_loss: Option<String>,
    /// Time of the last status change.
    pub since: String,
    /// Time of the evaluation.
    pub timestamp: String,
}

impl ClusterHealth {
    /// Converts a cluster's health state as evaluated at `at`.
    pub(crate) fn of(verdict: &ClusterVerdict, at: WallTime) -> ClusterHealth {
        let names = |all: &[NodeName]| all.iter().map(NodeName::to_string).collect();
        let quorum = &verdict.quorum;
        let zones = quorum.zones.iter().map(|it| Zone {
            zone: it.zone.clone(),
            weight: it.weight,
            alive: it.alive,
            decides: it.decides,
        });

        ClusterHealth {
            name: verdict.name.to_string(),
            status: verdict.health.as_str(),
            reasons: verdict.reasons.clone(),
            healthy_nodes: verdict.healthy_nodes,
            total_nodes: verdict.total_nodes,
            degraded_nodes: names(&verdict.degraded_nodes),
            unhealthy_nodes: names(&verdict.unhealthy_nodes),
            unknown_nodes: names(&verdict.unknown_nodes),
            quorum_status: quorum.status.as_str(),
            votes_total: quorum.total,
            votes_needed: quorum.need,
            votes_alive: quorum.alive,
            votes_unknown: quorum.unknown,
            margin: quorum.margin,
            zones: zones.collect(),
            votes: Vec::new(),
            links: Vec::new(),
            sides: Vec::new(),
            quorums: Vec::new(),
            basis: None,
            mass_loss: verdict.mass_loss.clone(),
            since: verdict.since.to_string(),
            timestamp: at.to_string(),
        }
    }

    /// Returns all clusters in the latest snapshot.
    pub(crate) fn all(rest: &Rest) -> Vec<ClusterHealth> {
        let snapshot = rest.snapshot();
        let one = |verdict: &ClusterVerdict| ClusterHealth {
            votes: voters::votes(&snapshot, &verdict.name),
            links: voters::links(&snapshot, &verdict.name),
            sides: voters::sides(&snapshot, &verdict.name),
            quorums: snapshot.service_quorums_of(&verdict.name).map(Into::into).collect(),
            basis: snapshot.declared_basis(&verdict.name),
            ..ClusterHealth::of(verdict, snapshot.at)
        };
        snapshot.clusters.iter().map(one).collect()
    }
}

/// Lists clusters.
#[utoipa::path(get, path = "/api/v1/clusters", tag = "clusters", operation_id = "list_clusters",
    responses((status = 200, body = Success<Vec<ClusterHealth>>), CommonErrors))]
pub(crate) async fn list(
    State(rest): State<Rest>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<ClusterHealth>>, Failure> {
    Ok(Success::of(ClusterHealth::all(&rest)))
}
