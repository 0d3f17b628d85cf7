//! Matches the files on disk with the cursors: first by inode, then by content.

use super::adopt::{INFERRED, Scan};
use super::cursor::{Cursor, ROTATED_IDLE};
use super::discover::{Found, Listing, discover, exists};
use super::position::{Position, remember};
use super::streams::Streams;
use super::{FileSource, Glob, Loss, declare, key, save};
use crate::problems::Problem;
use crate::sink::Sink;
use quorate_common::model::time::{Now, WallTime};
use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::time::Duration;

/// How long a lost cursor waits for a copy before it declares a gap. A scan can miss a file that is being renamed.
pub(super) const COPY_WAIT: Duration = Duration::from_secs(3);
/// How long a file that was moved away stays open, and a lost cursor is kept in case its filesystem returns.
const ABSENT_MAX: Duration = Duration::from_secs(3600);

impl FileSource {
    pub(crate) fn scan(&mut self, sink: &mut Sink) {
        let mut problems = Vec::new();
        for cursor in self.cursors.extract_if(.., |cursor| cursor.is_obsolete) {
            sink.forget(key(&self.settings, cursor.id));
        }

        let positions: Vec<&Position> = self.cursors.iter().map(|cursor| &cursor.position).collect();
        let (mut files, listing) = discover(&self.settings, &positions, &mut problems);
        sink.catch_up();

        let now = sink.now;
        let before = self.begin_scan();
        let known = self.since_ns.clone();
        let shapes = self.shapes.clone();

        for glob in self.settings.globs.iter().map(Glob::as_str).chain([INFERRED]) {
            let since_ns = self.since_ns.entry(glob.to_owned()).or_insert(now.wall.0);
            // Before a time in the future, every rotated file would count as old.
            *since_ns = sink.clock.rewind(*since_ns);
        }

        if self.since_ns != known {
            sink.save(key(&self.settings, "since"), &self.since_ns);
        }

        let has_no_files = files.is_empty() && problems.is_empty();
        let mut scan = Scan { linked_ns: self.new_links(&listing), listing, problems };
        files.extend(self.search(&mut scan.listing, now));
        let mut files = self.locate(files, sink);

        // Again, for the cursors whose files were truncated.
        files.extend(self.search(&mut scan.listing, now));
        self.adopt_all(files, &mut scan, sink);
        self.declare_unseen(&before, sink);
        self.expire(sink);
        self.cursors.sort_by(|one, other| order(one).cmp(&order(other)));

        for cursor in &mut self.cursors {
            if let (Some(path), Some((_, error))) = (&cursor.path, &cursor.failed) {
                scan.problems.push(Problem::unreadable(path, error));
            }
            save(&self.settings, cursor, sink);
        }

        self.shapes
            .retain(|log, _| self.cursors.binary_search_by(|cursor| cursor.position.log.cmp(log)).is_ok());

        if self.shapes != shapes {
            sink.save(key(&self.settings, "shapes"), &self.shapes);
        }

        self.warn(has_no_files);
        self.problems.update(scan.problems, &self.settings.labels, sink);
    }

    /// The links among the logs whose cursors know no target, and until when each was read. An older agent finished the
    /// rotated files beside a target while they were open, and kept no cursors for them.
    fn new_links(&self, listing: &Listing) -> HashMap<String, i64> {
        let positions = || self.cursors.iter().map(|cursor| &cursor.position);
        let known: HashSet<&String> =
            positions().filter(|position| position.target.is_some()).map(|position| &position.log).collect();
        let mut links = HashMap::new();
        for Position { log, caught_up_ns, .. } in positions() {
            if listing.targets.contains_key(log) && !known.contains(log) {
                let latest = links.entry(log.clone()).or_insert(*caught_up_ns);
                *latest = (*latest).max(*caught_up_ns);
            }
        }
        links
    }

    /// Looks for missing generations under any name: where they were last, and for a short time in their directories.
    fn search(&self, listing: &mut Listing, now: Now) -> Vec<Found> {
        let mut files = Vec::new();
        for cursor in &self.cursors {
            if !listing.has(cursor.position.file) {
                files.extend(cursor.path.clone().and_then(|path| listing.examine(path)));
            }
        }

        for Cursor { position, lost, path, content, .. } in &self.cursors {
            let is_sought = lost.map_or(path.is_some() || content.is_none(), |lost| {
                let awaits_lines = !position.is_drained && !position.is_declared_lost;
                now.boot.since(lost.boot) < COPY_WAIT || awaits_lines
            });
            if is_sought && !listing.has(position.file) {
                files.extend(listing.search(position));
            }
        }
        files
    }

    /// Finds each cursor's file by its inode, and returns the other files.
    fn locate(&mut self, mut files: Vec<Found>, sink: &mut Sink) -> Vec<Found> {
        let mut unclaimed: HashMap<_, _> = files.iter().map(|found| (found.stat.id, found)).collect();
        for index in 0..self.cursors.len() {
            let cursor = &self.cursors[index];
            let found = cursor.position.file.and_then(|id| unclaimed.remove(&id));
            let was_closed = cursor.content.is_none();
            if !self.locate_cursor(index, found, sink) {
                unclaimed.extend(found.map(|found| (found.stat.id, found)));
            }
            if was_closed {
                self.limit_open_files(index);
            }
        }

        let unclaimed: HashSet<_> = unclaimed.into_keys().collect();
        files.retain(|found| unclaimed.contains(&found.stat.id));
        files
    }

    /// Updates a cursor from the file with its inode, and returns whether that file has a cursor now.
    fn locate_cursor(&mut self, index: usize, found: Option<&Found>, sink: &mut Sink) -> bool {
        let cursor = &mut self.cursors[index];
        let now = sink.now;
        let was_closed = cursor.content.is_none();
        let was_empty = cursor.position.fingerprint.is_empty();
        let is_restored = was_closed && cursor.path.is_none() && cursor.lost.is_none();
        let is_restored_unread = is_restored && !cursor.position.is_drained;
        let was_current = cursor.is_current || is_restored_unread;

        match found {
            // Without a fingerprint or a time of birth, a reused inode would go unnoticed.
            Some(found) if was_closed && was_empty && found.stat.id.born_ns == 0 && !found.is_current => {
                cursor.position.file = None;
                cursor.path = None;
                cursor.lost = Some(now);
            }
            Some(found) => cursor.locate(found, now),
            None if was_closed => {
                cursor.path = None;
                cursor.is_current = false;
                cursor.lost = cursor.lost.or(Some(now));
            }
            None => {
                cursor.changed = if cursor.path.take().is_some() { now.boot } else { cursor.changed };
                cursor.is_current = false;
            }
        }

        let is_lost = cursor.lost.is_some();
        let written_ns = cursor.position.written_ns;
        let is_changed = !is_lost && cursor.verify(now).is_ok_and(|is_same| !is_same);

        // An empty file shows no truncation.
        let may_be_truncated = was_empty && cursor.stat.written_ns() != written_ns;
        let is_rotated = !cursor.is_at_log_path() || may_be_truncated;
        if was_current && is_rotated {
            let log = cursor.position.log.clone();
            self.note_rotation(log, written_ns);
        }

        let cursor = &mut self.cursors[index];
        if is_changed {
            cursor.is_current = cursor.is_at_log_path();
            return self.detach(index, sink);
        }

        if is_lost {
            return false;
        }
        let Some(found) = found else { return false };
        if cursor.is_current {
            cursor.position.written_ns = found.stat.written_ns();
        }
        if was_current {
            self.note_name(index, found);
        }

        let cursor = &mut self.cursors[index];
        if cursor.is_current && found.log != cursor.position.log && cursor.is_at_end() {
            let former = std::mem::replace(&mut cursor.position.log, found.log.clone());
            remember(&mut cursor.position.aliases, &former);
            cursor.position.target = found.target.clone();
            cursor.streams = None;
        }
        true
    }

    /// Takes a cursor off a file that now holds other content. If that is the log's current file, a new cursor gets it
    /// at once, so that the next copy is recognised too. Returns whether one did.
    pub(super) fn detach(&mut self, index: usize, sink: &mut Sink) -> bool {
        let cursor = &mut self.cursors[index];
        let file = cursor.position.file.take();
        let path = cursor.path.take();
        let content = cursor.content.take();
        let is_current = std::mem::take(&mut cursor.is_current);

        // The agent may have been paused since it read the clock.
        let wall = WallTime(sink.now.wall.0.max(cursor.stat.changed_ns));
        cursor.lost = Some(Now { wall, ..sink.now });
        cursor.position.was_truncated = is_current;
        save(&self.settings, cursor, sink);

        if is_current {
            let before = &cursor.position;
            let stat = cursor.stat;

            let position = Position {
                log: before.log.clone(),
                target: before.target.clone(),
                file,
                caught_up_ns: before.caught_up_ns,
                written_ns: before.written_ns,
                byte_order_mark: before.byte_order_mark,
                follows_truncation: true,
                ..Position::default()
            };
            self.note_rotation(position.log.clone(), position.written_ns);

            let mut next =
                Cursor { path, content, stat, is_current, changed: sink.now.boot, ..self.cursor(position) };
            next.verify(sink.now).ok();
            next.streams = Some(Streams::new(&self.settings, &next.position));
            save(&self.settings, &mut next, sink);
            self.cursors.push(next);
        }
        is_current
    }

    pub(super) fn cursor(&mut self, position: Position) -> Cursor {
        self.next_id += 1;
        Cursor { id: self.next_id - 1, position, ..Cursor::default() }
    }

    /// Closes the rotated files that are done, and gives up on lost cursors.
    fn expire(&mut self, sink: &mut Sink) {
        let now = sink.now;
        for index in 0..self.cursors.len() {
            let cursor = &mut self.cursors[index];
            let is_moved_away = cursor.path.is_none() && !cursor.stat.is_deleted;
            let is_quiet =
                now.boot.since(cursor.changed) >= if is_moved_away { ABSENT_MAX } else { ROTATED_IDLE };
            let is_exhausted = cursor.position.is_drained && cursor.is_at_end() && is_quiet;
            if cursor.position.is_finished || is_exhausted {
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

        let removed: Vec<_> =
            self.dormant.extract_if(.., |cursor| log_exists(cursor) == Some(false)).collect();
        if !removed.is_empty() {
            self.since_ns.insert(INFERRED.to_owned(), now.wall.0);
            sink.save(key(&self.settings, "since"), &self.since_ns);
        }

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
        // is still there, this one was found as a new generation. Without a successor, so it was if any other is there.
        let is_evidence = |other: &Cursor| {
            other.lost.is_none()
                && other.position.names().any(|name| name == Path::new(log))
                && (other.id < *id || !exists(log))
        };
        let is_safe = fingerprint.is_empty() && self.cursors.iter().any(is_evidence);
        let cursor = &mut self.cursors[index];
        cursor.position.is_drained = is_safe;
        cursor.position.is_declared_lost = true;

        if !is_safe {
            let loss = loss(&cursor.position, lost_ns);
            declare(&self.settings, cursor, loss, sink);
        }
    }
}

/// The lines after a position, in a file that was missed at `lost_ns`.
pub(super) fn loss(position: &Position, lost_ns: i64) -> Loss {
    let (cause, event) = match position.was_truncated {
        true => ("truncated", "truncated"),
        false => ("deleted", "deleted or moved"),
    };
    let detail = format!(
        "`{}` was {event}, and no copy was found to read its last lines from; keep more rotated files, in the same \
         directory or in one that `paths` match, plain or compressed with gzip or zstd (not xz, bzip2 or zip)",
        position.log
    );
    // `lost_ns` is the start of the step that noticed the loss, which may precede it.
    Loss { cause, detail, range_ns: position.caught_up_ns..=lost_ns.saturating_add(1_000_000_000) }
}

fn order(cursor: &Cursor) -> (&str, bool, i64, u64) {
    (&cursor.position.log, cursor.is_current, cursor.stat.modified_ns, cursor.id)
}
