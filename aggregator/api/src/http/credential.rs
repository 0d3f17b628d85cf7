//! Extracts the credential from a request and authenticates it.
//!
//! ```text
//!   Authorization: Bearer qrt_… │ qrs_…  ─┐
//!   Authorization: Basic any:qrt_…        ├─→ credential ─→ auth cache, sessions ─→ principal or rejection
//!   /ws?ticket=qrw_…                     ─┘
//! ```
//!
//! Basic auth is for tools that support nothing else. Browsers resend it automatically for any page (CSRF), so the
//! server never challenges for it and rejects it from browsers. There are no cookies.

use super::session::Sessions;
use axum::http::{HeaderMap, Uri, header};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_common::model::time::{BootTime, Now};
use quorate_common::tls::sha256;
use quorate_identity::api_token::{AccessDenied, Hash};
use quorate_identity::auth_cache::{AuthCache, Principal};

/// Upper bound on a token plus a Basic username.
const TEXT_BYTES_MAX: usize = 1024;

/// A presented credential, identified by its hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Credential {
    /// An API token.
    Token(Hash),
    /// A web session.
    Session(Hash),
}

/// Why a request has no usable credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CredentialRejection {
    /// No credential was sent.
    #[error("a token is needed: `Authorization: Bearer …`")]
    Missing,
    /// Several `Authorization` headers were sent.
    #[error("more than one Authorization header")]
    Several,
    /// The scheme is neither Bearer nor Basic, or the value is not a Quorate token.
    #[error("the Authorization header contains no Quorate token")]
    Malformed,
    /// A browser sent Basic.
    #[error("Basic is not accepted from a browser, even through Grafana: send `Authorization: Bearer …`")]
    Browser,
    /// The ticket is used, expired or unknown.
    #[error("invalid or expired ticket: tickets are single-use and valid for 30 seconds")]
    Ticket,
}

/// Extracts the request's credential. Consumes a ticket, if one is used.
pub fn shown(
    uri: &Uri,
    headers: &HeaderMap,
    (sessions, now): (&Sessions, BootTime),
) -> Result<Credential, CredentialRejection> {
    let mut all = headers.get_all(header::AUTHORIZATION).iter();
    let Some(value) = all.next() else {
        let ticket = ticket(uri).ok_or(CredentialRejection::Missing)?;
        return sessions.redeem(ticket, now).ok_or(CredentialRejection::Ticket);
    };

    if all.next().is_some() {
        return Err(CredentialRejection::Several);
    }

    let text = value.to_str().map_err(|_| CredentialRejection::Malformed)?;
    let (scheme, rest) = text.split_once(' ').ok_or(CredentialRejection::Malformed)?;
    let rest = rest.trim();
    if rest.len() > TEXT_BYTES_MAX {
        return Err(CredentialRejection::Malformed);
    }
    if scheme.eq_ignore_ascii_case("bearer") {
        return of(rest);
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return Err(CredentialRejection::Malformed);
    }
    if is_browser(headers) {
        return Err(CredentialRejection::Browser);
    }

    let bytes = STANDARD.decode(rest).map_err(|_| CredentialRejection::Malformed)?;
    let pair = std::str::from_utf8(&bytes).map_err(|_| CredentialRejection::Malformed)?;
    let (_, password) = pair.split_once(':').ok_or(CredentialRejection::Malformed)?;

    // Sessions belong to browsers, which can send Bearer.
    of(password).and_then(|credential| match credential {
        Credential::Token(_) => Ok(credential),
        Credential::Session(_) => Err(CredentialRejection::Malformed),
    })
}

fn of(text: &str) -> Result<Credential, CredentialRejection> {
    match text.get(..4) {
        Some("qrt_") => Ok(Credential::Token(sha256(text.as_bytes()))),
        Some("qrs_") => Ok(Credential::Session(sha256(text.as_bytes()))),
        _ => Err(CredentialRejection::Malformed),
    }
}

/// Returns the ticket of a WebSocket path. Browsers cannot set headers on a WebSocket request.
fn ticket(uri: &Uri) -> Option<&str> {
    let query = uri.query()?;
    if !["/ws", crate::loki::TAIL_PATH].contains(&uri.path()) {
        return None;
    }

    query.split('&').find_map(|pair| pair.strip_prefix("ticket="))
}

/// Browsers send at least one of these headers.
fn is_browser(headers: &HeaderMap) -> bool {
    headers.contains_key(header::ORIGIN) || headers.contains_key("sec-fetch-site")
}

impl Credential {
    /// Resolves the credential to a principal, if it is valid at `now`.
    pub fn admit(
        &self,
        auth_cache: &AuthCache,
        sessions: &Sessions,
        now: Now,
    ) -> Result<Principal, AccessDenied> {
        match self {
            Credential::Token(hash) => {
                auth_cache.grant(hash).ok_or(AccessDenied::Unknown)?.admit(auth_cache, now.wall)
            }
            Credential::Session(hash) => sessions.admit(hash, auth_cache, now.boot),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: BootTime = BootTime(5);

    fn check(headers: &[(&str, &str)], expect: Result<Credential, CredentialRejection>) {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(name.parse::<axum::http::HeaderName>().unwrap(), value.parse().unwrap());
        }
        let got = shown(&Uri::from_static("/metrics?ticket=qrw_x"), &map, (&Sessions::default(), AT));
        assert_eq!(got, expect, "{headers:?}");
    }

    #[test]
    fn accepts_bearer_and_non_browser_basic() {
        let token = Ok(Credential::Token(sha256(b"qrt_x")));
        let basic = format!("Basic {}", STANDARD.encode("any:qrt_x"));
        let session = format!("Basic {}", STANDARD.encode("any:qrs_x"));
        check(&[("authorization", "Bearer qrt_x")], token);
        check(&[("authorization", "bearer  qrt_x"), ("origin", "https://a")], token);
        check(&[("authorization", "Bearer qrs_x")], Ok(Credential::Session(sha256(b"qrs_x"))));
        check(&[("authorization", &basic)], token);
        check(&[("authorization", &basic), ("origin", "https://a")], Err(CredentialRejection::Browser));
        check(
            &[("authorization", &basic), ("sec-fetch-site", "same-origin")],
            Err(CredentialRejection::Browser),
        );
        check(&[("authorization", &session)], Err(CredentialRejection::Malformed));
        check(&[], Err(CredentialRejection::Missing));
        check(
            &[("authorization", "Bearer qrt_x"), ("authorization", &basic)],
            Err(CredentialRejection::Several),
        );
        for wrong in
            ["Bearer", "Bearer x", "Bearer qrl_x", "Digest qrt_x", "Basic !", "Basic YQ==", "Bearer é"]
        {
            check(&[("authorization", wrong)], Err(CredentialRejection::Malformed));
        }
        check(
            &[("authorization", &format!("Bearer qrt_{}", "x".repeat(2000)))],
            Err(CredentialRejection::Malformed),
        );
    }

    #[test]
    fn ticket_is_single_use() {
        let sessions = Sessions::default();
        let credential = Credential::Session([1; 32]);
        let ticket = sessions.ticket(credential, (AT, 1)).unwrap();
        let uri: Uri =
            format!("/ws?v=1&ticket={}", std::str::from_utf8(ticket.expose()).unwrap()).parse().unwrap();
        assert_eq!(shown(&uri, &HeaderMap::new(), (&sessions, AT)), Ok(credential));
        assert_eq!(shown(&uri, &HeaderMap::new(), (&sessions, AT)), Err(CredentialRejection::Ticket));
    }
}
