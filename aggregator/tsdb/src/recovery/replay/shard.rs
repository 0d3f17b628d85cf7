//! Splits replay across cores by node, since nodes are independent.

use quorate_common::model::node::NodeId;

/// One shard of the nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Share {
    part: usize,
    parts: usize,
}

impl Share {
    /// All nodes.
    pub(crate) const ALL: Share = Share { part: 0, parts: 1 };

    /// Splits the nodes into `parts` shards.
    pub(crate) fn split(parts: usize) -> impl Iterator<Item = Share> {
        (0..parts).map(move |part| Share { part, parts })
    }

    /// Whether a node is in it.
    pub(crate) fn has(self, node: NodeId) -> bool {
        node.0.cast_unsigned() % self.parts as u64 == self.part as u64
    }

    /// The first shard reports whatever belongs to no node, so that it is counted once.
    pub(crate) fn is_first(self) -> bool {
        self.part == 0
    }
}
