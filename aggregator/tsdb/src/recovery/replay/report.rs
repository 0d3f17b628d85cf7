//! The outcome of replaying the WAL.

use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;

/// What recovery found at startup, and what was unreadable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Files replayed.
    pub files: usize,
    /// Frames in them.
    pub frames: u64,
    /// Bytes of incomplete writes at the ends of files. These were never acknowledged.
    pub torn_bytes: u64,
    /// Corrupt files, with the corrupt bytes in each.
    pub damaged: Vec<(String, u64)>,
    /// Frames that cannot be decoded because an earlier record is corrupt, by node.
    pub lost: BTreeMap<NodeId, u64>,
    /// Quarantined files.
    pub quarantined: Vec<String>,
    /// The latest time the aggregator's clock is known to have reached: the newest live frame or end of a block.
    /// Backfilled frames are excluded, because their timestamps may come from the host's clock.
    pub newest: WallTime,
}

impl Report {
    pub(super) fn join(&mut self, other: Report) {
        let Report { files, frames, torn_bytes, damaged, lost, quarantined, newest } = other;
        self.files += files;
        self.frames += frames;
        self.torn_bytes += torn_bytes;
        self.damaged.extend(damaged);
        for (node, frames) in lost {
            *self.lost.entry(node).or_default() += frames;
        }
        self.quarantined.extend(quarantined);
        self.newest = self.newest.max(newest);
    }
}
