//! What the store remembers in order to store each batch once: a watermark for each agent's spool, and the digests of
//! recent pushes, which have no sequence numbers.

use crate::encoding::{put, put_bytes, put_signed, take, take_list, take_signed, take_text};
use quorate_common::model::time::BootTime;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Spools remembered for each node. An agent takes new IDs when its state is deleted or its disk fails, and only
/// resends under the last few.
const SPOOLS_MAX: usize = 8;
/// Nodes remembered. Beyond this, the node with the oldest lines is forgotten.
const NODES_MAX: usize = 100_000;
const PUSHES_MAX: usize = 4_096;

/// Identifies a batch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum BatchId {
    Agent { node: Arc<str>, spool_id: u64, sequence: u64 },
    Push { digest: u64 },
}

/// The newest stored batch of a spool.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Watermark {
    spool_id: u64,
    pub sequence: u64,
    /// The time of its oldest line. Later batches are assumed to start no earlier.
    pub at_ns: i64,
    /// When it was stored, if this process stored it.
    pub arrived: Option<BootTime>,
    /// Of its content; 0 if unknown.
    pub digest: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Deliveries {
    /// Each node's spools, the most recently used last.
    nodes: BTreeMap<Arc<str>, Vec<Watermark>>,
    pushes: VecDeque<u64>,
}

impl Deliveries {
    pub(crate) fn watermark(&self, node: &str, spool_id: u64) -> Option<Watermark> {
        self.nodes.get(node)?.iter().find(|mark| mark.spool_id == spool_id).copied()
    }

    pub(crate) fn contains(&self, id: &BatchId) -> bool {
        match id {
            BatchId::Agent { node, spool_id, sequence } => {
                self.watermark(node, *spool_id).is_some_and(|mark| *sequence <= mark.sequence)
            }
            BatchId::Push { digest } => self.pushes.contains(digest),
        }
    }

    /// Records a durable batch whose oldest line is from `at_ns`.
    pub(crate) fn insert(&mut self, id: &BatchId, at_ns: i64) {
        match id {
            _ if self.contains(id) => {}
            BatchId::Agent { node, spool_id, sequence } => {
                if self.nodes.len() >= NODES_MAX && !self.nodes.contains_key(node) {
                    let oldest =
                        self.nodes.iter().min_by_key(|(_, marks)| marks.last().map(|mark| mark.at_ns));
                    oldest.map(|(node, _)| node.clone()).map(|node| self.nodes.remove(&node));
                }

                let marks = self.nodes.entry(node.clone()).or_default();
                marks.retain(|mark| mark.spool_id != *spool_id);

                marks.push(Watermark {
                    spool_id: *spool_id,
                    sequence: *sequence,
                    at_ns,
                    arrived: None,
                    digest: 0,
                });

                marks.drain(..marks.len().saturating_sub(SPOOLS_MAX));
            }
            BatchId::Push { digest } => {
                self.pushes.push_back(*digest);
                self.pushes.drain(..self.pushes.len().saturating_sub(PUSHES_MAX));
            }
        }
    }

    /// Records when a batch was stored, after its insertion.
    pub(crate) fn note_arrival(&mut self, id: &BatchId, now: BootTime) {
        if let BatchId::Agent { node, spool_id, .. } = id
            && let Some(marks) = self.nodes.get_mut(node)
            && let Some(mark) = marks.iter_mut().find(|mark| mark.spool_id == *spool_id)
        {
            mark.arrived = Some(now);
        }
    }

    /// Records the digest of a batch, after its insertion.
    pub(crate) fn note_digest(&mut self, id: &BatchId, digest: u64) {
        if let BatchId::Agent { node, spool_id, sequence } = id
            && let Some(marks) = self.nodes.get_mut(node)
            && let Some(mark) =
                marks.iter_mut().find(|mark| mark.spool_id == *spool_id && mark.sequence == *sequence)
        {
            mark.digest = digest;
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put(out, self.nodes.len() as u64);
        for (node, marks) in &self.nodes {
            put_bytes(out, node.as_bytes());
            put(out, marks.len() as u64);
            for mark in marks {
                put(out, mark.spool_id);
                put(out, mark.sequence);
                put_signed(out, mark.at_ns);
            }
        }

        put(out, self.pushes.len() as u64);
        for digest in &self.pushes {
            put(out, *digest);
        }

        // Last, because release 0.1.1 neither writes nor reads them.
        for mark in self.nodes.values().flatten() {
            put(out, mark.digest);
        }
    }

    pub(crate) fn decode(rest: &mut &[u8]) -> Option<Deliveries> {
        let mark = |rest: &mut &[u8]| {
            Some(Watermark {
                spool_id: take(rest)?,
                sequence: take(rest)?,
                at_ns: take_signed(rest)?,
                arrived: None,
                digest: 0,
            })
        };
        let nodes = take_list(rest, |rest| Some((take_text(rest)?.into(), take_list(rest, mark)?)))?;
        let mut all =
            Deliveries { nodes: nodes.into_iter().collect(), pushes: take_list(rest, take)?.into() };
        for mark in all.nodes.values_mut().flatten() {
            mark.digest = take(rest).unwrap_or(0);
        }
        Some(all)
    }
}
