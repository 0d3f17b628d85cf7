//! LRU cache of block indexes, bounded in bytes.
//!
//! A one-hour query touches dozens of blocks, and the next query mostly the same ones. Sealing and rollup building
//! bypass the cache, since they use an index only once.

use crate::block::chunk_table::ChunkTable;
use crate::block::meta::{BlockMeta, Key};
use hashlink::LinkedHashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Capacity of the cache.
pub(crate) const CACHE_BYTES_MAX: usize = 32 << 20;

/// An LRU cache of block indexes.
#[derive(Debug)]
pub(crate) struct Cache {
    bytes_max: usize,
    kept: Mutex<CachedIndexes>,
}

#[derive(Debug, Default)]
struct CachedIndexes {
    /// Least recently used first.
    lists: LinkedHashMap<Key, Arc<ChunkTable>>,
    bytes: usize,
}

impl Cache {
    /// Creates an empty cache.
    pub(crate) fn new(bytes_max: usize) -> Cache {
        Cache { bytes_max, kept: Mutex::default() }
    }

    /// A block's index, if cached.
    pub(crate) fn get(&self, volume: &BlockMeta) -> Option<Arc<ChunkTable>> {
        self.kept().lists.to_back(&volume.key()).cloned()
    }

    /// Caches a block's index, evicting the least recently used.
    pub(crate) fn put(&self, volume: &BlockMeta, entries: Arc<ChunkTable>) {
        let bytes = entries.bytes();
        if bytes > self.bytes_max {
            return;
        }

        let mut kept = self.kept();
        kept.drop_list(&volume.key());

        while kept.bytes + bytes > self.bytes_max
            && let Some((_, oldest)) = kept.lists.pop_front()
        {
            kept.bytes -= oldest.bytes();
        }

        kept.bytes += bytes;
        kept.lists.insert(volume.key(), entries);
    }

    /// Evicts a deleted block.
    pub(crate) fn forget(&self, volume: &BlockMeta) {
        self.kept().drop_list(&volume.key());
    }

    fn kept(&self) -> MutexGuard<'_, CachedIndexes> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CachedIndexes {
    fn drop_list(&mut self, key: &Key) {
        self.bytes -= self.lists.remove(key).map_or(0, |list| list.bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SeriesId;
    use crate::block::chunk_index::Entry;
    use crate::block::meta::Contents;
    use crate::window::Span;
    use quorate_common::model::node::NodeId;
    use quorate_common::model::series::SeriesClass;
    use quorate_common::model::time::WallTime;

    fn volume(order: u64) -> BlockMeta {
        let (bytes, index_bytes, salt, index, path) = Default::default();
        let contents = Contents::Raw(Span::FIRST, SeriesClass::Other);
        BlockMeta { contents, order, bytes, index_bytes, salt, index, path }
    }

    fn entries(series: u32) -> Arc<ChunkTable> {
        // Consecutive IDs would take no memory.
        let series = (0..series).rev().map(SeriesId).collect();
        let (first, last) = (WallTime(0), WallTime(0));
        Arc::new(ChunkTable::new(&[Entry { node: NodeId(1), at: 0, bytes: 0, first, last, rows: 1, series }]))
    }

    #[test]
    fn evicts_least_recently_used() {
        let cache = Cache::new(3 * entries(100).bytes());
        (0..3).for_each(|order| cache.put(&volume(order), entries(100)));
        assert!(cache.get(&volume(0)).is_some());
        cache.put(&volume(3), entries(100));
        let here =
            |cache: &Cache| (0..4).filter(|order| cache.get(&volume(*order)).is_some()).collect::<Vec<u64>>();
        assert_eq!(here(&cache).len(), 3);
        assert!(here(&cache).contains(&0) && here(&cache).contains(&3));
        cache.put(&volume(9), entries(100_000));
        assert_eq!(here(&cache).len(), 3, "what is too large changes nothing");
        cache.put(&volume(3), entries(50));
        assert_eq!(cache.get(&volume(3)).unwrap().of(NodeId(1)).next().unwrap().series().count(), 50);
        (0..4).for_each(|order| cache.forget(&volume(order)));
        assert_eq!((here(&cache), cache.kept().bytes), (vec![], 0));
    }
}
