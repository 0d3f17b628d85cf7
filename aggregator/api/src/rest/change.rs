//! Endpoints for change events. `/api/v1/events` is the stream of live updates.

use super::alert::moment;
use super::bridge::{Bridge, failure, rfc3339};
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::{Body, Path, Query};
use crate::grpc::cause::CauseHandler;
use crate::http::envelope::{Failure, Success};
use quorate_proto::convert::timestamp;
use quorate_proto::current::event_service_server::EventService;
use quorate_proto::{current, v1};
use serde::{Deserialize, Serialize};

/// A change. Absent values are empty.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct ChangeEventRecord {
    id: String,
    time: String,
    /// Quorate records `reboot`, `kernel`, `restart`, `oom_kill`, `version`, `config`, `quorum_leader`,
    /// `quorum_members` and `quorum_mode`.
    kind: String,
    node: String,
    service: String,
    /// One line of plain text.
    text: String,
    /// The user who made or recorded the change.
    user: String,
}

/// Change events.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct ChangeEventList {
    /// Newest first.
    events: Vec<ChangeEventRecord>,
    /// Older events match too.
    limit_reached: bool,
}

/// Selects change events.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ChangesParams {
    /// RFC 3339 or Unix seconds. Default: 24 hours before `to`.
    from: Option<String>,
    /// Default: no limit.
    to: Option<String>,
    /// With both a node and a service, an event needs only one of them.
    node: Option<String>,
    /// A service, unit or container.
    service: Option<String>,
    /// The kind of change.
    kind: Option<String>,
    /// At most 5000. Default: 200.
    limit: Option<u32>,
}

/// A change to record.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChangeEventRequest {
    /// At most 1,000 characters.
    text: String,
    /// Without a node and a service, the change concerns the whole fleet.
    node: Option<String>,
    service: Option<String>,
    /// One lower-case word. Default: `change`.
    kind: Option<String>,
    /// RFC 3339, or Unix seconds as a string. Default: now.
    time: Option<String>,
}

impl From<v1::ChangeEvent> for ChangeEventRecord {
    fn from(v1::ChangeEvent { id, time, kind, node, service, text, user, .. }: v1::ChangeEvent) -> Self {
        ChangeEventRecord { id, time: rfc3339(time).unwrap_or_default(), kind, node, service, text, user }
    }
}

/// Lists change events.
#[utoipa::path(get, path = "/api/v1/changes", tag = "changes", params(ChangesParams),
    responses((status = 200, body = Success<ChangeEventList>), CommonErrors))]
pub(crate) async fn list_changes(
    events: Bridge<CauseHandler>,
    Query(ChangesParams { from, to, node, service, kind, limit }): Query<ChangesParams>,
) -> Result<Success<ChangeEventList>, Failure> {
    let mut request = current::ListEventsRequest::default();
    request.start = moment("from", from.as_deref())?.map(timestamp);
    request.end = moment("to", to.as_deref())?.map(timestamp);
    request.limit = limit.unwrap_or(0);
    request.node = node.unwrap_or_default();
    request.service = service.unwrap_or_default();
    request.kind = kind.unwrap_or_default();
    let list = events.service.list_events(events.request(request)).await.map_err(failure)?.into_inner();
    let events = list.events.into_iter().map(Into::into).collect();
    Ok(Success::of(ChangeEventList { events, limit_reached: list.limit_reached }))
}

/// Records a change.
#[utoipa::path(post, path = "/api/v1/changes", tag = "changes", request_body = ChangeEventRequest,
    responses((status = 200, body = Success<ChangeEventRecord>), CommonErrors, MutationErrors))]
pub(crate) async fn create_change(
    events: Bridge<CauseHandler>,
    Query(NoParams {}): Query<NoParams>,
    Body(ChangeEventRequest { text, node, service, kind, time }): Body<ChangeEventRequest>,
) -> Result<Success<ChangeEventRecord>, Failure> {
    let mut request = v1::AddEventRequest::default();
    request.text = text;
    request.time = moment("time", time.as_deref())?.map(timestamp);
    request.node = node.unwrap_or_default();
    request.service = service.unwrap_or_default();
    request.kind = kind.unwrap_or_default();
    let added = events.service.add_event(events.request(request)).await.map_err(failure)?.into_inner();
    Ok(Success { warnings: added.warnings, ..Success::of(added.event.unwrap_or_default().into()) })
}

/// Removes a change event.
#[utoipa::path(delete, path = "/api/v1/changes/{id}", tag = "changes",
    params(("id" = String, Path, description = "Event ID")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn delete_change(
    events: Bridge<CauseHandler>,
    Path(id): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Option<String>>, Failure> {
    let mut request = v1::DeleteEventRequest::default();
    request.id = id;
    events.service.delete_event(events.request(request)).await.map_err(failure)?;
    Ok(Success::of(None))
}
