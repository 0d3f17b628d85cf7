//! `/auth/password` and `/auth/invitation`.

use super::attempt::Client;
use super::{WebLogin, parse};
use crate::grpc::admin::refused;
use crate::http::envelope::{Failure, FailureKind, Success};
use crate::http::login::NewWebSession;
use crate::rest::bridge::failure;
use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_common::secret::Secret;
use quorate_identity::registry::{self, NewToken, RedeemError};
use quorate_login::password;
use serde::Deserialize;
use std::sync::Arc;

const INVITATION_PREFIX: &str = "qri_";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PasswordLogin {
    name: String,
    password: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Acceptance {
    invitation: String,
    password: String,
}

/// The token as an invitation link has it.
pub(crate) fn invitation_text(token: &NewToken) -> String {
    format!("{INVITATION_PREFIX}{}_{}", token.id, URL_SAFE_NO_PAD.encode(token.secret.expose()))
}

pub(super) async fn log_in(
    State(state): State<Arc<WebLogin>>,
    client: Client,
    body: String,
) -> Result<Success<NewWebSession>, Failure> {
    let PasswordLogin { name, password } = parse(&body, "`name` and `password`")?;
    let attempt = state.attempt(client, Some(&name), &state.password_limits)?;
    let auth_cache = state.admin.auth_cache();
    let hash = match auth_cache.web_login(&name) {
        Some(registry::WebLogin::Password(hash)) => Some(hash.clone()),
        _ => None,
    };
    let user = hash.is_some().then_some(&*name);
    if !state.hash(move || password::verify(&password, hash.as_deref())).await? {
        return Err(attempt.refuse(user, Failure::new(FailureKind::Unauthorized, "wrong name or password")));
    }
    state.admit(&attempt, &name, &auth_cache).await
}

pub(super) async fn accept(
    State(state): State<Arc<WebLogin>>,
    client: Client,
    body: String,
) -> Result<Success<NewWebSession>, Failure> {
    let Acceptance { invitation, password } = parse(&body, "`invitation` and `password`")?;
    if let Some(problem) = password::problem(&password) {
        return Err(Failure::bad(problem));
    }

    let attempt = state.attempt(client, None, &state.password_limits)?;
    let refuse = |user: Option<&str>, problem: &str| {
        attempt.refuse(user, Failure::new(FailureKind::Unauthorized, format!("the invitation {problem}")))
    };

    let unknown = || refuse(None, "is not known: check that the link is complete");
    let parts = invitation.strip_prefix(INVITATION_PREFIX).and_then(|rest| rest.split_once('_'));
    let (id, secret) = parts.ok_or_else(unknown)?;
    let secret = Secret::new(URL_SAFE_NO_PAD.decode(secret).map_err(|_| unknown())?);
    let hash = state.hash(move || password::hash(&password)).await?;
    let hash = hash.map_err(|error| Failure::new(FailureKind::Internal, error.to_string()))?;
    match state.admin.registry.accept_invitation((id, &secret), hash, state.login.clock.now().wall).await {
        Ok(name) => state.admit(&attempt, &name, &state.admin.auth_cache()).await,
        Err(RedeemError::Unknown | RedeemError::Secret(_)) => Err(unknown()),
        Err(RedeemError::Expired(name)) => {
            Err(refuse(Some(&name), "has expired: ask an admin for a new one"))
        }
        Err(RedeemError::Revoked(name)) => {
            Err(refuse(Some(&name), "was revoked: ask an admin for a new one"))
        }
        Err(RedeemError::Used(name) | RedeemError::Gone(name)) => Err(refuse(
            Some(&name),
            "was already used: log in with its password, or ask an admin for a new one",
        )),
        Err(RedeemError::Registry(error)) => {
            attempt.forgive();
            Err(failure(refused(&error)))
        }
    }
}

impl WebLogin {
    pub(super) async fn hash<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let stopping = || Failure::new(FailureKind::Unavailable, "the aggregator is shutting down");
        // The work keeps the permit, because it goes on when the client disconnects.
        let permit = self.hashing.clone().acquire_owned().await.map_err(|_| stopping())?;
        tokio::task::spawn_blocking(move || (work(), permit).0).await.map_err(|_| stopping())
    }
}
