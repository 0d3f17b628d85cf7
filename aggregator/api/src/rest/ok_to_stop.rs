//! The endpoint that says whether nodes are safe to stop.

use super::bridge::{Bridge, failure};
use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::Query;
use super::stop::node_list;
use crate::grpc::maintenance::MaintenanceHandler;
use crate::http::envelope::{Failure, Success};
use crate::shard::Shards;
use axum::Extension;
use futures_util::FutureExt;
use quorate_proto::current::maintenance_service_server::MaintenanceService;
use quorate_proto::current::{self, CheckStopRequest, CheckStopResponse};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tonic::Status;

/// The question.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct StopParams {
    /// 1 to 1,000 nodes that would stop at the same time, separated by commas.
    nodes: String,
    /// Refuses `interrupts` and `unknown` answers, whatever the aggregator's configuration.
    strict: Option<bool>,
}

/// Whether nodes are safe to stop.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct StopVerdict {
    /// False also if a state that matters is unknown. Unless `strict` is true, check `instances` too.
    safe: bool,
    /// Whether `interrupts` and `unknown` answers make `safe` false.
    strict: bool,
    /// Whether waiting cannot help.
    permanent: bool,
    /// Why it is not safe, one line each.
    reasons: Vec<String>,
    /// What remains after the stop, and what could not be checked.
    notes: Vec<String>,
    /// One answer for each serving instance on the nodes. `reasons` and `notes` have them as text too.
    instances: Vec<InstanceAnswer>,
    /// What would keep the nodes from coming back, each with its fix. It leaves `safe` as it is.
    obstacles: Vec<String>,
}

/// What a stop does to one service on one node.
#[derive(Serialize, utoipa::ToSchema)]
struct InstanceAnswer {
    node: String,
    /// The name of its unit, container or program. It is `unlisted` for the services that the node's agent cannot list.
    service: String,
    /// `covered`, `accepted`, `interrupts` or `unknown`.
    answer: String,
    /// What the answer rests on.
    basis: String,
    /// The command that covers or accepts the service; empty if none is needed.
    command: String,
}

impl From<current::Safety> for StopVerdict {
    fn from(safety: current::Safety) -> StopVerdict {
        let current::Safety { safe, strict, permanent, reasons, notes, obstacles, instances, .. } = safety;
        let instances = instances.into_iter().map(InstanceAnswer::from).collect();
        StopVerdict { safe, strict, permanent, reasons, notes, obstacles, instances }
    }
}

impl From<current::InstanceAnswer> for InstanceAnswer {
    fn from(instance: current::InstanceAnswer) -> InstanceAnswer {
        let current::InstanceAnswer { node, service, answer, basis, command, .. } = instance;
        InstanceAnswer { node, service, answer, basis, command }
    }
}

/// Says whether nodes of any shards are safe to stop. It reserves nothing, and takes up to 30 s.
#[utoipa::path(get, path = "/api/v1/ok-to-stop", tag = "maintenance", params(StopParams),
    responses((status = 200, body = Success<StopVerdict>), CommonErrors, MutationErrors))]
pub(crate) async fn check_stop(
    maintenance: Bridge<MaintenanceHandler>,
    shards: Option<Extension<Arc<Shards>>>,
    Query(params): Query<StopParams>,
) -> Result<Success<StopVerdict>, Failure> {
    let mut request = CheckStopRequest::default();
    request.nodes = node_list(&params.nodes);
    request.strict = params.strict.unwrap_or(false);

    let response = match &shards {
        Some(Extension(shards)) => {
            shards.check_stop(maintenance.caller(), request, |part| ask_own(&maintenance, part).boxed()).await
        }
        None => ask_own(&maintenance, request).await,
    };
    Ok(Success::of(response.map_err(failure)?.safety.unwrap_or_default().into()))
}

async fn ask_own(
    maintenance: &Bridge<MaintenanceHandler>,
    request: CheckStopRequest,
) -> Result<CheckStopResponse, Status> {
    Ok(maintenance.service.check_stop(maintenance.request(request)).await?.into_inner())
}
