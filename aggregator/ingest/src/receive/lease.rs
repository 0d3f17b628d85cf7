//! Reports the leader's term, lease and checkpoint to agents.

use crate::connections::Agents;
use crate::connections::checkpoint::Leadership;
use quorate_common::model::node::NodeId;
use quorate_common::model::session::Epoch;
use quorate_proto::v1;
use quorate_proto::v1::session_response::Message as Down;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::Status;
use tonic::metadata::MetadataMap;

/// Request metadata: the lowest term that the agent accepts.
const TERM_MIN: &str = "quorate-term-min";
/// Response metadata: this aggregator's term, 0 without a lease.
const TERM: &str = "quorate-term";
/// Request metadata: the term of the leader that the agent has moved to.
const TERM_JOINED: &str = "quorate-term-joined";

/// An agent of release 0.1.1 announces its departure in the metadata of a session call.
pub(super) fn legacy_departure(request: &MetadataMap) -> Option<u64> {
    number(request, TERM_JOINED)
}

/// Records that a node has moved to the leader of the term `joined`.
pub(super) fn record_departure(agents: &Agents, node: NodeId, joined: u64) {
    if let Some(leadership) = &agents.leadership
        && joined > leadership.term
        && !*leadership.held.borrow()
    {
        agents.departures().send_if_modified(|nodes| nodes.insert(node));
    }
}

fn number(metadata: &MetadataMap, key: &str) -> Option<u64> {
    metadata.get(key)?.to_str().ok()?.parse().ok()
}

/// Returns the response metadata of a session call, or refuses an agent that is looking for a later leader. The node's
/// session is unaffected, because the agent may only have reached this aggregator by another address.
pub(super) fn check_term(
    leadership: Option<&Arc<Leadership>>,
    request: &MetadataMap,
) -> Result<MetadataMap, Status> {
    let term = leadership.map_or(0, |leadership| leadership.term);
    let mut metadata = MetadataMap::new();
    metadata.insert(TERM, term.into());
    match number(request, TERM_MIN).filter(|least| term < *least) {
        Some(least) => {
            let text = format!("this aggregator has term {term}, and the agent needs at least {least}");
            Err(Status::with_metadata(tonic::Code::FailedPrecondition, text, metadata))
        }
        None => Ok(metadata),
    }
}

/// The leader's state for one epoch of a node.
pub(super) fn replication(leadership: &Leadership, node: NodeId, epoch: Epoch) -> v1::Replication {
    let lease_lost = !*leadership.held.borrow();
    v1::Replication { term: leadership.term, replicated: leadership.replicated(node, epoch), lease_lost }
}

/// Adds the leader's state to one session's replies whenever it has changed.
pub(super) struct LeaseReporter {
    leadership: Arc<Leadership>,
    held: watch::Receiver<bool>,
    node: NodeId,
    sent: Option<v1::Replication>,
}

impl LeaseReporter {
    pub(super) fn new(leadership: &Arc<Leadership>, node: NodeId) -> LeaseReporter {
        LeaseReporter { leadership: leadership.clone(), held: leadership.held.clone(), node, sent: None }
    }

    pub(super) fn annotate(&mut self, reply: &mut v1::SessionResponse, epoch: Epoch) {
        if let Some(
            Down::Welcome(v1::Welcome { replication: field, .. })
            | Down::Ack(v1::Ack { replication: field, .. }),
        ) = &mut reply.message
        {
            let state = Some(replication(&self.leadership, self.node, epoch));
            *field = if state == self.sent { None } else { state };
            self.sent = state;
        }
    }

    /// Waits until the lease is lost and the agent does not know it; forever without a lease. Cancel safe.
    pub(super) async fn lost(reporter: &mut Option<LeaseReporter>) {
        if let Some(LeaseReporter { held, sent: Some(v1::Replication { lease_lost: false, .. }), .. }) =
            reporter
            && held.wait_for(|held| !held).await.is_ok()
        {
            return;
        }
        std::future::pending().await
    }
}
