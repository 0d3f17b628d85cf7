//! Records which unacknowledged frames are durable, so that the next run notices if something else destroys them.
//!
//! A frame is listed only after its sync, and unlisted before its deletion, so a kill or a power cut never looks like
//! damage. The file is beside the spool's directory. It has the epoch order of its writer, and then each range as the
//! loss that it would be.

use super::loss;
use super::segment::Entry;
use quorate_common::disk::Disk;
use quorate_common::model::backfill::{Loss, LossCause};
use quorate_common::model::session::Held;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A range may grow by this many frames before the file is rewritten.
const LAG_FRAMES: u64 = 5;
const FILE_BYTES_MAX: u64 = 1024 * 1024;

pub(super) struct Manifest {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    order: u64,
    ranges: Vec<Loss>,
}

impl Manifest {
    /// Reads the ranges of the run before `order`. Older ones say nothing: a release without a manifest may have run.
    pub(super) fn open(disk: Arc<dyn Disk>, directory: &Path, order: u64) -> Manifest {
        let path = directory.with_extension("synced");
        let content = disk.read(&path, FILE_BYTES_MAX).unwrap_or_default();
        let text = String::from_utf8_lossy(&content);
        let lines = text.strip_prefix(&format!("{}\n", order.wrapping_sub(1))).unwrap_or_default();
        Manifest { disk, path, order, ranges: lines.lines().filter_map(loss::parse).collect() }
    }

    /// The listed frames that are not `held`.
    pub(super) fn missing(&self, mut held: Vec<Held>) -> Vec<Loss> {
        held.sort_by_key(|held| held.first);
        let mut missing = Vec::new();
        for range in &self.ranges {
            let mut first = range.first;
            for held in held.iter().filter(|held| held.epoch == range.epoch && held.first <= range.last) {
                if held.first > first {
                    missing.push(Loss { first, last: held.first - 1, collected_total: 0, ..*range });
                }
                first = first.max(held.last.saturating_add(1));
            }
            if first <= range.last {
                missing.push(Loss { first, ..*range });
            }
        }
        missing
    }

    /// Passes the ranges on to the next run, or else forgets them.
    pub(super) fn renew(&mut self, is_intact: bool) {
        if !self.ranges.is_empty() {
            self.ranges.retain(|_| is_intact);
            self.write();
        }
    }

    /// Lists durable segments, which come oldest first.
    pub(super) fn record(&mut self, segments: impl Iterator<Item = Entry>) {
        let mut ranges: Vec<Loss> = Vec::new();
        for Entry { epoch, first, last, collected_total, .. } in segments {
            let before = ranges.pop_if(|before| before.epoch == epoch && before.last + 1 == first);
            let first = before.map_or(first, |before| before.first);
            ranges.push(Loss { epoch, first, last, collected_total, cause: LossCause::Damaged });
        }

        let is_current = ranges.len() == self.ranges.len()
            && ranges.iter().zip(&self.ranges).all(|(new, old)| {
                new.epoch == old.epoch && new.first == old.first && new.last.abs_diff(old.last) < LAG_FRAMES
            });
        if !is_current {
            self.ranges = ranges;
            self.write();
        }
    }

    /// Unlists a segment, and the frames before it in its range.
    pub(super) fn release(&mut self, segment: &Entry) {
        let before = self.ranges.clone();
        self.ranges.retain_mut(|range| {
            if range.epoch == segment.epoch && range.last >= segment.first {
                range.first = range.first.max(segment.last.saturating_add(1));
            }
            range.first <= range.last
        });
        if self.ranges != before {
            self.write();
        }
    }

    fn write(&self) {
        let lines: String = self.ranges.iter().map(loss::line).collect();
        if let Err(error) = self.disk.write_atomic(&self.path, format!("{}\n{lines}", self.order).as_bytes())
        {
            tracing::debug!(path = %self.path.display(), %error, "failed to write the spool's manifest");
            // An outdated list would raise a false alert. Truncating needs no space.
            self.disk.shorten(&self.path, 0).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spool::Log;
    use crate::testing::tick;
    use quorate_common::disk::{Fault, MemoryDisk, Operation};
    use quorate_common::model::backfill::{Backfill, Known};
    use quorate_common::model::session::Epoch;
    use quorate_common::rng::SeededRng;

    const EPOCH: Epoch = Epoch { order: 1, nonce: 7 };
    const DIRECTORY: &str = "/state/spool";

    fn open(disk: &MemoryDisk, order: u64) -> (Log, bool) {
        let (me, rng) = ((Epoch { order, ..EPOCH }, [1; 16]), Box::new(SeededRng::new(order)));
        let mut log = Log::open(Arc::new(disk.clone()), Path::new(DIRECTORY), 1 << 20, me, rng).unwrap();
        let is_intact = log.verify();
        (log, is_intact)
    }

    fn filled(disk: &MemoryDisk) -> Log {
        let mut log = open(disk, 1).0;
        (1..=100).for_each(|seq| log.push(&tick(seq)));
        log.sync();
        log
    }

    #[test]
    fn a_failed_sync_leaves_out_only_its_segment() {
        let disk = MemoryDisk::default();
        let mut log = open(&disk, 1).0;
        log.push(&tick(1));
        disk.fail(Fault { operation: Operation::Sync, after: 0, error: std::io::ErrorKind::Other });
        log.sync();
        (2..=9).for_each(|seq| log.push(&tick(seq)));
        log.sync();
        let listed = Manifest::open(Arc::new(disk), Path::new(DIRECTORY), 2).ranges;
        assert_eq!(listed.iter().map(|range| (range.first, range.last)).collect::<Vec<_>>(), [(2, 9)]);
    }

    #[test]
    fn emptied_and_removed_segments_are_declared_once() {
        for is_removed in [false, true] {
            let disk = MemoryDisk::default();
            filled(&disk);
            for name in disk.list(Path::new(DIRECTORY)).unwrap() {
                let path = Path::new(DIRECTORY).join(name);
                let done = if is_removed { disk.remove(&path) } else { disk.shorten(&path, 0) };
                done.unwrap();
            }
            let (mut log, is_intact) = open(&disk, 2);
            assert!(!is_intact);
            let Some(Backfill::Loss(loss)) = log.due() else { panic!("no loss is due") };
            assert_eq!(
                loss,
                Loss { epoch: EPOCH, first: 1, last: 100, collected_total: 100, cause: LossCause::Damaged }
            );
            assert!(open(&disk, 3).1);
        }
    }

    #[test]
    fn deliveries_and_power_cuts_are_no_damage() {
        for seed in 0..20 {
            let disk = MemoryDisk::default();
            let mut log = filled(&disk);
            (101..=140).for_each(|seq| log.push(&tick(seq)));
            log.known(Known { epoch: EPOCH, durable: seed * 7, ..Known::default() });
            for order in [2, 3] {
                disk.cut_power(&mut SeededRng::new(seed));
                let (mut log, is_intact) = open(&disk, order);
                assert!(is_intact, "{seed}, {order}");
                log.sync();
            }
        }
    }
}
