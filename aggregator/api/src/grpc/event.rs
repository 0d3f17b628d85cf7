//! `EventService`: change events.

mod page_token;

use super::admin::{actor, refused};
use super::cause::CauseHandler;
use super::query::within;
use page_token::PageToken;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::{Event, EventFilter};
use quorate_proto::convert::{timestamp, wall_time};
use quorate_proto::current::event_service_server::EventService;
use quorate_proto::{current, status, v1};
use tonic::{Request, Response, Status};

const LIMIT_DEFAULT: u32 = 200;
const LIMIT_MAX: u32 = 5000;
/// Keeps a list within the default message limit of clients.
const LIST_BYTES_MAX: usize = 3 << 20;
const DAY_NS: i64 = 86_400_000_000_000;
const KIND_DEFAULT: &str = "change";

#[tonic::async_trait]
impl EventService for CauseHandler {
    async fn list_events(
        &self,
        request: Request<current::ListEventsRequest>,
    ) -> Result<Response<current::ListEventsResponse>, Status> {
        let request = request.into_inner();
        let previous = PageToken::decode(&request)?;
        let current::ListEventsRequest { start, end, node, service, kind, limit, .. } = request.clone();
        let events = self.causes().events();
        let limit = within("limit", limit, LIMIT_DEFAULT, LIMIT_MAX)?;

        let mut filter = EventFilter::default();
        filter.node = node;
        filter.service = service;
        filter.kind = kind;
        filter.to = end.as_ref().map(wall_time);

        let day_before = WallTime(filter.to.unwrap_or_else(|| events.now()).0.saturating_sub(DAY_NS));
        let start = start.as_ref().map(wall_time).or(previous.map(|it| it.start)).unwrap_or(day_before);
        filter.from = Some(start);

        if filter.to.is_some() && filter.from > filter.to {
            return Err(status::field("start", "the start of the time range is after its end"));
        }

        let found = events.list_before(&filter, previous.map(|it| (it.time, it.id)), limit + 1).await;
        let found = found.map_err(|error| refused(&error))?;
        let mut response = current::ListEventsResponse::default();
        let count = found.len();
        let mut bytes = 0;
        let fits = |event: &v1::ChangeEvent| {
            bytes += prost::Message::encoded_len(event);
            bytes <= LIST_BYTES_MAX
        };
        response.events = found.into_iter().take(limit as usize).map(message).take_while(fits).collect();
        response.limit_reached = response.events.len() < count;

        if response.limit_reached
            && let Some(last) = response.events.last()
        {
            let time = wall_time(&last.time.unwrap_or_default());
            response.next_page_token = PageToken { start, time, id: &last.id }.encode(&request);
        }

        Ok(Response::new(response))
    }

    async fn get_event(
        &self,
        request: Request<current::GetEventRequest>,
    ) -> Result<Response<current::GetEventResponse>, Status> {
        let event = self.causes().events().get(&request.get_ref().id).await;
        let mut response = current::GetEventResponse::default();
        response.event = Some(message(event.map_err(|error| refused(&error))?));
        Ok(Response::new(response))
    }

    async fn add_event(
        &self,
        request: Request<v1::AddEventRequest>,
    ) -> Result<Response<v1::AddEventResponse>, Status> {
        let user = actor(&request)?.to_string();
        let events = self.causes().events();
        let v1::AddEventRequest { text, node, service, kind, time, .. } = request.into_inner();
        let at = time.as_ref().map_or_else(|| events.now(), wall_time);
        let mut event = Event::new(at, if kind.is_empty() { KIND_DEFAULT } else { &kind }, text);
        event.node = node;
        event.service = service;
        event.user = user;

        let event = events.add(event).await.map_err(|error| refused(&error))?;
        let mut response = v1::AddEventResponse::default();
        response.warnings = self.causes().unknown_names(&event);
        response.event = Some(message(event));
        Ok(Response::new(response))
    }

    async fn delete_event(
        &self,
        request: Request<v1::DeleteEventRequest>,
    ) -> Result<Response<v1::DeleteEventResponse>, Status> {
        let deleted = self.causes().events().delete(&actor(&request)?, &request.get_ref().id).await;
        deleted.map(|()| Response::new(v1::DeleteEventResponse::default())).map_err(|error| refused(&error))
    }
}

fn message(event: Event) -> v1::ChangeEvent {
    let mut message = v1::ChangeEvent::default();
    message.id = event.id();
    message.time = Some(timestamp(event.at));
    message.kind = event.kind;
    message.node = event.node;
    message.service = event.service;
    message.text = event.text;
    message.user = event.user;
    message
}
