//! The lines that are in the WAL and not yet in a block, as immutable segments that snapshots share.

use quorate_common::model::label::Labels;
use quorate_logs::{Batch, Entry, Gap, LevelSet};
use std::sync::Arc;

/// The size at which a part is complete.
const PART_BYTES: usize = 512 << 10;
/// The memory that a label uses besides its text.
const LABEL_OVERHEAD_BYTES: usize = 64;

/// A batch of limited size.
#[derive(Clone, Default)]
pub(crate) struct Part {
    pub batch: Batch,
    label_bytes: usize,
}

impl Part {
    fn bytes(&self) -> usize {
        self.batch.bytes() + self.label_bytes
    }

    fn stream(&mut self, labels: &Labels) -> usize {
        let known = self.batch.streams().len();
        let number = self.batch.stream(labels);
        if number == known {
            let bytes = labels.iter().map(|(name, value)| name.len() + value.len() + LABEL_OVERHEAD_BYTES);
            self.label_bytes += bytes.sum::<usize>();
        }
        number
    }

    fn extend(&mut self, batch: &Batch) {
        let numbers: Vec<usize> = batch.streams().iter().map(|labels| self.stream(labels)).collect();
        for (stream, entry) in batch.entries() {
            self.batch.push(numbers[stream], entry);
        }
    }
}

/// Appends the entries that `keep` accepts to `parts`, with `labels` in place of the batch's own.
pub(crate) fn copy_entries(
    parts: &mut Vec<Part>,
    batch: &Batch,
    labels: &[Labels],
    mut keep: impl FnMut(usize, &Entry<'_>) -> bool,
) {
    let mut part = Part::default();
    let mut numbers = vec![None; labels.len()];
    for (stream, entry) in batch.entries().filter(|(stream, entry)| keep(*stream, entry)) {
        let number = *numbers[stream].get_or_insert_with(|| part.stream(&labels[stream]));
        part.batch.push(number, entry);
        if part.bytes() >= PART_BYTES {
            parts.push(std::mem::take(&mut part));
            numbers.fill(None);
        }
    }

    if !part.batch.is_empty() {
        parts.push(part);
    }
}

/// Consecutive entries in arrival order.
pub(crate) struct Segment {
    pub batch: Arc<Batch>,
    /// The order of the first entry; the others follow.
    pub first_order: u64,
    pub min_ns: i64,
    pub max_ns: i64,
    pub levels: LevelSet,
    pub has_gaps: bool,
    label_bytes: usize,
}

impl Segment {
    pub(crate) fn new(Part { batch, label_bytes }: Part, first_order: u64) -> Segment {
        let times = batch.entries().map(|(_, entry)| entry.at_ns);
        let (min_ns, max_ns) = times.fold((i64::MAX, i64::MIN), |(min, max), at| (min.min(at), max.max(at)));
        let levels = batch.entries().map(|(_, entry)| entry.level).collect();
        let has_gaps = batch.streams().iter().any(Gap::is_stream);
        Segment { batch: Arc::new(batch), first_order, min_ns, max_ns, levels, has_gaps, label_bytes }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.batch.bytes() + self.label_bytes
    }
}

pub(crate) struct Head {
    pub segments: Vec<Arc<Segment>>,
    /// When the first record arrived, even if it had no lines.
    pub since_ns: Option<i64>,
    next_order: u64,
}

impl Head {
    /// The head after the block with this number. Deriving orders from it keeps them unique without storing a counter.
    pub(crate) fn after(block: u64) -> Head {
        Head { segments: Vec::new(), since_ns: None, next_order: block << 32 }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.segments.iter().map(|segment| segment.bytes()).sum()
    }

    /// Adds parts, and returns their entries in as few batches as fit.
    pub(crate) fn add(&mut self, parts: Vec<Part>) -> Vec<Arc<Batch>> {
        let mut joined: Vec<Part> = Vec::new();
        for part in parts {
            match joined.last_mut() {
                Some(last) if last.bytes() + part.bytes() <= PART_BYTES => last.extend(&part.batch),
                _ => joined.push(part),
            }
        }
        joined.into_iter().map(|part| self.push(part)).collect()
    }

    fn push(&mut self, part: Part) -> Arc<Batch> {
        let mut segment = Segment::new(part, self.next_order);
        let added = segment.batch.clone();
        self.next_order += added.len() as u64;

        // Merging only segments of similar size copies each line a logarithmic number of times.
        while let Some(last) = self.segments.pop_if(|last| {
            last.bytes() <= 2 * segment.bytes() && last.bytes() + segment.bytes() <= PART_BYTES
        }) {
            let mut merged = Part { batch: Batch::clone(&last.batch), label_bytes: last.label_bytes };
            merged.extend(&segment.batch);
            segment = Segment::new(merged, last.first_order);
        }

        self.segments.push(Arc::new(segment));
        added
    }
}
