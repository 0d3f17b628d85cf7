//! Deletion boundaries: up to when retention has deleted each class of raw samples, and minute rollups.
//!
//! ```text
//!   deleted-until   for each tier: boundary │ end and order of its oldest block ─ then a SHA-256 of all that
//! ```
//!
//! A saved boundary holds while its tier's oldest block is the same. Otherwise blocks were deleted after the last save,
//! by a crashed process, an earlier release or an operator, and the boundary is inferred from the indexes. So a
//! deletion never waits for this file, which matters on a full disk.

mod infer;

use crate::Resolution;
use crate::block::meta::Contents;
use crate::block::store::BlockStore;
use crate::rollup::{BlockSet, rolled_into};
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::WallTime;
use quorate_common::tls::sha256;
use std::sync::{MutexGuard, PoisonError};

/// The file's name.
pub(crate) const NAME: &str = "deleted-until";
/// The boundary of a tier that is complete.
const NEVER: WallTime = WallTime(i64::MIN);
/// The three classes, then minute rollups.
const TIERS: usize = 4;
const MINUTES: usize = 3;
const FILE_BYTES_MAX: u64 = 4_096;

/// The end of the newest deleted block of each tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Boundaries([WallTime; TIERS]);

/// The end and order of the block that retention deletes next; `None` for a tier without blocks.
type Oldest = Option<(WallTime, u64)>;

/// The current boundaries, and the file's content if that is known.
#[derive(Debug, Default)]
pub(crate) struct BoundaryState {
    current: Boundaries,
    saved: Option<Vec<u8>>,
    has_warned: bool,
}

impl Default for Boundaries {
    fn default() -> Boundaries {
        Boundaries([NEVER; TIERS])
    }
}

impl Boundaries {
    /// The boundary of the tier that a block belongs to.
    pub(crate) fn of(&self, contents: Contents) -> WallTime {
        tier(contents).map_or(NEVER, |tier| self.0[tier])
    }

    /// The boundary of one class.
    pub(crate) fn of_class(&self, class: SeriesClass) -> WallTime {
        self.0[class_tier(class)]
    }

    /// The latest boundary of any class.
    pub(crate) fn samples(&self) -> WallTime {
        self.0[..MINUTES].iter().copied().fold(NEVER, WallTime::max)
    }

    /// The boundary of minute rollups.
    pub(crate) fn minutes(&self) -> WallTime {
        self.0[MINUTES]
    }
}

impl BlockStore {
    /// The deletion boundaries.
    pub(crate) fn boundaries(&self) -> Boundaries {
        self.boundary_state().current
    }

    /// Moves a boundary past a block. Call it before the deletion, so that a reader that misses the block can tell.
    pub(crate) fn advance_boundary(&self, contents: Contents) {
        let Some(tier) = tier(contents) else { return };
        let boundary = &mut self.boundary_state().current.0[tier];
        *boundary = contents.end().max(*boundary);
    }

    /// Restores the boundaries, once all blocks are added.
    pub(crate) fn load_boundaries(&self, now: WallTime) {
        let content = self.disk.read(&self.directory.join(NAME), FILE_BYTES_MAX).ok();
        let saved = content.as_deref().and_then(decode);
        let oldest = self.oldest_blocks();

        // A boundary in the future dates from before a clock reset.
        let saved = |tier: usize| saved.map(|all| all[tier]).filter(|(boundary, _)| *boundary <= now);
        let is_stale = |tier: &usize| saved(*tier).is_none_or(|(_, then)| then != oldest[*tier]);
        let mut current: [WallTime; TIERS] =
            std::array::from_fn(|tier| saved(tier).map_or(NEVER, |(boundary, _)| boundary));

        // A late block that awaits its rollup may be older than deleted ones.
        let all = BlockSet::new(self.all());
        let settled = |wanted: usize| {
            let own = all.volumes.iter().filter(move |block| tier(block.contents) == Some(wanted));
            own.filter(|block| rolled_into(block.contents).is_some_and(|period| !all.is_fresh(block, period)))
        };
        let start = |tier: usize| settled(tier).map(|block| block.contents.start()).min();

        let end = |tier: usize| settled(tier).map(|block| block.contents.end()).min();
        for (tiers, finer) in [(0..MINUTES, None), (MINUTES..TIERS, Some(Resolution::Minute))] {
            let may_lack =
                |tier: &usize| !start(*tier).is_some_and(|start| infer::is_first(self, finer, start));
            let stale: Vec<usize> = tiers.filter(is_stale).filter(may_lack).collect();
            // A tier is deleted in the order of its blocks' ends, so it is complete after its oldest block.
            let doubtful = stale.iter().map(|tier| end(*tier).unwrap_or(WallTime(i64::MAX))).max();
            let Some(lacking) = doubtful.and_then(|before| infer::lacking(self, finer, before)) else {
                continue;
            };
            for tier in stale {
                current[tier] = end(tier).map_or(lacking, |end| end.min(lacking)).max(current[tier]);
            }
        }

        *self.boundary_state() =
            BoundaryState { current: Boundaries(current), saved: content, has_warned: false };
    }

    /// Writes the file if it is outdated. The next call retries a failure.
    pub(crate) fn save_boundaries(&self) {
        let current = self.boundaries();
        let oldest = self.oldest_blocks();
        let is_empty = current == Boundaries::default() && oldest == [None; TIERS];
        let content = encode(current, oldest);
        if self.boundary_state().saved.as_ref().map_or(is_empty, |saved| *saved == content) {
            return;
        }

        let path = self.directory.join(NAME);
        match self.disk.write_atomic(&path, &content) {
            Ok(()) => self.boundary_state().saved = Some(content),
            Err(_) if std::mem::replace(&mut self.boundary_state().has_warned, true) => {}
            Err(error) => {
                tracing::warn!(file = %path.display(), %error, "failed to save deletion boundaries")
            }
        }
    }

    fn oldest_blocks(&self) -> [Oldest; TIERS] {
        let blocks = self.all();
        std::array::from_fn(|wanted| {
            let own = blocks.iter().filter(|block| tier(block.contents) == Some(wanted));
            own.map(|block| (block.contents.end(), block.order)).min()
        })
    }

    fn boundary_state(&self) -> MutexGuard<'_, BoundaryState> {
        self.boundaries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// `None` for hour rollups, behind which there is nothing coarser.
fn tier(contents: Contents) -> Option<usize> {
    match contents {
        Contents::Raw(_, class) => Some(class_tier(class)),
        Contents::Rolled(period) => (period.resolution == Resolution::Minute).then_some(MINUTES),
    }
}

fn class_tier(class: SeriesClass) -> usize {
    match class {
        SeriesClass::System => 0,
        SeriesClass::Process => 1,
        SeriesClass::Other => 2,
    }
}

fn encode(boundaries: Boundaries, oldest: [Oldest; TIERS]) -> Vec<u8> {
    let numbers = boundaries.0.into_iter().zip(oldest).flat_map(|(boundary, oldest)| {
        let (end, order) = oldest.unwrap_or((NEVER, 0));
        [boundary.0, end.0, order.cast_signed()]
    });
    let mut content: Vec<u8> = numbers.flat_map(i64::to_le_bytes).collect();
    content.extend(sha256(&content));
    content
}

fn decode(content: &[u8]) -> Option<[(WallTime, Oldest); TIERS]> {
    let (body, _) = content.split_last_chunk::<32>().filter(|(body, hash)| sha256(body) == **hash)?;
    let tiers: [[[u8; 8]; 3]; TIERS] = body.as_chunks::<8>().0.as_chunks::<3>().0.try_into().ok()?;
    Some(tiers.map(|numbers| {
        let [boundary, end, order] = numbers.map(i64::from_le_bytes);
        (WallTime(boundary), (end != NEVER.0).then_some((WallTime(end), order.cast_unsigned())))
    }))
}
