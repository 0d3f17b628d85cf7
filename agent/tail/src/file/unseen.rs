//! Declares the generations that may have been written and deleted between two scans.
//!
//! Rotation deletes the oldest file first. So nothing is missing while the newest generation of the last scan is still
//! on disk. If it is gone, reading it through its descriptor says nothing about those after it.

use super::content::Stat;
use super::cursor::Cursor;
use super::names::Shape;
use super::{FileSource, Loss, declare};
use crate::sink::Sink;
use quorate_common::model::time::Now;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

/// A scan that is this late follows a pause.
const LATE: Duration = Duration::from_secs(2);
/// The longest that one rotation is expected to leave a log without a file.
const REPLACE_NS_MAX: i64 = 1_000_000_000;

/// The cursors at the start of a scan, which appends the new ones.
pub(super) struct Before {
    count: usize,
    newest: Vec<Newest>,
}

/// The newest generation of a log at the start of a scan.
struct Newest {
    index: usize,
    was_current: bool,
    was_empty: bool,
    written_ns: i64,
}

impl FileSource {
    pub(super) fn begin_scan(&mut self) -> Before {
        for cursor in &mut self.cursors {
            cursor.has_copy = false;
        }

        let mut logs = BTreeMap::new();
        for (index, Cursor { position, is_current, .. }) in self.cursors.iter().enumerate() {
            let rank = (*is_current, !position.is_drained, position.written_ns, index);
            let highest = logs.entry(&position.log).or_insert(rank);
            *highest = rank.max(*highest);
        }

        let newest = logs.into_values().map(|(was_current, _, written_ns, index)| {
            let was_empty = self.cursors[index].position.fingerprint.is_empty();
            Newest { index, was_current, was_empty, written_ns }
        });
        Before { count: self.cursors.len(), newest: newest.collect() }
    }

    pub(super) fn declare_unseen(&mut self, before: &Before, sink: &mut Sink) {
        for newest in &before.newest {
            let Some(range_ns) = self.unseen(newest, before.count, sink.now) else { continue };
            let cursor = &mut self.cursors[newest.index];
            let cause = if cursor.is_current { "copytruncate" } else { "deleted" };
            let detail = format!(
                "`{}` was rotated or deleted while the agent was not looking, and whole files may be gone unread; \
                 keep more rotated files, in the same directory or in one that `paths` match",
                cursor.position.log
            );
            declare(&self.settings, cursor, Loss { cause, detail, range_ns }, sink);
        }

        self.declare_missing_numbers(before.count, sink);
        self.scanned = Some(sink.now);
    }

    /// Both clocks count, because the boot clock of a suspended virtual machine may stand still.
    fn is_late(&self, now: Now) -> bool {
        self.scanned.is_none_or(|last| {
            let wall = Duration::from_nanos(now.wall.0.saturating_sub(last.wall.0).max(0).cast_unsigned());
            last.boot + now.boot.since(last.boot).max(wall) >= self.scan_at.max(last.boot) + LATE
        })
    }

    /// The time after a generation that no file accounts for.
    fn unseen(&self, newest: &Newest, count: usize, now: Now) -> Option<RangeInclusive<i64>> {
        let (known, new) = self.cursors.split_at(count);
        let cursor = &known[newest.index];
        let Cursor { position, stat, .. } = cursor;

        // A lost cursor with unread lines declares its own gap.
        let is_gone = !is_kept(cursor) && (cursor.lost.is_none() || position.is_drained);

        // An empty file shows no truncation.
        let is_refilled = newest.was_empty && cursor.is_current && stat.written_ns() != newest.written_ns;
        if !is_gone && !is_refilled {
            return None;
        }

        // Nor can its copy be recognised, so an older generation stands in for it.
        let is_older = |other: &Cursor| other.position.log == position.log && other.id != cursor.id;
        if (is_refilled || position.fingerprint.is_empty())
            && known.iter().any(|it| is_older(it) && is_kept(it))
        {
            return None;
        }

        let is_late = self.is_late(now);
        let mut later: Vec<&Cursor> = new.iter().filter(|it| it.position.log == position.log).collect();
        if later.is_empty() && is_gone && is_late && newest.was_current {
            later.extend(new.iter().filter(|it| is_same_series(&it.position.log, &position.log)));
        }

        later.retain(|it| {
            let has_later_lines = !it.position.is_drained && it.stat.modified_ns >= newest.written_ns;
            it.is_current || has_later_lines
        });

        let next_ns = later.iter().map(|it| it.stat.created_ns().min(it.stat.modified_ns)).min();
        let written_ns =
            if is_refilled { newest.written_ns } else { stat.written_ns().max(newest.written_ns) };
        let scanned_ns = self.scanned.map_or(0, |last| last.wall.0);
        let has_rotated_successor = later.iter().any(|it| !it.is_current);
        let may_have_missed = has_rotated_successor && (is_gone || is_late);
        if later.len() > 1 || may_have_missed {
            let to_ns = next_ns.filter(|next_ns| *next_ns > written_ns)?;
            // The filesystem may have another clock.
            let from_ns = if scanned_ns < to_ns { written_ns.max(scanned_ns) } else { written_ns };
            return Some(from_ns..=to_ns.saturating_add(REPLACE_NS_MAX));
        }

        if !(is_gone && is_late && newest.was_current) {
            return None;
        }

        // No rotated file is left, so only the time without a file tells one rotation from several.
        let from_ns = if stat.is_deleted { stat.changed_ns } else { written_ns.max(scanned_ns) };
        let to_ns = next_ns.or_else(|| directory_modified_ns(&position.log)).unwrap_or(now.wall.0);
        (to_ns.saturating_sub(from_ns) > REPLACE_NS_MAX)
            .then_some(written_ns.max(scanned_ns).min(from_ns)..=to_ns.saturating_add(REPLACE_NS_MAX))
    }
}

fn is_kept(cursor: &Cursor) -> bool {
    cursor.path.is_some() || cursor.has_copy
}

/// Whether two logs differ only in a date or number, as when a writer starts a new name each hour.
fn is_same_series(one: &str, other: &str) -> bool {
    let one = Path::new(one);
    let other = Path::new(other);
    one.parent() == other.parent() && Shape::of(one, "") == Shape::of(other, "")
}

fn directory_modified_ns(log: &str) -> Option<i64> {
    Some(Stat::of(&Path::new(log).parent()?.metadata().ok()?).modified_ns)
}
