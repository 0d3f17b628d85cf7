//! Endpoints for stored receivers, routes and status page settings.

use super::bridge::{Bridge, failure, non_empty};
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::{Body, Path, Query};
use crate::http::envelope::{Failure, Success};
use crate::settings::{STATUS_PAGE, StoredSettings};
use quorate_notify::stored::{Definition, RECEIVER, ROUTE};
use quorate_proto::convert::json;
use quorate_proto::current;
use quorate_proto::current::setting_service_server::SettingService;
use serde::Serialize;

type Outcome = Result<Success<Option<String>>, Failure>;

/// The settings that were stored through the API.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct SettingList {
    /// By kind and name.
    settings: Vec<SettingRecord>,
    /// Whether the configuration file turns the status page on.
    status_page_in_file: bool,
}

/// A stored setting.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct SettingRecord {
    /// `receiver`, `route` or `status_page`.
    kind: String,
    /// Empty for the status page.
    name: String,
    /// Its keys, except for secrets.
    #[schema(value_type = HashMap<String, Value>)]
    definition: Definition,
    /// The secret keys that have a value.
    secrets: Vec<String>,
    /// Why it is not fully in effect on this aggregator.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

impl From<current::Setting> for SettingRecord {
    fn from(setting: current::Setting) -> SettingRecord {
        let current::Setting { kind, name, definition, secrets, problem, .. } = setting;
        let definition = json::object(definition.unwrap_or_default());
        SettingRecord { kind, name, definition, secrets, problem: non_empty(problem) }
    }
}

/// Lists the stored receivers, routes and status page settings, without their secrets.
#[utoipa::path(get, path = "/api/v1/settings", tag = "settings",
    responses((status = 200, body = Success<SettingList>), CommonErrors))]
pub(crate) async fn list_settings(
    stored: Bridge<StoredSettings>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<SettingList>, Failure> {
    let current::ListSettingsResponse { settings, status_page_in_file, .. } = stored.service.list();
    Ok(Success::of(SettingList {
        settings: settings.into_iter().map(Into::into).collect(),
        status_page_in_file,
    }))
}

/// Creates or replaces a receiver. An absent secret keeps its value, unless the destination changes.
#[utoipa::path(put, path = "/api/v1/receivers/{name}", tag = "settings", request_body = HashMap<String, Value>,
    params(("name" = String, Path, description = "Receiver name")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn put_receiver(
    stored: Bridge<StoredSettings>,
    Path(name): Path,
    Query(NoParams {}): Query<NoParams>,
    Body(body): Body<Definition>,
) -> Outcome {
    put(&stored, RECEIVER, name, &body).await
}

/// Removes a stored receiver that no stored route names.
#[utoipa::path(delete, path = "/api/v1/receivers/{name}", tag = "settings",
    params(("name" = String, Path, description = "Receiver name")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn delete_receiver(
    stored: Bridge<StoredSettings>,
    Path(name): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Outcome {
    delete(&stored, RECEIVER, name).await
}

/// Creates or replaces a route, which applies in addition to all others.
#[utoipa::path(put, path = "/api/v1/routes/{name}", tag = "settings", request_body = HashMap<String, Value>,
    params(("name" = String, Path, description = "Route name")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn put_route(
    stored: Bridge<StoredSettings>,
    Path(name): Path,
    Query(NoParams {}): Query<NoParams>,
    Body(body): Body<Definition>,
) -> Outcome {
    put(&stored, ROUTE, name, &body).await
}

/// Removes a stored route.
#[utoipa::path(delete, path = "/api/v1/routes/{name}", tag = "settings",
    params(("name" = String, Path, description = "Route name")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn delete_route(
    stored: Bridge<StoredSettings>,
    Path(name): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Outcome {
    delete(&stored, ROUTE, name).await
}

/// Replaces the stored `enabled`, `title` and `service` of the status page.
#[utoipa::path(put, path = "/api/v1/status-page", tag = "settings", request_body = HashMap<String, Value>,
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn put_status_page(
    stored: Bridge<StoredSettings>,
    Query(NoParams {}): Query<NoParams>,
    Body(body): Body<Definition>,
) -> Outcome {
    put(&stored, STATUS_PAGE, String::new(), &body).await
}

/// Removes the stored settings of the status page.
#[utoipa::path(delete, path = "/api/v1/status-page", tag = "settings",
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn delete_status_page(
    stored: Bridge<StoredSettings>,
    Query(NoParams {}): Query<NoParams>,
) -> Outcome {
    delete(&stored, STATUS_PAGE, String::new()).await
}

async fn put(stored: &Bridge<StoredSettings>, kind: &str, name: String, body: &Definition) -> Outcome {
    let mut request = current::PutSettingRequest::default();
    request.kind = kind.to_owned();
    request.name = name;
    request.definition = Some(json::structure(body));
    request.replace = true;
    let response = stored.service.put_setting(stored.request(request)).await.map_err(failure)?;
    Ok(Success { warnings: response.into_inner().warnings, ..Success::of(None) })
}

async fn delete(stored: &Bridge<StoredSettings>, kind: &str, name: String) -> Outcome {
    let mut request = current::DeleteSettingRequest::default();
    request.kind = kind.to_owned();
    request.name = name;
    stored.service.delete_setting(stored.request(request)).await.map_err(failure)?;
    Ok(Success::of(None))
}
