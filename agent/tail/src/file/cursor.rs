//! The read position in one generation of a log. It follows the content through renames, copies and compression.

use super::content::{Checksum, Content, FileId, Fingerprint, Head, Stat};
use super::discover::Found;
use super::inherit::{LastTime, Reading};
use super::rewrite::RewriteDetector;
use super::settings::FileSettings;
use super::streams::Streams;
use crate::multiline::Framing;
use crate::sink::{Counts, Sink};
use quorate_common::model::time::{BootTime, Now};
use quorate_logs::LINE_BYTES_MAX;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// The most that is read at once. It holds the longest record and the line after it.
pub(super) const CHUNK_BYTES: usize = 2 * LINE_BYTES_MAX;
const TAIL_BYTES: usize = 256;
/// How long a last line waits for its line break, and a compressed file for its end.
pub(super) const INCOMPLETE_WAIT: Duration = Duration::from_secs(5);
/// A record that keeps growing is flushed after this many multi-line timeouts.
const TIMEOUTS_MAX: u32 = 10;

/// The durable part of a cursor.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default)]
pub(super) struct Position {
    /// The path of the log, whatever this generation is called now.
    pub log: String,
    /// `None` once that file holds other content.
    pub file: Option<FileId>,
    pub fingerprint: Fingerprint,
    pub offset: u64,
    /// Of the bytes before `offset`. It distinguishes generations that start alike.
    pub tail: Checksum,
    /// Every line written before this time has been read.
    pub caught_up_ns: i64,
    /// Rotated and read to its end, so nothing is lost if it disappears.
    pub is_drained: bool,
    /// Compressed and read to its end.
    pub is_finished: bool,
    /// Truncated, and its copy has not been found yet.
    pub was_truncated: bool,
    /// It began with a truncation, so the log is rotated by copying.
    pub follows_truncation: bool,
    pub is_declared_lost: bool,
    pub is_mid_line: bool,
    pub in_private_key: bool,
    pub last_time: LastTime,
    pub rewrite: RewriteDetector,
}

/// The result of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    Idle,
    /// So many bytes were processed.
    Read(usize),
    Truncated,
}

#[derive(Default)]
pub(super) struct Cursor {
    /// Grows with each new cursor of the source.
    pub id: u64,
    pub position: Position,
    /// The position that was last passed to the sink.
    pub saved: Option<Position>,
    /// Where the last scan found it.
    pub path: Option<PathBuf>,
    pub is_current: bool,
    pub is_compressed: bool,
    pub content: Option<Content>,
    pub stat: Stat,
    /// When `stat` last changed.
    pub changed: BootTime,
    /// Whether the content was compared with the position since then.
    pub is_verified: bool,
    /// Since when it is neither open nor found.
    pub lost: Option<Now>,
    /// The last attempt to read it failed at this time.
    pub failed: Option<(BootTime, io::Error)>,
    pub streams: Option<Streams>,
    /// Since when an incomplete record has been waiting.
    pub held: Option<BootTime>,
}

impl Cursor {
    /// Notes where a scan found the file.
    pub(crate) fn locate(&mut self, found: &Found, now: Now) {
        (self.path, self.lost) = (Some(found.path.clone()), None);
        (self.is_current, self.is_compressed) = (found.is_current, found.is_compressed);
        (self.position.file, self.position.is_declared_lost) = (Some(found.stat.id), false);
        if self.content.is_none() {
            self.observe(found.stat, now);
        }
    }

    fn observe(&mut self, stat: Stat, now: Now) {
        if stat != self.stat {
            (self.stat, self.changed, self.is_verified) = (stat, now.boot, false);
        }
    }

    pub(crate) fn unread_bytes(&self) -> u64 {
        let is_readable =
            self.lost.is_none() && !self.position.is_finished && !self.position.fingerprint.is_empty();
        if is_readable { self.stat.size.saturating_sub(self.position.offset) } else { 0 }
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.position.is_finished || !self.is_compressed && self.unread_bytes() == 0
    }

    /// Opens the file if it has changed, and returns whether it still holds this generation.
    pub(crate) fn verify(&mut self, now: Now) -> io::Result<bool> {
        if let Some(content) = &self.content {
            self.observe(content.stat()?, now);
        }
        if self.is_verified {
            return Ok(true);
        }
        let content = open(&mut self.content, &self.path, self.stat.id)?;
        let (head, position) = (content.head()?, &mut self.position);
        if !position.fingerprint.is_kept_in(&head) || !self.is_compressed && !position.has_tail_in(content)? {
            return Ok(false);
        }
        if !head.bytes.is_empty() {
            (position.fingerprint, position.offset) =
                (Fingerprint::of(&head), position.offset.max(head.start));
        }
        position.is_drained &= self.is_compressed || position.offset >= self.stat.size;
        self.is_verified = true;
        Ok(true)
    }

    /// Whether another file holds this generation, or an earlier state of it.
    pub(crate) fn is_copied_in(&self, content: &mut Content, head: &Head) -> io::Result<bool> {
        // The tail of a compressed file is compared when it is reached.
        Ok(self.position.fingerprint.is_copied_in(head)
            && (content.is_compressed()
                || content.stat()?.size < self.position.offset
                || self.position.has_tail_in(content)?))
    }

    /// Continues in another file.
    pub(crate) fn move_to(&mut self, found: &Found, content: Content, head: &Head, now: Now) {
        self.locate(found, now);
        let position = &mut self.position;
        (position.fingerprint, position.was_truncated) = (Fingerprint::of(head), false);
        position.rewrite = RewriteDetector::default();
        if !found.is_compressed && found.stat.size < position.offset {
            // Lines were read between the copy and the truncation.
            (position.offset, position.tail) = (found.stat.size, Checksum::default());
        }
        (self.content, self.failed) = (Some(content), None);
    }

    /// Reads the next chunk. The caller has just verified the file.
    pub(crate) fn read(
        &mut self,
        settings: &FileSettings,
        buffer: &mut Vec<u8>,
        sink: &mut Sink,
        counts: &mut Counts,
    ) -> io::Result<Turn> {
        let content = open(&mut self.content, &self.path, self.stat.id)?;
        let (position, now, is_compressed) = (&mut self.position, sink.now, self.is_compressed);
        let from = position.offset.saturating_sub(position.tail.0 as u64);
        if !content.read(from, position.tail.0 + CHUNK_BYTES, buffer)? {
            return Ok(Turn::Read(CHUNK_BYTES));
        }
        // Checked after the read, so that the bytes are known to be of this generation.
        let is_same = position.tail.is_prefix_of(buffer);
        if !(is_compressed || is_same && position.fingerprint.is_kept_in(&content.head()?)) {
            return Ok(Turn::Truncated);
        }
        if !is_same && buffer.len() >= position.tail.0 {
            // The compressed file only starts like this generation.
            (position.offset, position.tail) = (position.fingerprint.start, Checksum::default());
            position.is_drained = false;
            return Ok(Turn::Read(CHUNK_BYTES));
        }
        let chunk = buffer.get(position.tail.0..).unwrap_or_default();
        let is_full = chunk.len() >= CHUNK_BYTES;
        let is_at_end = !is_full && (is_compressed || from + buffer.len() as u64 == self.stat.size);
        let is_quiet = |span| is_at_end && (is_compressed || now.boot.since(self.changed) >= span);
        let timeout = settings.multiline_timeout;
        let is_overdue =
            self.held.is_some_and(|held| now.boot.since(held) >= timeout.saturating_mul(TIMEOUTS_MAX));
        let flush_line = is_quiet(INCOMPLETE_WAIT.max(timeout));
        let framing = Framing {
            is_docker: settings.excluded_containers.is_some(),
            multiline_start: settings.multiline_start.as_ref(),
            is_full,
            flush_line,
            flush_record: flush_line || is_overdue || is_quiet(timeout) && chunk.ends_with(b"\n"),
        };
        // The line break of a line that was already flushed does not make an empty line.
        let late =
            [&b"\n"[..], b"\r\n"].into_iter().find(|end| position.is_mid_line && chunk.starts_with(end));
        let skipped = late.map_or(0, <[u8]>::len);
        let streams = self.streams.get_or_insert_with(|| Streams::new(settings, &position.log));
        // The file may have grown since its size was taken.
        let file_size = if is_compressed { u64::MAX } else { self.stat.size.max(from + buffer.len() as u64) };
        let reading = Reading { now: now.boot, offset: position.offset, file_size };
        let emit = streams.emitter(settings, sink, position, reading, counts);
        let used = skipped + framing.frame(&chunk[skipped..], emit);

        if used > 0 {
            let read = &buffer[..position.tail.0 + used];
            position.offset += used as u64;
            position.is_mid_line = !read.ends_with(b"\n");
            position.tail = Checksum::of(&read[read.len().saturating_sub(TAIL_BYTES)..]);
        }
        self.held = (used == 0 && !chunk.is_empty()).then(|| self.held.unwrap_or(now.boot));
        position.is_finished = is_compressed && !is_full && used == chunk.len();
        if is_at_end && used == chunk.len() {
            (position.caught_up_ns, position.is_drained) = (now.wall.0, !self.is_current);
        }
        Ok(if used == 0 { Turn::Idle } else { Turn::Read(used) })
    }
}

impl Position {
    fn has_tail_in(&self, content: &mut Content) -> io::Result<bool> {
        let mut tail = Vec::with_capacity(self.tail.0 + 1);
        content.read(self.offset.saturating_sub(self.tail.0 as u64), self.tail.0, &mut tail)?;
        Ok(self.tail.is_prefix_of(&tail) && content.stat()?.size >= self.offset)
    }
}

fn open<'a>(
    content: &'a mut Option<Content>,
    path: &Option<PathBuf>,
    id: FileId,
) -> io::Result<&'a mut Content> {
    match content {
        Some(content) => Ok(content),
        None => Ok(content.insert(Content::open(path.as_ref().ok_or(io::ErrorKind::NotFound)?, id)?)),
    }
}
