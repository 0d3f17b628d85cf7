//! Dashboard requests.

use super::{CallError, Connection, MESSAGE_BYTES_MAX};
use crate::view::{DashboardDetail, DashboardList};
use quorate_proto::v1::{self, dashboard_service_client::DashboardServiceClient};
use tonic::transport::Channel;

impl Connection {
    /// Lists all dashboards.
    pub(crate) async fn dashboards(&self) -> Result<DashboardList, CallError> {
        let request = self.request(v1::ListDashboardsRequest::default());
        Ok(self.call("list dashboards", self.dashboard_service().list_dashboards(request)).await?.into())
    }

    /// Fetches a dashboard, its model as JSON, and warnings.
    pub(crate) async fn dashboard(
        &self,
        uid: &str,
    ) -> Result<(DashboardDetail, String, Vec<String>), CallError> {
        let mut request = v1::GetDashboardRequest::default();
        request.uid = uid.to_owned();
        let answer = self
            .call("read the dashboard", self.dashboard_service().get_dashboard(self.request(request)))
            .await?;
        Ok((detail(answer.dashboard, answer.unsupported), answer.model, answer.warnings))
    }

    /// Stores a model.
    pub(crate) async fn put_dashboard(
        &self,
        model: String,
        overwrite: bool,
    ) -> Result<DashboardDetail, CallError> {
        let mut request = v1::PutDashboardRequest::default();
        request.model = model;
        request.overwrite = overwrite;
        let answer = self
            .call("import the dashboard", self.dashboard_service().put_dashboard(self.request(request)))
            .await?;
        Ok(detail(answer.dashboard, answer.unsupported))
    }

    /// Deletes a stored dashboard.
    pub(crate) async fn delete_dashboard(&self, uid: &str) -> Result<(), CallError> {
        let mut request = v1::DeleteDashboardRequest::default();
        request.uid = uid.to_owned();
        self.call("remove the dashboard", self.dashboard_service().delete_dashboard(self.request(request)))
            .await
            .map(drop)
    }

    fn dashboard_service(&self) -> DashboardServiceClient<Channel> {
        DashboardServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

fn detail(dashboard: Option<v1::Dashboard>, unsupported: Vec<String>) -> DashboardDetail {
    DashboardDetail { dashboard: dashboard.unwrap_or_default().into(), unsupported }
}
