//! Declares a generation that no scan saw, and whose number is missing between two rotated files.

use super::content::Compression;
use super::cursor::Cursor;
use super::discover::exists;
use super::{FileSource, Loss, declare};
use crate::sink::Sink;
use std::path::Path;

/// A rotation renames the files one by one, so a number is missing while it runs.
const ROTATION_NS_MAX: u64 = 5_000_000_000;
/// A rotation that is visibly unfinished for this long has failed.
const UNFINISHED_NS_MAX: u64 = 3_600_000_000_000;
const EXTENSIONS: [&str; 3] = ["", ".gz", ".zst"];

impl FileSource {
    /// The cursors from `first_new` on were added by this scan.
    pub(super) fn declare_missing_numbers(&mut self, first_new: usize, sink: &mut Sink) {
        let (known, new) = self.cursors.split_at_mut(first_new);
        for cursor in new {
            cursor.position.is_number_unchecked = !cursor.position.is_drained
                && number(cursor).is_some()
                && known.iter().any(|old| old.position.log == cursor.position.log);
        }

        for index in 0..self.cursors.len() {
            let newer = &self.cursors[index];

            // A scan can miss a file that is being renamed.
            if !newer.position.is_number_unchecked || newer.path.is_none() {
                continue;
            }

            let earlier = self.cursors.iter().filter(|it| {
                it.position.log == newer.position.log && modified_ns(it) < newer.stat.modified_ns
            });
            if let Some(older) = earlier.max_by_key(|it| modified_ns(it))
                && let Some(missing) = missing_between(older, newer)
            {
                if is_rotating(older, newer, &missing, sink.now.wall.0) {
                    continue;
                }

                let detail = format!(
                    "`{missing}` is missing between two rotated files, and may be gone unread; keep rotated files, \
                     plain or compressed with gzip or zstd"
                );
                let loss = Loss {
                    cause: "deleted",
                    detail,
                    range_ns: older.stat.modified_ns..=newer.stat.modified_ns,
                };
                declare(&self.settings, &mut self.cursors[index], loss, sink);
            }

            self.cursors[index].position.is_number_unchecked = false;
        }
    }
}

/// After a restart, a file that is gone has only its saved time.
fn modified_ns(cursor: &Cursor) -> i64 {
    if cursor.stat.modified_ns == 0 { cursor.position.written_ns } else { cursor.stat.modified_ns }
}

/// Writers count in either direction. An empty generation has a file, but no cursor.
fn missing_between(older: &Cursor, newer: &Cursor) -> Option<String> {
    let one = number(older)?;
    let other = number(newer)?;
    (one.min(other) + 1..one.max(other))
        .map(|number| format!("{}.{number}", newer.position.log))
        .find(|path| !EXTENSIONS.iter().any(|extension| exists(&format!("{path}{extension}"))))
}

/// Whether a running rotation may still fill the `missing` path. It renames the oldest file first, and compression can
/// take minutes.
fn is_rotating(older: &Cursor, newer: &Cursor, missing: &str, now_ns: i64) -> bool {
    let quiet_ns = older.stat.changed_ns.max(newer.stat.changed_ns).abs_diff(now_ns);
    let is_half_shifted = number(older) > number(newer) && older.stat.changed_ns > newer.stat.changed_ns;
    quiet_ns < ROTATION_NS_MAX || quiet_ns < UNFINISHED_NS_MAX && (is_half_shifted || has_draft(missing))
}

/// Whether a file such as `app.log.2.gz.tmp` exists.
fn has_draft(missing: &str) -> bool {
    let Some(Ok(entries)) = Path::new(missing).parent().map(Path::read_dir) else { return false };
    let prefix = format!("{missing}.");
    entries.flatten().map(|entry| entry.path()).any(|path| {
        path.to_string_lossy().starts_with(&prefix) && Compression::of(&path) != Compression::Unsupported
    })
}

/// The 2 of `app.log.2.gz`. A longer number may be a date, a time or a process ID.
fn number(cursor: &Cursor) -> Option<u16> {
    let suffix =
        cursor.path.as_ref()?.to_str()?.strip_prefix(cursor.position.log.as_str())?.strip_prefix('.')?;
    let digits = EXTENSIONS.iter().rev().find_map(|extension| suffix.strip_suffix(*extension))?;
    digits.parse::<u16>().ok().filter(|number| *number < 1000 && number.to_string() == digits)
}
