//! Tells a promoted server from the primary that it replaced, which may accept writes again.

use super::backend::Backend;
use super::error::Failure;

/// A WAL file's name begins with the timeline. The control file has the new one only after a checkpoint.
const READ: &str =
    "SELECT system_identifier, left(pg_walfile_name(pg_current_wal_lsn()), 8) FROM pg_control_system()";

/// Each promotion raises the number.
#[derive(Clone)]
pub(super) struct Timeline {
    /// Equal among a primary and its physical replicas.
    system: String,
    number: u32,
}

impl Timeline {
    /// `None` if the server lacks these functions or forbids them, as some managed services do.
    pub(super) async fn read(backend: &mut Backend) -> Result<Option<Timeline>, Failure> {
        match backend.query(READ).await {
            Ok([system, number]) => {
                Ok(u32::from_str_radix(&number, 16).ok().map(|number| Timeline { system, number }))
            }
            // `ReadyForQuery` follows the error.
            Err(Failure::Server { .. }) => backend.receive().await.map(|_| None),
            Err(failure) => Err(failure),
        }
    }

    pub(super) fn precedes(&self, other: &Timeline) -> bool {
        self.system == other.system && self.number < other.number
    }
}
