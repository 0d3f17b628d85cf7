//! Makes one attempt to open a session call.
//!
//! The lowest acceptable term travels in the call's metadata. An aggregator with a lower one refuses the call before it
//! supersedes the node's session, so trying another address of the same aggregator disturbs nothing.

use super::route::Attempt;
use quorate_proto::connect::{ConnectError, Options, any_channel, channel};
use quorate_proto::v1;
use quorate_proto::v1::ingest_service_client::IngestServiceClient;
use rustls::ClientConfig;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};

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
    let Attempt { mut addresses, mut term_min, accepts_lower } = attempt;
    let mut outdated = Vec::new();
    loop {
        let (address, call) = match any_channel(&addresses, tls.clone(), options).await {
            Ok((address, channel)) => match call(channel, term_min, options, queue).await.transpose() {
                Some(call) => (Some(address), call),
                None => {
                    addresses.retain(|other| *other != address);
                    outdated.push(address);
                    continue;
                }
            },
            Err(error) => (None, Err(DialError::Connect(error))),
        };
        if call.is_ok() || !accepts_lower || outdated.is_empty() {
            return Dialled { call, address, outdated };
        }
        (addresses, term_min) = (std::mem::take(&mut outdated), 0);
    }
}

/// Tells a former leader the term of its successor, in a call that every aggregator refuses.
pub(super) async fn announce_departure(address: &str, tls: Arc<ClientConfig>, term: u64) {
    let mut request = Request::new(tokio_stream::empty());
    request.metadata_mut().insert(TERM_MIN, u64::MAX.into());
    request.metadata_mut().insert(TERM_JOINED, term.into());
    let announce = async {
        let channel = channel(address, tls, Options::CALL).await.ok()?;
        IngestServiceClient::new(channel).session(request).await.ok()
    };
    tokio::time::timeout(DEPARTURE_TIMEOUT, announce).await.ok();
}

/// Begins the call; `None` if the aggregator's term is too low.
async fn call(
    channel: Channel,
    term_min: u64,
    options: Options,
    queue: usize,
) -> Result<Option<Call>, DialError> {
    let mut client = IngestServiceClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let (outbox, messages) = mpsc::channel(queue);
    let mut request = Request::new(ReceiverStream::new(messages));
    if term_min > 0 {
        request.metadata_mut().insert(TERM_MIN, term_min.into());
    }
    let response = tokio::time::timeout(options.connect_timeout, client.session(request)).await;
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
