//! Receiver requests.

use super::{CallError, Connection};
use crate::view;
use quorate_proto::v1::{self, notify_service_client::NotifyServiceClient};
use tonic::transport::Channel;

impl Connection {
    /// Lists all receivers and the undelivered pages.
    pub(crate) async fn receivers(&self) -> Result<view::ReceiverList, CallError> {
        let request = self.request(v1::ListReceiversRequest {});
        Ok(self.call("list receivers", self.notify().list_receivers(request)).await?.into())
    }

    /// Sends a test page to a receiver.
    pub(crate) async fn send_test(&self, receiver: &str) -> Result<(), CallError> {
        let request = self.request(v1::SendTestRequest { receiver: receiver.to_owned() });
        self.call("send the test page", self.notify().send_test(request)).await.map(drop)
    }

    fn notify(&self) -> NotifyServiceClient<Channel> {
        NotifyServiceClient::new(self.channel.clone()).max_decoding_message_size(super::MESSAGE_BYTES_MAX)
    }
}
