//! Requests about quorum checks.

use super::{CallError, Connection, MESSAGE_BYTES_MAX, all};
use crate::view::{QuorumCheck, ServiceQuorum, UncheckedService};
use quorate_proto::current::{self, quorum_service_client::QuorumServiceClient};
use std::time::Duration;
use tonic::transport::Channel;

pub(crate) use quorate_proto::current::AddQuorumRequest as NewQuorum;

/// What the aggregator's trials may take, in addition to the timeout.
const TRIAL_TIME: Duration = Duration::from_secs(45);

impl Connection {
    /// Lists the quorum checks.
    pub(crate) async fn quorum_checks(&self) -> Result<Vec<QuorumCheck>, CallError> {
        let request = self.request(current::ListQuorumChecksRequest::default());
        let answer = self.call("list quorums", self.quorum_service().list_quorum_checks(request)).await;
        Ok(all(answer.map_err(advise)?.checks))
    }

    /// Lists the clustered services without a quorum check.
    pub(crate) async fn unchecked_services(&self) -> Result<Vec<UncheckedService>, CallError> {
        let request = self.request(current::ListUncheckedServicesRequest::default());
        let answer = self.call("list services", self.quorum_service().list_unchecked_services(request)).await;
        Ok(all(answer?.services))
    }

    /// Sets a quorum check up, and returns what it has found.
    pub(crate) async fn add_quorum(&self, new: NewQuorum) -> Result<ServiceQuorum, CallError> {
        let patient = Connection { limit: self.limit + TRIAL_TIME, ..self.clone() };
        let answer =
            patient.call("add the quorum", self.quorum_service().add_quorum(patient.request(new))).await;
        Ok(answer.map_err(advise)?.quorum.unwrap_or_default().into())
    }

    /// Removes a quorum check.
    pub(crate) async fn remove_quorum(&self, name: &str) -> Result<(), CallError> {
        let mut request = current::RemoveQuorumRequest::default();
        request.name = name.to_owned();
        let answer =
            self.call("remove the quorum", self.quorum_service().remove_quorum(self.request(request))).await;
        answer.map(drop).map_err(advise)
    }

    fn quorum_service(&self) -> QuorumServiceClient<Channel> {
        QuorumServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

fn advise(error: CallError) -> CallError {
    error.advise_upgrade("`quorate quorum`")
}
