//! Makes one attempt to open a session call.
//!
//! The lowest acceptable term travels in the call's metadata. An aggregator with a lower one refuses the call before it
//! supersedes the node's session, so trying another address of the same aggregator disturbs nothing.

use super::route::Attempt;
use quorate_proto::connect::{ConnectError, Options, any_channel, channel};
use quorate_proto::current::AnnounceDepartureRequest;
use quorate_proto::current::ingest_service_client::IngestServiceClient;
use quorate_proto::{current, v1};
use rustls::ClientConfig;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, Streaming};

/// Request metadata: the lowest term that the agent accepts.
const TERM_MIN: &str = "quorate-term-min";
/// Response metadata: the aggregator's term.
const TERM: &str = "quorate-term";
/// Request metadata: the term of the leader that the agent has moved to.
const TERM_JOINED: &str = "quorate-term-joined";
/// Limits the call to a former leader, which misses this node's frames until the Bye follows.
const DEPARTURE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum message size, matching the aggregator's limit.
const MESSAGE_BYTES_MAX: usize = 1024 * 1024;

/// The two halves of an open session call.
pub type Call = (mpsc::Sender<v1::SessionRequest>, Streaming<v1::SessionResponse>);

/// Why no call was opened.
#[derive(Debug)]
pub enum DialError {
    /// No address was reachable.
    Connect(ConnectError),
    /// The aggregator refused the call.
    Status(Status),
    /// The aggregator did not answer the call.
    Silent,
}

/// The outcome of an attempt.
#[derive(Debug)]
pub struct Dialled {
    /// The call.
    pub call: Result<Call, DialError>,
    /// The address that accepted or failed the call; `None` if there was no connection.
    pub address: Option<String>,
    /// The addresses whose term was too low.
    pub outdated: Vec<String>,
}

/// Opens a call at the first address that is reachable and has an acceptable term. `queue` is the capacity of its
/// outgoing queue.
pub async fn dial(attempt: Attempt, tls: Arc<ClientConfig>, options: Options, queue: usize) -> Dialled {
    let DialOutcome { call, address, outdated } = dial_with(attempt, tls, options, queue, begin_frozen).await;
    Dialled { call, address, outdated }
}

type Requests = Request<ReceiverStream<v1::SessionRequest>>;
type Replies<R> = Result<Response<Streaming<R>>, Status>;
type Halves<R> = (mpsc::Sender<v1::SessionRequest>, Streaming<R>);

/// Like [`Dialled`], whose frozen replies lack the newer fields.
pub(super) struct DialOutcome<R = current::SessionResponse> {
    pub(super) call: Result<Halves<R>, DialError>,
    pub(super) address: Option<String>,
    pub(super) outdated: Vec<String>,
}

/// Like [`dial`], with the current replies.
pub(super) async fn dial_current(attempt: Attempt, tls: Arc<ClientConfig>, queue: usize) -> DialOutcome {
    dial_with(attempt, tls, Options::AGENT, queue, begin_current).await
}

async fn begin_current(channel: Channel, requests: Requests) -> Replies<current::SessionResponse> {
    let mut client = IngestServiceClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    client.session(requests).await
}

async fn begin_frozen(channel: Channel, requests: Requests) -> Replies<v1::SessionResponse> {
    let mut client = v1::ingest_service_client::IngestServiceClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    client.session(requests).await
}

async fn dial_with<R, F: Future<Output = Replies<R>>>(
    attempt: Attempt,
    tls: Arc<ClientConfig>,
    options: Options,
    queue: usize,
    begin: fn(Channel, Requests) -> F,
) -> DialOutcome<R> {
    let Attempt { mut addresses, mut term_min, accepts_lower } = attempt;
    let mut outdated = Vec::new();
    loop {
        let (address, call) = match any_channel(&addresses, tls.clone(), options).await {
            Ok((address, channel)) => {
                match call(channel, term_min, options, queue, begin).await.transpose() {
                    Some(call) => (Some(address), call),
                    None => {
                        addresses.retain(|other| *other != address);
                        outdated.push(address);
                        continue;
                    }
                }
            }
            Err(error) => (None, Err(DialError::Connect(error))),
        };

        if call.is_ok() || !accepts_lower || outdated.is_empty() {
            return DialOutcome { call, address, outdated };
        }

        addresses = std::mem::take(&mut outdated);
        term_min = 0;
    }
}

/// Tells a former leader the term of its successor.
pub(super) async fn announce_departure(address: &str, tls: Arc<ClientConfig>, term: u64) {
    let announce = async {
        if let Ok(channel) = channel(address, tls, Options::CALL).await {
            send_departure(channel, term).await;
        }
    };
    tokio::time::timeout(DEPARTURE_TIMEOUT, announce).await.ok();
}

async fn send_departure(channel: Channel, term: u64) {
    let mut client = IngestServiceClient::new(channel);
    let mut request = AnnounceDepartureRequest::default();
    request.term = term;
    if client.announce_departure(request).await.is_err_and(|status| status.code() == Code::Unimplemented) {
        // Release 0.1.1 reads the term from a session call, which it then refuses.
        let mut request = Request::new(tokio_stream::empty());
        request.metadata_mut().insert(TERM_MIN, u64::MAX.into());
        request.metadata_mut().insert(TERM_JOINED, term.into());
        client.session(request).await.ok();
    }
}

/// Begins the call; `None` if the aggregator's term is too low.
async fn call<R, F: Future<Output = Replies<R>>>(
    channel: Channel,
    term_min: u64,
    options: Options,
    queue: usize,
    begin: fn(Channel, Requests) -> F,
) -> Result<Option<Halves<R>>, DialError> {
    let (outbox, messages) = mpsc::channel(queue);
    let mut request = Request::new(ReceiverStream::new(messages));
    if term_min > 0 {
        request.metadata_mut().insert(TERM_MIN, term_min.into());
    }

    let response = tokio::time::timeout(options.connect_timeout, begin(channel, request)).await;
    match response.map_err(|_| DialError::Silent)? {
        // An aggregator of an earlier release accepts every call, and has no term.
        Ok(response) if term(response.metadata()).unwrap_or(0) < term_min => Ok(None),
        Ok(response) => Ok(Some((outbox, response.into_inner()))),
        Err(status) if term(status.metadata()).is_some_and(|term| term < term_min) => Ok(None),
        Err(status) => Err(DialError::Status(status)),
    }
}

fn term(metadata: &MetadataMap) -> Option<u64> {
    metadata.get(TERM)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::current::AnnounceDepartureResponse;
    use quorate_proto::current::ingest_service_server::{IngestService, IngestServiceServer};
    use std::sync::Mutex;
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::codegen::BoxStream;
    use tonic::transport::Server;

    struct FormerLeader {
        is_old: bool,
        calls: Mutex<Vec<String>>,
    }

    #[tonic::async_trait]
    impl IngestService for FormerLeader {
        async fn announce_departure(
            &self,
            request: Request<AnnounceDepartureRequest>,
        ) -> Result<Response<AnnounceDepartureResponse>, Status> {
            if self.is_old {
                return Err(Status::unimplemented(""));
            }
            self.calls.lock().unwrap().push(format!("departure {}", request.get_ref().term));
            Ok(Response::new(AnnounceDepartureResponse::default()))
        }

        async fn session(
            &self,
            request: Request<Streaming<v1::SessionRequest>>,
        ) -> Result<Response<BoxStream<current::SessionResponse>>, Status> {
            let term = request.metadata().get(TERM_JOINED).unwrap().to_str().unwrap();
            self.calls.lock().unwrap().push(format!("session {term}"));
            Err(Status::failed_precondition(""))
        }
    }

    #[tokio::test]
    async fn only_an_old_aggregator_learns_of_a_departure_from_a_session_call() {
        for (is_old, expect) in [(false, "departure 7"), (true, "session 7")] {
            let leader = Arc::new(FormerLeader { is_old, calls: Mutex::default() });
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let endpoint =
                Channel::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
            let server = Server::builder().add_service(IngestServiceServer::from_arc(leader.clone()));
            tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
            send_departure(endpoint.connect().await.unwrap(), 7).await;
            assert_eq!(*leader.calls.lock().unwrap(), [expect]);
        }
    }
}
