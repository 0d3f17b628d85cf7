//! Released items that the programs no longer use.

pub(crate) mod alert;
mod services;

use crate::grpc::watch::WatchSource;
use crate::grpc::watch::cluster::HealthWatch;
use quorate_common::model::cluster::Snapshot;
use quorate_proto::current::recode;
use quorate_proto::v1;
use std::sync::Arc;
use tokio::sync::watch;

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
