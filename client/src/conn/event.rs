//! Requests about change events.

use super::{CallError, Connection, MESSAGE_BYTES_MAX, PAGES_MAX};
use crate::view::{ChangeEvent, EventList, Stamp};
use quorate_proto::convert::timestamp;
use quorate_proto::current::{self, event_service_client::EventServiceClient};
use quorate_proto::v1;
use tonic::transport::Channel;

const FEATURE: &str = "events";
/// The aggregator's largest page.
const PAGE_MAX: u32 = 5000;

/// An event filter; empty fields match everything.
#[derive(Debug, Default)]
pub(crate) struct EventFilter {
    /// `None` for 24 hours before the end.
    pub start: Option<Stamp>,
    pub end: Option<Stamp>,
    pub node: String,
    pub service: String,
    pub kind: String,
    pub limit: u32,
}

/// An event to record. The aggregator supplies the defaults of empty fields.
#[derive(Debug, Default)]
pub(crate) struct NewEvent {
    pub text: String,
    pub node: String,
    pub service: String,
    pub kind: String,
    pub time: Option<Stamp>,
}

impl Connection {
    /// Lists matching events, newest first.
    pub(crate) async fn events(&self, filter: EventFilter) -> Result<EventList, CallError> {
        let mut request = current::ListEventsRequest::default();
        [request.start, request.end] = [filter.start, filter.end].map(|at| at.map(|at| timestamp(at.0)));
        request.node = filter.node;
        request.service = filter.service;
        request.kind = filter.kind;

        let action = "list events";
        let mut events = Vec::new();
        let mut remaining = filter.limit;
        for _ in 0..PAGES_MAX {
            request.limit = remaining.min(PAGE_MAX);
            let page =
                self.call(action, self.event_service().list_events(self.request(request.clone()))).await;
            let page = page.map_err(|error| error.advise_upgrade(FEATURE))?;
            remaining = remaining.saturating_sub(page.events.len().try_into().unwrap_or(u32::MAX));
            events.extend(page.events.into_iter().map(ChangeEvent::from));
            if remaining == 0 || page.next_page_token.is_empty() {
                return Ok(EventList { events, limit_reached: page.limit_reached });
            }
            request.page_token = page.next_page_token;
        }

        Err(CallError::Answer { action, problem: "has too many pages" })
    }

    /// One event.
    pub(crate) async fn event(&self, id: &str) -> Result<ChangeEvent, CallError> {
        let action = "read the event";
        let mut request = current::GetEventRequest::default();
        request.id = id.to_owned();
        let answer = self.call(action, self.event_service().get_event(self.request(request))).await?;
        answer.event.map(Into::into).ok_or(CallError::Answer { action, problem: "has no event" })
    }

    /// Records an event. Also returns warnings.
    pub(crate) async fn add_event(&self, new: NewEvent) -> Result<(ChangeEvent, Vec<String>), CallError> {
        let action = "add the event";
        let mut request = v1::AddEventRequest::default();
        request.text = new.text;
        request.node = new.node;
        request.service = new.service;
        request.kind = new.kind;
        request.time = new.time.map(|at| timestamp(at.0));
        let answer = self.call(action, self.event_service().add_event(self.request(request))).await;
        let answer = answer.map_err(|error| error.advise_upgrade(FEATURE))?;
        let event = answer.event.ok_or(CallError::Answer { action, problem: "has no event" })?;
        Ok((event.into(), answer.warnings))
    }

    /// Deletes an event.
    pub(crate) async fn delete_event(&self, id: &str) -> Result<(), CallError> {
        let mut request = v1::DeleteEventRequest::default();
        request.id = id.to_owned();
        let answer =
            self.call("remove the event", self.event_service().delete_event(self.request(request))).await;
        answer.map(drop).map_err(|error| error.advise_upgrade(FEATURE))
    }

    fn event_service(&self) -> EventServiceClient<Channel> {
        EventServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}
