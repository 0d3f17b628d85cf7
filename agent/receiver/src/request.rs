//! Handles one request: refuses browsers, routes it, and reads its body within the limits.

use crate::log_queue::LogQueue;
use crate::otlp::{Encoding, logs};
use crate::response::{self, GRPC, JSON, PROTOBUF, Protocol, Refusal, Response};
use crate::state::{Refused, State};
use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, HOST, ORIGIN};
use http::request::Parts;
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Body;
use quorate_common::clock::Clock;
use quorate_common::model::time::Now;
use quorate_common::quantity::Size;
use std::io::Read;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const BODY_TIMEOUT: Duration = Duration::from_secs(10);
const DISCARD_TIMEOUT: Duration = Duration::from_millis(500);
const REPORTS_BYTES_MAX: usize = 1 << 20;
/// A body up to this size is never refused for lack of memory, so large exports cannot block health reports.
const SMALL_BODY_BYTES: usize = 16 * 1024;
const GRPC_EXPORT: &str = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";
const GRPC_LOGS: &str = "/opentelemetry.proto.collector.logs.v1.LogsService/Export";
const LOGS: &str = "/v1/logs";
const METRICS: &str = "/v1/metrics";
const COMPONENTS: &str = "/v1/components";

/// Serves requests. All connections share it.
pub(crate) struct Handler {
    state: Mutex<State>,
    logs: LogQueue,
    clock: Arc<dyn Clock>,
    /// The bytes of all bodies that are being read.
    buffered: AtomicUsize,
}

/// A body's share of the buffered bytes.
struct Reservation<'a>(&'a AtomicUsize, usize);

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl Handler {
    pub(crate) fn new(state: State, logs: LogQueue, clock: Arc<dyn Clock>) -> Handler {
        Handler { state: Mutex::new(state), logs, clock, buffered: AtomicUsize::new(0) }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn now(&self) -> Now {
        self.clock.now()
    }

    pub(crate) async fn handle(&self, request: http::Request<impl Body<Data = Bytes> + Unpin>) -> Response {
        let (head, mut body) = request.into_parts();
        let protocol = match &*media_type(&head) {
            PROTOBUF | "application/protobuf" => Protocol::Protobuf,
            GRPC | "application/grpc+proto" => Protocol::Grpc,
            _ => Protocol::Json,
        };

        let refusal = match self.route(&head, &mut body, protocol).await {
            Ok(response) => return response,
            Err(refusal) => refusal,
        };
        self.state().refuse(Refused::Request, 1, &refusal.message, self.now());

        if loses_data(&head, refusal.status) {
            self.state().refuse(Refused::Batch, 1, &refusal.message, self.now());
        }

        // A client that is still sending would see a reset instead of the error.
        let rest = async { while body.frame().await.is_some_and(|frame| frame.is_ok()) {} };
        tokio::time::timeout(DISCARD_TIMEOUT, rest).await.ok();
        refusal.encode(protocol)
    }

    async fn route(
        &self,
        head: &Parts,
        body: &mut (impl Body<Data = Bytes> + Unpin),
        protocol: Protocol,
    ) -> Result<Response, Refusal> {
        check_caller(head)?;
        let path = head.uri.path().trim_end_matches('/');
        let name = path.strip_prefix(COMPONENTS).and_then(|rest| rest.strip_prefix('/'));
        let limit = self.state().config.body_size_max.bytes() as usize;
        match (&head.method, path, name) {
            (&Method::POST, METRICS | GRPC_EXPORT, _) => {
                let (body, encoding) = self.read_export(head, body, protocol, path == GRPC_EXPORT).await?;
                let partial = self.state().export(&body, encoding, self.now())?;
                Ok(response::exported(protocol, "rejectedDataPoints", partial))
            }
            (&Method::POST, LOGS | GRPC_LOGS, _) => {
                self.logs.check_enabled()?;
                let (body, encoding) = self.read_export(head, body, protocol, path == GRPC_LOGS).await?;
                let invalid = |error| Refusal::new(StatusCode::BAD_REQUEST, error);
                let partial = self
                    .logs
                    .submit(body, |body| {
                        logs::translate(body, encoding, self.logs.label_attributes()).map_err(invalid)
                    })
                    .await?;
                if let Some(partial) = &partial {
                    let count = partial.rejected_data_points.cast_unsigned();
                    self.state().refuse(Refused::LogRecord, count, &partial.error_message, self.now());
                }

                Ok(response::exported(protocol, "rejectedLogRecords", partial))
            }
            (&Method::POST, COMPONENTS, _) => {
                // `curl -d` declares a form, which is accepted: unlike plain text, a real form cannot contain JSON.
                if protocol != Protocol::Json || media_type(head) == "text/plain" {
                    return Err(unsupported(format!("set Content-Type to {JSON}")));
                }
                let limit = (limit.min(REPORTS_BYTES_MAX), "send smaller batches");
                let body = unpack(head, self.read(body, limit).await?, protocol, limit)?;
                let (status, answer) = self.state().report(&body, self.now())?;
                Ok(response::json(status, &answer))
            }
            (&Method::GET, COMPONENTS, _) => Ok(response::json(StatusCode::OK, &self.state().list())),
            (&Method::DELETE, _, Some(name)) => {
                let name = percent_encoding::percent_decode_str(name).decode_utf8_lossy();
                Ok(response::json(StatusCode::OK, &self.state().remove(&name)?))
            }
            _ => {
                let is_known = name.is_some() || [METRICS, LOGS, COMPONENTS].contains(&path);
                let status = if is_known { StatusCode::METHOD_NOT_ALLOWED } else { StatusCode::NOT_FOUND };
                let message = format!(
                    "the agent serves OTLP (POST {METRICS} and {LOGS}, or gRPC), GET and POST {COMPONENTS}, and DELETE \
                     {COMPONENTS}/NAME; it accepts no traces"
                );
                Err(Refusal::new(status, message))
            }
        }
    }

    async fn read_export(
        &self,
        head: &Parts,
        body: &mut (impl Body<Data = Bytes> + Unpin),
        protocol: Protocol,
        is_grpc_path: bool,
    ) -> Result<(Vec<u8>, Encoding), Refusal> {
        let encoding = match (protocol, is_grpc_path) {
            (Protocol::Grpc, true) | (Protocol::Protobuf, false) => Encoding::Protobuf,
            (Protocol::Json, false) if media_type(head) == JSON => Encoding::Json,
            _ => return Err(unsupported(format!("set Content-Type to {PROTOBUF} or {JSON}"))),
        };
        let bytes_max = self.state().config.body_size_max.bytes() as usize;
        let limit = (bytes_max, "raise `receiver.body_size_max`, or send smaller batches");
        Ok((unpack(head, self.read(body, limit).await?, protocol, limit)?, encoding))
    }

    async fn read(
        &self,
        body: &mut (impl Body<Data = Bytes> + Unpin),
        limit: Limit,
    ) -> Result<Vec<u8>, Refusal> {
        if body.size_hint().lower() > limit.0 as u64 {
            return Err(too_large(limit));
        }

        let buffered_max = self.state().config.body_size_max.bytes() as usize * 2;
        let mut bytes = Vec::new();
        let mut reservation = Reservation(&self.buffered, 0);
        let whole = async {
            while let Some(frame) = body.frame().await {
                let frame =
                    frame.map_err(|_| Refusal::new(StatusCode::BAD_REQUEST, "the body is incomplete"))?;
                let Ok(data) = frame.into_data() else { continue };
                reservation.1 += data.len();
                let buffered = self.buffered.fetch_add(data.len(), Ordering::Relaxed) + data.len();

                if reservation.1 > limit.0 {
                    return Err(too_large(limit));
                }

                if reservation.1 > SMALL_BODY_BYTES && buffered > buffered_max {
                    let message = "too many large requests at once: try again";
                    return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message));
                }

                bytes.extend_from_slice(&data);
            }
            Ok(())
        };

        let late =
            |_| Refusal::new(StatusCode::REQUEST_TIMEOUT, format!("the body took over {BODY_TIMEOUT:?}"));
        tokio::time::timeout(BODY_TIMEOUT, whole).await.map_err(late)??;
        Ok(bytes)
    }
}

/// A size limit in bytes, and what to do about it.
type Limit = (usize, &'static str);

/// Senders retry after 503, and 404 means that logs are turned off. A web page must not raise an alert.
fn loses_data(head: &Parts, status: StatusCode) -> bool {
    head.method == Method::POST
        && [METRICS, GRPC_EXPORT, LOGS, GRPC_LOGS, COMPONENTS]
            .contains(&head.uri.path().trim_end_matches('/'))
        && !head.headers.contains_key(ORIGIN)
        && ![StatusCode::SERVICE_UNAVAILABLE, StatusCode::NOT_FOUND].contains(&status)
}

/// Browsers send `Origin` with every POST and DELETE. The host check stops a page whose own name resolves to loopback
/// (DNS rebinding) from reading.
fn check_caller(head: &Parts) -> Result<(), Refusal> {
    if head.headers.contains_key(ORIGIN) || head.headers.contains_key("sec-fetch-site") {
        return Err(Refusal::new(StatusCode::FORBIDDEN, "requests from web browsers are refused"));
    }
    let named = head.headers.get(HOST).map(|host| http::uri::Authority::try_from(host.as_bytes()).ok());
    let is_local = named.unwrap_or_else(|| head.uri.authority().cloned()).is_some_and(|authority| {
        let host = authority.host().trim_matches(['[', ']', '.']);
        host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok()
    });
    match is_local {
        true => Ok(()),
        false => Err(Refusal::new(StatusCode::FORBIDDEN, "address the agent as localhost or by IP address")),
    }
}

/// Removes gRPC framing and compression.
fn unpack(head: &Parts, mut body: Vec<u8>, protocol: Protocol, limit: Limit) -> Result<Vec<u8>, Refusal> {
    let mut encoding = header(head, CONTENT_ENCODING.as_str());
    if protocol == Protocol::Grpc {
        let is_compressed = match body.split_first_chunk::<5>() {
            Some(([flag, length @ ..], rest)) if u32::from_be_bytes(*length) as usize == rest.len() => {
                *flag != 0
            }
            _ => return Err(Refusal::new(StatusCode::BAD_REQUEST, "expected exactly one gRPC message")),
        };
        encoding = if is_compressed { header(head, "grpc-encoding") } else { "" };
        body.drain(..5);
    }

    match &*encoding.to_ascii_lowercase() {
        "" | "identity" => Ok(body),
        "gzip" => {
            let mut plain = Vec::new();
            let read =
                flate2::read::MultiGzDecoder::new(&body[..]).take(limit.0 as u64 + 1).read_to_end(&mut plain);
            read.map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, format!("invalid gzip: {error}")))?;
            if plain.len() > limit.0 { Err(too_large(limit)) } else { Ok(plain) }
        }
        _ => Err(unsupported("the only supported compression is gzip".to_owned())),
    }
}

fn header<'a>(head: &'a Parts, name: &str) -> &'a str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn media_type(head: &Parts) -> String {
    header(head, CONTENT_TYPE.as_str()).split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

fn unsupported(message: String) -> Refusal {
    Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, message)
}

fn too_large((bytes, advice): Limit) -> Refusal {
    let message = format!("the body is larger than {}: {advice}", Size::from_bytes(bytes as u64));
    Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, message)
}

#[cfg(test)]
mod tests;
