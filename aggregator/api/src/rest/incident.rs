//! The endpoints for incidents.

use super::bridge::{Bridge, failure, rfc3339};
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, LookupErrors, MutationErrors};
use super::extract::{Body, Path, Query};
use crate::grpc::cause::CauseHandler;
use crate::http::envelope::{Failure, Success};
use quorate_common::quantity::Period;
use quorate_proto::current;
use quorate_proto::current::incident_service_server::IncidentService;
use serde::{Deserialize, Serialize};

/// The alerts of one failure.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct IncidentRecord {
    /// The alert at the root is first.
    alert_ids: Vec<String>,
    title: String,
    /// May be empty.
    cause: String,
    severity: String,
    state: String,
    start_time: String,
    /// Oldest first. Empty in a list and in the response to an acknowledgement.
    timeline: Vec<IncidentEntryRecord>,
}

/// One step of an incident.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct IncidentEntryRecord {
    time: String,
    kind: String,
    text: String,
    /// Empty unless it is about an alert.
    alert_id: String,
}

/// An acknowledgement of an incident.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct IncidentAckRequest {
    message: Option<String>,
    /// Such as `2h`. Default: until each alert resolves.
    lasts: Option<String>,
    /// The person that the caller acts for.
    on_behalf_of: Option<String>,
}

/// Lists the open incidents.
#[utoipa::path(get, path = "/api/v1/incidents", tag = "alerts",
    responses((status = 200, body = Success<Vec<IncidentRecord>>), CommonErrors))]
pub(crate) async fn list_incidents(
    causes: Bridge<CauseHandler>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<IncidentRecord>>, Failure> {
    let request = causes.request(current::ListIncidentsRequest::default());
    let response = causes.service.list_incidents(request).await.map_err(failure)?;
    Ok(Success::of(response.into_inner().incidents.into_iter().map(record).collect()))
}

/// Returns the incident of an alert, with its timeline.
#[utoipa::path(get, path = "/api/v1/alerts/{alert_id}/incident", tag = "alerts",
    params(("alert_id" = String, Path, description = "Alert ID")),
    responses((status = 200, body = Success<IncidentRecord>), CommonErrors, LookupErrors))]
pub(crate) async fn get_incident(
    causes: Bridge<CauseHandler>,
    Path(id): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<IncidentRecord>, Failure> {
    let mut request = current::GetIncidentRequest::default();
    request.alert_id = id;
    let response = causes.service.get_incident(causes.request(request)).await.map_err(failure)?;
    Ok(Success::of(record(response.into_inner().incident.unwrap_or_default())))
}

/// Acknowledges an incident's firing alerts that share an alert's root.
#[utoipa::path(post, path = "/api/v1/alerts/{alert_id}/incident/acknowledge", tag = "alerts",
    params(("alert_id" = String, Path, description = "Alert ID")), request_body = IncidentAckRequest,
    responses((status = 200, body = Success<IncidentRecord>), CommonErrors, MutationErrors))]
pub(crate) async fn acknowledge_incident(
    causes: Bridge<CauseHandler>,
    Path(id): Path,
    Query(NoParams {}): Query<NoParams>,
    Body(IncidentAckRequest { message, lasts, on_behalf_of }): Body<IncidentAckRequest>,
) -> Result<Success<IncidentRecord>, Failure> {
    let lasts = lasts.map(|lasts| lasts.parse::<Period>()).transpose();
    let lasts = lasts.map_err(|error| Failure::bad(format!("field lasts: {error}")))?;
    let mut request = current::AcknowledgeIncidentRequest::default();
    request.alert_id = id;
    request.message = message.unwrap_or_default();
    request.lasts = lasts.and_then(|lasts| lasts.duration().try_into().ok());
    request.on_behalf_of = on_behalf_of.unwrap_or_default();
    let response = causes.service.acknowledge_incident(causes.request(request)).await.map_err(failure)?;
    Ok(Success::of(record(response.into_inner().incident.unwrap_or_default())))
}

fn record(from: current::Incident) -> IncidentRecord {
    let current::Incident { alert_ids, title, cause, severity, state, start_time, timeline, .. } = from;
    let start_time = rfc3339(start_time).unwrap_or_default();
    let timeline = timeline.into_iter().map(entry).collect();
    IncidentRecord { alert_ids, title, cause, severity, state, start_time, timeline }
}

fn entry(
    current::IncidentEntry { time, kind, text, alert_id, .. }: current::IncidentEntry,
) -> IncidentEntryRecord {
    IncidentEntryRecord { time: rfc3339(time).unwrap_or_default(), kind, text, alert_id }
}
