//! Conversions for creating and listing HTTP API tokens over gRPC.

use quorate_common::error::Kind;
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_identity::api_token::Grant;
use quorate_identity::registry::{ApiTokenSpec, NewApiToken};
use quorate_proto::convert::timestamp;

use quorate_proto::{status, v1};
use std::time::Duration;
use tonic::Status;

/// Validates a request for an API token.
pub(crate) fn wanted(
    http: v1::HttpDeclaration,
    lifetime: Option<Duration>,
    tokens_max: u32,
) -> Result<ApiTokenSpec, Status> {
    let role = v1::Role::try_from(http.role).ok().and_then(|role| Role::try_from(role).ok());
    let role = role.filter(|role| matches!(role, Role::Viewer | Role::Operator | Role::Admin));
    let role = role
        .ok_or_else(|| status::field("http.role", "field `http.role`: expected viewer, operator or admin"))?;
    Ok(ApiTokenSpec { name: http.name, role, lifetime, tokens_max })
}

/// The response for a new token. This is the only time that its secret is shown.
pub(crate) fn made(new: &NewApiToken) -> Result<v1::CreateTokenResponse, Status> {
    let text = std::str::from_utf8(new.text.expose());
    let token = text.map_err(|error| status::of(Kind::Internal, &error))?.to_owned();
    let expires = Some(timestamp(new.expires));
    Ok(v1::CreateTokenResponse { token_id: new.id.clone(), token, expires, ..Default::default() })
}

/// A token as listed.
pub(crate) fn listed(grant: &Grant, now: WallTime) -> v1::Token {
    let state = match grant {
        Grant { revoked: Some(_), .. } => "revoked",
        grant if now >= grant.expires => "expired",
        Grant { used: Some(_), .. } => "used",
        _ => "unused",
    };
    v1::Token {
        token_id: grant.id.to_string(),
        subject: grant.name.to_string(),
        role: grant.role.to_string(),
        created: Some(timestamp(grant.created)),
        expires: Some(timestamp(grant.expires)),
        state: state.to_owned(),
        kind: "http".to_owned(),
        used: grant.used.map(timestamp),
        ..v1::Token::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_token_state() {
        let grant = Grant {
            id: "1".into(),
            name: "grafana".into(),
            role: Role::Viewer,
            owner: "ann".into(),
            created: WallTime(0),
            expires: WallTime(10),
            used: None,
            revoked: None,
        };
        let state = |grant: &Grant, now| listed(grant, WallTime(now)).state;
        assert_eq!(state(&grant, 9), "unused");
        assert_eq!(state(&grant, 10), "expired");
        let used = Grant { used: Some(WallTime(1)), ..grant.clone() };
        assert_eq!(state(&used, 9), "used");
        assert_eq!(listed(&used, WallTime(9)).used, Some(timestamp(WallTime(1))));
        assert_eq!(state(&Grant { revoked: Some(WallTime(1)), ..grant }, 11), "revoked");
    }

    #[test]
    fn accepts_only_user_roles() {
        let http = |role: v1::Role| v1::HttpDeclaration { name: "grafana".into(), role: role.into() };
        assert_eq!(wanted(http(v1::Role::Viewer), None, 1).unwrap().role, Role::Viewer);
        let error = wanted(http(v1::Role::Agent), None, 1).unwrap_err();
        assert_eq!(error.message(), "field `http.role`: expected viewer, operator or admin");
    }
}
