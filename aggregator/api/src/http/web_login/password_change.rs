//! `PUT /auth/password` and `PasswordService`. Both count towards the limits on password logins.

use super::attempt::{Attempt, Client};
use super::{LoginSettings, WebLogin, parse};
use crate::grpc::admin::{Admin, actor, refused};
use crate::grpc::server::denial_audit;
use crate::http::envelope::{Failure, FailureKind, Success};
use crate::http::login::{Login, NewWebSession};
use crate::rest::bridge::failure;
use axum::Extension;
use axum::extract::State;
use quorate_identity::auth_cache::Principal;
use quorate_identity::registry;
use quorate_limits::Refusals;
use quorate_limits::peer::Peer;
use quorate_login::password;
use quorate_proto::current::password_service_server::PasswordService;
use quorate_proto::current::{ChangePasswordRequest, ChangePasswordResponse};
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// Implements `PasswordService`.
#[derive(Clone)]
pub struct PasswordHandler(Arc<WebLogin>);

#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct PasswordChange {
    password: String,
    new_password: String,
}

impl PasswordHandler {
    /// The arguments are those of [`super::router`].
    pub fn new(
        admin: Admin,
        settings: LoginSettings,
        refusals: Refusals,
        audit: denial_audit::Refusals,
    ) -> PasswordHandler {
        let sessions = admin.links.sessions.clone();
        let login = Login { sessions, limits: admin.limits.clone(), clock: admin.clock.clone() };
        PasswordHandler(WebLogin::new(login, admin, settings, refusals, audit))
    }
}

#[tonic::async_trait]
impl PasswordService for PasswordHandler {
    async fn change_password(
        &self,
        request: Request<ChangePasswordRequest>,
    ) -> Result<Response<ChangePasswordResponse>, Status> {
        let client = request.extensions().get::<Arc<Peer>>().map(|peer| Client(peer.address));
        let client = client.ok_or_else(|| Status::internal("the client's address is not known"))?;
        let actor = actor(&request)?;
        let ChangePasswordRequest { name, password, new_password, .. } = request.into_inner();
        let changed =
            self.0.change_password(client, &actor, &name, PasswordChange { password, new_password });
        changed.await.map_err(status)?.forgive();
        Ok(Response::new(ChangePasswordResponse::default()))
    }
}

/// Responds with a new session, because the change ends all others.
pub(super) async fn change(
    State(state): State<Arc<WebLogin>>,
    Extension(caller): Extension<Principal>,
    client: Client,
    body: String,
) -> Result<Success<NewWebSession>, Failure> {
    let name = &*caller.name;
    let change = parse(&body, "`password` and `new_password`")?;
    if state.password_hash(name).is_none() {
        return Err(Failure::new(FailureKind::Conflict, format!("{name} does not log in with a password")));
    }
    let attempt = state.change_password(client, name, name, change).await?;
    state.admit(&attempt, name, &state.admin.auth_cache()).await
}

impl WebLogin {
    async fn change_password<'a>(
        &'a self,
        client: Client,
        actor: &str,
        name: &'a str,
        change: PasswordChange,
    ) -> Result<Attempt<'a>, Failure> {
        if let Some(problem) = password::problem(&change.new_password) {
            return Err(Failure::bad(problem));
        }

        let attempt = self.attempt(client, Some(name), &self.password_limits)?;
        let old = self.password_hash(name);
        let user = old.is_some().then_some(name);
        let hashes = self.hash(move || {
            let is_right = password::verify(&change.password, old.as_deref());
            if !is_right {
                return None;
            }
            old.map(|old| (old, password::hash(&change.new_password)))
        });
        let Some((old, new)) = hashes.await? else {
            return Err(attempt.refuse(user, Failure::bad("the current password is wrong")));
        };

        let new = new.map_err(|error| Failure::new(FailureKind::Internal, error.to_string()))?;
        let now = self.login.clock.now().wall;
        if let Err(error) = self.admin.registry.change_password(actor, name, &old, new, now).await {
            attempt.forgive();
            return Err(failure(refused(&error)));
        }
        Ok(attempt)
    }

    fn password_hash(&self, name: &str) -> Option<String> {
        match self.admin.auth_cache().web_login(name) {
            Some(registry::WebLogin::Password(hash)) => Some(hash.clone()),
            _ => None,
        }
    }
}

fn status(failure: Failure) -> Status {
    match failure.kind {
        FailureKind::BadData => Status::invalid_argument(failure.error),
        FailureKind::TooMuch => Status::resource_exhausted(failure.error),
        FailureKind::Unavailable => Status::unavailable(failure.error),
        _ => Status::internal(failure.error),
    }
}
