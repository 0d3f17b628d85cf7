//! Error responses in Alertmanager's two formats: a plain string, or an object with a code for schema violations.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;

/// Maximum length of client input echoed in an error.
const QUOTED_CHARS_MAX: usize = 200;
/// Code for a missing required field.
const REQUIRED: u16 = 602;
/// Code for a list with too few items.
const SHORT: u16 = 612;

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AlertmanagerError {
    /// The HTTP status.
    pub status: StatusCode,
    /// Error code; set only if the body is unparsable or violates the schema.
    number: Option<u16>,
    /// The error message.
    pub text: String,
}

impl AlertmanagerError {
    /// The request is well-formed but invalid.
    pub(crate) fn bad(text: impl Into<String>) -> AlertmanagerError {
        AlertmanagerError::new(StatusCode::BAD_REQUEST, text)
    }

    /// An error with the given status.
    pub(crate) fn new(status: StatusCode, text: impl Into<String>) -> AlertmanagerError {
        AlertmanagerError { status, number: None, text: text.into() }
    }

    /// The body cannot be parsed.
    pub(crate) fn unread(status: StatusCode, text: impl Into<String>) -> AlertmanagerError {
        AlertmanagerError { status, number: Some(status.as_u16()), text: text.into() }
    }

    /// A required field is missing.
    pub(crate) fn missing(field: &str) -> AlertmanagerError {
        AlertmanagerError {
            number: Some(REQUIRED),
            ..AlertmanagerError::schema(format!("{field} in body is required"))
        }
    }

    /// A required list is empty.
    pub(crate) fn empty(field: &str) -> AlertmanagerError {
        AlertmanagerError {
            number: Some(SHORT),
            ..AlertmanagerError::schema(format!("{field} in body should have at least 1 items"))
        }
    }

    fn schema(text: String) -> AlertmanagerError {
        AlertmanagerError::new(StatusCode::UNPROCESSABLE_ENTITY, text)
    }
}

/// Truncates client input for use in an error message.
pub(crate) fn short(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).collect()
}

impl IntoResponse for AlertmanagerError {
    fn into_response(self) -> Response {
        let body = match self.number {
            Some(number) => json!({"code": number, "message": self.text}),
            None => self.text.into(),
        };
        (self.status, Json(body)).into_response()
    }
}
