//! Released methods that were renamed or superseded.

use crate::SeriesId;
use crate::block::meta::{BlockMeta, Contents};
use crate::block::store::BlockStore;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::collections::HashSet;

impl BlockStore {
    #[doc(hidden)]
    pub fn present(&self, node: NodeId, range: (WallTime, WallTime), present: &mut HashSet<SeriesId>) {
        self.each_present(node, range, Contents::is_raw, |id| {
            present.insert(id);
        });
    }

    #[doc(hidden)]
    pub fn tell_spoilt(&self, block: &BlockMeta, (at, bytes): (u64, u64)) {
        self.report_corrupt(block, at, bytes);
    }

    #[doc(hidden)]
    pub fn spoilt(&self) -> Vec<(String, u64)> {
        self.corrupt_files()
    }
}
