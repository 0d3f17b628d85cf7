//! Decides whether a selection that was streamed goes through the sample cache the next time.
//!
//! Series that are not a node's stream faster than they load. They go through the cache only once repeated requests
//! have shown that it would keep them.

use super::{CachingSource, Read, WIDE_SAMPLES_MAX, is_worth_keeping};
use crate::selector::Selector;
use quorate_promql::{Need, Selection};

/// Longer series are decoded about as fast as they are copied from the cache.
const SERIES_SAMPLES_MAX: usize = 1_000;

/// Filling the cache with whole hours costs about as much as this many streams.
const WRITTEN_STREAMS_MIN: usize = 6;

/// What a stream has read.
pub(crate) struct StreamSize {
    pub width: usize,
    pub samples: usize,
    /// Some series is not a node's.
    pub has_written: bool,
}

impl CachingSource<'_> {
    /// Whether earlier requests suggest that caching beats streaming.
    pub(crate) fn is_preferred(&self, selection: &Selection, need: &Need<'_>) -> bool {
        let Some(read) = self.held.get(&format!("{selection:?}")) else { return false };
        let span_ms = (need.from_ms(), need.to_ms());
        let samples = read.samples_in(span_ms.0, span_ms.1);
        if read.samples == 0 || samples > WIDE_SAMPLES_MAX.min(read.width * SERIES_SAMPLES_MAX) as f64 {
            return false;
        }
        if read.written_streams == 0 {
            return true;
        }
        if read.written_streams < WRITTEN_STREAMS_MIN {
            return false;
        }

        let editions = self.editions(&Selector::from(selection.clone()));
        self.solid_ms(&read, editions.as_deref()).is_some_and(|solid_ms| is_worth_keeping(solid_ms, span_ms))
    }

    /// Records the size of a selection that was streamed, unless its samples are cached.
    pub(crate) fn note_streamed(&self, selection: &Selection, need: &Need<'_>, size: StreamSize) {
        let key = format!("{selection:?}");
        let before = self.held.get(&key);
        if before.as_ref().is_some_and(|read| read.series.is_some()) {
            return;
        }

        let StreamSize { width, samples, has_written } = size;
        let mut read = Read::new(self.members.clone(), (need.from_ms(), need.to_ms()));
        if has_written {
            read.written_streams = before.map_or(0, |before| before.written_streams).saturating_add(1);
        }
        if read.written_streams >= WRITTEN_STREAMS_MIN {
            read.editions = self.editions(&Selector::from(selection.clone()));
        }
        self.held.put(key, Read { samples, width, ..read });
    }
}
