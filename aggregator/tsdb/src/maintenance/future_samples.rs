//! History that was recorded while the clock was in the future.

use crate::Boot;
use crate::block::meta::{Contents, parse_chunks, parse_index};
use crate::recovery::open::{StoreError, failed, log_span};
use quorate_common::atomic_file;
use quorate_common::model::time::WallTime;
use std::ffi::OsStr;
use std::path::Path;
use std::{fs, io};

/// After a crash the clock may resume slightly before the last record.
const TOLERANCE_NS: i64 = 60_000_000_000;

/// Moves files dated after `now` to the subdirectory `future`, and returns how many. The store must be closed.
pub fn set_aside_future(directory: &Path, now: WallTime) -> Result<usize, StoreError> {
    let mut files: Vec<_> = match fs::read_dir(directory).and_then(Iterator::collect::<io::Result<_>>) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        listed => listed.map_err(|error| failed("list", directory, error))?,
    };
    files.retain(|file| is_future(&file.file_name(), now));
    let aside = directory.join("future");
    for file in &files {
        atomic_file::create_directory(&aside)
            .and_then(|()| atomic_file::rename(&file.path(), &aside.join(file.file_name())))
            .map_err(|error| failed("move", &file.path(), error))?;
    }
    Ok(files.len())
}

/// Whether a boot offset dates from before a clock reset. It would override every later measurement.
pub(crate) fn is_ahead(boot: &Boot, now: WallTime) -> bool {
    boot.at.0 > now.0.saturating_add(TOLERANCE_NS)
}

fn is_future(name: &OsStr, now: WallTime) -> bool {
    match parse_chunks(name).or_else(|| parse_index(name)) {
        Some((Contents::Raw(span, _), ..)) => span.start() > now,
        // A period that was rolled up early is rolled up again when it really ends.
        Some((Contents::Rolled(period), ..)) => period.end() > now,
        None => log_span(name).is_some_and(|span| span.start() > now),
    }
}
