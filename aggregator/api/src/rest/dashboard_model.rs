//! Endpoints for dashboards in Grafana's JSON model.

use super::bridge::{Bridge, failure};
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::{Path, Query};
use crate::grpc::dashboard::status_of;
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::body::Bytes;
use axum::http::StatusCode;
use quorate_dashboards::{Catalog, Dashboard, DashboardError, Expected, ModelError, Uid};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// A dashboard, without its model.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct DashboardSummary {
    uid: String,
    title: String,
    tags: Vec<String>,
    /// `built_in`, `file` or `stored`. Only a stored dashboard can be changed.
    source: &'static str,
    /// Changes with the model.
    version: String,
    /// Only for a stored dashboard.
    #[serde(skip_serializing_if = "Option::is_none")]
    changed_at: Option<String>,
    /// Only for a stored dashboard.
    #[serde(skip_serializing_if = "Option::is_none")]
    changed_by: Option<String>,
}

/// A dashboard.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct DashboardRecord {
    #[serde(flatten)]
    summary: DashboardSummary,
    /// Grafana's JSON model.
    #[schema(value_type = HashMap<String, Value>)]
    model: Box<RawValue>,
    /// The panels, data sources, transformations and variables that are not drawn.
    unsupported: Vec<String>,
}

/// Parameters for creating a dashboard.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct CreateParams {
    /// Replaces a stored dashboard with the same UID.
    overwrite: Option<bool>,
}

/// Parameters for changing a dashboard.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct UpdateParams {
    /// The version that was edited. If the dashboard has changed since, the response is 409.
    version: String,
}

/// Lists the dashboards by title.
#[utoipa::path(get, path = "/api/v1/dashboards", tag = "dashboards",
    responses((status = 200, body = Success<Vec<DashboardSummary>>), CommonErrors))]
pub(crate) async fn list_dashboards(
    catalog: Bridge<Catalog>,
    Query(NoParams {}): Query<NoParams>,
) -> Success<Vec<DashboardSummary>> {
    let (dashboards, warnings) = catalog.service.list().await;
    Success { warnings, ..Success::of(dashboards.iter().map(|dashboard| summary(dashboard)).collect()) }
}

/// Gets a dashboard.
#[utoipa::path(get, path = "/api/v1/dashboards/{uid}", tag = "dashboards",
    params(("uid" = String, Path, description = "Dashboard UID")),
    responses((status = 200, body = Success<DashboardRecord>), (status = 404, body = Failure), CommonErrors))]
pub(crate) async fn get_dashboard(
    catalog: Bridge<Catalog>,
    Path(uid): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<DashboardRecord>, Failure> {
    let (dashboard, warning) = catalog.service.get(&uid).await.map_err(refusal)?;
    Ok(Success { warnings: Vec::from_iter(warning), ..record(&dashboard)? })
}

/// Stores a dashboard as Grafana exports it. Without a `uid`, it gets a new one.
#[utoipa::path(post, path = "/api/v1/dashboards", tag = "dashboards", params(CreateParams),
    request_body = HashMap<String, Value>,
    responses((status = 201, body = Success<DashboardRecord>), (status = 413, body = Failure), CommonErrors, MutationErrors))]
pub(crate) async fn create_dashboard(
    catalog: Bridge<Catalog>,
    Query(CreateParams { overwrite }): Query<CreateParams>,
    body: Bytes,
) -> Result<(StatusCode, Success<DashboardRecord>), Failure> {
    let expected = if overwrite == Some(true) { Expected::Any } else { Expected::Absent };
    let dashboard = catalog
        .service
        .put(catalog.actor(), body.into(), Uid::OwnOrRandom, expected)
        .await
        .map_err(refusal)?;
    Ok((StatusCode::CREATED, record(&dashboard)?))
}

/// Replaces a stored dashboard, unless another editor has changed it.
#[utoipa::path(put, path = "/api/v1/dashboards/{uid}", tag = "dashboards",
    params(("uid" = String, Path, description = "Dashboard UID"), UpdateParams),
    request_body = HashMap<String, Value>,
    responses((status = 200, body = Success<DashboardRecord>), (status = 413, body = Failure), CommonErrors, MutationErrors))]
pub(crate) async fn update_dashboard(
    catalog: Bridge<Catalog>,
    Path(uid): Path,
    Query(UpdateParams { version }): Query<UpdateParams>,
    body: Bytes,
) -> Result<Success<DashboardRecord>, Failure> {
    let saved =
        catalog.service.put(catalog.actor(), body.into(), Uid::Only(&uid), Expected::Version(&version)).await;
    record(&saved.map_err(refusal)?)
}

/// Deletes a stored dashboard.
#[utoipa::path(delete, path = "/api/v1/dashboards/{uid}", tag = "dashboards",
    params(("uid" = String, Path, description = "Dashboard UID")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn delete_dashboard(
    catalog: Bridge<Catalog>,
    Path(uid): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Option<String>>, Failure> {
    catalog.service.delete(catalog.actor(), &uid).await.map_err(refusal)?;
    Ok(Success::of(None))
}

fn summary(dashboard: &Dashboard) -> DashboardSummary {
    let (changed_at, changed_by) = dashboard.changed.clone().map(|(at, by)| (at.to_string(), by)).unzip();
    let uid = dashboard.uid.clone();
    let title = dashboard.title.clone();
    let tags = dashboard.tags.clone();
    DashboardSummary {
        uid,
        title,
        tags,
        source: dashboard.source.as_str(),
        version: dashboard.version.clone(),
        changed_at,
        changed_by,
    }
}

fn record(dashboard: &Dashboard) -> Result<Success<DashboardRecord>, Failure> {
    let model = dashboard.model().and_then(|text| Ok(RawValue::from_string(text)?));
    let model = model.map_err(|error| Failure::new(FailureKind::Internal, error.to_string()))?;
    Ok(Success::of(DashboardRecord {
        summary: summary(dashboard),
        model,
        unsupported: dashboard.unsupported.clone(),
    }))
}

fn refusal(error: DashboardError) -> Failure {
    match error {
        DashboardError::Model(ModelError::TooLarge { .. }) => {
            Failure::new(FailureKind::TooLarge, error.to_string())
        }
        error => failure(status_of(error)),
    }
}
