//! Raises `StateDamaged` if the previous run ended with unacknowledged frames that it could not write.
//!
//! The marker `spool.unwritten` is empty, because a full disk usually still takes an empty file.

use quorate_common::{atomic_file, damaged};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The marker file. The default has none, and does nothing.
#[derive(Default)]
pub(super) struct UnwrittenMarker {
    path: Option<PathBuf>,
    is_set: bool,
}

impl UnwrittenMarker {
    /// Turns a marker of the previous run into the alert.
    pub(super) fn open(spool: &Path) -> UnwrittenMarker {
        let path = spool.with_extension("unwritten");
        if path.is_file() {
            tracing::error!(
                class = "failure",
                "the previous run could not write its last samples: any that the aggregator had not received are lost"
            );
            if let Err(error) = atomic_file::rename(&path, &damaged::kept_path(spool)) {
                tracing::warn!(class = "failure", %error, "failed to mark the spool as damaged");
                // The marker stays for the next start.
                return UnwrittenMarker::default();
            }
        }

        UnwrittenMarker { path: Some(path), is_set: false }
    }

    /// Creates or deletes the marker. After a failure, the next call tries again.
    pub(super) fn set(&mut self, is_set: bool) {
        let Some(path) = &self.path else { return };
        if is_set && !self.is_set {
            // The file may exist although its sync failed.
            self.is_set = atomic_file::create(path, &[], atomic_file::PRIVATE).is_ok() || path.is_file();
        } else if !is_set && self.is_set {
            self.is_set = std::fs::remove_file(path).is_err_and(|error| error.kind() != ErrorKind::NotFound);
        }
    }
}
