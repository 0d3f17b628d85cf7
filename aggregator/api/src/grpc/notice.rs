//! `NoticeService`: the notices of the public status page.

use super::admin::{actor, refused};
use quorate_identity::registry::NoticeRow;
use quorate_proto::convert::timestamp;
use quorate_proto::v1;
use quorate_proto::v1::notice_service_server::NoticeService;
use quorate_status_page::{NoticeEdit, StatusPage};
use tonic::{Request, Response, Status};

/// Implements `NoticeService`, and backs the same routes of the HTTP API.
#[derive(Clone)]
pub struct NoticeHandler(StatusPage);

impl NoticeHandler {
    /// A handler of this page's notices.
    pub fn new(page: StatusPage) -> NoticeHandler {
        NoticeHandler(page)
    }
}

#[tonic::async_trait]
impl NoticeService for NoticeHandler {
    async fn list_notices(
        &self,
        _: Request<v1::ListNoticesRequest>,
    ) -> Result<Response<v1::ListNoticesResponse>, Status> {
        let mut response = v1::ListNoticesResponse::default();
        response.notices =
            self.0.notices().await.map_err(|error| refused(&error))?.into_iter().map(message).collect();
        response.page_enabled = self.0.is_enabled();
        response.warnings = self.0.warnings();
        Ok(Response::new(response))
    }

    async fn put_notice(
        &self,
        request: Request<v1::PutNoticeRequest>,
    ) -> Result<Response<v1::PutNoticeResponse>, Status> {
        let actor = actor(&request)?;
        let mut edit = NoticeEdit::default();
        let v1::PutNoticeRequest { id, kind, title, text, resolved, .. } = request.into_inner();
        edit.kind = kind;
        edit.title = title;
        edit.text = text;
        edit.resolved = resolved;
        let notice = self.0.put_notice(&actor, Some(&*id).filter(|id| !id.is_empty()), edit).await;
        let mut response = v1::PutNoticeResponse::default();
        response.notice = Some(message(notice.map_err(|error| refused(&error))?));
        response.warnings = self.0.warnings();
        Ok(Response::new(response))
    }

    async fn delete_notice(
        &self,
        request: Request<v1::DeleteNoticeRequest>,
    ) -> Result<Response<v1::DeleteNoticeResponse>, Status> {
        self.0
            .delete_notice(&actor(&request)?, &request.get_ref().id)
            .await
            .map_err(|error| refused(&error))?;
        Ok(Response::new(v1::DeleteNoticeResponse::default()))
    }
}

fn message(row: NoticeRow) -> v1::Notice {
    let mut notice = v1::Notice::default();
    notice.id = row.id;
    notice.kind = row.kind;
    notice.title = row.title;
    notice.text = row.text;
    notice.created_at = Some(timestamp(row.created));
    notice.changed_at = Some(timestamp(row.changed));
    notice.resolved_at = row.resolved.map(timestamp);
    notice.changed_by = row.changed_by;
    notice
}
