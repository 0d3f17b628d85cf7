//! Runs one backfill stream.

use super::{Caller, Ingest, unauthenticated};
use crate::receive::backfill::Backfill;
use crate::receive::lease::replication;
use quorate_common::model::backfill::{self, Known};
use quorate_common::model::node::NodeId;
use quorate_limits::Reason;
use quorate_proto::{status, v1};
use quorate_tsdb::Commits;
use std::pin::pin;
use tokio::sync::{mpsc, watch};
use tonic::{Status, Streaming};

impl Ingest {
    /// Runs a backfill stream until either side ends it. Each message is answered before the next is read.
    pub(super) async fn fill(
        self,
        caller: Caller,
        mut backfill: Backfill,
        mut inbound: Streaming<v1::BackfillRequest>,
        replies: mpsc::Sender<Result<v1::BackfillResponse, Status>>,
    ) {
        let mut stopping = pin!(self.shutdown.asked());
        let mut expelled = pin!(caller.peer.ending.wait());
        let mut commits = self.store.commits();
        loop {
            let message = tokio::select! {
                message = inbound.message() => message,
                reason = &mut expelled => Err(unauthenticated(&reason)),
                () = &mut stopping => Err(Status::unavailable("the aggregator is stopping")),
            };

            let reply = match message {
                Ok(Some(message)) => message.try_into().map_err(|error| status::invalid(&error)),
                Ok(None) => return,
                Err(status) => Err(status),
            };

            let reply = match reply {
                Ok(message) => tokio::select! {
                    known = self.take_earlier(&mut backfill, &mut commits, message) => Ok(known),
                    // The agent is no longer waiting for the reply.
                    () = replies.closed() => return,
                    reason = &mut expelled => Err(unauthenticated(&reason)),
                    () = &mut stopping => Err(Status::unavailable("the aggregator is stopping")),
                },
                Err(status) => Err(status),
            };

            if let Ok(Known { refused: Some(text), .. }) = &reply {
                self.refusals.refuse(
                    Reason::Decode,
                    caller.peer.address,
                    &format!("backfill from {}: {text}", caller.name),
                );
            }

            let is_over = reply.is_err();
            let reply = reply.map(|known| self.response(caller.node, known));
            if replies.send(reply).await.is_err() || is_over {
                return;
            }
        }
    }

    /// Processes a message and waits for the outcome of its commit. Nothing is accepted while the disk fails: it would
    /// use memory, go unacknowledged, and be resent. A whole fleet may backfill after an outage, so permits limit
    /// concurrency to what sealing can keep up with.
    async fn take_earlier(
        &self,
        backfill: &mut Backfill,
        commits: &mut watch::Receiver<Commits>,
        message: backfill::Backfill,
    ) -> Known {
        let _turn = self.agents.turn().await;
        // This fails only if the store is gone, which means shutdown.
        commits.wait_for(|commits| !commits.is_failing).await.ok();
        let taken = backfill.receive(message, self.clock.now().wall);
        commits.wait_for(|commits| commits.has(taken.ticket)).await.ok();
        backfill.known(taken)
    }

    fn response(&self, node: NodeId, known: Known) -> v1::BackfillResponse {
        let leadership = self.agents.leadership.as_ref();
        let replication = leadership.map(|leadership| replication(leadership, node, known.epoch));
        v1::BackfillResponse { replication, ..known.into() }
    }
}
