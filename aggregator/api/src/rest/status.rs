//! `/status` (health, clusters and host) and `/` (service description).

use super::Rest;
use super::cluster::{ClusterHealth, NoParams};
use super::error_schemas::CommonErrors;
use super::extract::Query;
use super::health::Health;
use super::service::ServiceChecks;
use crate::http::envelope::{Failure, Success};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Serialize;

/// The aggregator's health, with cluster and host details.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Status {
    /// Same as `/health`.
    #[serde(flatten)]
    pub health: Health,
    /// Details of each cluster.
    pub clusters: Vec<ClusterHealth>,
    /// The aggregator's host.
    pub system: System,
}

/// A host.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct System {
    /// Its hostname.
    pub hostname: String,
    /// Its operating system.
    pub os: &'static str,
    /// Its architecture.
    pub arch: &'static str,
    /// Release of its kernel.
    pub kernel: String,
    /// Number of usable CPUs; absent if unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_count: Option<usize>,
}

impl System {
    fn own() -> System {
        let names = rustix::system::uname();
        System {
            hostname: names.nodename().to_string_lossy().into_owned(),
            os: std::env::consts::OS,
            arch: std::env::consts::ARCH,
            kernel: names.release().to_string_lossy().into_owned(),
            cpu_count: std::thread::available_parallelism().ok().map(Into::into),
        }
    }
}

/// Gets the aggregator's health, clusters and host details.
#[utoipa::path(get, path = "/status", tag = "health", operation_id = "get_status", responses(
    (status = 200, body = Status, description = "Healthy"),
    (status = 503, body = Status, description = "Unhealthy; see `reasons`"), CommonErrors))]
pub(crate) async fn get(
    State(rest): State<Rest>,
    sources: super::health::HealthSources,
    checks: ServiceChecks,
    Query(NoParams {}): Query<NoParams>,
) -> Result<(StatusCode, Json<Status>), Failure> {
    let health = Health::of(&rest, &checks.services(), &sources);
    let code = health.code();
    let clusters = ClusterHealth::all(&rest);
    let system = System::own();
    Ok((code, Json(Status { health, clusters, system })))
}

/// Supported features, named as in the documentation.
const FEATURES: [&str; 17] = [
    "nodes",
    "clusters",
    "quorum",
    "services",
    "metrics",
    "history",
    "processes",
    "alerts",
    "rules",
    "silences",
    "explain",
    "plan",
    "diagnostics",
    "updates",
    "remote_write",
    "dashboard",
    "openapi",
];

/// Description of the service.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct About {
    /// Program name.
    pub service: &'static str,
    /// Its version.
    pub version: &'static str,
    /// Supported features.
    pub features: Vec<&'static str>,
    /// Path of the OpenAPI document.
    pub openapi: &'static str,
}

/// Gets the service's name, version and features.
#[utoipa::path(get, path = "/", tag = "health",
    responses((status = 200, body = Success<About>), CommonErrors))]
pub(crate) async fn about(Query(NoParams {}): Query<NoParams>) -> Result<Success<About>, Failure> {
    let about = About {
        service: "quorate-aggregator",
        version: env!("CARGO_PKG_VERSION"),
        features: FEATURES.to_vec(),
        openapi: "/api/openapi.json",
    };
    Ok(Success::of(about))
}
