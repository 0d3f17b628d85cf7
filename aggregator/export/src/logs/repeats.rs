//! Numbers the lines that are equal in stream, time, text and metadata, because Loki keeps only one of them.
//!
//! A number depends only on the lines before it. A line that is exported again, also by another leader, therefore has
//! the same one, and Loki drops that copy.

use quorate_logs::{Batch, Entry};
use quorate_logstore::{Cursor, Follower};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;

/// A line is remembered for at least this many different lines after it. A generation then takes 4.5 MB.
const GENERATION_LINES: usize = 200_000;

/// How often each line has occurred, by its hash.
type Counts = HashMap<u64, u32>;

#[derive(Default)]
pub(super) struct Repeats {
    current: Counts,
    previous: Counts,
}

impl Repeats {
    /// The state at a cursor, after a restart. Blocks.
    pub(super) fn before(store: &Follower, cursor: Cursor) -> io::Result<Repeats> {
        let mut repeats = Repeats::default();
        store.preceding(cursor, |labels, entry| {
            let key = key(hash(labels), entry);
            repeats.insert(key, repeats.count(key).saturating_add(1));
        })?;
        Ok(repeats)
    }

    /// For each entry, the number of equal ones before it. Also returns the argument for `record`.
    pub(super) fn number(&self, batch: &Batch) -> (Vec<u32>, Counts) {
        let streams = batch.streams().iter().map(hash).collect::<Vec<_>>();
        let mut counts = Counts::new();
        let numbers = batch.entries().map(|(stream, entry)| {
            let key = key(streams[stream], entry);
            let count = counts.entry(key).or_insert_with(|| self.count(key));
            std::mem::replace(count, count.saturating_add(1))
        });
        (numbers.collect(), counts)
    }

    /// Records that a batch is exported.
    pub(super) fn record(&mut self, counts: Counts) {
        for (key, count) in counts {
            self.insert(key, count);
        }
    }

    fn count(&self, key: u64) -> u32 {
        self.current.get(&key).or_else(|| self.previous.get(&key)).copied().unwrap_or(0)
    }

    fn insert(&mut self, key: u64, count: u32) {
        if self.current.len() >= GENERATION_LINES {
            std::mem::swap(&mut self.current, &mut self.previous);
            self.current.clear();
        }
        self.current.insert(key, count);
    }
}

fn key(stream: u64, entry: Entry<'_>) -> u64 {
    hash(&(stream, entry.at_ns, entry.line, entry.metadata.0))
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::label::Labels;
    use quorate_logs::Level;

    #[test]
    fn numbers_continue_across_batches_and_repeat_for_a_retry() {
        let mut batch = Batch::default();
        for (job, at_ns, line) in [("a", 1, "x"), ("a", 1, "y"), ("a", 1, "x"), ("b", 1, "x"), ("a", 2, "x")]
        {
            let stream = batch.stream(&Labels::new([("job", job)]).unwrap());
            batch.push(stream, Entry::new(at_ns, Level::Info, line));
        }
        let mut repeats = Repeats::default();
        let (first, counts) = repeats.number(&batch);
        assert_eq!((&*first, &*repeats.number(&batch).0), (&[0, 0, 1, 0, 0][..], &*first));
        repeats.record(counts);
        assert_eq!(repeats.number(&batch).0, [2, 1, 3, 1, 1]);
    }
}
