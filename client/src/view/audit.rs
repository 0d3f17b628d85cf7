//! The audit log.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::Stamp;
use serde::Serialize;

/// Audit entries, newest first.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct AuditList {
    pub lines: Vec<AuditLine>,
    /// Whether older entries exist beyond the limit.
    pub more: bool,
}

/// An action that was performed or denied.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct AuditLine {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Stamp>,
    pub actor: String,
    pub action: String,
    pub subject: String,
    pub detail: String,
}
