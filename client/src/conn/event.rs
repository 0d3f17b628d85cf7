//! Requests about change events.

use super::{CallError, Connection, MESSAGE_BYTES_MAX};
use crate::view::{ChangeEvent, EventList, Stamp};
use quorate_proto::convert::timestamp;
use quorate_proto::v1::{self, event_service_client::EventServiceClient};
use tonic::transport::Channel;

const FEATURE: &str = "events";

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
        let mut request = v1::ListEventsRequest::default();
        [request.start, request.end] = [filter.start, filter.end].map(|at| at.map(|at| timestamp(at.0)));
        (request.node, request.service) = (filter.node, filter.service);
        (request.kind, request.limit) = (filter.kind, filter.limit);
        let answer = self.call("list events", self.event_service().list_events(self.request(request))).await;
        answer.map(EventList::from).map_err(|error| error.advise_upgrade(FEATURE))
    }

    /// Records an event. Also returns warnings.
    pub(crate) async fn add_event(&self, new: NewEvent) -> Result<(ChangeEvent, Vec<String>), CallError> {
        let (action, mut request) = ("add the event", v1::AddEventRequest::default());
        (request.text, request.node, request.service) = (new.text, new.node, new.service);
        (request.kind, request.time) = (new.kind, new.time.map(|at| timestamp(at.0)));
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
