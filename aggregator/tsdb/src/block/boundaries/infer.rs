//! Infers deletions from the indexes: a rollup has buckets whose finer data is gone. File names are not enough, because
//! a class that began later also has no blocks for the older rollups.

use crate::block::chunk_index::Entry;
use crate::block::meta::{BlockMeta, Contents};
use crate::block::store::BlockStore;
use crate::rollup::period::Period;
use crate::{Resolution, SeriesId};
use hashlink::DefaultHashBuilder;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::io;

/// Consecutive IDs that share a map entry.
const PAGE: usize = 64;
const ABSENT: WallTime = WallTime(i64::MAX);

/// The time of the first row of each series.
#[derive(Default)]
struct FirstRows(HashMap<(NodeId, usize), [WallTime; PAGE], DefaultHashBuilder>);

/// The end of the newest rollup that starts before `before` and lacks some of its raw samples (`None`) or minute
/// rollups. An unreadable index counts as a lack.
pub(super) fn lacking(blocks: &BlockStore, finer: Option<Resolution>, before: WallTime) -> Option<WallTime> {
    let mut rollups = blocks.all();
    rollups.retain(|block| resolution(block.contents) > finer && block.contents.start() < before);
    // Minute rollups first: they give a closer boundary.
    rollups.sort_by_key(|block| (resolution(block.contents), Reverse(block.contents.end())));
    let mut periods = rollups.chunk_by(|one, next| one.contents == next.contents);
    periods.find_map(|own| {
        let period = own.first()?.contents;
        let is_lacking =
            |firsts: FirstRows| own.iter().any(|block| !firsts.covers(blocks, block).unwrap_or(false));
        FirstRows::of(blocks, finer, period).map_or(true, is_lacking).then(|| period.end())
    })
}

/// Whether no coarser rollup has a bucket before `start`, so that a tier that begins then is complete.
pub(super) fn is_first(blocks: &BlockStore, finer: Option<Resolution>, start: WallTime) -> bool {
    blocks.of(WallTime(i64::MIN), start, |contents| !contents.is_raw()).iter().all(|block| {
        let Some(own) = resolution(block.contents).filter(|own| Some(*own) > finer) else { return true };
        let begins_later = |entries: Vec<Entry>| entries.iter().all(|entry| entry.first >= own.floor(start));
        block.contents.end() > start && blocks.index(block).is_ok_and(|(_, entries)| begins_later(entries))
    })
}

/// A tier's boundary, given the result of [`lacking`] and the end of the tier's oldest block.
pub(super) fn boundary(lacking: WallTime, oldest: Option<WallTime>) -> WallTime {
    // The index has one start for several series, so a partial loss in the next period may have been missed.
    oldest.map_or(lacking, |oldest| oldest.min(Period::of(Resolution::Minute, lacking).end()))
}

impl FirstRows {
    /// Reads the indexes of a period's blocks of one resolution.
    fn of(blocks: &BlockStore, finer: Option<Resolution>, period: Contents) -> io::Result<FirstRows> {
        let (mut firsts, last) = (FirstRows::default(), WallTime(period.end().0.saturating_sub(1)));
        let sources = blocks.of(period.start(), last, |_| true);
        for block in sources.iter().filter(|block| resolution(block.contents) == finer) {
            for entry in blocks.index(block)?.1 {
                for ids in entry.series.chunk_by(|one, next| place(*one).0 == place(*next).0) {
                    let page = firsts.0.entry((entry.node, place(ids[0]).0)).or_insert([ABSENT; PAGE]);
                    ids.iter().for_each(|id| page[place(*id).1] = page[place(*id).1].min(entry.first));
                }
            }
        }
        Ok(firsts)
    }

    /// Whether every series of a rollup has rows, and each of its chunks has some in its first bucket.
    fn covers(&self, blocks: &BlockStore, rollup: &BlockMeta) -> io::Result<bool> {
        let bucket_ns = resolution(rollup.contents).map_or(0, Resolution::length_ns);
        Ok(blocks.index(rollup)?.1.iter().all(|entry| {
            let first = |id: &SeriesId| {
                self.0.get(&(entry.node, place(*id).0)).map_or(ABSENT, |page| page[place(*id).1])
            };
            let mut firsts = entry.series.iter().map(first);
            firsts.clone().all(|first| first != ABSENT)
                && firsts.any(|first| first.0 < entry.first.0.saturating_add(bucket_ns))
        }))
    }
}

fn place(id: SeriesId) -> (usize, usize) {
    (id.0 as usize / PAGE, id.0 as usize % PAGE)
}

fn resolution(contents: Contents) -> Option<Resolution> {
    match contents {
        Contents::Raw(..) => None,
        Contents::Rolled(period) => Some(period.resolution),
    }
}
