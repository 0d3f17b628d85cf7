//! Requests about whether nodes are safe to stop.

use super::{CallError, Connection, MESSAGE_BYTES_MAX};
use crate::view::Safety;
use quorate_proto::current::{self, maintenance_service_client::MaintenanceServiceClient};
use quorate_proto::v1;
use std::time::Duration;
use tonic::transport::Channel;

/// The shortest timeout for the decision of a stop, which runs the gates of the nodes.
const STOP_TIMEOUT_MIN: Duration = Duration::from_secs(30);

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
    /// Whether the services on these nodes survive without them. See [`Safety::require_strict`].
    pub(crate) async fn check_stop(&self, nodes: &[String], is_strict: bool) -> Result<Safety, CallError> {
        let mut request = current::CheckStopRequest::default();
        request.nodes = nodes.to_vec();
        request.strict = is_strict;

        let patient = self.with_time_for_gates();
        let answer =
            patient.call("check the nodes", self.maintenance().check_stop(patient.request(request))).await?;
        Ok(answer.safety.unwrap_or_default().into())
    }

    /// Starts maintenance if that is safe. Also returns whether the holder has the reservation.
    pub(crate) async fn reserve_node(
        &self,
        by: Reservation<'_>,
        lasts: Option<Duration>,
        is_strict: bool,
    ) -> Result<(Safety, bool), CallError> {
        let mut request = current::ReserveNodeRequest::default();
        [request.node, request.holder, request.reason] = [by.node, by.holder, by.reason].map(str::to_owned);
        request.lasts = lasts.and_then(|lasts| prost_types::Duration::try_from(lasts).ok());
        request.strict = is_strict;

        let patient = self.with_time_for_gates();
        let answer = patient
            .call("reserve the node", self.maintenance().reserve_node(patient.request(request)))
            .await?;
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

    pub(super) fn with_time_for_gates(&self) -> Connection {
        Connection { limit: self.limit.max(STOP_TIMEOUT_MIN), ..self.clone() }
    }

    fn maintenance(&self) -> MaintenanceServiceClient<Channel> {
        MaintenanceServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

impl Safety {
    /// Fails if the answer is not strict. An older aggregator ignores that part of a request.
    pub(crate) fn require_strict(&self) -> Result<(), CallError> {
        if self.strict {
            return Ok(());
        }
        Err(CallError::Answer {
            action: "apply --strict",
            problem: "is not strict: upgrade the aggregator, and those of the nodes' shards",
        })
    }
}
