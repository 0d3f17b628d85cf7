//! Shard endpoint: which shard monitors which clusters, and whether its leader is reachable.

use super::cluster::NoParams;
use super::error_schemas::CommonErrors;
use super::extract::Query;
use crate::http::envelope::{Failure, Success};
use crate::shard::Shards;
use axum::Extension;
use serde::Serialize;
use std::sync::Arc;

/// A shard, as the responding leader sees it.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub struct Shard {
    /// Its name.
    name: String,
    /// Whether it is the responding leader's own shard.
    local: bool,
    /// The gRPC addresses of its aggregators.
    addresses: Vec<String>,
    /// Its clusters. Empty for the shard that takes all other clusters.
    clusters: Vec<String>,
    /// Why its leader cannot be reached; absent if it can.
    #[serde(skip_serializing_if = "Option::is_none")]
    unreachable: Option<String>,
    /// Whether its `[[shard]]` or `[[check]]` sections differ from the responding leader's.
    config_differs: bool,
}

/// Lists shards, sorted by name. The list is empty unless the fleet is sharded.
#[utoipa::path(get, path = "/api/v1/shards", tag = "clusters", operation_id = "list_shards",
    responses((status = 200, body = Success<Vec<Shard>>), CommonErrors))]
pub async fn list(
    shards: Option<Extension<Arc<Shards>>>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<Shard>>, Failure> {
    let Some(Extension(shards)) = shards else { return Ok(Success::of(Vec::new())) };
    let (placement, unreachable) = (shards.placement(), shards.unreachable());
    let all = placement.shards().map(|shard| Shard {
        name: shard.name.clone(),
        local: shard.name == placement.own(),
        addresses: shard.addresses.clone(),
        clusters: shard.clusters.clone(),
        unreachable: unreachable.iter().find(|it| it.name == shard.name).map(|it| it.reason.clone()),
        config_differs: shards.peers().any(|peer| peer.name == shard.name && peer.agrees == Some(false)),
    });
    Ok(Success::of(all.collect()))
}
