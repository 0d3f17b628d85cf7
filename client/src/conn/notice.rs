//! Requests about the notices of the status page.

use super::{CallError, Connection, MESSAGE_BYTES_MAX};
use crate::view::{Notice, NoticeList};
use quorate_proto::v1::{self, notice_service_client::NoticeServiceClient};
use tonic::transport::Channel;

/// A change to a notice; `None` keeps a value.
#[derive(Debug, Default)]
pub(crate) struct NoticeEdit {
    pub kind: Option<String>,
    pub title: Option<String>,
    pub text: Option<String>,
    pub resolved: Option<bool>,
}

impl Connection {
    /// Lists all notices.
    pub(crate) async fn notices(&self) -> Result<NoticeList, CallError> {
        let request = self.request(v1::ListNoticesRequest::default());
        Ok(self.call("list notices", self.notice_service().list_notices(request)).await?.into())
    }

    /// Changes a notice or, without an ID, publishes one. Also returns warnings.
    pub(crate) async fn put_notice(
        &self,
        id: Option<String>,
        edit: NoticeEdit,
    ) -> Result<(Notice, Vec<String>), CallError> {
        let mut request = v1::PutNoticeRequest::default();
        request.id = id.unwrap_or_default();
        request.kind = edit.kind;
        request.title = edit.title;
        request.text = edit.text;
        request.resolved = edit.resolved;
        let answer =
            self.call("save the notice", self.notice_service().put_notice(self.request(request))).await?;
        Ok((answer.notice.unwrap_or_default().into(), answer.warnings))
    }

    /// Deletes a notice.
    pub(crate) async fn delete_notice(&self, id: &str) -> Result<(), CallError> {
        let mut request = v1::DeleteNoticeRequest::default();
        request.id = id.to_owned();
        self.call("remove the notice", self.notice_service().delete_notice(self.request(request)))
            .await
            .map(drop)
    }

    fn notice_service(&self) -> NoticeServiceClient<Channel> {
        NoticeServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}
