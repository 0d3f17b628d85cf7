//! Encodes results and errors for the protocol of the request.

use crate::otlp::message::{ExportResponse, PartialSuccess, Status};
use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, HeaderValue, StatusCode};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Empty, Full};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use prost::Message;
use serde_json::{Value, json};
use std::convert::Infallible;

/// The bytes that are escaped in `grpc-message`, besides those outside ASCII.
const GRPC_ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
pub(crate) const PROTOBUF: &str = "application/x-protobuf";
pub(crate) const GRPC: &str = "application/grpc";
pub(crate) const JSON: &str = "application/json";

pub(crate) type Response = http::Response<BoxBody<Bytes, Infallible>>;

/// The protocol of a request, by its content type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Grpc,
    Protobuf,
    Json,
}

/// Why a whole request was refused.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub status: StatusCode,
    pub message: String,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, message: impl std::fmt::Display) -> Refusal {
        Refusal { status, message: message.to_string() }
    }

    /// The response. OTLP senders retry after 503 and `UNAVAILABLE`.
    pub(crate) fn encode(self, protocol: Protocol) -> Response {
        let Refusal { status, message } = self;
        let code = match status {
            StatusCode::REQUEST_TIMEOUT => 4,
            StatusCode::FORBIDDEN => 7,
            StatusCode::PAYLOAD_TOO_LARGE => 8,
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED | StatusCode::UNSUPPORTED_MEDIA_TYPE => 12,
            StatusCode::SERVICE_UNAVAILABLE => 14,
            _ => 3,
        };

        let mut response = match protocol {
            Protocol::Json => json(status, &json!({"code": code, "message": message})),
            Protocol::Protobuf => full(status, PROTOBUF, Status { code, message }.encode_to_vec()),
            Protocol::Grpc => {
                let mut response = build(StatusCode::OK, GRPC, Empty::new().boxed());
                response.headers_mut().insert("grpc-status", code.into());
                if let Ok(text) = utf8_percent_encode(&message, GRPC_ESCAPED).to_string().parse() {
                    response.headers_mut().insert("grpc-message", text);
                }
                response
            }
        };

        if status == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(RETRY_AFTER, 1.into());
        }
        response
    }
}

/// The response to an OTLP export request that was stored completely or in part. `rejected_key` names the count in
/// JSON.
pub(crate) fn exported(
    protocol: Protocol,
    rejected_key: &str,
    partial_success: Option<PartialSuccess>,
) -> Response {
    if protocol == Protocol::Json {
        let body =
            partial_success.map_or(json!({}), |PartialSuccess { rejected_data_points, error_message }| {
                let rejected = rejected_data_points.to_string();
                json!({"partialSuccess": {rejected_key: rejected, "errorMessage": error_message}})
            });
        return json(StatusCode::OK, &body);
    }

    let message = ExportResponse { partial_success }.encode_to_vec();
    if protocol == Protocol::Protobuf {
        return full(StatusCode::OK, PROTOBUF, message);
    }

    let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", 0.into());
    let body = Full::new(Bytes::from(frame)).with_trailers(std::future::ready(Some(Ok(trailers))));
    build(StatusCode::OK, GRPC, body.boxed())
}

/// A JSON response that ends with a newline, for terminals.
pub(crate) fn json(status: StatusCode, body: &Value) -> Response {
    full(status, JSON, format!("{body}\n").into_bytes())
}

fn full(status: StatusCode, content_type: &'static str, body: Vec<u8>) -> Response {
    build(status, content_type, Full::new(Bytes::from(body)).boxed())
}

fn build(status: StatusCode, content_type: &'static str, body: BoxBody<Bytes, Infallible>) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
