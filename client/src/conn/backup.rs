//! Streams a backup from the aggregator.

use super::{CallError, Connection};
use crate::view::BackupPart;
use quorate_proto::v1;
use quorate_proto::v1::backup_response::Part;
use tonic::Streaming;

/// The action named in errors.
const ACTION: &str = "create the backup";

/// A stream of parts.
#[derive(Debug)]
pub(crate) struct Backup {
    stream: Streaming<v1::BackupResponse>,
}

impl Connection {
    /// Begins a backup.
    pub(crate) async fn backup(&self, without_keys: bool) -> Result<Backup, CallError> {
        // The stream has no deadline; only opening it can time out.
        let stream = self.call(ACTION, self.admin().backup(v1::BackupRequest { without_keys })).await?;
        Ok(Backup { stream })
    }
}

impl Backup {
    /// Returns the next part. A stream that closes before its `End` part is an error.
    pub(crate) async fn next(&mut self) -> Result<BackupPart, CallError> {
        loop {
            let message =
                self.stream.message().await.map_err(|status| CallError::refused(ACTION, &status))?;
            let message = message.ok_or(CallError::Answer { action: ACTION, problem: "ended early" })?;
            match message.part {
                Some(Part::Begin(begin)) => return Ok(BackupPart::Begin(begin.into())),
                Some(Part::File(v1::BackupFile { name, bytes })) => {
                    return Ok(BackupPart::File { name, bytes });
                }
                Some(Part::Data(data)) => return Ok(BackupPart::Data(data.into())),
                Some(Part::End(v1::BackupEnd { files, bytes, unread })) => {
                    return Ok(BackupPart::End { files, bytes, unread });
                }
                // Skip parts from a newer protocol version.
                None => {}
            }
        }
    }
}
