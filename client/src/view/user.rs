//! Users, and the result of revoking one.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::{Stamp, Token};
use serde::Serialize;

/// All users, revoked ones included.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct UserList {
    pub users: Vec<User>,
}

/// A person or tool with a client certificate.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct User {
    pub name: String,
    pub role: String,
    pub state: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enrolled: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enrolled_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoked: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoke_reason: Option<String>,
}

/// What a revocation affected, or would affect.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Revocation {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<User>,
    pub already_revoked: bool,
    pub tokens: Vec<Token>,
    pub enrolled_users: Vec<String>,
}
