//! `ClusterService` with the frozen messages of `v1`.

use crate::grpc::cluster::Clusters;
use crate::grpc::watch::cluster::HealthWatch;
use crate::grpc::watch::{Outbox, WatchSource};
use quorate_common::model::cluster::Snapshot;
use quorate_proto::current::cluster_service_server::ClusterService;
use quorate_proto::current::recode;
use quorate_proto::v1;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// Tracks the health of one cluster for a watcher, or of all clusters if the name is empty.
pub struct ClusterState(HealthWatch);

impl ClusterState {
    /// Follows the health evaluator's snapshots.
    pub fn new(cluster: String, snapshots: watch::Receiver<Arc<Snapshot>>) -> ClusterState {
        ClusterState(HealthWatch::new(cluster, snapshots))
    }
}

impl WatchSource for ClusterState {
    type Message = v1::WatchResponse;

    async fn changed(&mut self) -> bool {
        self.0.changed().await
    }

    fn take(&mut self) -> Option<u64> {
        self.0.take()
    }

    fn full(&self, missed: u64) -> v1::WatchResponse {
        recode(&self.0.full(missed))
    }

    fn changes(&self) -> Option<v1::WatchResponse> {
        self.0.changes().map(|changes| recode(&changes))
    }
}

#[tonic::async_trait]
impl v1::cluster_service_server::ClusterService for Clusters {
    type WatchStream = Outbox<v1::WatchResponse>;

    async fn get_health(
        &self,
        request: Request<v1::GetHealthRequest>,
    ) -> Result<Response<v1::GetHealthResponse>, Status> {
        Ok(<Self as ClusterService>::get_health(self, request).await?.map(|response| recode(&response)))
    }

    async fn list_nodes(
        &self,
        request: Request<v1::ListNodesRequest>,
    ) -> Result<Response<v1::ListNodesResponse>, Status> {
        <Self as ClusterService>::list_nodes(self, request).await
    }

    async fn get_node(
        &self,
        request: Request<v1::GetNodeRequest>,
    ) -> Result<Response<v1::GetNodeResponse>, Status> {
        <Self as ClusterService>::get_node(self, request).await
    }

    async fn watch(&self, request: Request<v1::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        self.follow(request, ClusterState::new).map(Response::new)
    }
}
