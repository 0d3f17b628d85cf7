//! Enrolment and API tokens, and login links for the web UI.

use super::Stamp;
use super::wire::{stamp, views};
use quorate_common::model::node::MemberRole;
use quorate_proto::v1;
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

views! {
    /// All stored tokens, without their secrets.
    struct TokenList from v1::ListTokensResponse {
        tokens: Vec<Token>,
    }

    /// One token without its secret.
    struct Token from v1::Token {
        token_id: String,
        subject: String,
        role: String,
        created: Option<Stamp>,
        expires: Option<Stamp>,
        state: String,
        kind: String,
        used: Option<Stamp>,
        uses: Option<u32>,
        join: Option<Join>,
    }

    /// The settings of a join token.
    struct Join from v1::JoinDeclaration {
        cluster: String,
        role: Option<MemberRole>,
        zone: Option<String>,
        weight: u32,
        max_uses: Option<u32>,
        ephemeral: bool,
        expire_after_seconds: Option<f64> = expire_after,
        labels: BTreeMap<String, String>,
    }
}

impl From<v1::CreateTokenResponse> for CreatedToken {
    fn from(message: v1::CreateTokenResponse) -> Self {
        CreatedToken {
            token_id: message.token_id,
            token: message.token,
            command: message.command,
            expires: stamp(message.expires),
            warnings: message.warnings,
        }
    }
}

impl From<v1::CreateWebLinkResponse> for WebLink {
    fn from(message: v1::CreateWebLinkResponse) -> Self {
        WebLink { url: message.url, expires: stamp(message.expires) }
    }
}
