//! Error responses with Loki's status codes and plain-text bodies.

use crate::http::envelope::{Failure, FailureKind};
use axum::http::header::RETRY_AFTER;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};

#[derive(Debug)]
pub(super) struct LokiError {
    pub status: StatusCode,
    pub text: String,
}

impl LokiError {
    pub(crate) fn new(status: StatusCode, text: impl Into<String>) -> LokiError {
        LokiError { status, text: text.into() }
    }

    pub(crate) fn bad(text: impl Into<String>) -> LokiError {
        LokiError::new(StatusCode::BAD_REQUEST, text)
    }
}

impl From<Failure> for LokiError {
    fn from(failure: Failure) -> LokiError {
        let status = match failure.kind {
            FailureKind::Execution => StatusCode::BAD_REQUEST,
            FailureKind::Timeout => StatusCode::GATEWAY_TIMEOUT,
            kind => kind.status(),
        };
        LokiError::new(status, failure.error)
    }
}

impl IntoResponse for LokiError {
    fn into_response(self) -> Response {
        let mut response = (self.status, self.text).into_response();
        if matches!(self.status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("5"));
        }
        response
    }
}
