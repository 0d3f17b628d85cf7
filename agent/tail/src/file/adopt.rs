//! Gives each file without a cursor to the generation that it holds, or to a new cursor.

use super::claim::{Candidate, Claim, PAUSE_NS_MAX};
use super::config::Start;
use super::content::Content;
use super::cursor::Cursor;
use super::discover::{Found, Listing, exists};
use super::glob::{is_excluded, is_missing};
use super::names::{Shape, is_dated};
use super::position::{Position, remember};
use super::scan::{COPY_WAIT, loss};
use super::streams::Streams;
use super::{FileSource, Loss, declare};
use crate::problems::Problem;
use crate::sink::Sink;
use quorate_common::model::time::Now;
use std::collections::HashMap;
use std::io;
use std::path::Path;

/// The entry of `since_ns` for inferred logs. Older archives may have been read without a cursor to show it: by an
/// older agent, or before their glob was removed for a while.
pub(super) const INFERRED: &str = "inferred";

/// The state of one scan.
pub(super) struct Scan {
    pub listing: Listing,
    pub problems: Vec<Problem>,
    /// For each log that has turned out to be a link, until when it was read without looking beside its target.
    pub linked_ns: HashMap<String, i64>,
}

impl FileSource {
    pub(super) fn adopt_all(&mut self, mut files: Vec<Found>, scan: &mut Scan, sink: &mut Sink) {
        for found in files.iter_mut().filter(|found| found.is_current) {
            found.is_compressed =
                Content::open(&found.path, found.stat.id).is_ok_and(|file| file.is_compressed());
            found.is_current = !found.is_compressed;
        }

        files.sort_by_key(Found::order);
        self.suspects.retain(|id, _| files.iter().any(|found| found.stat.id == *id));

        // A weak claim on one file must not take a cursor from a strong claim on a later one.
        for weakest in [Claim::Named, Claim::Renamed] {
            let lost: Vec<usize> =
                (0..self.cursors.len()).filter(|at| self.cursors[*at].lost.is_some()).collect();
            files.retain(|found| {
                let is_sought = |cursor: &Cursor| {
                    (weakest != Claim::Named || cursor.is_of_log(found)) && self.is_sought_by(cursor, found)
                };
                !lost.iter().any(|at| is_sought(&self.cursors[*at]))
                    || !self.recover(found, weakest, sink).unwrap_or(false)
            });
        }

        files.retain(|found| !self.try_adopt(found, scan, sink).unwrap_or(false));
        files.retain(|found| found.log.is_empty() || found.is_inferred);

        for (log, since_ns) in std::mem::take(&mut self.rotated_ns) {
            for found in self.missed_generations(&log, since_ns, &mut files, &mut scan.listing) {
                if self.try_adopt(&found, scan, sink).is_none() {
                    self.rotated_ns.insert(log.clone(), since_ns);
                }
            }
        }
    }

    /// Notes that a log may have had generations since this time that no scan saw.
    pub(super) fn note_rotation(&mut self, log: String, since_ns: i64) {
        let earliest = self.rotated_ns.entry(log).or_insert(since_ns);
        *earliest = since_ns.min(*earliest);
    }

    /// Notes the name that one of a log's generations was rotated to, unless it is a usual one.
    pub(super) fn note_name(&mut self, index: usize, found: &Found) {
        let cursor = &self.cursors[index];
        if !cursor.is_of_log(found) {
            self.shapes.insert(cursor.position.log.clone(), Shape::of(&found.path, &cursor.position.log));
        }
    }

    /// The files that were created since a rotation, and are named like the log's other rotated files.
    fn missed_generations(
        &self,
        log: &str,
        since_ns: i64,
        others: &mut Vec<Found>,
        listing: &mut Listing,
    ) -> Vec<Found> {
        let cursors: Vec<&Cursor> = self.cursors.iter().filter(|cursor| cursor.position.log == log).collect();

        // The files beside the target of a link that was removed are no longer wanted.
        if cursors.iter().any(|cursor| cursor.position.target.is_some()) && !exists(log) {
            return Vec::new();
        }

        let is_alike = |path: &Path| match self.shapes.get(log) {
            Some(shape) => *shape == Shape::of(path, log),
            None => is_dated(path, log),
        };

        for cursor in &cursors {
            others.extend(listing.search(&cursor.position));
        }

        let target = listing.targets.get(log);
        let names = || cursors.iter().flat_map(|cursor| cursor.position.names()).chain(target.map(Path::new));
        let missed = others.extract_if(.., |found| {
            found.stat.created_ns().min(found.stat.modified_ns) >= since_ns
                && names().any(|name| name.parent() == found.path.parent())
                && is_alike(&found.path)
                && !is_excluded(&self.settings.exclude, &found.path)
                && !cursors.iter().all(|cursor| cursor.is_named_after_another(&found.path))
        });
        let mut missed: Vec<Found> = missed
            .map(|found| Found { log: log.to_owned(), target: target.cloned(), is_inferred: false, ..found })
            .collect();
        missed.sort_by_key(Found::order);
        missed
    }

    /// Whether a file is worth opening for a cursor that has no path.
    fn is_sought_by(&self, cursor: &Cursor, found: &Found) -> bool {
        let has_given_up = || cursor.position.is_declared_lost && self.is_old_rotation(found);
        cursor.path.is_none() && cursor.may_claim(found) && !has_given_up()
    }

    /// When the log was first configured.
    fn since_ns(&self, log: &str) -> i64 {
        let globs = self.settings.globs.iter().filter(|glob| glob.matches(log));
        globs.filter_map(|glob| self.since_ns.get(glob.as_str())).copied().min().unwrap_or(0)
    }

    /// Whether a file was rotated before its log was configured, and is not wanted for itself.
    fn is_old_rotation(&self, found: &Found) -> bool {
        let inferred_ns =
            if found.is_inferred { self.since_ns.get(INFERRED).copied().unwrap_or(0) } else { 0 };
        !found.is_matched && found.stat.modified_ns < self.since_ns(&found.log).max(inferred_ns)
    }

    /// Gives a file to a lost cursor if the claim is strong enough, and returns whether it did.
    fn recover(&mut self, found: &Found, weakest: Claim, sink: &mut Sink) -> io::Result<bool> {
        let Some(mut candidate) = Candidate::open(found)? else { return Ok(false) };
        let owner = self.owner(&mut candidate)?.filter(|(claim, _)| *claim <= weakest);
        Ok(owner.map(|(claim, index)| self.assign(index, candidate, claim, sink)).is_some())
    }

    /// Like `adopt`, but reports an error and returns `None` for it.
    fn try_adopt(&mut self, found: &Found, scan: &mut Scan, sink: &mut Sink) -> Option<bool> {
        let linked_ns = scan.linked_ns.get(&found.log).copied();
        let adopted = self.adopt(found, linked_ns, sink).inspect_err(|error| {
            let is_unfinished = error.kind() == io::ErrorKind::UnexpectedEof
                && sink.now.wall.0 - found.stat.changed_ns < PAUSE_NS_MAX;
            let is_wanted = !found.log.is_empty() && !self.is_old_rotation(found);
            if !is_missing(error) && !is_unfinished && is_wanted {
                scan.problems.push(Problem::unreadable(&found.path, error));
            }
        });
        adopted.ok()
    }

    /// Returns whether the file holds a generation of some log.
    fn adopt(&mut self, found: &Found, linked_ns: Option<i64>, sink: &mut Sink) -> io::Result<bool> {
        let predates_link =
            !found.is_matched && linked_ns.is_some_and(|linked_ns| found.stat.modified_ns <= linked_ns);
        let is_old = self.is_old_rotation(found) || predates_link;

        // The kubelet gives an old file a new modification time when it compresses it, so that one needs a cursor.
        let is_plain_link = found.target.is_some() && !found.is_compressed;
        let needs_cursor = linked_ns.is_some() || is_plain_link;
        let is_wanted = !found.log.is_empty() && (!is_old || needs_cursor);
        if !is_wanted && !self.cursors.iter().any(|cursor| self.is_sought_by(cursor, found)) {
            return Ok(false);
        }

        let Some(mut candidate) = Candidate::open(found)? else { return Ok(false) };
        if candidate.head.bytes.is_empty() && !candidate.found.is_current {
            return Ok(false);
        }

        // After reading the head: if this is a copy, the original's fingerprint must be at least as recent.
        for index in 0..self.cursors.len() {
            let cursor = &mut self.cursors[index];
            let is_related = cursor.lost.is_none() && cursor.is_of_log(found);
            cursor.is_verified &= !(is_related && cursor.is_current);
            if is_related && cursor.verify(sink.now).is_ok_and(|is_same| !is_same) {
                self.detach(index, sink);
            }
        }

        match self.owner(&mut candidate)? {
            Some((Claim::Duplicate, index)) => {
                let cursor = &mut self.cursors[index];
                cursor.has_copy = true;
                // A plain file may yet grow into something else.
                if !cursor.is_of_log(found) && (candidate.found.is_compressed || cursor.path.is_none()) {
                    remember(&mut cursor.position.copies, &found.stat.id);
                    self.note_name(index, found);
                }
            }
            Some((Claim::Suspect, index)) if self.is_suspect(found, index, sink.now) => {}
            Some((claim, index)) if claim != Claim::Suspect => self.assign(index, candidate, claim, sink),
            _ if is_wanted => self.start(candidate, is_old, sink),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The cursor with the strongest claim on a file, and among those the oldest that has lines left to read.
    fn owner(&self, candidate: &mut Candidate) -> io::Result<Option<(Claim, usize)>> {
        let mut owners = Vec::new();
        for (index, cursor) in self.cursors.iter().enumerate() {
            let claim = cursor.claim(candidate)?;
            owners.extend(claim.map(|claim| (claim, cursor.position.is_drained, cursor.id, index)));
        }
        Ok(owners.into_iter().min().map(|(claim, .., index)| (claim, index)))
    }

    /// Whether a new log with the lines of another still has to wait for that one to be truncated.
    fn is_suspect(&mut self, found: &Found, original: usize, now: Now) -> bool {
        let (grown, size) = self.suspects.entry(found.stat.id).or_insert((now.boot, found.stat.size));
        let is_copying = *size < found.stat.size
            && found.stat.size < self.cursors[original].position.offset
            && now.wall.0.saturating_sub(found.stat.id.born_ns) < PAUSE_NS_MAX;
        if is_copying {
            *grown = now.boot;
            *size = found.stat.size;
        }
        now.boot.since(*grown) < COPY_WAIT
    }

    /// Adds a cursor for a generation that was not seen before. An old one is only remembered.
    fn start(&mut self, candidate: Candidate, is_old: bool, sink: &mut Sink) {
        let found = &candidate.found;
        let since_ns = self.since_ns(&found.log);
        let born_ns = found.stat.id.born_ns;
        let is_first_scan = since_ns == sink.now.wall.0;
        let starts_at_end =
            self.settings.start == Start::End && is_first_scan && !candidate.head.bytes.is_empty();
        let is_skipped = is_old || starts_at_end;
        let generations = || self.cursors.iter().filter(|cursor| cursor.position.log == found.log);

        // A renamed file is older than its successor, and a copy is younger than its original.
        let is_copy = generations().find(|cursor| cursor.is_at_log_path()).is_some_and(|current| {
            let is_younger = !found.is_compressed && born_ns > current.stat.id.born_ns;
            current.position.follows_truncation || is_younger
        });
        let position = Position {
            log: found.log.clone(),
            target: found.target.clone(),
            offset: if is_skipped { found.stat.size } else { 0 },
            is_finished: is_skipped && found.is_compressed,
            is_drained: is_old,
            was_truncated: is_copy && !found.is_current && !is_old && found.stat.modified_ns >= since_ns,
            caught_up_ns: if found.is_current && born_ns > 0 { born_ns } else { since_ns },
            written_ns: found.stat.written_ns(),
            ..Position::default()
        };

        let before_ns = generations().map(|cursor| cursor.position.written_ns).max();
        if let Some(before_ns) = before_ns
            && found.is_current
        {
            self.note_rotation(found.log.clone(), before_ns);
        }

        let cursor = self.cursor(position);
        self.cursors.push(cursor);
        self.assign(self.cursors.len() - 1, candidate, Claim::Named, sink);
    }

    fn assign(&mut self, index: usize, candidate: Candidate, claim: Claim, sink: &mut Sink) {
        let Candidate { found, content, head, .. } = candidate;
        if claim != Claim::Unconfirmed {
            self.note_name(index, &found);
        }

        let cursor = &mut self.cursors[index];
        let is_copy = cursor.position.was_truncated;
        let is_declared = cursor.position.is_declared_lost;
        if claim == Claim::Shorter && !is_copy && !is_declared && !cursor.position.is_drained {
            let loss = loss(&cursor.position, sink.now.wall.0);
            declare(&self.settings, cursor, loss, sink);
        }

        cursor.position.is_unconfirmed = claim == Claim::Unconfirmed;
        cursor.move_to(&found, content, &head, sink.now);

        if is_copy {
            let detail = format!(
                "`{}` was copied and truncated, which loses any lines written between the two steps; to avoid that, \
                 use logrotate's `create` instead of `copytruncate`",
                cursor.position.log
            );
            let range = found.stat.modified_ns..=found.stat.changed_ns.saturating_add(PAUSE_NS_MAX);
            declare(&self.settings, cursor, Loss { cause: "copytruncate", detail, range_ns: range }, sink);
        }

        // A container can only be described while it exists.
        cursor.streams.get_or_insert_with(|| Streams::new(&self.settings, &cursor.position));
        self.limit_open_files(index);
    }
}
