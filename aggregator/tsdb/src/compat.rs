//! Released items that were renamed or superseded.

use crate::SeriesId;
use crate::block::chunk_index::Entry;
use crate::block::meta::{BlockMeta, Contents};
use crate::block::store::BlockStore;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::collections::HashSet;
use std::io;
use std::sync::Arc;

/// A block's whole index entries, sorted by node.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Chunks(Vec<Entry>);

impl Chunks {
    pub fn new(mut entries: Vec<Entry>) -> Chunks {
        entries.sort_by_key(|entry| entry.node);
        Chunks(entries)
    }

    pub fn bytes(&self) -> usize {
        let series: usize = self.0.iter().map(|entry| size_of_val(&*entry.series)).sum();
        size_of::<Chunks>() + size_of_val(&*self.0) + series
    }

    pub fn of(&self, node: NodeId) -> &[Entry] {
        let begin = self.0.partition_point(|entry| entry.node < node);
        let end = self.0.partition_point(|entry| entry.node <= node);
        &self.0[begin..end]
    }

    pub fn with<'a>(
        &'a self,
        node: NodeId,
        wanted: &'a [SeriesId],
        (from, to): (WallTime, WallTime),
    ) -> impl Iterator<Item = &'a Entry> {
        let touching = self.of(node).iter().filter(move |entry| entry.touches(from, to));
        touching.filter(|entry| entry.series.iter().any(|id| wanted.binary_search(id).is_ok()))
    }
}

impl BlockStore {
    #[doc(hidden)]
    pub fn entries(&self, block: &BlockMeta) -> io::Result<Arc<Chunks>> {
        let table = self.table(block)?;
        let chunks = table.nodes().flat_map(|node| table.of(node));
        let entries = chunks.map(|chunk| Entry { series: chunk.series().collect(), ..chunk.entry });
        Ok(Arc::new(Chunks::new(entries.collect())))
    }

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
