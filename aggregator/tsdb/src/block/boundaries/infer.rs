//! Infers deletions from the indexes: a rollup has buckets whose finer data is gone. File names are not enough, because
//! a class that began later also has no blocks for the older rollups.

use crate::block::chunk_index::Entry;
use crate::block::meta::{BlockMeta, Contents};
use crate::block::store::BlockStore;
use crate::rollup::chunk::buckets;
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

impl FirstRows {
    /// Reads the indexes of a period's blocks of one resolution.
    fn of(blocks: &BlockStore, finer: Option<Resolution>, period: Contents) -> io::Result<FirstRows> {
        let mut firsts = FirstRows::default();
        let last = WallTime(period.end().0.saturating_sub(1));
        let sources = blocks.of(period.start(), last, |_| true);
        for block in sources.iter().filter(|block| resolution(block.contents) == finer) {
            let (_, entries) = blocks.index(block)?;
            for entry in entries {
                for ids in entry.series.chunk_by(|one, next| page_of(*one) == page_of(*next)) {
                    let page = firsts.0.entry((entry.node, page_of(ids[0]))).or_insert([ABSENT; PAGE]);
                    for id in ids {
                        let slot = slot_of(*id);
                        page[slot] = page[slot].min(entry.first);
                    }
                }
            }
        }
        Ok(firsts)
    }

    /// The time of a series' first row, or [`ABSENT`].
    fn get(&self, node: NodeId, id: SeriesId) -> WallTime {
        self.0.get(&(node, page_of(id))).map_or(ABSENT, |page| page[slot_of(id)])
    }

    /// Whether every series of a rollup has rows in its first bucket.
    fn covers(&self, blocks: &BlockStore, rollup: &BlockMeta) -> io::Result<bool> {
        let Some(own) = resolution(rollup.contents) else { return Ok(true) };
        let (_, entries) = blocks.index(rollup)?;
        for entry in entries {
            if entry.series.iter().any(|id| self.get(entry.node, *id) == ABSENT) {
                return Ok(false);
            }

            // The index has one start for all series of a chunk, so only its buckets tell when the later ones began.
            let chunk_start = entry.first;
            let covered_from = |id: SeriesId| own.floor(self.get(entry.node, id));
            let late: Vec<SeriesId> =
                entry.series.iter().copied().filter(|id| covered_from(*id) > chunk_start).collect();
            if late.is_empty() {
                continue;
            }

            let wanted = late.iter().copied().collect();
            let mut lists = vec![Vec::new(); late.len()];
            let chunk = blocks.chunk(rollup, &entry)?.ok_or(io::ErrorKind::InvalidData)?;
            buckets(&chunk, &wanted, (chunk_start, entry.last), &mut lists).map_err(io::Error::other)?;

            for (id, list) in late.into_iter().zip(&lists) {
                if list.first().is_some_and(|bucket| bucket.at < covered_from(id)) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}

fn page_of(id: SeriesId) -> usize {
    id.0 as usize / PAGE
}

fn slot_of(id: SeriesId) -> usize {
    id.0 as usize % PAGE
}

fn resolution(contents: Contents) -> Option<Resolution> {
    match contents {
        Contents::Raw(..) => None,
        Contents::Rolled(period) => Some(period.resolution),
    }
}
