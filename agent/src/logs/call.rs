//! The call that carries log batches: `ShipHeldLogs`, or `ShipLogs` for an aggregator of an earlier release.

use quorate_logs::{DeletedBatches, HoldBack, LeaderRun};
use quorate_proto::v1::log_hold_back_service_client::LogHoldBackServiceClient;
use quorate_proto::v1::log_ingest_service_client::LogIngestServiceClient;
use quorate_proto::v1::{DeletedLogBatches, ShipHeldLogsRequest, ShipHeldLogsResponse, ShipLogsRequest};
use quorate_tail::{Shipment, Spool};
use std::pin::Pin;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

pub(super) type Replies = Pin<Box<dyn Stream<Item = Result<ShipHeldLogsResponse, Status>>>>;

/// Starts the call. Up to `capacity` requests can wait in the returned queue.
pub(super) async fn open(
    channel: Channel,
    capacity: usize,
) -> Result<(mpsc::Sender<ShipHeldLogsRequest>, Response<Replies>), Status> {
    let (outbox, requests) = mpsc::channel(capacity);
    match LogHoldBackServiceClient::new(channel.clone()).ship_held_logs(ReceiverStream::new(requests)).await {
        Err(status) if status.code() == Code::Unimplemented => {}
        response => return Ok((outbox, response?.map(|replies| -> Replies { Box::pin(replies) }))),
    }
    let (outbox, requests) = mpsc::channel(capacity);
    let requests = ReceiverStream::new(requests).filter_map(|request: ShipHeldLogsRequest| request.batch);
    let response = LogIngestServiceClient::new(channel).ship_logs(requests).await?;
    let wrap = |stored| {
        let mut reply = ShipHeldLogsResponse::default();
        reply.stored = Some(stored);
        reply
    };
    Ok((outbox, response.map(|replies| -> Replies { Box::pin(replies.map(move |reply| reply.map(wrap))) })))
}

/// The leader that a response names.
pub(super) fn leader(metadata: &MetadataMap) -> LeaderRun {
    let text = |key| metadata.get(key).and_then(|value| value.to_str().ok()).unwrap_or_default();
    LeaderRun::new(text(LeaderRun::ID_KEY).parse().unwrap_or(0), text(LeaderRun::SHARD_KEY))
}

/// The request for a batch. The call's first one of a spool ID also describes the deleted batches.
pub(super) fn request(shipment: Shipment, spool: &Spool, is_first: bool) -> ShipHeldLogsRequest {
    let Shipment { spool_id, sequence, acknowledged, batch } = shipment;
    let mut request = ShipHeldLogsRequest::default();
    request.batch = Some(ShipLogsRequest { spool_id, sequence, acknowledged, batch: batch.into() });
    request.is_backlog = spool.has_more(sequence);
    if is_first {
        request.deleted = spool.deleted(spool_id).into_iter().map(deleted).collect();
    }
    request
}

pub(super) fn hold_back(reply: &ShipHeldLogsResponse) -> Option<HoldBack> {
    reply.hold_back.map(|report| HoldBack::new(report.now_ns, report.released_ns, report.exported_ns))
}

fn deleted(batches: DeletedBatches) -> DeletedLogBatches {
    let mut wire = DeletedLogBatches::default();
    (wire.first, wire.last, wire.from_ns, wire.to_ns) =
        (batches.first, batches.last, batches.from_ns, batches.to_ns);
    (wire.is_exported, wire.shard) = (batches.is_exported, batches.shard);
    wire
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::stream::BoxStream;
    use quorate_proto::v1::ShipLogsResponse;
    use quorate_proto::v1::log_ingest_service_server::{LogIngestService, LogIngestServiceServer};
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::transport::Server;
    use tonic::{Request, Streaming};

    /// An aggregator that has only `ShipLogs`.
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

    #[tokio::test]
    async fn an_earlier_aggregator_gets_batches_and_has_none_held_back() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Channel::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let server = Server::builder().add_service(LogIngestServiceServer::new(EarlierRelease));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let (outbox, response) = open(endpoint.connect().await.unwrap(), 1).await.unwrap();
        assert_eq!(leader(response.metadata()), LeaderRun::default());
        let mut request = ShipHeldLogsRequest::default();
        request.batch = Some(ShipLogsRequest { sequence: 7, ..ShipLogsRequest::default() });
        outbox.send(request).await.unwrap();
        let reply = response.into_inner().next().await.unwrap().unwrap();
        assert_eq!((hold_back(&reply), reply.stored.unwrap().sequence), (None, 7));
    }
}
