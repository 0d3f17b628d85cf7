//! Requests about whether nodes are safe to stop.

use super::{CallError, Connection};
use crate::view::Safety;
use quorate_proto::v1::{self, maintenance_service_client::MaintenanceServiceClient};
use std::time::Duration;
use tonic::transport::Channel;

/// The node and the caller of a reservation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reservation<'a> {
    pub node: &'a str,
    /// Empty to release without naming a holder.
    pub holder: &'a str,
    pub reason: &'a str,
}

/// The result of releasing a node.
#[derive(Debug)]
pub(crate) struct Release {
    pub safety: Safety,
    pub is_released: bool,
    /// Describes a maintenance that is not the caller's.
    pub other: Option<String>,
}

impl Connection {
    /// Whether quorums and required services survive without these nodes.
    pub(crate) async fn check_stop(&self, nodes: &[String]) -> Result<Safety, CallError> {
        let mut request = v1::CheckStopRequest::default();
        request.nodes = nodes.to_vec();
        let answer =
            self.call("check the nodes", self.maintenance().check_stop(self.request(request))).await?;
        Ok(answer.safety.unwrap_or_default().into())
    }

    /// Starts maintenance if that is safe. Also returns whether the holder has the reservation.
    pub(crate) async fn reserve_node(
        &self,
        by: Reservation<'_>,
        lasts: Option<Duration>,
    ) -> Result<(Safety, bool), CallError> {
        let mut request = v1::ReserveNodeRequest::default();
        [request.node, request.holder, request.reason] = [by.node, by.holder, by.reason].map(str::to_owned);
        request.lasts = lasts.and_then(|lasts| prost_types::Duration::try_from(lasts).ok());
        let answer =
            self.call("reserve the node", self.maintenance().reserve_node(self.request(request))).await?;
        Ok((answer.safety.unwrap_or_default().into(), answer.held))
    }

    /// Ends the caller's maintenance; with `if_back`, only if the node has returned.
    pub(crate) async fn release_node(
        &self,
        by: Reservation<'_>,
        if_back: bool,
    ) -> Result<Release, CallError> {
        let mut request = v1::ReleaseNodeRequest::default();
        [request.node, request.holder, request.reason] = [by.node, by.holder, by.reason].map(str::to_owned);
        request.if_back = if_back;
        let answer =
            self.call("release the node", self.maintenance().release_node(self.request(request))).await?;
        Ok(Release {
            safety: answer.safety.unwrap_or_default().into(),
            is_released: answer.released,
            other: Some(answer.other_maintenance).filter(|text| !text.is_empty()),
        })
    }

    fn maintenance(&self) -> MaintenanceServiceClient<Channel> {
        MaintenanceServiceClient::new(self.channel.clone())
    }
}
