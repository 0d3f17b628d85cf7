//! The parsers of server replies as functions of bytes, for the fuzzer. Not a stable interface.

use crate::cookie::CookieJar;
use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderMap, HeaderValue};
use url::Url;

/// The `Cookie` header for `to`, after a `Set-Cookie` header from `from`.
pub fn cookie(from: &Url, line: &[u8], to: &Url) -> Option<HeaderValue> {
    let mut jar = CookieJar::default();
    let mut request = HeaderMap::new();
    jar.store(from, &HeaderMap::from_iter([(SET_COOKIE, HeaderValue::from_bytes(line).ok()?)]));
    jar.apply(to, &mut request);
    request.remove(COOKIE)
}

/// What is not supported in a server's TLS handshake messages; `None` if they are incomplete.
pub fn server_hello(messages: &[u8]) -> Option<Option<String>> {
    crate::tls::hello::Choice::parse(messages).map(|choice| choice.problem())
}
