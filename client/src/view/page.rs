//! Notification receivers and silences.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::Stamp;
use serde::Serialize;

/// Silences, latest start first.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct SilenceList {
    pub silences: Vec<Silence>,
}

/// One silence.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Silence {
    pub id: String,
    /// pending, active, ended or unknown.
    pub state: &'static str,
    pub matchers: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<Stamp>,
    pub created_by: String,
    pub comment: String,
}

/// All receivers and the undelivered pages.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ReceiverList {
    pub receivers: Vec<Receiver>,
    pub dead_pages: Vec<DeadPage>,
    pub incidents: u64,
}

/// One receiver.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Receiver {
    pub name: String,
    /// working, failing or unknown.
    pub state: &'static str,
    pub waiting: u64,
    pub taken: u64,
    pub refused: u64,
    pub dead: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
}

/// A page that could not be delivered.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct DeadPage {
    pub key: String,
    pub receiver: String,
    pub kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
    pub reason: String,
}
