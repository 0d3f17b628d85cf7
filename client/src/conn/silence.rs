//! Silence requests.

use super::{CallError, Connection, PAGES_MAX, all, shard};
use crate::view::{self, Stamp};
use quorate_proto::convert::timestamp;
use quorate_proto::v1::{self, silence_service_client::SilenceServiceClient};
use std::time::Duration;
use tonic::transport::Channel;

/// A silence to create.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct NewSilence {
    /// Label matchers; an alert must match all of them.
    pub matchers: Vec<String>,
    /// The start time; `None` for now.
    pub start: Option<Stamp>,
    /// How long it lasts.
    pub lasts: Duration,
    /// The reason for the silence.
    pub comment: String,
    /// Allows matching every alert, or lasting more than 366 days.
    pub everything: bool,
}

impl Connection {
    /// Lists silences, latest start first. `with_ended` includes recently ended ones.
    pub(crate) async fn silences(&self, with_ended: bool) -> Result<view::SilenceList, CallError> {
        let action = "list silences";
        let mut silences = Vec::new();
        let mut page_token = String::new();
        for _ in 0..PAGES_MAX {
            let request = v1::ListSilencesRequest { with_ended, page_size: 0, page_token };
            let page = self.call(action, self.silence().list_silences(self.request(request))).await?;
            self.note_unreachable(&page.unreachable_shards, shard::Effect::Silences);
            silences.extend(all::<_, view::Silence>(page.silences));
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(view::SilenceList { silences });
            }
        }

        Err(CallError::Answer { action, problem: "has too many pages" })
    }

    /// Creates a silence.
    pub(crate) async fn create_silence(&self, new: NewSilence) -> Result<view::Silence, CallError> {
        let action = "create the silence";
        let request = self.request(v1::CreateSilenceRequest {
            matchers: new.matchers,
            start: new.start.map(|start| timestamp(start.0)),
            lasts: new.lasts.try_into().ok(),
            comment: new.comment,
            everything: new.everything,
            silence_id: String::new(),
        });
        let made = self.call(action, self.silence().create_silence(request)).await?;
        self.note_unreachable(&made.unreachable_shards, shard::Effect::SilenceChange);
        made.silence.map(Into::into).ok_or(CallError::Answer { action, problem: "has no silence" })
    }

    /// Ends a silence now.
    pub(crate) async fn end_silence(&self, id: &str) -> Result<(), CallError> {
        let request = self.request(v1::EndSilenceRequest { silence_id: id.to_owned() });
        let ended = self.call("end the silence", self.silence().end_silence(request)).await?;
        self.note_unreachable(&ended.unreachable_shards, shard::Effect::SilenceChange);
        Ok(())
    }

    fn silence(&self) -> SilenceServiceClient<Channel> {
        SilenceServiceClient::new(self.channel.clone()).max_decoding_message_size(super::MESSAGE_BYTES_MAX)
    }
}
