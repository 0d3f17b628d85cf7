//! Backups of the aggregator.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::Stamp;
use serde::Serialize;
use std::path::PathBuf;

/// One part of a backup stream.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BackupPart {
    Begin(BackupBegin),
    File { name: String, bytes: u64 },
    Data(Vec<u8>),
    End { files: u64, bytes: u64, unread: Vec<String> },
}

/// The header of a backup stream.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BackupBegin {
    pub aggregator: String,
    pub version: String,
    pub created: Option<Stamp>,
    pub has_keys: bool,
    pub files: u64,
    pub bytes: u64,
}

/// A backup file. It is complete except for the files in `unread`, which the aggregator could not read fully.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct BackupFile {
    pub file: PathBuf,
    pub aggregator: String,
    pub version: String,
    pub created: Stamp,
    pub has_keys: bool,
    pub files: u64,
    pub bytes: u64,
    pub unread: Vec<String>,
}
