//! A file whose name makes earlier releases refuse the directory. They would otherwise take newer blocks for corrupt.

use quorate_common::disk::Disk;
use quorate_common::journal::later_format;
use std::ffi::OsStr;
use std::path::Path;

/// The marker's name. Its extension is that of a journal format after the first.
pub(crate) const NAME: &str = "block-format-4.qj2";
const EARLIER_NAME: &str = "block-format-3.qj2";

/// Creates the marker if it is missing. A failure, as on a full disk, is left to the next start.
pub(crate) fn write(disk: &dyn Disk, directory: &Path) {
    let path = directory.join(NAME);
    if disk.length(&path).is_err()
        && let Err(error) = disk.write_atomic(&path, b"This directory may hold blocks of format 4.\n")
    {
        tracing::warn!(file = %path.display(), %error, "failed to record the history format");
    }
}

/// The format of a file that only a later release can read.
pub(crate) fn unknown_format(name: &OsStr) -> Option<u32> {
    if name != NAME && name != EARLIER_NAME { later_format(name) } else { None }
}
