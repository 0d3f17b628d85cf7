//! The fake aggregator's responses about users.

use super::at;
use quorate_proto::v1::{ListUsersResponse, RevokeUserResponse, Token, User};

pub(crate) fn list() -> ListUsersResponse {
    let vera = User {
        name: "vera".into(),
        role: "viewer".into(),
        state: "revoked".into(),
        enrolled: at(60),
        enrolled_by: "admin".into(),
        revoked: at(0),
        revoke_reason: "left\u{1b}[2J".into(),
    };
    ListUsersResponse { users: vec![vera] }
}

pub(crate) fn revocation() -> RevokeUserResponse {
    let token = Token {
        token_id: "0123".into(),
        subject: "grafana".into(),
        role: "viewer".into(),
        kind: "http".into(),
        used: at(0),
        ..Token::default()
    };
    RevokeUserResponse { user: Some(User::default()), tokens: vec![token], ..RevokeUserResponse::default() }
}
