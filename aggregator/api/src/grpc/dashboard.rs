//! `DashboardService`.

use super::admin::{actor, refused};
use quorate_common::error::Kind;
use quorate_dashboards::{Catalog, Dashboard, DashboardError, Expected, TEXT_BYTES_MAX, Uid};
use quorate_proto::convert::timestamp;
use quorate_proto::v1::dashboard_service_server::{DashboardService, DashboardServiceServer};
use quorate_proto::{status, v1};
use tonic::{Request, Response, Status};

/// Implements `DashboardService`.
pub struct DashboardHandler(Catalog);

/// The service, which takes larger requests than the others.
pub fn server(catalog: Catalog) -> DashboardServiceServer<DashboardHandler> {
    DashboardServiceServer::new(DashboardHandler(catalog)).max_decoding_message_size(TEXT_BYTES_MAX + 1024)
}

#[tonic::async_trait]
impl DashboardService for DashboardHandler {
    async fn list_dashboards(
        &self,
        _: Request<v1::ListDashboardsRequest>,
    ) -> Result<Response<v1::ListDashboardsResponse>, Status> {
        let (dashboards, warnings) = self.0.list().await;
        let mut response = v1::ListDashboardsResponse::default();
        response.dashboards = dashboards.iter().map(|it| message(it)).collect();
        response.warnings = warnings;
        Ok(Response::new(response))
    }

    async fn get_dashboard(
        &self,
        request: Request<v1::GetDashboardRequest>,
    ) -> Result<Response<v1::GetDashboardResponse>, Status> {
        let (dashboard, warning) = self.0.get(&request.get_ref().uid).await.map_err(status_of)?;
        let mut response = v1::GetDashboardResponse::default();
        response.model = dashboard.model().map_err(|error| status::of(Kind::Internal, &error))?;
        response.dashboard = Some(message(&dashboard));
        response.unsupported = dashboard.unsupported.clone();
        response.warnings.extend(warning);
        Ok(Response::new(response))
    }

    async fn put_dashboard(
        &self,
        request: Request<v1::PutDashboardRequest>,
    ) -> Result<Response<v1::PutDashboardResponse>, Status> {
        let actor = actor(&request)?;
        let v1::PutDashboardRequest { model, version, overwrite, .. } = request.into_inner();
        let expected = match &*version {
            "" if overwrite => Expected::Any,
            "" => Expected::Absent,
            version => Expected::Version(version),
        };
        let dashboard =
            self.0.put(&actor, model.into_bytes(), Uid::OwnOrTitle, expected).await.map_err(status_of)?;

        let mut response = v1::PutDashboardResponse::default();
        response.dashboard = Some(message(&dashboard));
        response.unsupported = dashboard.unsupported;
        Ok(Response::new(response))
    }

    async fn delete_dashboard(
        &self,
        request: Request<v1::DeleteDashboardRequest>,
    ) -> Result<Response<v1::DeleteDashboardResponse>, Status> {
        self.0.delete(&actor(&request)?, &request.get_ref().uid).await.map_err(status_of)?;
        Ok(Response::new(v1::DeleteDashboardResponse::default()))
    }
}

pub(crate) fn status_of(error: DashboardError) -> Status {
    match error {
        DashboardError::Registry(error) => refused(&error),
        DashboardError::NotFound(_) => status::of(Kind::NotFound, &error),
        DashboardError::Unavailable(_) => status::of(Kind::Unavailable, &error),
        DashboardError::Conflict(_) => status::of(Kind::Conflict, &error),
        _ => status::field("model", error.to_string()),
    }
}

fn message(dashboard: &Dashboard) -> v1::Dashboard {
    let mut message = v1::Dashboard::default();
    message.uid = dashboard.uid.clone();
    message.title = dashboard.title.clone();
    message.tags = dashboard.tags.clone();
    message.source = dashboard.source.to_string();
    message.version = dashboard.version.clone();
    if let Some((at, by)) = &dashboard.changed {
        message.changed_at = Some(timestamp(*at));
        message.changed_by = by.clone();
    }
    message
}
