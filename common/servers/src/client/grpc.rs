//! Unary gRPC calls with small responses.

use crate::reason;
use bytes::Bytes;
use h2::client::SendRequest;
use http::{HeaderMap, Request, StatusCode};
use prost::Message;
use quorate_common::net::Stream;
use quorate_fetch::FetchError;

/// A health response has a few bytes.
const RESPONSE_BYTES_MAX: usize = 16 << 10;
const HEADER_BYTES_MAX: u32 = 64 << 10;

/// The body of a request.
pub fn frame(message: &impl Message) -> Bytes {
    let message = message.encode_to_vec();
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes();
    [&[0][..], &length, &message].concat().into()
}

/// The message in the body of a response.
pub fn message_of<T: Message + Default>(body: &[u8]) -> Option<T> {
    let message = match body.split_first_chunk::<5>() {
        Some(([0, length @ ..], message)) => message.get(..u32::from_be_bytes(*length) as usize),
        _ => None,
    };
    T::decode(message?).ok()
}

/// Calls a health service over a new connection. Returns the trailers and the body.
///
/// # Errors
/// The exchange fails. If the server answers with an HTTP error, `refused_status` has it.
pub async fn call_once(
    stream: Box<dyn Stream>,
    request: Request<()>,
    body: Bytes,
    refused_status: &mut Option<u16>,
) -> Result<(HeaderMap, Vec<u8>), FetchError> {
    let opening = h2::client::Builder::new()
        .max_header_list_size(HEADER_BYTES_MAX)
        .enable_push(false)
        .handshake(stream);
    let (sender, connection) = opening.await.map_err(failure)?;

    let mut call = std::pin::pin!(call(sender, request, body, failure, refused_status));
    tokio::select! {
        biased;
        ended = &mut call => ended,
        // The call then ends at once, with the response or the connection's error.
        _ = connection => call.await,
    }
}

/// Returns the trailers and the body. A response without a body has its trailers among its headers.
pub(crate) async fn call(
    sender: SendRequest<Bytes>,
    request: Request<()>,
    body: Bytes,
    failure: fn(h2::Error) -> FetchError,
    refused_status: &mut Option<u16>,
) -> Result<(HeaderMap, Vec<u8>), FetchError> {
    let mut sender = sender.ready().await.map_err(failure)?;
    let (response, mut upload) = sender.send_request(request, false).map_err(failure)?;
    upload.send_data(body, true).map_err(failure)?;

    let (head, mut download) = response.await.map_err(failure)?.into_parts();
    if head.headers.contains_key("grpc-status") {
        return Ok((head.headers, Vec::new()));
    }

    if head.status != StatusCode::OK {
        *refused_status = Some(head.status.as_u16());
        return Err(FetchError::new(
            reason::STATUS,
            format!("HTTP {} instead of a gRPC response", head.status),
        ));
    }

    let mut body = Vec::new();
    while let Some(chunk) = download.data().await {
        let chunk = chunk.map_err(failure)?;
        // The connection may serve further calls.
        download.flow_control().release_capacity(chunk.len()).ok();
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(FetchError::new(
                reason::BODY_TOO_LARGE,
                "the response is too large for a health status",
            ));
        }
    }

    Ok((download.trailers().await.map_err(failure)?.unwrap_or_default(), body))
}

fn failure(error: h2::Error) -> FetchError {
    match error.get_io() {
        Some(cause) => FetchError::io("call the health service", cause),
        None => FetchError::new(
            reason::PROTOCOL,
            format!("HTTP/2 failed, check for grpc:// or grpcs://: {error}"),
        ),
    }
}
