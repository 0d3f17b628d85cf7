//! Receiver requests and response conversions.

use super::convert::{all, present, stamp};
use super::{CallError, Connection};
use crate::view;
use quorate_proto::v1::{self, notify_service_client::NotifyServiceClient};
use tonic::transport::Channel;

impl Connection {
    /// Lists all receivers and the undelivered pages.
    pub(crate) async fn receivers(&self) -> Result<view::ReceiverList, CallError> {
        let request = self.request(v1::ListReceiversRequest {});
        let answer = self.call("list receivers", self.notify().list_receivers(request)).await?;
        let (receivers, dead_pages) = (all(answer.receivers), all(answer.dead_pages));
        Ok(view::ReceiverList { receivers, dead_pages, incidents: answer.incidents })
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

impl From<v1::Receiver> for view::Receiver {
    fn from(message: v1::Receiver) -> Self {
        view::Receiver {
            state: match message.state() {
                v1::ReceiverState::Working => "working",
                v1::ReceiverState::Failing => "failing",
                v1::ReceiverState::Unspecified => "unknown",
            },
            name: message.name,
            waiting: message.waiting,
            taken: message.taken,
            refused: message.refused,
            dead: message.dead,
            last_error: present(message.last_error),
        }
    }
}

impl From<v1::DeadPage> for view::DeadPage {
    fn from(message: v1::DeadPage) -> Self {
        let v1::DeadPage { key, receiver, kind, timestamp, reason } = message;
        view::DeadPage { key, receiver, kind, timestamp: stamp(timestamp), reason }
    }
}
