//! Applies a query's stream filter to the streams of blocks, decoding and testing each stream once.

use crate::block::Index;
use crate::encoding::decode_labels;
use quorate_common::model::label::Labels;
use quorate_logs::StreamFilter;
use std::collections::HashMap;

/// The cache is cleared at this size of encoded labels.
const CACHE_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Selection<'a> {
    filter: StreamFilter<'a>,
    cache: HashMap<Box<[u8]>, Option<Labels>>,
    cache_bytes: usize,
}

impl<'a> Selection<'a> {
    pub(crate) fn new(filter: StreamFilter<'a>) -> Selection<'a> {
        Selection { filter, cache: HashMap::new(), cache_bytes: 0 }
    }

    /// For each stream of a block, its labels if it is selected.
    pub(crate) fn of(&mut self, index: &Index<'_>) -> Vec<Option<Labels>> {
        if self.cache_bytes > CACHE_BYTES_MAX {
            *self = Selection::new(self.filter);
        }
        index.streams.iter().map(|encoded| self.select(encoded)).collect()
    }

    fn select(&mut self, encoded: &[u8]) -> Option<Labels> {
        if let Some(known) = self.cache.get(encoded) {
            return known.clone();
        }
        let selected = decode_labels(encoded).filter(self.filter);
        self.cache.insert(encoded.into(), selected.clone());
        self.cache_bytes += encoded.len();
        selected
    }
}
