//! Follows the files of one source.
//!
//! A log is a series of generations, and each generation has a cursor for as long as a file holds it. So a rotated file
//! without a cursor is one that the agent missed, and a cursor without a file is a possible loss.
//!
//! ```text
//!   current ─ renamed ─► rotated ─ deleted, and idle ─► lost ─ no copy appears ─► gap, unless it was drained
//!      └──────── truncated ────────────────────────────►  └─ a copy appears ─► rotated
//! ```

mod adopt;
mod blocks;
mod claim;
mod config;
mod content;
pub(crate) mod cri;
mod cursor;
mod discover;
mod encoding;
pub(crate) mod fuzzing;
mod glob;
mod inherit;
pub(crate) mod links;
mod names;
mod numbering;
mod position;
mod rewrite;
mod scan;
pub(crate) mod settings;
mod streams;
#[cfg(test)]
mod tests;
mod unseen;
mod warnings;

pub(crate) use blocks::is_whole_blocks;
pub use config::{DockerConfig, LineFormat, LogFileConfig, Start};
pub(crate) use encoding::Charset;
pub(crate) use glob::{Glob, is_excluded};

use crate::problems::Problems;
use crate::sink::{Counts, Sink};
use crate::spool::Positions;
use content::FileId;
use cursor::{CHUNK_BYTES, Cursor, INCOMPLETE_WAIT, Turn};
use names::Shape;
use position::Position;
use quorate_common::model::time::{BootTime, Now};
use serde::Deserialize;
use settings::FileSettings;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;
use streams::Streams;

pub(crate) struct FileSource {
    settings: FileSettings,
    /// Sorted by log, and within a log from oldest to current.
    cursors: Vec<Cursor>,
    /// Cursors of logs that are no longer configured, in case they are again.
    dormant: Vec<Cursor>,
    next_id: u64,
    /// When each glob was first scanned.
    since_ns: BTreeMap<String, i64>,
    /// How the rotated files of a log are named, if not in one of the usual ways.
    shapes: BTreeMap<String, Shape>,
    /// The logs that were rotated, and since when their generations may have been missed.
    rotated_ns: BTreeMap<String, i64>,
    /// New files that may be copies of a log that is about to be truncated: when they last grew, and to what size.
    suspects: HashMap<FileId, (BootTime, u64)>,
    /// The index of the log that had the last turn.
    last_log: usize,
    /// The warnings that were logged for these settings.
    pub warned: Vec<&'static str>,
    /// When the last scan listed the files.
    scanned: Option<Now>,
    /// When the next scan is due.
    pub scan_at: BootTime,
    /// Beyond this many, files are opened only to read them.
    pub open_max: usize,
    pub problems: Problems,
    pub counts: Counts,
}

impl FileSource {
    pub(crate) fn new(settings: FileSettings, positions: &Positions) -> FileSource {
        let prefix = key(&settings, "");
        let restore = |(key, value): (&String, &serde_json::Value)| {
            let id = key.strip_prefix(&prefix)?.parse().ok()?;
            let mut position = Position::deserialize(value).ok()?;
            if value.get("written_ns").is_none() {
                position.written_ns = match position.rewrite.modified_ns() {
                    0 => position.caught_up_ns,
                    modified_ns => modified_ns.min(position.caught_up_ns),
                };
            }
            Some(Cursor { id, saved: Some(position.clone()), position, ..Cursor::default() })
        };
        let cursors: Vec<Cursor> = positions.iter().filter_map(restore).collect();

        let since =
            positions.get(&key(&settings, "since")).and_then(|value| Deserialize::deserialize(value).ok());
        let shapes =
            positions.get(&key(&settings, "shapes")).and_then(|value| Deserialize::deserialize(value).ok());
        let mut source = FileSource {
            settings,
            next_id: cursors.iter().map(|cursor| cursor.id + 1).max().unwrap_or(0),
            cursors,
            dormant: Vec::new(),
            since_ns: since.unwrap_or_default(),
            shapes: shapes.unwrap_or_default(),
            rotated_ns: BTreeMap::new(),
            suspects: HashMap::new(),
            last_log: 0,
            warned: Vec::new(),
            scanned: None,
            scan_at: BootTime(0),
            open_max: usize::MAX,
            problems: Problems::default(),
            counts: Counts::default(),
        };

        source.select_cursors();
        source
    }

    pub(crate) fn is_enabled(&self) -> bool {
        !self.settings.globs.is_empty()
    }

    pub(crate) fn disable(&mut self) {
        self.settings.globs.clear();
        self.select_cursors();
    }

    /// Applies new settings. Logs that are still configured keep their open files.
    pub(crate) fn configure(&mut self, settings: FileSettings) {
        self.settings = settings;
        self.warned.clear();
        self.select_cursors();
    }

    fn select_cursors(&mut self) {
        let settings = &self.settings;
        let is_configured = |Cursor { position: Position { log, .. }, .. }: &Cursor| {
            settings.globs.iter().any(|glob| glob.matches(log))
                && !is_excluded(&settings.exclude, Path::new(log))
        };
        (self.cursors, self.dormant) =
            self.cursors.drain(..).chain(self.dormant.drain(..)).partition(is_configured);

        for cursor in &mut self.dormant {
            cursor.content = None;
            cursor.streams = None;
        }

        // A container that was removed can no longer be described.
        for cursor in self.cursors.iter_mut().filter(|cursor| cursor.path.is_some()) {
            cursor.streams = None;
        }

        self.scan_at = BootTime(0);
    }

    pub(crate) fn unread_bytes(&self) -> u64 {
        self.cursors.iter().map(Cursor::unread_bytes).sum()
    }

    /// Gives the logs their turns, until about one chunk is read. Returns whether more may be waiting.
    pub(crate) fn read(&mut self, buffer: &mut Vec<u8>, sink: &mut Sink) -> bool {
        let logs = self.cursors.chunk_by(|one, other| one.position.log == other.position.log);
        let logs: Vec<_> =
            logs.scan(0, |end, log| Some(std::mem::replace(end, *end + log.len())..*end)).collect();
        let mut bytes = 0;
        let mut has_more = false;
        for _ in 0..logs.len() {
            self.last_log = (self.last_log + 1) % logs.len();
            for index in logs[self.last_log].clone() {
                if index > logs[self.last_log].start && self.cursors[index].unread_bytes() > 0 {
                    let before = self.cursors[index - 1].position.last_time;
                    self.cursors[index].position.last_time.follow(before);
                }

                match self.turn(index, buffer, sink) {
                    Turn::Idle => continue,
                    Turn::Read(read) => {
                        bytes += read;
                        // The rest of a backlog is read at once, and a trickle at the next poll.
                        has_more |= read >= CHUNK_BYTES / 16
                            || self.cursors[index].unread_bytes() >= CHUNK_BYTES as u64;
                    }
                    Turn::Truncated => {
                        self.detach(index, sink);
                        self.scan_at = BootTime(0);
                        return true;
                    }
                }

                // Older generations come first, so that lines without a time keep their order.
                if !self.cursors[index].position.is_drained || sink.is_full() {
                    break;
                }
            }

            if bytes >= CHUNK_BYTES / 2 || sink.is_full() {
                return true;
            }
        }
        has_more
    }

    fn turn(&mut self, index: usize, buffer: &mut Vec<u8>, sink: &mut Sink) -> Turn {
        let cursor = &mut self.cursors[index];
        let now = sink.now;
        if cursor.lost.is_some()
            || cursor.failed.as_ref().is_some_and(|(at, _)| now.boot.since(*at) < INCOMPLETE_WAIT)
        {
            return Turn::Idle;
        }

        let was_closed = cursor.content.is_none();
        let verified = cursor.verify(now);
        if matches!(verified, Ok(true)) && cursor.is_current {
            declare_rewrite(&self.settings, cursor, sink);
        }

        let turn = verified.and_then(|is_same| match is_same {
            false => Ok(Turn::Truncated),
            true if cursor.is_at_end() => {
                cursor.position.caught_up_ns = now.wall.0;
                cursor.position.is_drained = !cursor.is_current;
                Ok(Turn::Idle)
            }
            true => cursor.read(&self.settings, buffer, sink, &mut self.counts),
        });

        cursor.failed = None;
        let turn = turn.unwrap_or_else(|error| {
            fail(&self.settings, cursor, error, sink);
            Turn::Idle
        });
        save(&self.settings, cursor, sink);

        if was_closed {
            self.limit_open_files(index);
        }
        turn
    }

    /// Closes a file if too many are open, unless reopening it would be slow or impossible.
    fn limit_open_files(&mut self, index: usize) {
        let Cursor { content, path, is_compressed, .. } = &self.cursors[index];
        let open = || self.cursors.iter().filter(|cursor| cursor.content.is_some()).count();
        if content.is_some()
            && path.is_some()
            && !is_compressed
            && self.cursors.len() > self.open_max
            && open() > self.open_max
        {
            self.cursors[index].content = None;
        }
    }
}

fn key(settings: &FileSettings, item: impl std::fmt::Display) -> String {
    format!("file:{:?}:{item}", settings.name)
}

/// Passes a changed position to the sink. The time alone is not worth a write.
fn save(settings: &FileSettings, cursor: &mut Cursor, sink: &mut Sink) {
    if let Some(saved) = &mut cursor.saved {
        saved.caught_up_ns = cursor.position.caught_up_ns;
    }
    if cursor.saved.as_ref() != Some(&cursor.position) {
        sink.save(key(settings, cursor.id), &cursor.position);
        cursor.saved = Some(cursor.position.clone());
    }
}

/// Declares a gap if the lines that were read may have been written again.
fn declare_rewrite(settings: &FileSettings, cursor: &mut Cursor, sink: &mut Sink) {
    let position = &mut cursor.position;
    if let Some(from_ns) = position.rewrite.observe(cursor.stat, position.caught_up_ns, sink.now.boot) {
        let detail = format!(
            "`{}` was touched, or overwritten with the lines that it already had, which are not read again; \
             append to the file, as with `>>` instead of `>`, or start it with a line that has the time",
            position.log
        );
        declare(settings, cursor, Loss { cause: "rewritten", detail, range_ns: from_ns..=i64::MAX }, sink);
    }
}

/// Gives up on a corrupt archive. After any other error, the file is tried again later.
fn fail(settings: &FileSettings, cursor: &mut Cursor, error: io::Error, sink: &mut Sink) {
    let is_corrupt = cursor.is_compressed && error.raw_os_error().is_none();
    if glob::is_missing(&error) {
        return;
    }

    if !is_corrupt || sink.now.boot.since(cursor.changed) < INCOMPLETE_WAIT {
        cursor.failed = Some((sink.now.boot, error));
        return;
    }

    cursor.position.is_finished = true;
    cursor.is_verified = true;

    if !cursor.position.is_drained {
        let path = cursor.path.clone().unwrap_or_default();
        let detail = format!("`{}` is corrupt: {error}; check the disk", path.display());
        let range_ns = cursor.position.caught_up_ns..=cursor.stat.changed_ns;
        declare(settings, cursor, Loss { cause: "corrupt", detail, range_ns }, sink);
    }
}

/// Lines that may be missing.
struct Loss {
    cause: &'static str,
    detail: String,
    range_ns: RangeInclusive<i64>,
}

/// Declares a gap in a cursor's log. A line's time precedes its write, so the range begins a second earlier.
fn declare(
    settings: &FileSettings,
    cursor: &mut Cursor,
    Loss { cause, detail, range_ns }: Loss,
    sink: &mut Sink,
) {
    let streams = cursor.streams.get_or_insert_with(|| Streams::new(settings, &cursor.position));
    if !streams.is_excluded() {
        tracing::warn!(class = "failure", source = settings.name, cause, detail, "log lines may be lost");
        sink.gap(
            cause,
            detail,
            &streams.shared,
            range_ns.start().saturating_sub(1_000_000_000)..=*range_ns.end(),
        );
    }
}
