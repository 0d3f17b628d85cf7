//! `/auth/methods`, `/auth/oidc` and `/auth/oidc/session`.

use super::attempt::Client;
use super::{WebLogin, parse};
use crate::grpc::admin::refused;
use crate::http::envelope::{Failure, FailureKind, Success};
use crate::http::login::NewWebSession;
use crate::rest::bridge::failure;
use axum::extract::State;
use quorate_identity::registry;
use quorate_login::{OidcError, Provider};
use serde_json::{Value, json};
use std::sync::Arc;

pub(super) async fn methods(State(state): State<Arc<WebLogin>>) -> Success<Value> {
    Success::of(state.provider().map_or_else(|_| json!({}), |provider| json!({"oidc": provider.label()})))
}

pub(super) async fn begin(
    State(state): State<Arc<WebLogin>>,
    client: Client,
) -> Result<Success<Value>, Failure> {
    let provider = state.provider()?;
    let redirect_uri = state.redirect_uri();
    let attempt = state.attempt(client, None, &state.oidc_limits)?;
    // This step proves nothing, and the provider's metadata is cached.
    attempt.forgive();
    let begun = provider.begin(&redirect_uri, state.login.clock.now().boot).await;
    let (url, flow) = begun.map_err(|error| attempt.refuse(None, refusal(&error)))?;
    Ok(Success::of(json!({"url": url, "flow": flow, "redirect_uri": redirect_uri})))
}

pub(super) async fn finish(
    State(state): State<Arc<WebLogin>>,
    client: Client,
    body: String,
) -> Result<Success<NewWebSession>, Failure> {
    let provider = state.provider()?;
    let callback = parse(&body, "`flow`, `state` and `code`")?;
    let attempt = state.attempt(client, None, &state.oidc_limits)?;
    let now = state.login.clock.now();
    let account = match provider.finish(&callback, &state.redirect_uri(), now).await {
        Ok(account) => account,
        Err(error) => {
            let user = match error {
                OidcError::Unmapped { account, .. } => {
                    let demoted = state.admin.registry.demote_oidc_user(account, now.wall).await;
                    demoted.map_err(|error| failure(refused(&error)))?
                }
                OidcError::GroupsOmitted { account, .. } => state.user_of(account).await,
                _ => None,
            };
            return Err(attempt.refuse(user.as_deref(), refusal(&error)));
        }
    };

    let user = state.admin.registry.put_oidc_user(account.id, (&account.name, account.role), now.wall).await;
    let name = user.map_err(|error| failure(refused(&error)))?;
    state.admit(&attempt, &name, &state.admin.auth_cache()).await
}

impl WebLogin {
    fn provider(&self) -> Result<Arc<Provider>, Failure> {
        let missing =
            || Failure::new(FailureKind::NotFound, "no OpenID provider is configured: see `login.oidc`");
        self.settings.0.borrow().1.clone().ok_or_else(missing)
    }

    /// The name of an account's user. Without the database there is none, and no audit log either.
    async fn user_of(&self, account: [u8; 32]) -> Option<String> {
        let users = self.admin.registry.list_users().await.ok()?;
        let auth_cache = self.admin.auth_cache();
        let login = registry::WebLogin::Oidc(account);
        users.into_iter().map(|user| user.name).find(|name| auth_cache.web_login(name) == Some(&login))
    }

    fn redirect_uri(&self) -> String {
        format!("{}/", self.admin.links.base_url())
    }
}

fn refusal(error: &OidcError) -> Failure {
    let is_outage = matches!(error, OidcError::Provider(_));
    Failure::new(
        if is_outage { FailureKind::Unavailable } else { FailureKind::Unauthorized },
        error.to_string(),
    )
}
