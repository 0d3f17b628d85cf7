//! Endpoints that give a user access without a certificate.

use super::bridge::{Bridge, duration, failure, request_from, rfc3339};
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::{Body, Path, Query};
use super::token_request::UserRole;
use crate::grpc::admin::Admin;
use crate::grpc::notify::finish;
use crate::http::envelope::{Failure, Success};
use quorate_proto::current::user_service_server::UserService;
use quorate_proto::v1;
use serde::{Deserialize, Serialize};

/// The invitation to create.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct InvitationRequest {
    /// The user's role.
    role: UserRole,
    /// Default: `3d`. At most `14d`.
    lifetime: Option<String>,
}

/// A single-use link with which a user sets a password.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct Invitation {
    /// Its ID among the tokens.
    token_id: String,
    /// The link, which is returned only once.
    url: String,
    /// Expiry time.
    expires: String,
}

/// Invites a user to set a password. For an existing user, that replaces the password or certificate.
#[utoipa::path(post, path = "/api/v1/users/{name}/invitation", tag = "users", request_body = InvitationRequest,
    params(("name" = String, Path, description = "User name")),
    responses((status = 200, body = Success<Invitation>), CommonErrors, MutationErrors))]
pub(crate) async fn invite_user(
    admin: Bridge<Admin>,
    Path(name): Path,
    Query(NoParams {}): Query<NoParams>,
    Body(InvitationRequest { role, lifetime }): Body<InvitationRequest>,
) -> Result<Success<Invitation>, Failure> {
    let user = admin.user()?;
    let mut request = v1::InviteUserRequest::default();

    let role = match role {
        UserRole::Viewer => "viewer",
        UserRole::Operator => "operator",
        UserRole::Admin => "admin",
    };

    request.name = name;
    request.role = role.to_owned();
    request.lifetime = duration("lifetime", lifetime)?;

    let creation = async move {
        let new = admin.service.invite_user(request_from(user.clone(), request)).await?.into_inner();
        admin.audit_api_token(&user, format!("created token {}", new.token_id)).await;
        Ok(new)
    };
    let v1::InviteUserResponse { token_id, url, expires, warnings, .. } =
        finish(creation).await.map_err(failure)?;
    Ok(Success {
        warnings,
        ..Success::of(Invitation { token_id, url, expires: rfc3339(expires).unwrap_or_default() })
    })
}

/// Lets a revoked user of the OpenID provider log in again.
#[utoipa::path(post, path = "/api/v1/users/{name}/restore", tag = "users",
    params(("name" = String, Path, description = "User name")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn restore_user(
    admin: Bridge<Admin>,
    Path(name): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Option<String>>, Failure> {
    let mut request = v1::RestoreUserRequest::default();
    request.name = name;
    admin.service.restore_user(admin.request(request)).await.map_err(failure)?;
    Ok(Success::of(None))
}
