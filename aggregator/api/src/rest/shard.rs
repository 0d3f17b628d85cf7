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
pub(crate) struct Shard {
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
pub(crate) async fn list(
    shards: Option<Extension<Arc<Shards>>>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<Shard>>, Failure> {
    let Some(Extension(shards)) = shards else { return Ok(Success::of(Vec::new())) };
    let all = shards.statuses().map(|shard| Shard {
        name: shard.name,
        local: shard.is_local,
        addresses: shard.addresses,
        clusters: shard.clusters,
        unreachable: shard.unreachable,
        config_differs: shard.config_differs,
    });
    Ok(Success::of(all.collect()))
}
