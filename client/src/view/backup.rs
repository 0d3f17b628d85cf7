//! Backups of the aggregator.

use super::Stamp;
use super::wire::views;
use quorate_proto::v1;
use std::path::PathBuf;

/// One part of a backup stream.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BackupPart {
    Begin(BackupBegin),
    File { name: String, bytes: u64 },
    Data(Vec<u8>),
    End { files: u64, bytes: u64, unread: Vec<String> },
}

views! {
    /// The header of a backup stream.
    struct BackupBegin from v1::BackupBegin {
        aggregator: String,
        version: String,
        created: Option<Stamp>,
        has_keys: bool,
        files: u64,
        bytes: u64,
    }

    /// A backup file. It is complete except for the files in `unread`, which the aggregator could not read fully.
    struct BackupFile {
        file: PathBuf,
        aggregator: String,
        version: String,
        created: Stamp,
        has_keys: bool,
        files: u64,
        bytes: u64,
        unread: Vec<String>,
    }
}
