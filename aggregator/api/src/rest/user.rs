//! User endpoints: list and revoke.

use super::bridge::{Bridge, failure, non_empty, request_from, rfc3339};
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::{Path, Query};
use super::token::{Token, records};
use crate::grpc::admin::Admin;
use crate::grpc::notify::finish;
use crate::http::envelope::{Failure, FailureKind, Success};
use quorate_identity::auth_cache::AuthCache;
use quorate_proto::current::user_service_server::UserService;
use quorate_proto::v1;
use serde::{Deserialize, Serialize};

/// A person or tool with access.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct User {
    /// The name in the certificate or invitation, or `oidc:` and the name at the provider.
    name: String,
    /// `certificate`, `password` or `oidc`.
    login: &'static str,
    /// `viewer`, `operator` or `admin`.
    role: String,
    /// `active` or `revoked`.
    state: String,
    /// When the latest certificate was issued.
    enrolled: String,
    /// The admin who created the enrolment token; absent for a credential from `init`.
    #[serde(skip_serializing_if = "Option::is_none")]
    enrolled_by: Option<String>,
    /// When the user was revoked.
    #[serde(skip_serializing_if = "Option::is_none")]
    revoked: Option<String>,
    /// The reason given for the revocation.
    #[serde(skip_serializing_if = "Option::is_none")]
    revoke_reason: Option<String>,
}

/// What revoking a user affects.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct UserRevocation {
    /// Absent if the name had an enrolment token but had not enrolled.
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<User>,
    /// Whether the user had been revoked before.
    already_revoked: bool,
    /// Unexpired tokens that are revoked with the user.
    tokens: Vec<Token>,
    /// Active users who enrolled with a token from this user. They keep their access.
    enrolled_users: Vec<String>,
}

/// Parameters for revoking a user.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct RevokeParams {
    /// Shown with the user and in the audit log; at most 1024 bytes.
    reason: Option<String>,
    /// Returns what would be revoked, and changes nothing.
    dry_run: Option<bool>,
}

impl User {
    fn new(user: v1::User, auth_cache: &AuthCache) -> User {
        User {
            login: auth_cache.web_login(&user.name).map_or("certificate", |login| login.method()),
            name: user.name,
            role: user.role,
            state: user.state,
            enrolled: rfc3339(user.enrolled).unwrap_or_default(),
            enrolled_by: non_empty(user.enrolled_by),
            revoked: rfc3339(user.revoked),
            revoke_reason: non_empty(user.revoke_reason),
        }
    }
}

/// Lists users by name, including revoked ones.
#[utoipa::path(get, path = "/api/v1/users", tag = "users",
    responses((status = 200, body = Success<Vec<User>>), CommonErrors))]
pub(crate) async fn list_users(
    admin: Bridge<Admin>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<User>>, Failure> {
    let list = admin.service.list_users(admin.request(v1::ListUsersRequest {})).await.map_err(failure)?;
    let auth_cache = admin.service.auth_cache();
    Ok(Success::of(list.into_inner().users.into_iter().map(|user| User::new(user, &auth_cache)).collect()))
}

/// Revokes a user, with the user's web sessions, API tokens and unused enrolment tokens.
///
/// Refuses the caller's own user, so that an admin always remains.
#[utoipa::path(delete, path = "/api/v1/users/{name}", tag = "users",
    params(("name" = String, Path, description = "User name"), RevokeParams),
    responses((status = 200, body = Success<UserRevocation>), CommonErrors, MutationErrors))]
pub(crate) async fn revoke_user(
    admin: Bridge<Admin>,
    Path(name): Path,
    Query(params): Query<RevokeParams>,
) -> Result<Success<UserRevocation>, Failure> {
    let caller = admin.user()?;
    let auth_cache = admin.service.auth_cache();

    if *caller.name == *name {
        let text = format!(
            "`{name}` is your own user: ask another admin, or run `quorate users revoke {name} --force`"
        );
        return Err(Failure::new(FailureKind::Conflict, text));
    }

    let reason = params.reason.unwrap_or_default();
    let dry_run = params.dry_run.unwrap_or_default();
    let revocation = async move {
        let change = format!("revoked user {name}");
        let request = v1::RevokeUserRequest { name, reason, force: false, dry_run };
        let revoked = admin.service.revoke_user(request_from(caller.clone(), request)).await?.into_inner();
        let is_unchanged = dry_run || (revoked.already_revoked && revoked.tokens.is_empty());
        if !is_unchanged {
            admin.audit_api_token(&caller, change).await;
        }
        Ok(revoked)
    };
    let v1::RevokeUserResponse { user, already_revoked, tokens, enrolled_users } =
        finish(revocation).await.map_err(failure)?;
    let user = user.map(|user| User::new(user, &auth_cache));
    let tokens = records(tokens, &auth_cache);
    Ok(Success::of(UserRevocation { user, already_revoked, tokens, enrolled_users }))
}
