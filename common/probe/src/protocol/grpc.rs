//! Calls the standard gRPC health service, `grpc.health.v1.Health/Check`.

use super::{Failure, Run, excerpt};
use crate::check::CheckConfig;
use crate::endpoint::{Endpoint, decode};
use crate::report::reason;
use bytes::Bytes;
use h2::client::SendRequest;
use http::header::{AUTHORIZATION, CONTENT_TYPE, TE};
use http::{HeaderMap, Request, StatusCode, Uri};
use prost::Message;
use quorate_fetch::{Auth, TlsOptions};
use url::Position;

/// A health response has a few bytes.
const RESPONSE_BYTES_MAX: usize = 16 << 10;
const HEADER_BYTES_MAX: u32 = 64 << 10;
/// By their number in the protocol.
const STATUSES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];

#[derive(Message)]
struct HealthRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Message)]
struct HealthResponse {
    #[prost(uint32, tag = "1")]
    status: u32,
}

pub(crate) struct GrpcProbe {
    endpoint: Endpoint,
    tls: Option<TlsOptions>,
    auth: Auth,
    uri: Uri,
    body: Bytes,
}

impl GrpcProbe {
    pub(crate) fn new(url: &str, check: &CheckConfig) -> Result<GrpcProbe, String> {
        let is_secure = url.get(..6).is_some_and(|start| start.eq_ignore_ascii_case("grpcs:"));
        let endpoint = Endpoint::parse(url, is_secure.then_some(443))?;
        let scheme = if is_secure { "https" } else { "http" };
        let authority = &endpoint.url[Position::BeforeHost..Position::AfterPort];
        let uri = format!("{scheme}://{authority}/grpc.health.v1.Health/Check");
        Ok(GrpcProbe {
            tls: is_secure.then(|| check.tls.clone()),
            auth: endpoint.auth(check),
            uri: uri.parse().map_err(|_| "the host is invalid")?,
            body: frame(&HealthRequest { service: endpoint.path() }),
            endpoint,
        })
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        run.gauges.set("probe_grpc_ssl", f64::from(self.tls.is_some()));
        let mut request =
            Request::post(&self.uri).header(CONTENT_TYPE, "application/grpc").header(TE, "trailers");
        if let Some(value) = self.auth.header(&self.endpoint.url)? {
            request = request.header(AUTHORIZATION, value);
        }

        let request = request.body(()).map_err(|error| Failure::new(reason::CONFIG, error.to_string()))?;
        let stream = run.connect(&self.endpoint, self.tls.as_ref(), Some("h2")).await?;

        let opening = h2::client::Builder::new()
            .max_header_list_size(HEADER_BYTES_MAX)
            .enable_push(false)
            .handshake(stream);
        let (sender, connection) = opening.await.map_err(failure)?;
        let mut call =
            std::pin::pin!(call(sender, request, self.body.clone(), failure, &mut run.failure.status));
        let (trailers, body) = tokio::select! {
            biased;
            ended = &mut call => ended?,
            // The call then ends at once, with the response or the connection's error.
            _ = connection => call.await?,
        };
        let code = trailers.get("grpc-status").and_then(|code| code.to_str().ok()?.parse::<u8>().ok());
        let code = code.ok_or_else(|| Failure::new(reason::PROTOCOL, "the response has no gRPC status"))?;
        run.gauges.set("probe_grpc_status_code", f64::from(code));
        verify_code(code, &trailers)?;

        let status = serving_status(&body)?;
        for name in STATUSES {
            run.gauges.set_labelled(
                "probe_grpc_healthcheck_response",
                ("serving_status", name),
                f64::from(name == status),
            );
        }

        match status {
            "SERVING" => Ok(()),
            _ => Err(Failure::new(reason::NOT_SERVING, format!("the health service reports {status}"))),
        }
    }
}

/// The body of a request.
pub(crate) fn frame(message: &impl Message) -> Bytes {
    let message = message.encode_to_vec();
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes();
    [&[0][..], &length, &message].concat().into()
}

/// The message in the body of a response.
pub(crate) fn message_of<T: Message + Default>(body: &[u8]) -> Option<T> {
    let message = match body.split_first_chunk::<5>() {
        Some(([0, length @ ..], message)) => message.get(..u32::from_be_bytes(*length) as usize),
        _ => None,
    };
    T::decode(message?).ok()
}

/// Decodes the body of a response.
pub(crate) fn serving_status(body: &[u8]) -> Result<&'static str, Failure> {
    let response: HealthResponse =
        message_of(body).ok_or_else(|| Failure::new(reason::PROTOCOL, "the health response is invalid"))?;
    Ok(STATUSES.get(response.status as usize).unwrap_or(&STATUSES[0]))
}

/// Returns the trailers and the body. A response without a body has its trailers among its headers.
pub(crate) async fn call(
    sender: SendRequest<Bytes>,
    request: Request<()>,
    body: Bytes,
    failure: fn(h2::Error) -> Failure,
    refused_status: &mut Option<u16>,
) -> Result<(HeaderMap, Vec<u8>), Failure> {
    let mut sender = sender.ready().await.map_err(failure)?;
    let (response, mut upload) = sender.send_request(request, false).map_err(failure)?;
    upload.send_data(body, true).map_err(failure)?;

    let (head, mut download) = response.await.map_err(failure)?.into_parts();
    if head.headers.contains_key("grpc-status") {
        return Ok((head.headers, Vec::new()));
    }

    if head.status != StatusCode::OK {
        *refused_status = Some(head.status.as_u16());
        return Err(Failure::new(reason::STATUS, format!("HTTP {} instead of a gRPC response", head.status)));
    }

    let mut body = Vec::new();
    while let Some(chunk) = download.data().await {
        let chunk = chunk.map_err(failure)?;
        // The connection may serve further calls.
        download.flow_control().release_capacity(chunk.len()).ok();
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(Failure::new(
                reason::BODY_TOO_LARGE,
                "the response is too large for a health status",
            ));
        }
    }

    Ok((download.trailers().await.map_err(failure)?.unwrap_or_default(), body))
}

fn verify_code(code: u8, trailers: &HeaderMap) -> Result<(), Failure> {
    let (reason, meaning) = match code {
        0 => return Ok(()),
        5 => (reason::NOT_SERVING, "the health service does not know this service name"),
        7 | 16 => (reason::AUTH, "the call was denied"),
        12 => (reason::SERVER_ERROR, "the server does not implement grpc.health.v1.Health"),
        14 => (reason::NOT_READY, "the server is unavailable"),
        _ => (reason::SERVER_ERROR, "the call failed"),
    };

    // A denial may quote the token.
    let detail =
        trailers.get("grpc-message").and_then(|text| text.to_str().ok()).filter(|_| reason != reason::AUTH);
    let detail = detail.map(|text| format!(": {}", excerpt(decode(text).as_bytes()))).unwrap_or_default();
    Err(Failure::new(reason, format!("{meaning} (gRPC status {code}{detail})")))
}

fn failure(error: h2::Error) -> Failure {
    match error.get_io() {
        Some(cause) => Failure::io("call the health service", cause),
        None => {
            Failure::new(reason::PROTOCOL, format!("HTTP/2 failed, check for grpc:// or grpcs://: {error}"))
        }
    }
}
