//! `ListUsers` and `RevokeUser`, and the warnings and hints about users that other admin calls return.

mod service;

use super::admin::refused;
use super::{api_token, enrolment_token};
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_common::token::ANY_NAME;
use quorate_identity::api_token::rank;
use quorate_identity::auth_cache::AuthCache;
use quorate_identity::registry::{
    Registry, RegistryError, Revocation, Subject, TokenRow, TokenState, UserRow,
};
use quorate_proto::convert::timestamp;
use quorate_proto::v1;
use tonic::Status;

/// All users, by name.
pub(crate) async fn list(registry: &Registry) -> Result<v1::ListUsersResponse, Status> {
    let users = registry.list_users().await.map_err(|error| refused(&error))?;
    Ok(v1::ListUsersResponse { users: users.into_iter().map(user).collect() })
}

/// Revokes a user. The listeners end that user's streams when the updated auth cache is published.
pub(crate) async fn revoke(
    registry: &Registry,
    actor: &str,
    request: v1::RevokeUserRequest,
    now: WallTime,
) -> Result<v1::RevokeUserResponse, Status> {
    let v1::RevokeUserRequest { name, reason, force, dry_run } = request;

    // The caller is an admin with a working credential, so only this case can leave no admin.
    if name == actor && !force {
        let users = registry.list_users().await.map_err(|error| refused(&error))?;
        return Err(Status::failed_precondition(lockout(actor, &users)));
    }

    let revocation = if dry_run {
        registry.preview_offboard(&name, &reason, now).await
    } else {
        registry.offboard(actor, &name, &reason, now).await
    };

    revocation.map(|revocation| response(revocation, now)).map_err(|error| match error {
        RegistryError::NotFound { .. } => {
            let hint = not_a_user(&registry.auth_cache().borrow(), &name, now);
            Status::not_found(format!("{error}{hint}"))
        }
        _ => refused(&error),
    })
}

fn lockout(caller: &str, users: &[UserRow]) -> String {
    let others = users.iter().filter(|user| user.role == Role::Admin && user.revoked.is_none());
    let others: Vec<&str> = others.map(|user| &*user.name).filter(|name| *name != caller).collect();
    if others.is_empty() {
        return format!(
            "`{caller}` is your own user and the last admin: enrol another admin first, or use --force. \
             To regain access, run `quorate-aggregator init --recover` on its host and reload it"
        );
    }
    format!("`{caller}` is your own user: ask another admin ({}), or use --force", others.join(", "))
}

/// A suffix for the error about an unknown user.
fn not_a_user(auth_cache: &AuthCache, name: &str, now: WallTime) -> String {
    if auth_cache.node(name).is_some() {
        return format!("; it is a node: use `quorate nodes revoke {name}`");
    }
    let label = name.strip_prefix("token:").unwrap_or(name);
    match auth_cache.grants().find(|grant| &*grant.name == label && grant.admit(auth_cache, now).is_ok()) {
        Some(grant) => format!("; it is an API token: use `quorate token revoke {}`", grant.id),
        None => String::new(),
    }
}

/// The status of a failed change to a node, with a hint if the name is a user's.
pub(crate) fn node_error(auth_cache: &AuthCache, error: &RegistryError) -> Status {
    match error {
        RegistryError::NotFound { name, .. } if auth_cache.user(name).is_some() => {
            Status::not_found(format!("{error}; it is a user: use `quorate users revoke {name}`"))
        }
        _ => refused(error),
    }
}

/// What using a new enrolment token will do to an existing user of that name.
pub(crate) fn enrolment_warnings(auth_cache: &AuthCache, subject: &Subject, now: WallTime) -> Vec<String> {
    let Subject::User(name, role) = subject else { return Vec::new() };
    let Some(entry) = auth_cache.user(name) else { return Vec::new() };
    if let Some(at) = entry.revoked {
        return vec![format!("user {name} was revoked at {at}: this token gives that name access again")];
    }

    let replaced = format!(
        "user {name} is already enrolled as {}: once this token is used, the earlier {} and its web \
         sessions stop working",
        entry.role,
        if auth_cache.web_login(name).is_some() { "password" } else { "certificate" }
    );

    let owned =
        auth_cache.grants().filter(|grant| *grant.owner == **name && grant.admit(auth_cache, now).is_ok());
    let mut lost: Vec<String> = owned
        .filter(|grant| rank(grant.role) > rank(*role))
        .map(|grant| {
            format!("API token {} ({}) will stop working: its role is above {role}", grant.id, grant.name)
        })
        .collect();
    lost.sort();
    std::iter::once(replaced).chain(lost).collect()
}

/// The access that remains after revoking an enrolment token.
pub(crate) fn remaining_access(auth_cache: &AuthCache, token: &TokenRow) -> Option<String> {
    let name = &token.name;
    if name == ANY_NAME {
        let advice = "nodes that joined with it keep their access: `quorate audit --action enrol` lists them";
        return Some(advice.to_owned());
    }

    let (kind, entry) = if token.role == Role::Agent {
        ("node", auth_cache.node(name)?)
    } else {
        ("user", auth_cache.user(name)?)
    };

    (token.state == TokenState::Used && entry.revoked.is_none()).then(|| {
        format!(
            "the token was already used, and {kind} {name} keeps its access: remove it with \
             `quorate {kind}s revoke {name}`"
        )
    })
}

fn response(revocation: Revocation, now: WallTime) -> v1::RevokeUserResponse {
    let Revocation { user: row, already_revoked, enrolment_tokens, api_tokens, enrolled_users } = revocation;
    let api =
        api_tokens.iter().filter(|grant| now < grant.expires).map(|grant| api_token::listed(grant, now));
    let enrolment = enrolment_tokens.into_iter().filter(|row| now < row.expires).map(enrolment_token::listed);
    let tokens = api.chain(enrolment).collect();
    v1::RevokeUserResponse { user: row.map(user), already_revoked, tokens, enrolled_users }
}

fn user(row: UserRow) -> v1::User {
    v1::User {
        name: row.name,
        role: row.role.to_string(),
        state: if row.revoked.is_some() { "revoked" } else { "active" }.to_owned(),
        enrolled: Some(timestamp(row.enrolled)),
        enrolled_by: row.enrolled_by.unwrap_or_default(),
        revoked: row.revoked.map(timestamp),
        revoke_reason: row.revoke_reason,
    }
}
