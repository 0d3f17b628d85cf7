//! What the store remembers of takeovers. It describes this disk, and is not part of a backup.

use crate::shared::Shared;
use std::io;
use std::ops::Range;

const FILE: &str = "takeovers.json";
const FILE_BYTES_MAX: u64 = 1 << 20;
/// Beyond this, the oldest ranges are merged.
const RANGES_MAX: usize = 64;

#[derive(Clone, Default, serde::Deserialize, serde::Serialize)]
#[serde(default)]
pub(super) struct Record {
    /// This aggregator led at least until this time.
    pub led_until_ns: Option<i64>,
    /// The last period in which another aggregator led.
    pub absence: Option<Range<i64>>,
    /// The times of the lines that are read from the remote store.
    pub remote: TimeRanges,
    /// Absences for which no gap of pushed lines is declared yet.
    pub missing_pushes: TimeRanges,
}

/// Disjoint ranges of nanoseconds, oldest first.
#[derive(Clone, Default, serde::Deserialize, serde::Serialize)]
pub(super) struct TimeRanges(Vec<Range<i64>>);

impl Record {
    /// Reads the file. If it is damaged, any earlier line may be one that only the remote store has.
    pub(super) fn load(shared: &Shared, has_remote: bool) -> Record {
        let path = shared.directory.join(FILE);
        let parse = |content: Vec<u8>| {
            serde_json::from_slice::<Record>(&content).map_err(|error| {
                shared.disk.write_atomic(&quorate_common::damaged::kept_path(&path), &content).ok();
                io::Error::from(error)
            })
        };

        shared.disk.read(&path, FILE_BYTES_MAX).and_then(parse).unwrap_or_else(|error| {
            let mut record = Record::default();
            if error.kind() != io::ErrorKind::NotFound {
                tracing::error!(class = "failure", file = FILE, %error, "failed to read a file of the log store");
                if has_remote {
                    record.remote.insert(i64::MIN..shared.clock.now().wall.0);
                }
            }
            record
        })
    }

    pub(super) fn store(&self, shared: &Shared) -> io::Result<()> {
        shared.disk.write_atomic(&shared.directory.join(FILE), &serde_json::to_vec(self)?)
    }

    pub(super) fn expire(&mut self, cutoff_ns: i64) {
        self.absence.take_if(|absence| absence.end <= cutoff_ns);
        for TimeRanges(ranges) in [&mut self.remote, &mut self.missing_pushes] {
            ranges.retain(|range| range.end > cutoff_ns);
        }
    }
}

impl TimeRanges {
    /// Adds a range, and returns whether that changed anything.
    pub(super) fn insert(&mut self, new: Range<i64>) -> bool {
        if new.is_empty() || self.0.iter().any(|range| range.start <= new.start && new.end <= range.end) {
            return false;
        }

        self.0.push(new);
        self.0.sort_by_key(|range| range.start);

        let mut excess = self.0.len().saturating_sub(RANGES_MAX);
        self.0.dedup_by(|later, earlier| {
            let is_merged = later.start <= earlier.end || std::mem::take(&mut excess) > 0;
            if is_merged {
                earlier.end = earlier.end.max(later.end);
            }
            is_merged
        });
        true
    }

    /// Their intersections with a range.
    pub(super) fn within(&self, outer: &Range<i64>) -> Vec<Range<i64>> {
        let parts = self.0.iter().map(|range| range.start.max(outer.start)..range.end.min(outer.end));
        parts.filter(|part| !part.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_merge_and_never_lose_a_time() {
        let mut ranges = TimeRanges::default();
        let changed = [30..40, 10..20, 12..15, 7..7, 20..25].map(|range| ranges.insert(range));
        assert_eq!(
            (changed, ranges.within(&(15..35))),
            ([true, true, false, false, true], vec![15..25, 30..35])
        );
        (5..100).for_each(|number| assert!(ranges.insert(10 * number..10 * number + 1)));
        assert_eq!((ranges.0.len(), &ranges.0[..2]), (RANGES_MAX, &[10..361, 370..371][..]));
    }
}
