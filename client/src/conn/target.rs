//! Scrape target requests.

use super::{CallError, Connection, MESSAGE_BYTES_MAX, shard};
use crate::view::TargetList;
use quorate_proto::v1::{self, target_service_client::TargetServiceClient};

/// A target filter; `None` matches everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct TargetFilter {
    pub job: Option<String>,
    pub node: Option<String>,
    pub state: Option<String>,
    /// A URL, instance, job or node.
    pub name: Option<String>,
}

impl Connection {
    /// Lists scrape targets, failing ones first.
    pub(crate) async fn targets(&self, filter: TargetFilter) -> Result<TargetList, CallError> {
        let mut request = v1::ListTargetsRequest::default();
        [request.job, request.node, request.state, request.name] =
            [filter.job, filter.node, filter.state, filter.name].map(Option::unwrap_or_default);
        let mut service =
            TargetServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let answer = self.call("list targets", service.list_targets(self.request(request))).await?;
        self.note_unreachable(&answer.unreachable_shards, shard::Effect::Targets);
        Ok(answer.into())
    }
}
