//! Enrolment and API tokens, and login links for the web UI.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::Stamp;
use quorate_common::model::node::MemberRole;
use serde::Serialize;
use std::collections::BTreeMap;

/// A newly created token; its secret is shown only this once.
#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct CreatedToken {
    pub token_id: String,
    pub token: String,
    pub command: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<Stamp>,
    /// Printed to stderr in every format.
    #[serde(skip)]
    pub warnings: Vec<String>,
}

/// A login link for the web UI; it is shown only this once.
#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct WebLink {
    pub url: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<Stamp>,
}

/// All stored tokens, without their secrets.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct TokenList {
    pub tokens: Vec<Token>,
}

/// One token without its secret.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Token {
    pub token_id: String,
    pub subject: String,
    pub role: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<Stamp>,
    pub state: String,
    pub kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uses: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join: Option<Join>,
}

/// The settings of a join token.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Join {
    pub cluster: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<MemberRole>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    pub weight: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_uses: Option<u32>,
    pub ephemeral: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expire_after_seconds: Option<f64>,
    pub labels: BTreeMap<String, String>,
}
