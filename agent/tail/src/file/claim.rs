//! Decides whether a file without a cursor holds a generation that has one.
//!
//! Equal content is not enough: different logs, and a log's next generation, may well have the same lines. So a file
//! whose name is not that of the log's rotated files must also look like the result of a rotation.

use super::content::{Content, Fingerprint, Head, Stat};
use super::cursor::Cursor;
use super::discover::{Found, exists};
use super::glob::is_missing;
use super::names::{may_be_rotated, original_names};
use std::io;
use std::path::Path;

/// The longest that logrotate is expected to pause, such as to sync its copy before it truncates.
pub(super) const PAUSE_NS_MAX: i64 = 60_000_000_000;
/// The longest that compressing a file is expected to take.
const COMPRESSION_NS_MAX: i64 = 3_600_000_000_000;
/// How much is compared when both files can still be read.
const COMPARED_BYTES: usize = 16 << 10;

/// How a file relates to a cursor, from the strongest claim to the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Claim {
    /// The cursor is lost, and the file is named after its log and holds all that it read.
    Named,
    /// The same, but under any other name.
    Renamed,
    /// It starts like that, but the position is too far into an archive to compare now.
    Unconfirmed,
    /// The cursor is lost, and the file ends before its position.
    Shorter,
    /// The cursor has a file, and this is a copy of it.
    Duplicate,
    /// The cursor has a file, and this is a copy or another log with the same lines.
    Suspect,
}

/// An open file without a cursor.
pub(super) struct Candidate {
    pub found: Found,
    pub content: Content,
    pub head: Head,
    fingerprint: Fingerprint,
}

impl Candidate {
    /// `None` if its compression is not supported.
    pub(crate) fn open(found: &Found) -> io::Result<Option<Candidate>> {
        let content = Content::open(&found.path, found.stat.id)?;
        if !content.is_supported() {
            return Ok(None);
        }
        let head = content.head()?;
        let is_compressed = content.is_compressed();
        let found = Found { is_compressed, is_current: found.is_current && !is_compressed, ..found.clone() };
        Ok(Some(Candidate { found, content, fingerprint: Fingerprint::of(&head), head }))
    }
}

impl Cursor {
    pub(crate) fn is_of_log(&self, found: &Found) -> bool {
        self.position.log == found.log || found.target.as_ref() == Some(&self.position.log)
    }

    /// Whether a file is worth opening for this cursor.
    pub(crate) fn may_claim(&self, found: &Found) -> bool {
        let position = &self.position;
        if position.fingerprint.is_empty() || position.rejected.contains(&found.stat.id) {
            return false;
        }

        if self.is_of_log(found) {
            return !found.is_current
                || self.lost.is_some() && !position.is_drained && !position.was_truncated;
        }

        if position.copies.contains(&found.stat.id) {
            return true;
        }

        // A copy is made after the last write, unless the writer went on during the copying.
        let earliest_ns = match self.path {
            Some(_) if found.log.is_empty() => return false,
            Some(_) => 0,
            // Usually a deleted old file, which is not worth opening every file that was created since.
            None if position.is_drained && found.log.is_empty() => {
                let earliest_ns = position.caught_up_ns.saturating_sub(COMPRESSION_NS_MAX);
                earliest_ns.max(position.written_ns)
            }
            None if position.was_truncated || position.fingerprint.is_complete() => {
                position.written_ns.saturating_sub(PAUSE_NS_MAX)
            }
            None => position.written_ns,
        };

        found.stat.created_ns() >= earliest_ns.max(position.born_ns)
    }

    pub(crate) fn claim(&self, candidate: &mut Candidate) -> io::Result<Option<Claim>> {
        let position = &self.position;
        let found = &candidate.found;

        // Each new file is compared with every cursor, so the cheapest test comes first.
        if position.fingerprint.differs_from(&candidate.fingerprint)
            || !self.may_claim(found)
            || !position.fingerprint.is_copied_in(&candidate.head)
        {
            return Ok(None);
        }

        let is_named = self.is_of_log(found);
        let is_known = position.copies.contains(&found.stat.id);
        if !is_named && !is_known && self.is_named_after_another(&found.path) {
            return Ok(None);
        }

        // No glob asks for this file, and it may hold anything, so a common beginning is not enough.
        let is_weak = position.fingerprint.is_common() || !position.fingerprint.is_kept_in(&candidate.head);
        if found.log.is_empty() && is_weak && !position.names().any(|log| may_be_rotated(&found.path, log)) {
            return Ok(None);
        }

        if self.lost.is_none() {
            let claim = match &self.path {
                _ if is_known => return Ok(Some(Claim::Duplicate)),
                _ if is_named => Some(Claim::Duplicate),
                None => self.is_rotated_to(found).then_some(Claim::Duplicate),
                // An archive and another file with its lines are one generation only if one is made from the other.
                Some(path) if self.is_compressed => {
                    let stem =
                        if found.is_compressed { found.path.file_stem() } else { found.path.file_name() };
                    (path.file_stem() == stem).then_some(Claim::Duplicate)
                }
                Some(_) if found.is_compressed => Some(Claim::Duplicate),
                Some(_) => self.saved.is_some().then_some(Claim::Suspect),
            };
            return Ok(if claim.is_some() && self.starts_with(&candidate.content)? { claim } else { None });
        }

        if !is_named && !is_known && !self.is_rotated_to(found) {
            return Ok(None);
        }

        let last_read_ns = position.caught_up_ns.max(position.rewrite.modified_ns());

        // Only a copy from before the last read can lack lines. Otherwise it may share no more than a header.
        let is_earlier = found.stat.created_ns().min(found.stat.modified_ns) <= last_read_ns;
        let may_be_shorter = match is_named {
            true => !found.is_current && (is_earlier || position.was_truncated),
            false => is_known || is_earlier && position.was_truncated,
        };
        Ok(match self.compare_tail(candidate)? {
            Some(Claim::Renamed | Claim::Unconfirmed) if is_named => Some(Claim::Named),
            Some(Claim::Unconfirmed) if may_be_shorter => Some(Claim::Renamed),
            Some(Claim::Shorter) if !may_be_shorter => None,
            claim => claim,
        })
    }

    /// The claim that the bytes before the position give to a file under any name.
    fn compare_tail(
        &self,
        Candidate { found, content, head, .. }: &mut Candidate,
    ) -> io::Result<Option<Claim>> {
        let position = &self.position;
        let mut tail = Vec::new();
        let from = position.offset.saturating_sub(position.tail.0 as u64);
        match content.read(from, position.tail.0, &mut tail) {
            Ok(true) => {}
            Err(error) if !found.is_compressed => return Err(error),
            // The cursor reports a corrupt archive when it reads it.
            Ok(false) | Err(_) => return Ok(Some(Claim::Unconfirmed)),
        }

        let ends_before_offset = !found.is_compressed && found.stat.size < position.offset;
        if tail.len() < position.tail.0 || ends_before_offset {
            return Ok(Some(Claim::Shorter));
        }

        let claim = if position.fingerprint.is_kept_in(head) { Claim::Renamed } else { Claim::Shorter };
        Ok(position.tail.is_prefix_of(&tail).then_some(claim))
    }

    /// Whether the cursor's own file starts with the bytes of another.
    fn starts_with(&self, other: &Content) -> io::Result<bool> {
        // The copy is read first, so that the original is at least as recent.
        let other = other.head_of(COMPARED_BYTES)?;
        match self.head_of(COMPARED_BYTES) {
            Ok(own) => Ok(own.bytes.starts_with(&other.bytes)),
            Err(error) if is_missing(&error) => Err(error),
            Err(_) => Ok(true),
        }
    }

    /// Whether a file is named like a rotated file of another log that exists.
    pub(crate) fn is_named_after_another(&self, path: &Path) -> bool {
        let is_own = |name: &Path| self.position.names().chain(self.path.as_deref()).any(|own| own == name);
        let id = |path: &str| Path::new(path).metadata().ok().map(|metadata| Stat::of(&metadata).id);
        // A link in the middle of a chain is the log itself.
        let is_other = |name: &String| id(name).is_some_and(|other| Some(other) != id(&self.position.log));
        let names = original_names(&path.to_string_lossy());
        !names.iter().any(|name| is_own(name.as_ref())) && names.iter().any(is_other)
    }

    /// Whether a file under another name looks like the result of rotating this generation, whose own file is gone.
    fn is_rotated_to(&self, found: &Found) -> bool {
        let position = &self.position;
        let is_open = self.lost.is_none();
        let is_replaced = position.was_truncated || exists(&position.log);
        let is_distinctive = position.fingerprint.is_complete();
        if found.is_compressed {
            return !found.log.is_empty() || is_replaced || is_distinctive;
        }
        // A move to another filesystem keeps the modification time.
        let is_moved = found.stat.modified_ns < found.stat.id.born_ns;
        let is_lost_unread = !is_open && !position.is_drained;
        let follows_replacement = is_replaced && (is_open || is_lost_unread);
        let is_recognised = is_distinctive && (is_moved || is_lost_unread);
        follows_replacement || is_recognised
    }
}
