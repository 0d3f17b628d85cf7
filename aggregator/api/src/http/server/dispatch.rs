//! Authorizes a request and dispatches it to the router.

use super::HttpServer;
use super::body::{BodyLimitError, BodyLimitFlag, GuardedBody, LimitedBody};
use super::connection::HttpConnectionInfo;
use super::in_flight::InFlightGuard;
use super::{header, long_url, probe};
use crate::http::access::{self, Denied, RequiredAccess};
use crate::http::credential::{self, Credential};
use crate::http::cross_site::HostError;
use crate::http::envelope::{Failure, FailureKind};
use crate::http::public_page::EmbedOrigins;
use crate::http::public_url::Routed;
use crate::http::ui;
use crate::loki;
use crate::prometheus::{remote_write, unsupported};
use axum::Json;
use axum::body::Body;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Request};
use axum::http::{self as headers, HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use quorate_common::model::identity::Role;
use quorate_identity::api_token::AccessDenied;
use quorate_identity::auth_cache::Principal;
use quorate_limits::{Reason, millis};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tower::ServiceExt;

const SESSION_ENDED: &str = "the session's user was revoked, or has a new password, certificate or role";
/// Truncates the client-controlled path in log messages.
const PATH_CHARS_MAX: usize = 100;
/// Body limit for unauthenticated requests, enough for a login link. It is small because no permit bounds their number.
const STRANGER_BYTES_MAX: u32 = 4 * 1024;
/// The authorization codes of some OpenID providers are longer.
const OIDC_BYTES_MAX: u64 = 16 * 1024;

/// A rejected request: the reason to count and the response to send.
struct RejectedRequest {
    reason: Reason,
    status: StatusCode,
    failure: Failure,
    /// Value of the `Allow` header.
    allow: Option<HeaderValue>,
}

/// An authorized request.
enum AuthorizedAs {
    /// The path is public.
    Nobody,
    /// The caller is authenticated.
    Caller(Credential, Principal),
}

/// Handles one request.
pub(super) async fn answer(
    server: &Arc<HttpServer>,
    line: HttpConnectionInfo,
    request: headers::Request<Incoming>,
) -> Response {
    line.peer.call();
    let busy = line.activity.begin_request();
    let response = match server.gate.hosts.public_url().route(request.map(Body::new)) {
        Routed::Request(request) => respond(server, &line, ui::opened(request)).await,
        Routed::Redirect(location) => Redirect::temporary(&location).into_response(),
    };
    let mut response = if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        drop(tokio::spawn(async move {
            line.gone.cancelled().await;
            drop(busy);
        }));
        response
    } else {
        // The closure owns the guard, so the connection is busy until the body has been sent.
        response.map(|body| {
            Body::new(body.map_err(move |error| {
                let _busy = &busy;
                error
            }))
        })
    };

    header::set(response.headers_mut(), server.tls.is_some());
    if let Some(EmbedOrigins(origins)) = response.extensions_mut().remove::<EmbedOrigins>() {
        header::allow_framing(response.headers_mut(), &origins);
    }
    response
}

async fn respond(server: &HttpServer, line: &HttpConnectionInfo, request: Request) -> Response {
    let path: String = request.uri().path().chars().take(PATH_CHARS_MAX).collect();
    let is_write = remote_write::PATHS.contains(&request.uri().path()) || path == loki::PUSH_PATH;
    server.answer(line, request).await.unwrap_or_else(|turned| {
        let turned = if is_write { turned.for_sender() } else { turned };
        let text = format!("{path}: {}", turned.failure.error);
        server.gate.refusals.refuse(turned.reason, line.peer.address, &text);
        turned.into_response()
    })
}

impl HttpServer {
    async fn answer(&self, line: &HttpConnectionInfo, request: Request) -> Result<Response, RejectedRequest> {
        let path = request.uri().path();
        if let Some(answer) = probe::answer(request.method(), path, self.shutdown.is_asked()) {
            return Ok(answer);
        }

        let least = access::least(request.method(), path);
        let is_open = least == Ok(RequiredAccess::Nobody) && request.method() != Method::POST;
        match self.gate.hosts.check(request.uri(), request.headers(), (line.local, is_open)) {
            Err(HostError::Host(_)) if probe::is_health(path) => {}
            checked => checked.map_err(|foreign| RejectedRequest::foreign(&foreign))?,
        }

        let passed = match self.authorize(least, &request) {
            Err(turned) if turned.status == StatusCode::METHOD_NOT_ALLOWED => {
                return Err(RejectedRequest { allow: self.allowed(request.uri().clone()).await, ..turned });
            }
            passed => passed?,
        };

        let request = long_url::into_form(request).ok_or_else(RejectedRequest::long_url)?;
        let (mut request, watched) = self.bound(request, &passed)?;
        let response = match passed {
            AuthorizedAs::Nobody => {
                // A login link is in the body, so its handler checks the user.
                request.extensions_mut().insert(self.gate.registry.auth_cache().borrow().clone());
                request.extensions_mut().insert(ConnectInfo(line.peer.address));
                self.hand_on(request).await
            }
            AuthorizedAs::Caller(credential, principal) => {
                line.activity.release_address();
                let limits = self.gate.limits.borrow().http;
                let call = self.calls.enter(credential, &limits).map_err(RejectedRequest::busy)?;
                self.used(credential);
                self.call(line, credential, principal, call, request).await
            }
        };

        match watched.breach() {
            Some(breach) if response.status().is_client_error() => Err(RejectedRequest::breach(breach)),
            _ => Ok(response),
        }
    }

    /// Authenticates before reporting 404 or 405, so unauthenticated clients cannot discover private paths.
    fn authorize(
        &self,
        least: Result<RequiredAccess, Denied>,
        request: &Request,
    ) -> Result<AuthorizedAs, RejectedRequest> {
        if least == Ok(RequiredAccess::Nobody) || probe::is_anonymous(request) {
            return Ok(AuthorizedAs::Nobody);
        }

        let now = self.gate.clock.now();
        let shown = credential::shown(request.uri(), request.headers(), (&self.gate.sessions, now.boot));
        let credential = shown.map_err(|error| RejectedRequest::stranger(&error.to_string()))?;
        let auth_cache = self.gate.registry.auth_cache();
        let admitted = credential.admit(&auth_cache.borrow(), &self.gate.sessions, now);
        let principal = admitted.map_err(|error| match (credential, error) {
            (Credential::Session(_), AccessDenied::Owner) => RejectedRequest::stranger(SESSION_ENDED),
            (_, error) => RejectedRequest::stranger(&error.to_string()),
        })?;

        // Before the role check, whose error would suggest that another token helps.
        if let Some(text) = unsupported::message(request.uri().path()) {
            return Err(RejectedRequest::of(Reason::UnknownMethod, FailureKind::NotFound, text));
        }

        let least = least.map_err(|denied| RejectedRequest::denied(&denied))?;
        access::check(principal.role, least).map_err(|denied| RejectedRequest::denied(&denied))?;
        Ok(AuthorizedAs::Caller(credential, principal))
    }

    /// Finds the methods of a path by sending the router an OPTIONS request.
    async fn allowed(&self, uri: Uri) -> Option<HeaderValue> {
        let mut question = Request::new(Body::empty());
        *question.method_mut() = Method::OPTIONS;
        *question.uri_mut() = uri;
        self.hand_on(question).await.headers_mut().remove(headers::header::ALLOW)
    }

    fn bound(
        &self,
        request: Request,
        passed: &AuthorizedAs,
    ) -> Result<(Request, BodyLimitFlag), RejectedRequest> {
        let limits = self.gate.limits.borrow().http;
        let max = match passed {
            // The handler checks the token before it reads the body, and keeps only its start.
            AuthorizedAs::Nobody if request.uri().path().starts_with("/heartbeat/") => u64::MAX,
            AuthorizedAs::Nobody if request.uri().path() == "/auth/oidc/session" => OIDC_BYTES_MAX,
            AuthorizedAs::Nobody => limits.body_bytes_max.min(STRANGER_BYTES_MAX).into(),
            AuthorizedAs::Caller(..) => limits.body_bytes_max.into(),
        };

        let announced = http_body::Body::size_hint(request.body()).lower();
        if announced > max {
            return Err(RejectedRequest::breach(BodyLimitError::Large(max)));
        }

        let (parts, body) = request.into_parts();
        let memory = match passed {
            AuthorizedAs::Nobody => None,
            AuthorizedAs::Caller(_, principal) if principal.role == Role::Viewer => Some(&self.viewer_bodies),
            AuthorizedAs::Caller(..) => Some(&self.writer_bodies),
        };
        let (body, watched) = LimitedBody::new(body, max, millis(limits.body_deadline_ms), memory);
        let mut request = Request::from_parts(parts, Body::new(body));

        // Axum's default body limit would conflict with the configured one.
        DefaultBodyLimit::disable().apply(&mut request);
        Ok((request, watched))
    }

    async fn hand_on(&self, request: Request) -> Response {
        let handled = AssertUnwindSafe(self.router.clone().oneshot(request)).catch_unwind().await;
        match handled {
            Ok(Ok(response)) => response,
            Ok(Err(never)) => match never {},
            Err(_) => {
                tracing::error!(class = "failure", "HTTP handler panicked");
                Failure::new(FailureKind::Internal, "the handler failed, see the aggregator's log")
                    .into_response()
            }
        }
    }

    /// Dispatches an authenticated request, and aborts it if the credential becomes invalid.
    async fn call(
        &self,
        line: &HttpConnectionInfo,
        credential: Credential,
        principal: Principal,
        call: InFlightGuard,
        mut request: Request,
    ) -> Response {
        let extensions = request.extensions_mut();
        extensions.insert(principal);
        extensions.insert(credential);
        extensions.insert(call.ending.clone());
        extensions.insert(ConnectInfo(line.peer.address));

        let response = tokio::select! {
            response = self.hand_on(request) => response,
            () = call.cut.cancelled() => return RejectedRequest::stranger("the token is no longer valid").into_response(),
        };
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            drop(tokio::spawn(hold(line.clone(), call)));
            return response;
        }

        response.map(|body| Body::new(GuardedBody::new(body, call)))
    }
}

/// Keeps an upgraded connection in flight until it closes, and closes it if the credential becomes invalid.
async fn hold(line: HttpConnectionInfo, call: InFlightGuard) {
    tokio::select! {
        () = line.gone.cancelled() => {}
        () = call.cut.cancelled() => line.peer.close.cancel(),
    }
}

impl RejectedRequest {
    fn of(reason: Reason, kind: FailureKind, text: impl Into<String>) -> RejectedRequest {
        RejectedRequest { reason, status: kind.status(), failure: Failure::new(kind, text), allow: None }
    }

    fn stranger(text: &str) -> RejectedRequest {
        RejectedRequest::of(Reason::Unauthenticated, FailureKind::Unauthorized, text)
    }

    fn long_url() -> RejectedRequest {
        let text = format!("the URL has more than {} bytes, the limit of this path", long_url::URL_BYTES_MAX);
        let rejected = RejectedRequest::of(Reason::Http, FailureKind::TooLarge, text);
        RejectedRequest { status: StatusCode::URI_TOO_LONG, ..rejected }
    }

    fn foreign(foreign: &HostError) -> RejectedRequest {
        let turned = RejectedRequest::of(Reason::Host, FailureKind::Forbidden, foreign.to_string());
        match foreign {
            HostError::Origin => turned,
            HostError::Host(_) => RejectedRequest { status: StatusCode::MISDIRECTED_REQUEST, ..turned },
        }
    }

    fn denied(denied: &Denied) -> RejectedRequest {
        let (reason, kind) = match denied {
            Denied::Path => (Reason::UnknownMethod, FailureKind::NotFound),
            Denied::Method => (Reason::UnknownMethod, FailureKind::BadData),
            Denied::Role { .. } => (Reason::Forbidden, FailureKind::Forbidden),
        };
        let turned = RejectedRequest::of(reason, kind, denied.to_string());
        if *denied == Denied::Method {
            RejectedRequest { status: StatusCode::METHOD_NOT_ALLOWED, ..turned }
        } else {
            turned
        }
    }

    /// Maps 429 and 408 to 503, because remote-write senders drop samples after 4xx but retry after 5xx.
    fn for_sender(self) -> RejectedRequest {
        if !matches!(self.status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT) {
            return self;
        }
        let failure = Failure::new(FailureKind::Unavailable, self.failure.error);
        RejectedRequest { status: StatusCode::SERVICE_UNAVAILABLE, failure, ..self }
    }

    fn busy((reason, max): (Reason, u32)) -> RejectedRequest {
        RejectedRequest::of(
            reason,
            FailureKind::TooMuch,
            format!("too many concurrent requests (limit {max})"),
        )
    }

    fn breach(breach: BodyLimitError) -> RejectedRequest {
        let text = breach.to_string();
        match breach {
            BodyLimitError::Large(_) => {
                RejectedRequest::of(Reason::MessageBytes, FailureKind::TooLarge, text)
            }
            BodyLimitError::Crowded => RejectedRequest::of(Reason::Calls, FailureKind::Unavailable, text),
            BodyLimitError::Slow(_) => {
                let turned = RejectedRequest::of(Reason::RequestTimeout, FailureKind::Timeout, text);
                RejectedRequest { status: StatusCode::REQUEST_TIMEOUT, ..turned }
            }
        }
    }
}

impl IntoResponse for RejectedRequest {
    fn into_response(self) -> Response {
        let mut response = (self.status, Json(self.failure)).into_response();
        let headers = response.headers_mut();
        headers.extend(self.allow.map(|methods| (headers::header::ALLOW, methods)));

        match self.status {
            // Basic is not offered: a browser would prompt for it and then attach it to cross-site requests.
            StatusCode::UNAUTHORIZED => {
                headers.insert(
                    headers::header::WWW_AUTHENTICATE,
                    HeaderValue::from_static("Bearer realm=\"quorate\""),
                );
            }
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
                headers.insert(headers::header::RETRY_AFTER, HeaderValue::from_static("1"));
            }
            _ => {}
        }
        response
    }
}
