//! Endpoints for the notices of the public status page.

use super::bridge::{Bridge, failure, rfc3339};
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::{Body, Path, Query};
use crate::grpc::notice::NoticeHandler;
use crate::http::envelope::{Failure, Success};
use quorate_proto::v1;
use quorate_proto::v1::notice_service_server::NoticeService;
use serde::{Deserialize, Serialize};

/// A notice on the status page.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct NoticeRecord {
    id: String,
    /// `incident`, `maintenance` or `info`.
    kind: String,
    title: String,
    /// Plain text.
    text: String,
    created_at: String,
    changed_at: String,
    /// Not shown on the status page.
    changed_by: String,
    /// Absent while the notice is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    resolved_at: Option<String>,
}

/// All notices.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct NoticeList {
    /// Whether the status page is served, at `/public/`.
    page_enabled: bool,
    /// Newest first.
    notices: Vec<NoticeRecord>,
}

/// A new notice, or a change to one. Absent keys keep their values.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoticeRequest {
    /// `incident` (the default), `maintenance` or `info`.
    kind: Option<String>,
    /// Required for a new notice; at most 200 characters.
    title: Option<String>,
    /// Plain text; at most 10,000 characters.
    text: Option<String>,
    /// Whether it is over.
    resolved: Option<bool>,
}

impl From<v1::Notice> for NoticeRecord {
    fn from(notice: v1::Notice) -> NoticeRecord {
        let v1::Notice { id, kind, title, text, created_at, changed_at, resolved_at, changed_by, .. } =
            notice;
        let [created_at, changed_at] = [created_at, changed_at].map(|at| rfc3339(at).unwrap_or_default());
        NoticeRecord {
            id,
            kind,
            title,
            text,
            created_at,
            changed_at,
            changed_by,
            resolved_at: rfc3339(resolved_at),
        }
    }
}

/// Lists the notices of the status page.
#[utoipa::path(get, path = "/api/v1/notices", tag = "notices",
    responses((status = 200, body = Success<NoticeList>), CommonErrors))]
pub(crate) async fn list_notices(
    notices: Bridge<NoticeHandler>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<NoticeList>, Failure> {
    let list = notices.service.list_notices(notices.request(v1::ListNoticesRequest::default())).await;
    let v1::ListNoticesResponse { notices, page_enabled, warnings, .. } = list.map_err(failure)?.into_inner();
    Ok(Success {
        warnings,
        ..Success::of(NoticeList { page_enabled, notices: notices.into_iter().map(Into::into).collect() })
    })
}

/// Publishes a notice.
#[utoipa::path(post, path = "/api/v1/notices", tag = "notices", request_body = NoticeRequest,
    responses((status = 200, body = Success<NoticeRecord>), CommonErrors, MutationErrors))]
pub(crate) async fn create_notice(
    notices: Bridge<NoticeHandler>,
    Query(NoParams {}): Query<NoParams>,
    Body(body): Body<NoticeRequest>,
) -> Result<Success<NoticeRecord>, Failure> {
    put(&notices, String::new(), body).await
}

/// Changes or resolves a notice.
#[utoipa::path(patch, path = "/api/v1/notices/{id}", tag = "notices", request_body = NoticeRequest,
    params(("id" = String, Path, description = "Notice ID")),
    responses((status = 200, body = Success<NoticeRecord>), CommonErrors, MutationErrors))]
pub(crate) async fn update_notice(
    notices: Bridge<NoticeHandler>,
    Path(id): Path,
    Query(NoParams {}): Query<NoParams>,
    Body(body): Body<NoticeRequest>,
) -> Result<Success<NoticeRecord>, Failure> {
    put(&notices, id, body).await
}

/// Removes a notice, also from the past notices.
#[utoipa::path(delete, path = "/api/v1/notices/{id}", tag = "notices",
    params(("id" = String, Path, description = "Notice ID")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn delete_notice(
    notices: Bridge<NoticeHandler>,
    Path(id): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Option<String>>, Failure> {
    let mut request = v1::DeleteNoticeRequest::default();
    request.id = id;
    notices.service.delete_notice(notices.request(request)).await.map_err(failure)?;
    Ok(Success::of(None))
}

async fn put(
    notices: &Bridge<NoticeHandler>,
    id: String,
    body: NoticeRequest,
) -> Result<Success<NoticeRecord>, Failure> {
    let mut request = v1::PutNoticeRequest::default();
    request.id = id;
    request.kind = body.kind;
    request.title = body.title;
    request.text = body.text;
    request.resolved = body.resolved;
    let response = notices.service.put_notice(notices.request(request)).await.map_err(failure)?.into_inner();
    Ok(Success { warnings: response.warnings, ..Success::of(response.notice.unwrap_or_default().into()) })
}
