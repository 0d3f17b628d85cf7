//! Wrappers around axum's extractors that reject bad input in the JSON envelope and name the offending field.

use super::strict_json::Unique;
use crate::http::envelope::Failure;
use axum::body::to_bytes;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::request::Parts;
use serde::de::DeserializeOwned;

/// Maximum body size: enough for one rule, with headroom.
const BODY_BYTES_MAX: usize = 128 * 1024;

/// Query parameters. Rejects unknown or duplicate parameters and invalid UTF-8.
pub struct Query<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for Query<T> {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Query<T>, Failure> {
        let text = parts.uri.query().unwrap_or("");
        if let Some(pair) = text.split('&').find(|pair| !is_utf8(pair)) {
            let name: String = pair.split('=').next().unwrap_or("").chars().take(80).collect();
            return Err(Failure::bad(format!("parameter `{name}`: not UTF-8")));
        }
        let read = axum::extract::Query::<T>::try_from_uri(&parts.uri);
        let refuse = |error: axum::extract::rejection::QueryRejection| {
            let text: String = error.body_text().chars().take(400).collect();
            Failure::bad(text.replace("Failed to deserialize query string: ", "parameter "))
        };
        read.map(|axum::extract::Query(value)| Query(value)).map_err(refuse)
    }
}

/// A path parameter.
pub(crate) struct Path(pub String);

impl<S: Send + Sync> FromRequestParts<S> for Path {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Path, Failure> {
        let read = axum::extract::Path::<String>::from_request_parts(parts, state).await;
        read.map(|axum::extract::Path(text)| Path(text)).map_err(|error| Failure::bad(error.body_text()))
    }
}

/// A JSON object in the body. Rejects duplicate keys, and unknown keys if `T` denies them.
pub(crate) struct Body<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for Body<T> {
    type Rejection = Failure;

    async fn from_request(request: Request, _: &S) -> Result<Body<T>, Failure> {
        let body = to_bytes(request.into_body(), BODY_BYTES_MAX).await;
        let body =
            body.map_err(|_| Failure::bad(format!("body is invalid or longer than {BODY_BYTES_MAX} bytes")))?;
        let refuse = |error: serde_json::Error| Failure::bad(format!("body: {:.400}", error.to_string()));
        let body = quorate_common::text::strip_bom(&body);
        let read = serde_json::from_slice(body).and_then(|Unique| serde_json::from_slice(body));
        let value = read.map_err(refuse)?;
        // Serde also fills a struct from an array, by position.
        if !body.trim_ascii_start().starts_with(b"{") {
            return Err(Failure::bad("body: expected a JSON object"));
        }
        Ok(Body(value))
    }
}

/// Whether percent-encoded text decodes to valid UTF-8.
fn is_utf8(text: &str) -> bool {
    let mut bytes = text.bytes();
    let mut plain = Vec::with_capacity(text.len());
    while let Some(byte) = bytes.next() {
        let mut ahead = bytes.clone();
        let digit = |byte: Option<u8>| char::from(byte?).to_digit(16).and_then(|it| u8::try_from(it).ok());
        match (byte, digit(ahead.next()), digit(ahead.next())) {
            (b'%', Some(high), Some(low)) => {
                plain.push(high << 4 | low);
                bytes = ahead;
            }
            _ => plain.push(byte),
        }
    }

    std::str::from_utf8(&plain).is_ok()
}

/// Validates an optional `limit` parameter.
///
/// # Errors
/// The value is 0 or above `max`.
pub(crate) fn limit(value: Option<u32>, default: u32, max: u32) -> Result<usize, Failure> {
    let value = value.unwrap_or(default);
    if (1..=max).contains(&value) {
        return Ok(value as usize);
    }
    Err(Failure::bad(format!("parameter limit: {value} is not between 1 and {max}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_invalid_utf8() {
        for (text, expect) in [("a=%C3%A4", true), ("a=%ff", false), ("a=%", true), ("%C3", false)] {
            assert_eq!(is_utf8(text), expect, "{text}");
        }
    }

    #[test]
    fn rejects_limit_out_of_range() {
        assert_eq!(limit(None, 7, 9), Ok(7));
        assert_eq!(limit(Some(9), 7, 9), Ok(9));
        for wrong in [0, 10, u32::MAX] {
            assert!(limit(Some(wrong), 7, 9).unwrap_err().error.contains("limit"), "{wrong}");
        }
    }
}
