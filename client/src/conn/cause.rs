//! The request for the causes of an alert.

use super::{CallError, Connection, MESSAGE_BYTES_MAX};
use crate::view::{CauseRanking, Stamp};
use quorate_proto::convert::timestamp;
use quorate_proto::v1::{self, cause_service_client::CauseServiceClient};

/// Selects an alert.
#[derive(Debug, Default)]
pub(crate) struct CauseQuery {
    /// An alert's ID or a prefix of it, or the name of an alert, service or node.
    pub alert: String,
    /// When the alert was active; `None` for now.
    pub time: Option<Stamp>,
    pub node: String,
    pub service: String,
}

impl CauseQuery {
    /// Selects by ID or name alone.
    pub(crate) fn of(alert: &str) -> CauseQuery {
        CauseQuery { alert: alert.to_owned(), ..CauseQuery::default() }
    }
}

impl Connection {
    /// Ranks what happened before an alert.
    pub(crate) async fn rank_causes(&self, query: CauseQuery) -> Result<CauseRanking, CallError> {
        let mut request = v1::RankCausesRequest::default();
        request.alert = query.alert;
        request.time = query.time.map(|at| timestamp(at.0));
        request.node = query.node;
        request.service = query.service;
        let mut client =
            CauseServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let answer = self.call("find the cause", client.rank_causes(self.request(request))).await;
        answer.map(CauseRanking::from).map_err(|error| error.advise_upgrade("probable causes"))
    }
}
