//! Keeps a dictionary that is older than the samples from assigning their series IDs again.
//!
//! A series is durable before its samples and expires after them, so only damage leaves such IDs.

use crate::SeriesId;
use crate::block::scan::scan;
use crate::block::store::BlockStore;
use crate::db::Nodes;
use crate::recovery::salvage::salvage;
use crate::rollup::{BlockSet, rolled_into};
use quorate_common::model::node::NodeId;
use std::collections::HashMap;
use std::sync::PoisonError;

/// Each node's highest series ID in the blocks. A rollup stands for its sources, which saves reading most indexes.
pub(super) fn in_blocks(blocks: &BlockStore) -> HashMap<NodeId, SeriesId> {
    let (set, mut highest) = (BlockSet::new(blocks.all()), HashMap::<NodeId, SeriesId>::new());
    for block in &set.volumes {
        if rolled_into(block.contents).is_some_and(|period| !set.is_fresh(block, period)) {
            continue;
        }
        let entries = match blocks.index(block) {
            Ok((_, entries)) => entries,
            Err(_) => scan(&salvage(&*blocks.disk, &block.path).content, block.salt).entries,
        };
        for entry in entries {
            let Some(id) = entry.series.iter().max().copied() else { continue };
            let known = highest.entry(entry.node).or_insert(id);
            *known = id.max(*known);
        }
    }
    highest
}

/// Skips the IDs that the heads or the blocks use. Returns whether a dictionary was behind them.
pub(super) fn skip(nodes: &Nodes, in_blocks: &HashMap<NodeId, SeriesId>) -> bool {
    let mut is_behind = false;
    for head in crate::engine::all(nodes) {
        let mut head = head.lock().unwrap_or_else(PoisonError::into_inner);
        let (node, next) = (head.node(), head.dictionary.next());
        let highest = head.named().into_iter().chain(in_blocks.get(&node).copied()).max();
        if let Some(id) = highest.filter(|id| *id >= next) {
            let (node, first, last) = (node.0, next.0, id.0);
            tracing::error!(class = "failure", node, first, last, "the series dictionary lacks stored IDs");
            head.dictionary.skip(id);
            is_behind = true;
        }
    }
    is_behind
}
