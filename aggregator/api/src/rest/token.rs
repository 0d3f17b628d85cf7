//! Token endpoints: enrolment tokens, join tokens and API tokens.

use super::bridge::{Bridge, failure, non_empty, request_from, rfc3339};
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::{Body, Path, Query};
use super::token_request::{TokenRequest, with_json_keys};
use crate::grpc::admin::Admin;
use crate::grpc::notify::finish;
use crate::http::envelope::{Failure, Success};
use quorate_identity::auth_cache::AuthCache;
use quorate_proto::v1;
use quorate_proto::v1::admin_service_server::AdminService;
use serde::Serialize;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// A token, without its secret.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct Token {
    /// Public token ID.
    #[serde(rename = "token_id")]
    id: String,
    /// `enrolment`, `join` or `http`.
    kind: String,
    /// The node or user that it enrols, `*` for a join token, or the name of an API token.
    subject: String,
    /// `agent`, `viewer`, `operator` or `admin`.
    role: String,
    /// `unused`, `used`, `expired` or `revoked`; a used API token is still valid. A join token is `active`, `used_up`,
    /// `expired` or `revoked`.
    state: String,
    /// Creation time.
    created: String,
    /// Expiry time.
    expires: String,
    /// When a join or API token was last used.
    #[serde(skip_serializing_if = "Option::is_none")]
    used: Option<String>,
    /// How many nodes have joined with a join token.
    #[serde(skip_serializing_if = "Option::is_none")]
    uses: Option<u32>,
    /// The user who owns an API token.
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<String>,
    /// The settings of a join token.
    #[serde(skip_serializing_if = "Option::is_none")]
    join: Option<JoinSettings>,
}

/// The settings of a join token.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct JoinSettings {
    /// The cluster that nodes join.
    cluster: String,
    /// `voter` or `observer`.
    role: &'static str,
    /// The nodes' zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    zone: Option<String>,
    /// Quorum votes of each node.
    weight: u32,
    /// The nodes' labels.
    labels: BTreeMap<String, String>,
    /// How many nodes can join; absent if there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    max_uses: Option<u32>,
    /// Whether nodes that stay absent are forgotten.
    ephemeral: bool,
    /// How long an ephemeral node may be absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    expire_after_seconds: Option<f64>,
}

/// A new token. Its secret is returned only once.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct CreatedToken {
    /// Public token ID.
    token_id: String,
    /// The secret.
    token: String,
    /// The command that enrols the node or user; absent for an API token.
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
    /// Expiry time.
    expires: String,
}

impl From<v1::JoinDeclaration> for JoinSettings {
    fn from(join: v1::JoinDeclaration) -> JoinSettings {
        let expire_after = join.expire_after.and_then(|after| Duration::try_from(after).ok());
        JoinSettings {
            role: if join.role() == v1::MemberRole::Voter { "voter" } else { "observer" },
            cluster: join.cluster,
            zone: non_empty(join.zone),
            weight: join.weight,
            labels: join.labels.into_iter().collect(),
            max_uses: Some(join.max_uses).filter(|uses| *uses > 0),
            ephemeral: join.ephemeral,
            expire_after_seconds: expire_after.map(|after| after.as_secs_f64()),
        }
    }
}

/// Converts listed tokens, and adds the owners of API tokens.
pub(crate) fn records(tokens: Vec<v1::Token>, auth_cache: &AuthCache) -> Vec<Token> {
    let owners: HashMap<&str, &str> = auth_cache.grants().map(|grant| (&*grant.id, &*grant.owner)).collect();
    let record = |token: v1::Token| Token {
        owner: owners.get(token.token_id.as_str()).map(|owner| (*owner).to_owned()),
        id: token.token_id,
        kind: token.kind,
        subject: token.subject,
        role: token.role,
        state: token.state,
        created: rfc3339(token.created).unwrap_or_default(),
        expires: rfc3339(token.expires).unwrap_or_default(),
        used: rfc3339(token.used),
        uses: token.uses,
        join: token.join.map(Into::into),
    };

    tokens.into_iter().map(record).collect()
}

/// Lists tokens, without their secrets.
#[utoipa::path(get, path = "/api/v1/tokens", tag = "tokens",
    responses((status = 200, body = Success<Vec<Token>>), CommonErrors))]
pub(crate) async fn list_tokens(
    admin: Bridge<Admin>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<Token>>, Failure> {
    let list = admin.service.list_tokens(admin.request(v1::ListTokensRequest {})).await.map_err(failure)?;
    Ok(Success::of(records(list.into_inner().tokens, &admin.service.auth_cache())))
}

/// Creates a token.
///
/// It belongs to the user of the web session, or to the owner of the calling API token, and is revoked with that user.
#[utoipa::path(post, path = "/api/v1/tokens", tag = "tokens", request_body = TokenRequest,
    responses((status = 200, body = Success<CreatedToken>), CommonErrors, MutationErrors))]
pub(crate) async fn create_token(
    admin: Bridge<Admin>,
    Query(NoParams {}): Query<NoParams>,
    Body(request): Body<TokenRequest>,
) -> Result<Success<CreatedToken>, Failure> {
    let user = admin.user()?;
    let request = request.into_grpc()?;
    let creation = async move {
        let new = admin.service.create_token(request_from(user.clone(), request)).await?.into_inner();
        admin.audit_api_token(&user, format!("created token {}", new.token_id)).await;
        Ok(new)
    };
    let v1::CreateTokenResponse { token_id, token, command, expires, warnings } =
        finish(creation).await.map_err(failure).map_err(with_json_keys)?;
    let command = non_empty(command);
    let expires = rfc3339(expires).unwrap_or_default();
    Ok(Success { warnings, ..Success::of(CreatedToken { token_id, token, command, expires }) })
}

/// Revokes a token. A node or user that enrolled with it keeps its access, and a warning says so.
#[utoipa::path(delete, path = "/api/v1/tokens/{id}", tag = "tokens",
    params(("id" = String, Path, description = "Token ID")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn revoke_token(
    admin: Bridge<Admin>,
    Path(token_id): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Option<String>>, Failure> {
    let revoked = admin.service.revoke_token(admin.request(v1::RevokeTokenRequest { token_id })).await;
    Ok(Success { warnings: revoked.map_err(failure)?.into_inner().warnings, ..Success::of(None) })
}
