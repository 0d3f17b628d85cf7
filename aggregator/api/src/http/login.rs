//! `/auth/session` and `/auth/ticket`: login, logout and WebSocket tickets for the web UI.

use super::credential::Credential;
use super::envelope::{Failure, FailureKind, Success};
use super::session::{Owner, SessionError, Sessions, TICKET_LIFE};
use axum::extract::State;
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use quorate_common::clock::Clock;
use quorate_common::model::time::BootTime;
use quorate_common::secret::Secret;
use quorate_common::tls::sha256;
use quorate_identity::auth_cache::{AuthCache, Principal};
use quorate_limits::Current;
use std::sync::Arc;

const LOGIN_NOT_SAVED: &str =
    "failed to store the session: it ends if the aggregator restarts before its disk recovers";
const LOGOUT_NOT_SAVED: &str =
    "failed to remove the stored session: it returns if the aggregator restarts before its disk recovers";

/// State shared by the login handlers.
#[derive(Clone)]
pub struct Login {
    /// The session store.
    pub sessions: Sessions,
    /// The active limits.
    pub limits: Current,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

/// The login request.
#[derive(Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct Link {
    link: String,
}

/// A new session. The client sends the token as Bearer.
#[derive(Debug, serde::Serialize)]
pub(super) struct NewWebSession {
    token: String,
    expires_in_s: u64,
    name: Arc<str>,
    role: &'static str,
}

/// The current user.
#[derive(Debug, serde::Serialize)]
struct CurrentUser {
    name: Arc<str>,
    role: &'static str,
}

/// A ticket that opens `/ws` once.
#[derive(Debug, serde::Serialize)]
struct Ticket {
    ticket: String,
    expires_in_s: u64,
}

impl Login {
    /// Builds the router.
    pub fn router(self) -> Router {
        Router::new()
            .route("/auth/session", get(who).post(begin).delete(end))
            .route("/auth/ticket", post(ticket))
            .with_state(self)
    }

    /// Stores a new session, and returns it.
    pub(super) async fn respond(
        &self,
        token: &Secret,
        owner: Owner,
    ) -> Result<Success<NewWebSession>, Failure> {
        let name = owner.name;
        let role = owner.role.as_str();
        let expires_in_s = self.sessions.lifetime().as_secs();
        let data = NewWebSession { token: text(token)?, expires_in_s, name, role };
        let saved = self.sessions.save(self.clock.now()).await;
        let warnings = if saved.logins { Vec::new() } else { vec![LOGIN_NOT_SAVED.to_owned()] };
        Ok(Success { warnings, ..Success::of(data) })
    }

    pub(super) fn now(&self) -> (BootTime, u32) {
        (self.clock.now().boot, self.limits.borrow().http.sessions_max)
    }
}

async fn who(Extension(principal): Extension<Principal>) -> Success<CurrentUser> {
    Success::of(CurrentUser { name: principal.name, role: principal.role.as_str() })
}

async fn begin(
    State(login): State<Login>,
    Extension(auth_cache): Extension<Arc<AuthCache>>,
    body: String,
) -> Result<Success<NewWebSession>, Failure> {
    let Link { link } =
        serde_json::from_str(&body).map_err(|_| Failure::bad("expected {\"link\": \"qrl_…\"}"))?;
    let (token, owner) = login.sessions.begin(&link, login.now()).map_err(|error| failure(&error))?;
    let session = sha256(token.expose());
    if let Err(refused) = login.sessions.admit(&session, &auth_cache, login.clock.now().boot) {
        login.sessions.end(&session);
        return Err(Failure::new(FailureKind::Unauthorized, refused.to_string()));
    }
    login.respond(&token, owner).await
}

async fn end(
    State(login): State<Login>,
    Extension(credential): Extension<Credential>,
) -> Result<Success<()>, Failure> {
    let Credential::Session(hash) = credential else {
        return Err(Failure::bad("an API token cannot be logged out: use `quorate token revoke`"));
    };
    login.sessions.end(&hash);
    let saved = login.sessions.save(login.clock.now()).await;
    let warnings = if saved.logouts { Vec::new() } else { vec![LOGOUT_NOT_SAVED.to_owned()] };
    Ok(Success { warnings, ..Success::of(()) })
}

async fn ticket(
    State(login): State<Login>,
    Extension(credential): Extension<Credential>,
) -> Result<Json<Success<Ticket>>, Failure> {
    let ticket = login.sessions.ticket(credential, login.now()).map_err(|error| failure(&error))?;
    Ok(Json(Success::of(Ticket { ticket: text(&ticket)?, expires_in_s: TICKET_LIFE.as_secs() })))
}

fn text(secret: &Secret) -> Result<String, Failure> {
    let text = std::str::from_utf8(secret.expose());
    text.map(str::to_owned).map_err(|_| Failure::new(FailureKind::Internal, "generated secret is not UTF-8"))
}

pub(super) fn failure(error: &SessionError) -> Failure {
    let kind = match error {
        SessionError::Unknown | SessionError::Nobody => FailureKind::Unauthorized,
        SessionError::Full(_) => FailureKind::TooMuch,
        SessionError::Randomness(_) => FailureKind::Internal,
    };
    Failure::new(kind, error.to_string())
}
