//! The fake aggregator's outages. A service's name selects the response.

use super::Fake;
use quorate_proto::v1::uptime_service_server::UptimeService;
use quorate_proto::v1::{ListOutagesRequest, ListOutagesResponse, ListUptimesRequest, ListUptimesResponse};
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl UptimeService for Fake {
    async fn list_uptimes(
        &self,
        _: Request<ListUptimesRequest>,
    ) -> Result<Response<ListUptimesResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn list_outages(
        &self,
        request: Request<ListOutagesRequest>,
    ) -> Result<Response<ListOutagesResponse>, Status> {
        self.refuse_if_old()?;
        match request.into_inner().name.as_str() {
            "damaged" => Err(Status::internal("a block is damaged")),
            "offline" => Err(Status::unavailable("shutting down")),
            "unknown" => Err(Status::not_found("no such service")),
            _ => Ok(Response::new(ListOutagesResponse::default())),
        }
    }
}
