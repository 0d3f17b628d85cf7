//! The call that carries log batches: `ShipHeldLogs`, or a deprecated method for an aggregator of an earlier release.

use quorate_logs::{DeletedBatches, HoldBack, LeaderRun};
use quorate_proto::current::log_ingest_service_client::LogIngestServiceClient;
use quorate_proto::current::{ShipHeldLogsRequest, ShipHeldLogsResponse, recode};
use quorate_proto::v1::log_hold_back_service_client::LogHoldBackServiceClient;
use quorate_proto::v1::{DeletedLogBatches, ShipLogsRequest};
use quorate_tail::{Shipment, Spool};
use std::pin::Pin;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Status};

pub(super) type Replies = Pin<Box<dyn Stream<Item = Result<ShipHeldLogsResponse, Status>>>>;

/// An open call.
pub(super) struct Call {
    pub outbox: mpsc::Sender<ShipHeldLogsRequest>,
    pub replies: Replies,
    pub leader: LeaderRun,
    pub headers: MetadataMap,
}

/// Starts the call. Up to `capacity` requests can wait in its outbox.
pub(super) async fn open(channel: Channel, capacity: usize) -> Result<Call, Status> {
    let (outbox, requests) = mpsc::channel(capacity);
    let mut client = LogIngestServiceClient::new(channel.clone());
    let (headers, mut replies, _) = match client.ship_held_logs(ReceiverStream::new(requests)).await {
        Err(status) if status.code() == Code::Unimplemented => {
            return open_hold_back(channel, capacity).await;
        }
        response => response?.into_parts(),
    };
    let leader = replies.message().await?.and_then(|first| first.leader);
    let leader = leader.ok_or_else(|| Status::internal("the first response has no field `leader`"))?;
    Ok(Call {
        outbox,
        replies: Box::pin(replies),
        leader: LeaderRun::new(leader.run_id, &leader.shard),
        headers,
    })
}

/// For release 0.1.1, which names the leader in the metadata.
async fn open_hold_back(channel: Channel, capacity: usize) -> Result<Call, Status> {
    let (outbox, requests) = mpsc::channel(capacity);
    let mut client = LogHoldBackServiceClient::new(channel.clone());
    let requests = ReceiverStream::new(requests)
        .map(|request: ShipHeldLogsRequest| recode::<quorate_proto::v1::ShipHeldLogsRequest>(&request));
    let (headers, replies, _) = match client.ship_held_logs(requests).await {
        Err(status) if status.code() == Code::Unimplemented => return open_unheld(channel, capacity).await,
        response => response?.into_parts(),
    };
    let text = |key| headers.get(key).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let leader = LeaderRun::new(text(LeaderRun::ID_KEY).parse().unwrap_or(0), text(LeaderRun::SHARD_KEY));
    Ok(Call { outbox, replies: Box::pin(replies.map(|reply| Ok(recode(&reply?)))), leader, headers })
}

/// For release 0.1.0, which has no batches held back.
async fn open_unheld(channel: Channel, capacity: usize) -> Result<Call, Status> {
    let (outbox, requests) = mpsc::channel(capacity);
    let requests = ReceiverStream::new(requests).filter_map(|request: ShipHeldLogsRequest| request.batch);
    #[allow(deprecated, reason = "that release has no other method")]
    let (headers, replies, _) = LogIngestServiceClient::new(channel).ship_logs(requests).await?.into_parts();
    let replies = replies.map(|stored| {
        let mut reply = ShipHeldLogsResponse::default();
        reply.stored = Some(stored?);
        Ok(reply)
    });
    Ok(Call { outbox, replies: Box::pin(replies), leader: LeaderRun::default(), headers })
}

/// The request for a batch. The call's first one of a spool ID also describes the deleted batches.
pub(super) fn request(shipment: Shipment, spool: &Spool, is_first: bool) -> ShipHeldLogsRequest {
    let Shipment { spool_id, sequence, acknowledged, batch } = shipment;
    let mut request = ShipHeldLogsRequest::default();
    request.batch = Some(ShipLogsRequest { spool_id, sequence, acknowledged, batch: batch.into() });
    request.is_backlog = spool.has_more(sequence);
    request.detects_rollback = true;
    if is_first {
        let ranges = spool.deleted_before(spool_id).into_iter().chain(spool.deleted(spool_id));
        request.deleted = ranges.map(deleted).collect();
    }
    request
}

pub(super) fn hold_back(reply: &ShipHeldLogsResponse) -> Option<HoldBack> {
    reply.hold_back.map(|report| HoldBack::new(report.now_ns, report.released_ns, report.exported_ns))
}

fn deleted(batches: DeletedBatches) -> DeletedLogBatches {
    let mut wire = DeletedLogBatches::default();
    wire.first = batches.first;
    wire.last = batches.last;
    wire.from_ns = batches.from_ns;
    wire.to_ns = batches.to_ns;
    wire.is_exported = batches.is_exported;
    wire.shard = batches.shard;
    wire
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::stream::BoxStream;
    use quorate_proto::v1::log_hold_back_service_server::{LogHoldBackService, LogHoldBackServiceServer};
    use quorate_proto::v1::log_ingest_service_server::{LogIngestService, LogIngestServiceServer};
    use quorate_proto::v1::{self, ShipLogsResponse};
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::service::Routes;
    use tonic::transport::Server;
    use tonic::{Request, Response, Streaming};

    /// An aggregator that has only the deprecated methods.
    struct EarlierRelease;

    #[tonic::async_trait]
    impl LogIngestService for EarlierRelease {
        type ShipLogsStream = BoxStream<'static, Result<ShipLogsResponse, Status>>;

        async fn ship_logs(
            &self,
            request: Request<Streaming<ShipLogsRequest>>,
        ) -> Result<Response<Self::ShipLogsStream>, Status> {
            let stored =
                |batch: ShipLogsRequest| ShipLogsResponse { sequence: batch.sequence, warnings: Vec::new() };
            Ok(Response::new(Box::pin(request.into_inner().map(move |batch| batch.map(stored)))))
        }
    }

    #[tonic::async_trait]
    impl LogHoldBackService for EarlierRelease {
        type ShipHeldLogsStream = BoxStream<'static, Result<v1::ShipHeldLogsResponse, Status>>;

        async fn ship_held_logs(
            &self,
            _: Request<Streaming<v1::ShipHeldLogsRequest>>,
        ) -> Result<Response<Self::ShipHeldLogsStream>, Status> {
            let mut report = v1::ShipHeldLogsResponse::default();
            report.hold_back.get_or_insert_default().now_ns = 5;
            let mut response =
                Response::<Self::ShipHeldLogsStream>::new(Box::pin(tokio_stream::once(Ok(report))));
            response.metadata_mut().insert("quorate-run", 9_u64.into());
            response.metadata_mut().insert("quorate-shard", "east".parse().unwrap());
            Ok(response)
        }
    }

    async fn open_at(routes: Routes) -> Call {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Channel::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
        tokio::spawn(
            Server::builder().add_routes(routes).serve_with_incoming(TcpListenerStream::new(listener)),
        );
        open(endpoint.connect().await.unwrap(), 1).await.unwrap()
    }

    #[tokio::test]
    async fn an_earlier_leader_is_named_by_the_metadata() {
        let mut call = open_at(Routes::new(LogHoldBackServiceServer::new(EarlierRelease))).await;
        assert_eq!(call.leader, LeaderRun::new(9, "east"));
        assert_eq!(hold_back(&call.replies.next().await.unwrap().unwrap()), Some(HoldBack::new(5, 0, 0)));
    }

    #[tokio::test]
    async fn an_earlier_aggregator_gets_batches_and_has_none_held_back() {
        let mut call = open_at(Routes::new(LogIngestServiceServer::new(EarlierRelease))).await;
        assert_eq!(call.leader, LeaderRun::default());
        let mut request = ShipHeldLogsRequest::default();
        request.batch = Some(ShipLogsRequest { sequence: 7, ..ShipLogsRequest::default() });
        call.outbox.send(request).await.unwrap();
        let reply = call.replies.next().await.unwrap().unwrap();
        assert_eq!((hold_back(&reply), reply.stored.unwrap().sequence), (None, 7));
    }
}
