//! Takes the self-check's batch through admission and the WAL, without showing it to readers or counting it.

use crate::admission::admit;
use crate::request::{AppendError, TOO_MANY_STREAMS};
use crate::streams::ActiveStreams;
use crate::writer::Writer;
use quorate_logs::Batch;
use std::io;

impl Writer {
    /// Returns the batch as it was read back.
    pub(crate) fn probe(&mut self, batch: &Batch) -> Result<Batch, AppendError> {
        let rejected = admit(batch, &None, &self.shared.limits(), &mut ActiveStreams::default()).rejected;

        // The stream limits are for senders.
        if let Some(rejection) = rejected.into_iter().find(|rejection| rejection.reason != TOO_MANY_STREAMS) {
            return Err(AppendError::Storage(rejection.message));
        }

        self.make_room()?;
        self.round_trip(batch).map_err(|error| match error.kind() {
            // The free space reflects neither quotas nor inodes.
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                AppendError::DiskFull { free: 0, min: self.shared.state().config.disk_free_min }
            }
            _ => AppendError::Storage(format!(
                "failed to write and read the WAL in `{}`: {error}",
                self.shared.directory.display()
            )),
        })
    }

    fn round_trip(&mut self, batch: &Batch) -> io::Result<Batch> {
        let read = self.wal.round_trip(&self.shared, &batch.encode()?)?;
        Batch::decode(&read).map_err(|error| io::Error::other(error.to_string()))
    }
}
