//! Logins without a certificate: with a password, an invitation or the OpenID provider. Each ends in a web session.
//!
//! ```text
//!   request ─→ limits on attempts ─→ proof ─→ user in the auth cache ─→ session, audit entry
//! ```

mod attempt;
mod oidc;
mod password;
mod password_change;

pub(crate) use password::invitation_text;
pub use password_change::PasswordHandler;

use super::envelope::{Failure, FailureKind, Success};
use super::login::{Login, NewWebSession, failure};
use crate::grpc::admin::Admin;
use crate::grpc::server::denial_audit;
use attempt::{Attempt, Limits};
use axum::Router;
use axum::routing::{get, post};
use quorate_common::error::chain;
use quorate_identity::auth_cache::AuthCache;
use quorate_limits::Refusals;
use quorate_login::{Config, Provider};
use std::sync::Arc;
use tokio::sync::{Semaphore, watch};

/// The section `[login]` as it applies now, and the limits on passwords of both listeners. Clones share them.
#[derive(Clone)]
pub struct LoginSettings(watch::Sender<(Config, Option<Arc<Provider>>)>, Arc<Limits>, Arc<Semaphore>);

/// State shared by the handlers.
struct WebLogin {
    login: Login,
    admin: Admin,
    settings: LoginSettings,
    refusals: Refusals,
    audit: denial_audit::Refusals,
    /// Each kind has its own limits, so that a provider that fails blocks no password.
    password_limits: Arc<Limits>,
    oidc_limits: Limits,
    /// One hash at a time, so that logins take at most one core.
    hashing: Arc<Semaphore>,
}

impl LoginSettings {
    /// Connects to nothing.
    pub fn new(config: &Config) -> LoginSettings {
        let current = watch::Sender::new((config.clone(), Provider::new(&config.oidc).map(Arc::new)));
        LoginSettings(current, Arc::default(), Arc::new(Semaphore::new(1)))
    }

    /// Applies a reloaded configuration. Sessions stay.
    pub fn configure(&self, config: &Config) {
        self.0.send_replace((config.clone(), Provider::new(&config.oidc).map(Arc::new)));
    }
}

/// Builds the router. `refusals` counts and logs failed logins, and `audit` records those of known users.
pub fn router(
    login: Login,
    admin: Admin,
    settings: LoginSettings,
    refusals: Refusals,
    audit: denial_audit::Refusals,
) -> Router {
    Router::new()
        .route("/auth/methods", get(oidc::methods))
        .route("/auth/password", post(password::log_in).put(password_change::change))
        .route("/auth/invitation", post(password::accept))
        .route("/auth/oidc", post(oidc::begin))
        .route("/auth/oidc/session", post(oidc::finish))
        .with_state(WebLogin::new(login, admin, settings, refusals, audit))
}

impl WebLogin {
    fn new(
        login: Login,
        admin: Admin,
        settings: LoginSettings,
        refusals: Refusals,
        audit: denial_audit::Refusals,
    ) -> Arc<WebLogin> {
        let LoginSettings(_, password_limits, hashing) = settings.clone();
        let oidc_limits = Limits::default();
        Arc::new(WebLogin { login, admin, settings, refusals, audit, password_limits, oidc_limits, hashing })
    }

    /// Starts the session of a user who has proved the credential that `auth_cache` has.
    async fn admit(
        &self,
        attempt: &Attempt<'_>,
        name: &str,
        auth_cache: &AuthCache,
    ) -> Result<Success<NewWebSession>, Failure> {
        if let Some(at) = auth_cache.user(name).and_then(|user| user.revoked) {
            let text = format!("user {name} was revoked at {at}: ask an admin");
            return Err(attempt.refuse(Some(name), Failure::new(FailureKind::Unauthorized, text)));
        }

        attempt.forgive();
        let started = self.login.sessions.start(name, auth_cache, self.login.now());
        let (token, owner) = started.map_err(|error| failure(&error))?;
        let method = auth_cache.web_login(name).map(|login| login.method()).unwrap_or_default();
        let registry = self.admin.registry.clone();
        let name = owner.name.clone();
        let detail = format!("{method}, from {}", attempt.client.ip());
        let now = self.login.clock.now().wall;

        // A database that is down or full must not keep the people who would repair it out.
        drop(tokio::spawn(async move {
            if let Err(error) = registry.note_web_login(&name, detail.clone(), now).await {
                tracing::error!(class = "failure", error = chain(&error), %name, detail, "failed to audit a login");
            }
        }));

        self.login.respond(&token, owner).await
    }
}

/// The error of a body does not quote it, because it holds secrets.
fn parse<T: serde::de::DeserializeOwned>(body: &str, keys: &str) -> Result<T, Failure> {
    serde_json::from_str(body)
        .map_err(|_| Failure::bad(format!("expected a JSON object with the strings {keys}")))
}
