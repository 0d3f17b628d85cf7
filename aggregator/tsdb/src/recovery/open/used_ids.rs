//! Keeps a dictionary that is older than the samples from assigning their series IDs again.
//!
//! A series is durable before its samples and expires after them, so only damage leaves such IDs.

use crate::SeriesId;
use crate::block::meta::BlockMeta;
use crate::block::scan::scan;
use crate::block::store::BlockStore;
use crate::db::Nodes;
use crate::recovery::salvage::salvage;
use crate::rollup::{BlockSet, rolled_into};
use quorate_common::model::node::NodeId;
use std::collections::HashMap;
use std::sync::PoisonError;
use std::thread;

/// Indexes read at once. Each is held in memory.
const READERS: usize = 4;

/// Each node's highest series ID in the blocks that are rolled up, or in the others. A rollup lists the highest ID of
/// its sources, so their indexes are read only after damage. Rollups of 0.1.1 and earlier omit series that have only NaN.
pub(super) fn in_blocks(blocks: &BlockStore, is_rolled_up: bool) -> HashMap<NodeId, SeriesId> {
    let set = BlockSet::new(blocks.all());
    let mut wanted = set.volumes.clone();
    wanted.retain(|block| {
        rolled_into(block.contents).is_none_or(|period| set.is_fresh(block, period)) != is_rolled_up
    });

    let mut highest = HashMap::<NodeId, SeriesId>::new();
    for batch in wanted.chunks(READERS) {
        thread::scope(|scope| {
            let readers: Vec<_> =
                batch.iter().map(|block| scope.spawn(move || in_chunks(blocks, block))).collect();
            for reader in readers {
                for (node, id) in reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                    let known = highest.entry(node).or_insert(id);
                    *known = id.max(*known);
                }
            }
        });
    }
    highest
}

/// The highest series ID of each chunk.
fn in_chunks(blocks: &BlockStore, block: &BlockMeta) -> Vec<(NodeId, SeriesId)> {
    let entries = match blocks.index(block) {
        Ok((_, entries)) => entries,
        Err(_) => scan(&salvage(&*blocks.disk, &block.path).content, block.salt).entries,
    };
    entries.iter().filter_map(|entry| Some((entry.node, *entry.series.iter().max()?))).collect()
}

/// Skips the IDs that the heads or the blocks use. Returns whether a dictionary was behind them.
pub(super) fn skip(nodes: &Nodes, in_blocks: &HashMap<NodeId, SeriesId>) -> bool {
    let mut is_behind = false;
    for head in crate::engine::all(nodes) {
        let mut head = head.lock().unwrap_or_else(PoisonError::into_inner);
        let node = head.node();
        let next = head.dictionary.next();
        let highest = head.series_ids().chain(in_blocks.get(&node).copied()).max();
        if let Some(id) = highest.filter(|id| *id >= next) {
            let node = node.0;
            let first = next.0;
            let last = id.0;
            tracing::error!(class = "failure", node, first, last, "the series dictionary lacks stored IDs");
            head.dictionary.skip(id);
            is_behind = true;
        }
    }
    is_behind
}
