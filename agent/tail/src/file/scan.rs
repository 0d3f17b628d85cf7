//! Matches the files on disk with the cursors: first by inode, then by content.

use super::config::Start;
use super::content::{Content, Fingerprint, Head};
use super::cursor::{Cursor, Position};
use super::discover::{Found, discover};
use super::glob::is_missing;
use super::streams::Streams;
use super::{FileSource, Loss, declare, key, save};
use crate::problems::Problem;
use crate::sink::Sink;
use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::time::Duration;

/// A rotated or deleted file stays open until its writer has been quiet for this long.
const ROTATED_IDLE: Duration = Duration::from_secs(30);
/// How long a lost cursor waits for a copy before it declares a gap. A scan can miss a file that is being renamed.
const COPY_WAIT: Duration = Duration::from_secs(3);
/// How long a file that was moved away stays open, and a lost cursor is kept in case its filesystem returns.
const ABSENT_MAX: Duration = Duration::from_secs(3600);
/// The longest that logrotate is expected to pause, such as to sync its copy before it truncates.
const PAUSE_NS_MAX: i64 = 60_000_000_000;

impl FileSource {
    pub(crate) fn scan(&mut self, sink: &mut Sink) {
        let (now, mut problems) = (sink.now, Vec::new());
        let known = self.since_ns.len();
        for glob in &self.settings.globs {
            self.since_ns.entry(glob.as_str().to_owned()).or_insert(now.wall.0);
        }
        if self.since_ns.len() > known {
            sink.save(key(&self.settings, "since"), &self.since_ns);
        }
        let logs = self.cursors.iter().map(|cursor| cursor.position.log.as_str());
        let files = discover(&self.settings, logs, &mut problems);
        for found in self.locate(&files, sink) {
            let Err(error) = self.adopt(found, sink) else { continue };
            let is_unfinished = error.kind() == io::ErrorKind::UnexpectedEof
                && now.wall.0 - found.stat.changed_ns < PAUSE_NS_MAX;
            if !is_missing(&error) && !is_unfinished && !self.is_old_rotation(found) {
                problems.push(Problem::unreadable(&found.path, &error));
            }
        }
        self.expire(sink);
        self.cursors.sort_by(|one, other| order(one).cmp(&order(other)));
        for cursor in &mut self.cursors {
            if let (Some(path), Some((_, error))) = (&cursor.path, &cursor.failed) {
                problems.push(Problem::unreadable(path, error));
            }
            save(&self.settings, cursor, sink);
        }
        self.warn(files.is_empty() && problems.is_empty());
        self.problems.update(problems, &self.settings.labels, sink);
    }

    /// Finds each cursor's file by its inode, and returns the other files.
    fn locate<'a>(&mut self, files: &'a [Found], sink: &mut Sink) -> Vec<&'a Found> {
        let mut unclaimed: HashMap<_, _> = files.iter().map(|found| (found.stat.id, found)).collect();
        let now = sink.now;
        for index in 0..self.cursors.len() {
            let cursor = &mut self.cursors[index];
            let (found, was_closed) =
                (cursor.position.file.and_then(|id| unclaimed.remove(&id)), cursor.content.is_none());
            // Without a fingerprint or a time of birth, a reused inode would go unnoticed.
            let is_unproven = was_closed && cursor.position.fingerprint.is_empty();
            match found {
                Some(found) if is_unproven && found.stat.id.born_ns == 0 && !found.is_current => {
                    (cursor.position.file, cursor.path, cursor.lost) = (None, None, Some(now));
                    unclaimed.insert(found.stat.id, found);
                }
                Some(found) => cursor.locate(found, now),
                None if was_closed => {
                    (cursor.path, cursor.is_current, cursor.lost) = (None, false, cursor.lost.or(Some(now)))
                }
                None => {
                    cursor.changed = if cursor.path.take().is_some() { now.boot } else { cursor.changed };
                    cursor.is_current = false;
                }
            }
            if cursor.lost.is_some() {
                continue;
            }
            let renamed = found.filter(|found| found.is_current && found.log != cursor.position.log);
            if cursor.verify(now).is_ok_and(|is_same| !is_same) {
                cursor.is_current &= renamed.is_none();
                if !self.detach(index, sink) {
                    unclaimed.extend(found.map(|found| (found.stat.id, found)));
                }
            } else if let Some(found) = renamed.filter(|_| cursor.is_at_end()) {
                (cursor.position.log, cursor.streams) = (found.log.clone(), None);
            }
            if was_closed {
                self.limit_open_files(index);
            }
        }
        files.iter().filter(|found| unclaimed.contains_key(&found.stat.id)).collect()
    }

    /// Takes a cursor off a file that now holds other content. If that is the log's current file, a new cursor gets it
    /// at once, so that the next copy is recognised too. Returns whether one did.
    pub(super) fn detach(&mut self, index: usize, sink: &mut Sink) -> bool {
        let cursor = &mut self.cursors[index];
        let (file, path, content) = (cursor.position.file.take(), cursor.path.take(), cursor.content.take());
        let is_current = std::mem::take(&mut cursor.is_current);
        (cursor.lost, cursor.position.was_truncated) = (Some(sink.now), is_current);
        save(&self.settings, cursor, sink);
        if is_current {
            let (log, caught_up_ns, stat) =
                (cursor.position.log.clone(), cursor.position.caught_up_ns, cursor.stat);
            let position =
                Position { log, file, caught_up_ns, follows_truncation: true, ..Position::default() };
            let mut next =
                Cursor { path, content, stat, is_current, changed: sink.now.boot, ..self.cursor(position) };
            next.verify(sink.now).ok();
            save(&self.settings, &mut next, sink);
            self.cursors.push(next);
        }
        is_current
    }

    fn cursor(&mut self, position: Position) -> Cursor {
        self.next_id += 1;
        let streams = Some(Streams::new(&self.settings, &position.log));
        Cursor { id: self.next_id - 1, position, streams, ..Cursor::default() }
    }

    /// When the log was first configured.
    fn since_ns(&self, log: &str) -> i64 {
        let globs = self.settings.globs.iter().filter(|glob| glob.matches(log));
        globs.filter_map(|glob| self.since_ns.get(glob.as_str())).copied().min().unwrap_or(0)
    }

    /// Whether a file was rotated before its log was configured, and is not wanted for itself.
    fn is_old_rotation(&self, found: &Found) -> bool {
        !found.is_matched && found.stat.modified_ns < self.since_ns(&found.log)
    }

    /// Gives a file without a cursor to the lost cursor whose content it holds, or else to a new one.
    fn adopt(&mut self, found: &Found, sink: &mut Sink) -> io::Result<()> {
        let is_old = self.is_old_rotation(found);
        let is_seeking = |cursor: &Cursor| {
            cursor.lost.is_some() && cursor.position.log == found.log && !cursor.position.is_declared_lost
        };
        if is_old && !self.cursors.iter().any(is_seeking) {
            return Ok(());
        }
        let mut content = Content::open(&found.path, found.stat.id)?;
        let head = content.head()?;
        if head.bytes.is_empty() && !found.is_current {
            return Ok(());
        }
        // After reading the head: if this is a copy, the original's fingerprint must be at least as recent.
        for index in 0..self.cursors.len() {
            let cursor = &mut self.cursors[index];
            let is_related = cursor.lost.is_none() && cursor.position.log == found.log;
            cursor.is_verified &= !(is_related && cursor.is_current);
            if is_related && cursor.verify(sink.now).is_ok_and(|is_same| !is_same) {
                self.detach(index, sink);
            }
        }
        let index = match self.owner(found, &mut content, &head)? {
            Some(index) if self.cursors[index].lost.is_none() => return Ok(()),
            Some(index) => index,
            None if is_old => return Ok(()),
            None => {
                let cursor = self.start(found, &head, sink.now.wall.0);
                self.cursors.push(cursor);
                self.cursors.len() - 1
            }
        };
        let cursor = &mut self.cursors[index];
        let is_copy = cursor.position.was_truncated;
        cursor.move_to(found, content, &head, sink.now);
        if is_copy {
            let detail = format!(
                "`{}` was copied and truncated, which loses any lines written between the two steps; to avoid that, \
                 use logrotate's `create` instead of `copytruncate`",
                found.log
            );
            let range = found.stat.modified_ns..=found.stat.changed_ns.saturating_add(PAUSE_NS_MAX);
            declare(&self.settings, cursor, Loss { cause: "copytruncate", detail, range_ns: range }, sink);
        }
        self.limit_open_files(index);
        Ok(())
    }

    /// The cursor of the generation that a file holds: the oldest lost one, or else one whose file it is a copy of.
    fn owner(&self, found: &Found, content: &mut Content, head: &Head) -> io::Result<Option<usize>> {
        let mut owners = Vec::new();
        for (index, cursor) in self.cursors.iter().enumerate() {
            let (position, is_lost) = (&cursor.position, cursor.lost.is_some());
            // Different logs, and a log's next generation, may well have the same content.
            let is_related = position.log == found.log || is_lost && position.fingerprint.is_complete();
            let is_possible = !found.is_current || is_lost && !position.is_drained && !position.was_truncated;
            if is_related && is_possible && cursor.is_copied_in(content, head)? {
                owners.push((!is_lost, position.is_drained, cursor.id, index));
            }
        }
        Ok(owners.into_iter().min().map(|(.., index)| index))
    }

    /// A cursor for a generation that was not seen before.
    fn start(&mut self, found: &Found, head: &Head, now_ns: i64) -> Cursor {
        let (since_ns, born_ns) = (self.since_ns(&found.log), found.stat.id.born_ns);
        let is_skipped = self.settings.start == Start::End && since_ns == now_ns && !head.bytes.is_empty();
        let current =
            self.cursors.iter().find(|cursor| cursor.is_current && cursor.position.log == found.log);
        // A renamed file is older than its successor, and a copy is younger than its original.
        let is_copy = current.is_some_and(|current| {
            current.position.follows_truncation || !found.is_compressed && born_ns > current.stat.id.born_ns
        });
        let position = Position {
            log: found.log.clone(),
            fingerprint: Fingerprint::of(head),
            offset: if is_skipped { found.stat.size } else { 0 },
            is_finished: is_skipped && found.is_compressed,
            was_truncated: is_copy && !found.is_current && found.stat.modified_ns >= since_ns,
            caught_up_ns: if found.is_current && born_ns > 0 { born_ns } else { since_ns },
            ..Position::default()
        };
        self.cursor(position)
    }

    /// Closes the rotated files that are done, and gives up on lost cursors.
    fn expire(&mut self, sink: &mut Sink) {
        let now = sink.now;
        for index in 0..self.cursors.len() {
            let cursor = &mut self.cursors[index];
            let is_moved_away = cursor.path.is_none() && !cursor.stat.is_deleted;
            let is_quiet =
                now.boot.since(cursor.changed) >= if is_moved_away { ABSENT_MAX } else { ROTATED_IDLE };
            if cursor.position.is_finished || cursor.position.is_drained && cursor.is_at_end() && is_quiet {
                cursor.content = None;
            }
            let is_undeclared = !cursor.position.is_drained && !cursor.position.is_declared_lost;
            if let Some(lost) =
                cursor.lost.filter(|lost| is_undeclared && now.boot.since(lost.boot) >= COPY_WAIT)
            {
                self.declare_loss(index, lost.wall.0, sink);
            }
        }
        let log_exists = |cursor: &Cursor| Path::new(&cursor.position.log).try_exists().ok();
        let is_over = |cursor: &mut Cursor| {
            let kept = if cursor.position.is_drained || cursor.position.was_truncated {
                ROTATED_IDLE
            } else {
                ABSENT_MAX
            };
            // A directory that cannot be read may still hold the file.
            cursor.lost.is_some_and(|lost| now.boot.since(lost.boot) > kept) && log_exists(cursor).is_some()
        };
        let removed = self.dormant.extract_if(.., |cursor| log_exists(cursor) == Some(false));
        for cursor in self.cursors.extract_if(.., is_over).chain(removed) {
            sink.forget(key(&self.settings, cursor.id));
        }
    }

    fn declare_loss(&mut self, index: usize, lost_ns: i64, sink: &mut Sink) {
        let Cursor { id, position: Position { log, fingerprint, .. }, .. } = &self.cursors[index];
        if Path::new(log).try_exists().is_err() {
            return;
        }
        // A file that was empty cannot be recognised. But rotation deletes the oldest file first, so if an older one
        // is still there, this one was found as a new generation.
        let is_older = |other: &Cursor| other.id < *id && other.lost.is_none() && other.position.log == *log;
        let is_safe = fingerprint.is_empty() && self.cursors.iter().any(is_older);
        let cursor = &mut self.cursors[index];
        (cursor.position.is_drained, cursor.position.is_declared_lost) = (is_safe, true);
        let (cause, event) = match cursor.position.was_truncated {
            true => ("truncated", "truncated"),
            false => ("deleted", "deleted or moved"),
        };
        let detail = format!(
            "`{}` was {event}, and no copy was found to read its last lines from; keep more rotated files in the same \
             directory, plain or compressed with gzip or zstd",
            cursor.position.log
        );
        if !is_safe {
            // `lost_ns` is the start of the step that noticed the loss, which may precede it.
            let range = cursor.position.caught_up_ns..=lost_ns.saturating_add(1_000_000_000);
            declare(&self.settings, cursor, Loss { cause, detail, range_ns: range }, sink);
        }
    }
}

fn order(cursor: &Cursor) -> (&str, bool, i64, u64) {
    (&cursor.position.log, cursor.is_current, cursor.stat.modified_ns, cursor.id)
}
