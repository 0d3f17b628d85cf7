//! Live updates over gRPC, with the same records and sequence numbers as over HTTP.

use super::feed::Message;
use super::subscriber::{Subscriber, Subscription};
use super::update::{Content, Update};
use super::{FAREWELL, StreamEndReason, Updates};
use quorate_limits::peer::Peer;
use quorate_proto::convert::json::structure;
use quorate_proto::convert::timestamp;
use quorate_proto::v1;
use quorate_proto::v1::live_service_server::LiveService;
use quorate_proto::v1::watch_topics_response::Update as UpdateMessage;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl LiveService for Updates {
    type WatchTopicsStream = ReceiverStream<Result<v1::WatchTopicsResponse, Status>>;

    async fn watch_topics(
        &self,
        request: Request<v1::WatchTopicsRequest>,
    ) -> Result<Response<Self::WatchTopicsStream>, Status> {
        let peer = request.extensions().get::<Arc<Peer>>().cloned();
        let peer = peer.ok_or_else(|| Status::internal("connection has no address"))?;
        let v1::WatchTopicsRequest { topics, cluster, node, after } = request.into_inner();
        let slot = self.slot().map_err(|failure| Status::resource_exhausted(failure.error))?;
        let listener =
            Subscriber::new(&self.feed, Subscription { topics: topics.join(","), cluster, node, after });

        let listener = listener.map_err(|failure| Status::invalid_argument(failure.error))?;
        let updates = self.clone();
        let (sender, stream) = mpsc::channel(1);
        self.shutdown.spawn("topics", async move {
            let cut = updates.pour(&sender, |update| Ok(message(update)), listener, &peer.ending).await;
            // A client that cannot receive the final status is not reading this connection at all.
            if let Some(cut) = cut
                && timeout(FAREWELL, sender.send(Err(status(&cut)))).await.is_err()
            {
                peer.close.cancel();
            }
            drop(slot);
        });

        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

fn message(Update { number, topic, at, content }: Update) -> v1::WatchTopicsResponse {
    let record = |message: &Arc<Message>| message.record.as_object().map(structure).unwrap_or_default();
    let update = Some(match content {
        Content::Change(message) => UpdateMessage::Change(record(&message)),
        Content::State { holds, missed } => {
            UpdateMessage::State(v1::TopicState { records: holds.iter().map(record).collect(), missed })
        }
    });

    v1::WatchTopicsResponse {
        number,
        topic: topic.as_str().to_owned(),
        timestamp: Some(timestamp(at)),
        update,
    }
}

fn status(cut: &StreamEndReason) -> Status {
    match cut {
        StreamEndReason::Credential(_) => Status::unauthenticated(cut.to_string()),
        StreamEndReason::Stop => Status::unavailable(cut.to_string()),
        StreamEndReason::Slow(_) => Status::resource_exhausted(cut.to_string()),
    }
}
