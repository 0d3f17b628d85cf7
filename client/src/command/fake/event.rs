//! The fake aggregator's change events.

use super::{Fake, at, offset};
use quorate_proto::v1::event_service_server::EventService;
use quorate_proto::v1::{
    AddEventRequest, AddEventResponse, ChangeEvent, DeleteEventRequest, DeleteEventResponse,
    ListEventsRequest, ListEventsResponse,
};
use tonic::{Request, Response, Status};

fn deploy() -> ChangeEvent {
    let mut event = ChangeEvent::default();
    (event.id, event.time, event.kind) = ("e1".into(), at(60), "deploy".into());
    (event.service, event.text, event.user) = ("shop".into(), "=2.4 \u{1b}[2J".into(), "ada".into());
    event
}

#[tonic::async_trait]
impl EventService for Fake {
    async fn list_events(
        &self,
        request: Request<ListEventsRequest>,
    ) -> Result<Response<ListEventsResponse>, Status> {
        self.refuse_if_old()?;
        let ListEventsRequest { start, end, node, service, kind, limit, .. } = request.into_inner();
        self.note(format!(
            "events {node}/{service}/{kind} {:?}..{:?} limit={limit}",
            offset(start),
            offset(end)
        ));
        let mut response = ListEventsResponse::default();
        response.events.extend((kind != "none").then(deploy));
        response.limit_reached = limit == 1 || kind == "many";
        Ok(Response::new(response))
    }

    async fn add_event(
        &self,
        request: Request<AddEventRequest>,
    ) -> Result<Response<AddEventResponse>, Status> {
        self.refuse_if_old()?;
        let AddEventRequest { text, node, service, kind, time, .. } = request.into_inner();
        self.note(format!("add event {node}/{service}/{kind} {:?} {text}", offset(time)));
        let (mut response, mut event) = (AddEventResponse::default(), deploy());
        response.warnings.extend((service != "shop").then(|| format!("there is no service `{service}`")));
        (event.text, event.service, event.time) = (text, service, time.or(at(0)));
        response.event = Some(event);
        Ok(Response::new(response))
    }

    async fn delete_event(
        &self,
        request: Request<DeleteEventRequest>,
    ) -> Result<Response<DeleteEventResponse>, Status> {
        self.refuse_if_old()?;
        self.note(format!("delete event {}", request.into_inner().id));
        Ok(Response::new(DeleteEventResponse::default()))
    }
}
