//! The read position in one generation of a log. It follows the content through renames, copies and compression.

use super::content::{Checksum, Compression, Content, FileId, Head, Stat};
use super::discover::Found;
use super::encoding::resembles_utf16;
use super::inherit::Reading;
use super::position::{Position, remember};
use super::rewrite::RewriteDetector;
use super::settings::FileSettings;
use super::streams::Streams;
use crate::multiline::{Envelope, Framing, Waits};
use crate::sink::{Counts, Sink};
use quorate_common::model::time::{BootTime, Now};
use quorate_logs::{LINE_BYTES_MAX, Level};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// The most that is read at once. It holds the longest record and the line after it.
pub(super) const CHUNK_BYTES: usize = 2 * LINE_BYTES_MAX;
const TAIL_BYTES: usize = 256;
/// How long a last line waits for its line break, and a compressed file for its end.
pub(super) const INCOMPLETE_WAIT: Duration = Duration::from_secs(5);
/// How long a last line waits if a block-buffered writer seems to hold the rest. A writer that was killed leaves the
/// same trace, so the wait has to end.
const BLOCK_WAIT: Duration = Duration::from_secs(24 * 3600);
/// How long such a line waits if it is an error. It may be complete, and an alert may depend on it.
const ERROR_WAIT: Duration = Duration::from_secs(60);
/// A rotated or deleted file is done once its writer has been quiet for this long.
pub(super) const ROTATED_IDLE: Duration = Duration::from_secs(30);
/// A record that keeps growing is flushed after this many multi-line timeouts.
const TIMEOUTS_MAX: u32 = 10;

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
    /// Which waits had ended when the last read emitted nothing. Until that or the file changes, nor would the next.
    pub stalled: Option<[bool; 5]>,
    /// Its file was empty, and has turned out to be an archive.
    pub is_obsolete: bool,
    /// The last scan found a copy of its file.
    pub has_copy: bool,
}

impl Cursor {
    /// Notes where a scan found the file.
    pub(crate) fn locate(&mut self, found: &Found, now: Now) {
        self.path = Some(found.path.clone());
        self.lost = None;
        let position = &mut self.position;
        self.is_compressed = found.is_compressed || position.is_compressed;
        self.is_current = found.is_current && !self.is_compressed;
        position.file = Some(found.stat.id);
        position.is_declared_lost = false;

        if position.born_ns == 0 {
            position.born_ns = found.stat.id.born_ns;
        }
        if found.log == position.log && (self.is_current || position.target.is_none()) {
            position.target.clone_from(&found.target);
        }

        for alias in &found.aliases {
            remember(&mut position.aliases, alias);
        }

        if self.content.is_none() {
            self.observe(found.stat, now);
        }
    }

    fn observe(&mut self, stat: Stat, now: Now) {
        if stat != self.stat {
            self.stat = stat;
            self.changed = now.boot;
            self.is_verified = false;
            self.stalled = None;
        }
    }

    /// Whether the log's path leads to this generation. A renamed file can be current under another matched path.
    pub(crate) fn is_at_log_path(&self) -> bool {
        self.is_current && self.path.as_ref().is_some_and(|path| path.to_string_lossy() == self.position.log)
    }

    pub(crate) fn unread_bytes(&self) -> u64 {
        let is_readable =
            self.lost.is_none() && !self.position.is_finished && !self.position.fingerprint.is_empty();
        if is_readable { self.stat.size.saturating_sub(self.position.offset) } else { 0 }
    }

    pub(crate) fn is_at_end(&self) -> bool {
        let is_plain_and_read = !self.is_compressed && self.unread_bytes() == 0;
        self.position.is_finished || is_plain_and_read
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
        let head = content.head()?;
        let position = &mut self.position;
        let is_archive =
            || content.is_compressed() || Compression::of_content(&head.bytes) != Compression::None;
        if position.fingerprint.is_empty() && is_archive() {
            self.is_obsolete = true;
            return Err(io::ErrorKind::NotFound.into());
        }

        if !position.fingerprint.is_kept_in(&head) {
            return Ok(false);
        }
        if !self.is_compressed && !position.has_tail_in(content)? {
            return Ok(false);
        }

        if !head.bytes.is_empty() {
            position.set_head(&head);
            position.offset = position.offset.max(head.start);
        }

        if !self.is_compressed {
            position.blocks.observe(self.stat.size);
        }

        position.is_drained &= self.is_compressed || position.offset >= self.stat.size;
        self.is_verified = true;
        Ok(true)
    }

    /// The first bytes of its file. If that no longer holds this generation, it counts as missing.
    pub(crate) fn head_of(&self, bytes_max: usize) -> io::Result<Head> {
        let head = match &self.content {
            Some(content) => content.head_of(bytes_max)?,
            None => open(&mut None, &self.path, self.stat.id)?.head_of(bytes_max)?,
        };
        if self.position.fingerprint.is_kept_in(&head) {
            Ok(head)
        } else {
            Err(io::ErrorKind::NotFound.into())
        }
    }

    /// Continues in another file.
    pub(crate) fn move_to(&mut self, found: &Found, content: Content, head: &Head, now: Now) {
        self.position.is_compressed = found.is_compressed;
        self.locate(found, now);
        let position = &mut self.position;
        position.set_head(head);
        position.rewrite = RewriteDetector::default();
        position.was_truncated = false;
        if !found.is_compressed && found.stat.size < position.offset {
            // Lines were read between the copy and the truncation.
            position.jump_to(found.stat.size);
        }
        self.content = Some(content);
        self.failed = None;
    }

    /// Reads the next chunk. The caller has just verified the file.
    pub(crate) fn read(
        &mut self,
        settings: &FileSettings,
        buffer: &mut Vec<u8>,
        sink: &mut Sink,
        counts: &mut Counts,
    ) -> io::Result<Turn> {
        let mut framing = self.framing(settings, sink.now);
        let now = sink.now;
        let Waits { record, line, block } = framing.waits;
        let quiet = framing.quiet;
        let is_error_due = quiet >= ERROR_WAIT && settings.partial_line_timeout.is_none();
        let ended = [quiet >= record, quiet >= line, quiet >= block, is_error_due, framing.is_overdue];
        if self.stalled == Some(ended) {
            return Ok(Turn::Idle);
        }
        // The first byte of UTF-16 can be a NUL, which is taken for the end of a hole.
        if framing.charset.is_utf16() && self.position.tail.0 == 0 {
            self.position.offset &= !1;
        }
        if let Some(turn) = self.fill(buffer, framing.charset.is_utf16())? {
            return Ok(turn);
        }
        sink.catch_up();
        let position = &mut self.position;
        let chunk = buffer.get(position.tail.0..).unwrap_or_default();
        let charset = framing.charset;
        let context = position.last_time.context(now.wall.0);
        let parse_last_line = |bytes: &[u8]| {
            let (text, _) = charset.decode(bytes.into());
            settings.parser.parse(text.lines().next_back().unwrap_or_default(), context)
        };
        let may_cut = framing.envelope == Envelope::None && !charset.is_utf16();
        let cut = may_cut.then(|| position.blocks.cut(position.offset, chunk, parse_last_line)).flatten();
        let chunk = &chunk[..cut.unwrap_or(chunk.len())];
        let end = position.offset + chunk.len() as u64;
        framing.is_full = chunk.len() >= CHUNK_BYTES;
        let is_at_end = !framing.is_full && cut.is_none() && (self.is_compressed || end == self.stat.size);
        framing.quiet = match cut {
            Some(_) => Duration::MAX,
            None if is_at_end => quiet,
            None => Duration::ZERO,
        };
        if framing.is_at_block_end && is_at_end && is_error_due {
            framing.is_at_block_end = parse_last_line(chunk).1 < Level::Error;
        }
        // The file may have grown since its size was taken.
        let file_size = if self.is_compressed { u64::MAX } else { self.stat.size.max(end) };
        let reading = Reading { now: now.boot, offset: position.offset, file_size };
        // The line before was cut inside a code unit.
        let skipped = usize::from(framing.charset.is_utf16() && position.offset % 2 == 1).min(chunk.len());
        let before = position.ahead;
        let mut ahead = position.ahead;
        let streams = self.streams.get_or_insert_with(|| Streams::new(settings, position));
        let emit = streams.emitter(settings, sink, position, reading, counts);
        let used = skipped + framing.frame(&chunk[skipped..], &mut ahead, emit);

        if used > 0 {
            let read = &buffer[..position.tail.0 + used];
            position.offset += used as u64;
            position.is_mid_line = !read.ends_with(framing.charset.newline());
            position.tail = Checksum::of(&read[read.len().saturating_sub(TAIL_BYTES)..]);
        }
        position.ahead = ahead;
        let advances =
            ahead.into_iter().zip(before).map(|(ahead, before)| (used + ahead).saturating_sub(before));
        let advance = advances.fold(used, usize::max);
        let has_whole_line = || framing.charset.find_newline(chunk).is_some();
        self.held = (used == 0 && has_whole_line()).then(|| self.held.unwrap_or(now.boot));
        self.stalled = (advance == 0 && is_at_end && !chunk.is_empty()).then_some(ended);
        position.is_finished = self.is_compressed && is_at_end && used == chunk.len();
        if is_at_end && used == chunk.len() {
            position.caught_up_ns = now.wall.0;
            position.is_drained = !self.is_current;
        }
        Ok(if advance == 0 { Turn::Idle } else { Turn::Read(advance) })
    }

    /// Reads the tail and the chunk after it, unless the turn ends with the returned result.
    fn fill(&mut self, buffer: &mut Vec<u8>, is_utf16: bool) -> io::Result<Option<Turn>> {
        let content = open(&mut self.content, &self.path, self.stat.id)?;
        let position = &mut self.position;
        let from = position.offset.saturating_sub(position.tail.0 as u64);
        if !content.read(from, position.tail.0 + CHUNK_BYTES, buffer)? {
            return Ok(Some(Turn::Read(CHUNK_BYTES)));
        }

        // Checked after the read, so that the bytes are known to be of this generation.
        let is_same = position.tail.is_prefix_of(buffer);
        if !self.is_compressed {
            let is_intact = is_same && position.fingerprint.is_kept_in(&content.head()?);
            if !is_intact {
                return Ok(Some(Turn::Truncated));
            }
        }

        if std::mem::take(&mut position.is_unconfirmed) && !is_same {
            remember(&mut position.rejected, &self.stat.id);
            return Ok(Some(Turn::Truncated));
        }

        if !is_same && buffer.len() >= position.tail.0 {
            // The compressed file only starts like this generation.
            position.jump_to(position.fingerprint.start);
            position.is_drained = false;
            return Ok(Some(Turn::Read(CHUNK_BYTES)));
        }

        if let Some(streams) = &mut self.streams {
            streams.is_garbled |= !is_utf16 && resembles_utf16(buffer);
        }
        Ok(None)
    }

    /// How to frame a chunk that ends the file.
    fn framing<'a>(&mut self, settings: &'a FileSettings, now: Now) -> Framing<'a> {
        let position = &self.position;
        let record = settings.multiline_timeout;
        let envelope = position.envelope(settings);

        // An empty file does not show who writes it.
        if self.streams.as_ref().is_none_or(|streams| streams.envelope != envelope) {
            self.streams = Some(Streams::new(settings, position));
            self.stalled = None;
        }

        let limit = if self.is_at_log_path() { Duration::MAX } else { ROTATED_IDLE };
        let wait = |default| settings.partial_line_timeout.unwrap_or(default).min(limit).max(record);
        let line = wait(INCOMPLETE_WAIT);
        let quiet = now.boot.since(self.changed);

        // A restart does not begin the long wait again.
        let age =
            Duration::from_nanos(now.wall.0.saturating_sub(self.stat.modified_ns).max(0).cast_unsigned());
        Framing {
            envelope,
            charset: position.charset(settings),
            record_start: settings.multiline_start.as_ref(),
            waits: Waits { record, line, block: wait(BLOCK_WAIT) },
            quiet: match self.is_compressed {
                true => Duration::MAX,
                false if quiet >= line => quiet.max(age),
                false => quiet,
            },
            is_mid_line: position.is_mid_line,
            is_at_block_end: position.blocks.is_at_block_end(),
            is_full: false,
            is_overdue: self
                .held
                .is_some_and(|held| now.boot.since(held) >= record.saturating_mul(TIMEOUTS_MAX)),
        }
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
