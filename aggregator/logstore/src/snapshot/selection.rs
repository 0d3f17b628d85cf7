//! Applies a query's stream filter to the streams of blocks, decoding and testing each stream once.

use crate::block::Index;
use crate::encoding::decode_labels;
use quorate_common::model::label::Labels;
use quorate_logs::StreamFilter;
use std::collections::HashMap;
use std::rc::Rc;

/// The cache is cleared at this size of encoded labels.
const CACHE_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Selection<'a> {
    filter: StreamFilter<'a>,
    streams: Vec<Stream>,
    numbers: HashMap<Rc<[u8]>, usize>,
    latest: usize,
    cache_bytes: usize,
}

struct Stream {
    encoded: Rc<[u8]>,
    selected: Option<Labels>,
    /// The stream that last came after it. Blocks mostly have the same streams, so this saves hashing them.
    next: usize,
}

impl<'a> Selection<'a> {
    pub(crate) fn new(filter: StreamFilter<'a>) -> Selection<'a> {
        Selection { filter, streams: Vec::new(), numbers: HashMap::new(), latest: 0, cache_bytes: 0 }
    }

    /// For each stream of a block, its labels if it is selected.
    pub(crate) fn of(&mut self, index: &Index<'_>) -> Vec<Option<Labels>> {
        if self.cache_bytes > CACHE_BYTES_MAX {
            *self = Selection::new(self.filter);
        }
        index.streams.iter().map(|encoded| self.select(encoded)).collect()
    }

    fn select(&mut self, encoded: &[u8]) -> Option<Labels> {
        let guess = self.streams.get(self.latest).map(|latest| latest.next);
        let guess = guess.filter(|next| *self.streams[*next].encoded == *encoded);
        let number = guess.unwrap_or_else(|| self.find_or_add(encoded));
        self.streams[self.latest].next = number;
        self.latest = number;
        self.streams[number].selected.clone()
    }

    fn find_or_add(&mut self, encoded: &[u8]) -> usize {
        *self.numbers.entry(encoded.into()).or_insert_with_key(|encoded| {
            let selected = decode_labels(encoded).filter(self.filter);
            self.streams.push(Stream { encoded: encoded.clone(), selected, next: 0 });
            self.cache_bytes += encoded.len();
            self.streams.len() - 1
        })
    }
}
