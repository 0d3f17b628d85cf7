//! Lines that have arrived and that the disk has not taken. Queries and rules read them from memory, so that log alerts
//! work on a full or hung disk. They are not acknowledged: their senders keep them, and send them again.

use crate::delivery::{BatchId, Deliveries};
use crate::head::{Part, Segment};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// The memory of a batch besides its lines and labels.
const BATCH_OVERHEAD_BYTES: usize = 512;
/// Above the order of every stored line.
pub(crate) const FIRST_ORDER: u64 = 1 << 62;
/// A sender that has not sent a batch again this long after the disk recovered has given it up.
const ABANDONED_NS: i64 = 3_600 * 1_000_000_000;

struct HeldBatch {
    id: BatchId,
    segments: Vec<Arc<Segment>>,
    bytes: usize,
}

/// The batches of one agent's spool in order, or of all pushes.
#[derive(Default)]
struct Queue {
    batches: VecDeque<HeldBatch>,
    bytes: usize,
}

/// The node and spool ID of a queue; `None` for pushes.
type Source = Option<(Arc<str>, u64)>;

#[derive(Default)]
pub(crate) struct Unstored {
    queues: HashMap<Source, Queue>,
    /// Includes evicted batches, so that resending a backlog does not evict the newest lines.
    seen: Deliveries,
    bytes: usize,
    lines: u64,
    last_held_ns: i64,
}

impl Unstored {
    pub(crate) fn has_seen(&self, id: &BatchId) -> bool {
        self.seen.contains(id)
    }

    /// Adds a batch. Beyond `bytes_max`, evicts the oldest batches of the source that holds the most.
    pub(crate) fn hold(&mut self, id: BatchId, parts: Vec<Part>, now_ns: i64, bytes_max: usize) {
        self.last_held_ns = now_ns;
        if self.has_seen(&id) {
            return;
        }

        self.drop_superseded(&id);
        self.seen.insert(&id, now_ns);
        let segments: Vec<_> = parts.into_iter().map(|part| self.segment(part)).collect();
        let bytes = BATCH_OVERHEAD_BYTES + segments.iter().map(|segment| segment.bytes()).sum::<usize>();
        let source = match &id {
            BatchId::Agent { node, spool_id, .. } => Some((node.clone(), *spool_id)),
            BatchId::Push { .. } => None,
        };
        let queue = self.queues.entry(source).or_default();
        queue.batches.push_back(HeldBatch { id, segments, bytes });
        queue.bytes += bytes;
        self.bytes += bytes;

        while self.bytes > bytes_max
            && let Some(largest) = self.queues.values_mut().max_by_key(|queue| queue.bytes)
            && let Some(evicted) = largest.batches.pop_front()
        {
            largest.bytes -= evicted.bytes;
            self.bytes -= evicted.bytes;
        }
    }

    fn segment(&mut self, part: Part) -> Arc<Segment> {
        let segment = Segment::new(part, FIRST_ORDER + self.lines);
        self.lines += segment.batch.len() as u64;
        Arc::new(segment)
    }

    /// An agent that lost batches with its memory reads their lines again, and reuses their numbers under a new ID.
    pub(crate) fn drop_superseded(&mut self, id: &BatchId) {
        let BatchId::Agent { node, spool_id, sequence } = id else { return };
        if self.queues.is_empty() || self.seen.watermark(node, *spool_id).is_some() {
            return;
        }

        let is_superseded = |batch: &mut HeldBatch| matches!(batch.id, BatchId::Agent { sequence: held, .. } if held >= *sequence);
        let own =
            self.queues.iter_mut().filter(|(source, _)| source.as_ref().is_some_and(|it| it.0 == *node));
        for (_, queue) in own {
            while let Some(batch) = queue.batches.pop_back_if(is_superseded) {
                queue.bytes -= batch.bytes;
                self.bytes -= batch.bytes;
            }
        }
    }

    /// Drops the batches that are now stored.
    pub(crate) fn release(&mut self, stored: &Deliveries) {
        self.queues.retain(|source, queue| {
            let before = queue.batches.len();
            if source.is_none() {
                queue.batches.retain(|batch| !stored.contains(&batch.id));
            }
            while queue.batches.front().is_some_and(|batch| stored.contains(&batch.id)) {
                queue.batches.pop_front();
            }
            if queue.batches.len() < before {
                queue.bytes = queue.batches.iter().map(|batch| batch.bytes).sum();
            }
            !queue.batches.is_empty()
        });
        self.bytes = self.queues.values().map(|queue| queue.bytes).sum();
    }

    /// Drops what no sender is going to send again. Call it only while the disk works.
    pub(crate) fn expire(&mut self, now_ns: i64) {
        if now_ns.saturating_sub(self.last_held_ns) >= ABANDONED_NS {
            *self = Unstored::default();
        }
    }

    pub(crate) fn segments(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.queues.values().flat_map(|queue| &queue.batches).flat_map(|batch| &batch.segments)
    }
}
