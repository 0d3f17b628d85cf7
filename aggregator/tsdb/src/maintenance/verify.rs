//! Background verification: rereads sealed blocks to find corruption in data that is rarely queried.
//!
//! ```text
//!   each second: 4 MiB of chunks, block by block ─→ log each corrupt range once ─→ pause 19 times as long
//!        └─ after the last block: the next pass starts at least a day after this one started
//! ```
//!
//! Nothing is repaired or deleted: a corrupt byte loses one chunk and the others stay readable. Reads hold no lock, and
//! are small enough not to delay other I/O. The position is saved in a file, so a restart resumes the pass.

use crate::block::chunk_index::Entry;
use crate::block::meta::{BlockMeta, Contents, name_of, parse_chunks};
use crate::block::store::BlockStore;
use quorate_common::model::time::BootTime;
use std::ffi::OsStr;
use std::sync::Arc;
use std::time::Duration;

/// Minimum interval between the starts of passes.
const ROUND_EVERY: Duration = Duration::from_secs(86_400);
/// Bytes read per step. Steps are a second apart.
const STEP_BYTES: u64 = 4 << 20;
/// The cost charged for starting a block, in bytes.
const FILE_BYTES: u64 = 64 << 10;
/// Limits reading to a twentieth of the time, to spare a slow disk.
const RESTS: u32 = 19;
/// Interval between saves of the position.
const NOTE_EVERY: Duration = Duration::from_secs(600);
/// The position file, which holds the name of the last block started.
const PLACE: &str = "verified";
const NAME_BYTES_MAX: u64 = 256;

/// The state of background verification.
#[derive(Default)]
pub(crate) struct Verify {
    is_begun: bool,
    /// The last block started.
    after: Option<(Contents, u64)>,
    round_begun: Option<BootTime>,
    rest_until: BootTime,
    current: Option<Current>,
    /// The last block started, if not yet saved.
    unnoted: Option<String>,
    noted_at: Option<BootTime>,
    /// Blocks fully verified.
    pub verified: u64,
}

/// The block being verified.
struct Current {
    volume: Arc<BlockMeta>,
    /// Its remaining chunks, in reverse order.
    entries: Vec<Entry>,
}

impl Verify {
    /// Verifies the next few chunks.
    pub(crate) fn step(&mut self, blocks: &BlockStore, now: BootTime) {
        if now < self.rest_until {
            return;
        }
        if !std::mem::replace(&mut self.is_begun, true) {
            self.after = recall(blocks);
        }

        let volumes = blocks.all();
        let mut left = STEP_BYTES;
        while left > 0 {
            let current = self.current.take().or_else(|| {
                left = left.saturating_sub(FILE_BYTES);
                Some(Current::begin(blocks, self.next(&volumes, now)?))
            });
            let Some(mut current) = current else { break };
            if current.step(blocks, &mut left) {
                self.verified += 1;
            } else {
                self.current = Some(current);
            }
        }
        self.note(blocks, now);
    }

    /// Delays the next step in proportion to the duration of the last.
    pub(crate) fn rest(&mut self, begun: BootTime, ended: BootTime) {
        self.rest_until = self.rest_until.max(ended + ended.since(begun) * RESTS);
    }

    /// The next block to verify. `volumes` must be sorted.
    fn next(&mut self, volumes: &[Arc<BlockMeta>], now: BootTime) -> Option<Arc<BlockMeta>> {
        let place = |volume: &Arc<BlockMeta>| (volume.contents, volume.order);
        let behind = |after: (Contents, u64)| volumes.partition_point(|volume| place(volume) <= after);
        let next = match volumes.get(self.after.map_or(0, behind)) {
            Some(next) => next,
            None if self.round_begun.is_none_or(|begun| now.since(begun) >= ROUND_EVERY) => {
                let first = volumes.first()?;
                self.round_begun = Some(now);
                first
            }
            None => return None,
        };

        self.round_begun.get_or_insert(now);
        self.after = Some(place(next));
        self.unnoted = name_of(&next.path);
        Some(next.clone())
    }

    fn note(&mut self, blocks: &BlockStore, now: BootTime) {
        if self.noted_at.is_some_and(|at| now.since(at) < NOTE_EVERY) {
            return;
        }
        if let Some(name) = self.unnoted.take() {
            self.noted_at = Some(now);
            // If this fails, the next process repeats some blocks.
            blocks.disk.write_atomic(&blocks.directory.join(PLACE), name.as_bytes()).ok();
        }
    }
}

/// Loads the saved position.
fn recall(blocks: &BlockStore) -> Option<(Contents, u64)> {
    let name = blocks.disk.read(&blocks.directory.join(PLACE), NAME_BYTES_MAX).ok()?;
    let (contents, order, _) = parse_chunks(OsStr::new(std::str::from_utf8(&name).ok()?))?;
    Some((contents, order))
}

impl Current {
    fn begin(blocks: &BlockStore, volume: Arc<BlockMeta>) -> Current {
        let mut entries = match blocks.index(&volume) {
            Ok((_, entries)) => entries,
            Err(_) => {
                blocks.report_corrupt(&volume, 0, volume.bytes);
                Vec::new()
            }
        };
        entries.reverse();
        Current { volume, entries }
    }

    /// Returns true when the block is finished. `left` is the step's remaining byte budget.
    fn step(&mut self, blocks: &BlockStore, left: &mut u64) -> bool {
        while *left > 0 {
            let Some(entry) = self.entries.pop() else { return true };
            *left = left.saturating_sub(entry.bytes);
            // `chunk` reports corruption itself.
            if blocks.chunk(&self.volume, &entry).is_err() {
                blocks.report_corrupt(&self.volume, entry.at, entry.bytes);
            }
        }
        self.entries.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block::store::tests::{block_store, write_window};
    use quorate_common::disk::{Disk, MemoryDisk};

    fn at(second: u64) -> BootTime {
        BootTime((1_000 + second) * 1_000_000_000)
    }

    /// How many files are verified after each of these steps.
    fn check(verify: &mut Verify, blocks: &BlockStore, steps: &[(u64, u64)]) {
        for (second, expect) in steps {
            verify.step(blocks, at(*second));
            assert_eq!(verify.verified, *expect, "after {second} s");
        }
    }

    fn flip(disk: &MemoryDisk, volume: &BlockMeta, byte: usize) {
        let mut content = disk.read(&volume.path, u64::MAX).unwrap();
        content[byte] ^= 1;
        disk.write_atomic(&volume.path, &content).unwrap();
    }

    #[test]
    fn verifies_each_block_once_a_day() {
        let (_, blocks) = block_store();
        let mut verify = Verify::default();
        check(&mut verify, &blocks, &[(0, 0), (1, 0)]);
        (0..3).for_each(|window| write_window(&blocks, window, 2));
        check(&mut verify, &blocks, &[(2, 3), (3, 3)]);
        write_window(&blocks, 3, 1);
        check(&mut verify, &blocks, &[(4, 4), (86_401, 4), (86_402, 8), (86_403, 8)]);
        assert_eq!(blocks.corrupt_files(), []);
    }

    #[test]
    fn steps_are_bounded_and_throttled() {
        let (_, blocks) = block_store();
        (0..100).for_each(|window| write_window(&blocks, window, 1));
        let mut verify = Verify::default();
        verify.step(&blocks, at(0));
        assert!((50..80).contains(&verify.verified), "{}", verify.verified);
        let before = verify.verified;
        verify.rest(at(0), at(2));
        check(&mut verify, &blocks, &[(1, before), (39, before), (40, 100)]);
    }

    #[test]
    fn resumes_after_restart() {
        let (_, blocks) = block_store();
        (0..100).for_each(|window| write_window(&blocks, window, 1));
        let mut first = Verify::default();
        first.step(&blocks, at(0));
        let begun = first.verified + u64::from(first.current.is_some());
        check(&mut Verify::default(), &blocks, &[(0, 100 - begun), (1, 100 - begun)]);
    }

    #[test]
    fn reports_each_corrupt_range_once() {
        let (disk, blocks) = block_store();
        (0..2).for_each(|window| write_window(&blocks, window, 3));
        let volumes = blocks.all();
        let entries = blocks.index(&volumes[1]).unwrap().1;
        for entry in &entries[1..] {
            flip(&disk, &volumes[1], entry.at as usize + 20);
        }
        let mut verify = Verify::default();
        check(&mut verify, &blocks, &[(0, 2)]);
        let name = volumes[1].path.file_name().unwrap().to_str().unwrap().to_owned();
        let corrupt = [(name.clone(), entries[1].bytes + entries[2].bytes)];
        assert_eq!((blocks.corrupt_files(), blocks.damaged()), (corrupt.to_vec(), 2));
        check(&mut verify, &blocks, &[(86_400, 4)]);
        assert_eq!(blocks.corrupt_files(), corrupt, "the same places");
        blocks.delete(&volumes[1]).unwrap();
        assert_eq!(blocks.corrupt_files(), [], "it is gone");
    }

    #[test]
    fn concurrently_deleted_block_is_not_corrupt() {
        let (disk, blocks) = block_store();
        write_window(&blocks, 0, 2);
        let volume = blocks.all()[0].clone();
        let mut current = Current::begin(&blocks, volume.clone());
        blocks.delete(&volume).unwrap();
        assert!(current.step(&blocks, &mut 1_000));
        assert_eq!((blocks.corrupt_files(), blocks.damaged()), (vec![], 0));
        // A block deleted externally does count as corrupt.
        write_window(&blocks, 1, 1);
        disk.remove(&blocks.all()[0].path).unwrap();
        let mut current = Current::begin(&blocks, blocks.all()[0].clone());
        assert!(current.step(&blocks, &mut 1_000));
        assert_eq!(blocks.corrupt_files().len(), 1);
    }
}
