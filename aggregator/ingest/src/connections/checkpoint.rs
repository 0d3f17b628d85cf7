//! A leader's delivery checkpoints, from which its successor continues. It does no I/O and reads no clock.
//!
//! ```text
//!   durable ledgers ── the remote store has their samples ──► checkpoint ── written ──► marks in acknowledgements
//! ```
//!
//! Clock offsets and the extent of unreplicated frames do not wait for the remote store. With them a successor gives
//! resent frames their former timestamps, and counts the samples that no agent resends.

use quorate_common::ledger::Ledger;
use quorate_common::model::node::NodeId;
use quorate_common::model::session::{Epoch, SeqRange};
use quorate_common::sample_counts::Cause;
use quorate_tsdb::checkpoint::{Checkpoint, NodeCheckpoint};
use quorate_tsdb::db::Db;
use quorate_tsdb::{Append, Lost};
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use tokio::sync::watch;

/// What sessions know of the leader's lease and checkpoint.
#[derive(Debug)]
pub struct Leadership {
    /// The lease's term.
    pub term: u64,
    /// Whether the lease is being renewed.
    pub held: watch::Receiver<bool>,
    /// The written watermarks; `None` without an exporter.
    marks: Option<RwLock<HashMap<(NodeId, Epoch), u64>>>,
    /// Nodes that were last with another leader, and what only that leader received.
    inherited: Mutex<HashMap<NodeId, Vec<Lost>>>,
}

impl Leadership {
    /// The frame up to which an epoch survives the loss of this disk; `None` without an exporter.
    pub fn replicated(&self, node: NodeId, epoch: Epoch) -> Option<u64> {
        let marks = self.marks.as_ref()?.read().unwrap_or_else(PoisonError::into_inner);
        Some(marks.get(&(node, epoch)).copied().unwrap_or(0))
    }

    /// The argument for [`super::delivery::Delivery::inherit`], once per node.
    pub fn take_inherited(&self, node: NodeId) -> Option<Vec<Lost>> {
        self.inherited.lock().unwrap_or_else(PoisonError::into_inner).remove(&node)
    }
}

/// The circumstances of a leader's start.
#[derive(Debug)]
pub struct Promotion {
    /// The lease's term.
    pub term: u64,
    /// Whether the lease is being renewed.
    pub held: watch::Receiver<bool>,
    /// Whether another aggregator may have led since this one last did.
    pub is_takeover: bool,
    /// Whether samples are exported.
    pub exports: bool,
}

/// Maintains the checkpoint.
#[derive(Debug)]
pub struct Checkpointer {
    leadership: Arc<Leadership>,
    checkpoint: Checkpoint,
    /// Nodes whose written checkpoint differs.
    changed: BTreeSet<NodeId>,
}

impl Checkpointer {
    /// Merges the written checkpoint into a store that has just been opened.
    pub fn resume(checkpoint: Checkpoint, store: &Db, promotion: Promotion) -> Checkpointer {
        let Promotion { term, held, is_takeover, exports } = promotion;
        store.import_ledgers(&checkpoint);

        let inherited = checkpoint.iter().filter_map(|(&node, written)| {
            let lacks = |lost: &&Lost| store.durable(node, lost.epoch).last() < lost.range.last;
            let lacking: Vec<Lost> = written.unreplicated.values().filter(lacks).copied().collect();
            (is_takeover || !lacking.is_empty()).then_some((node, lacking))
        });

        let marks = exports.then(RwLock::default);
        let inherited = Mutex::new(inherited.collect());
        let leadership = Arc::new(Leadership { term, held, marks, inherited });
        let mut checkpointer = Checkpointer { leadership, checkpoint, changed: BTreeSet::new() };
        checkpointer.written();
        checkpointer
    }

    /// The handle for sessions.
    pub fn leadership(&self) -> Arc<Leadership> {
        self.leadership.clone()
    }

    /// Takes the store's `current` ledgers, and earlier ones whose samples are `replicated` by now.
    pub fn update(&mut self, current: &Checkpoint, mut replicated: Option<Checkpoint>) {
        let forgotten = self.checkpoint.keys().filter(|node| !current.contains_key(node));
        self.changed.extend(forgotten);
        self.checkpoint.retain(|node, _| current.contains_key(node));

        for (node, current) in current {
            let before = self.checkpoint.entry(*node).or_default();
            let replicated = replicated.as_mut().and_then(|replicated| replicated.remove(node));
            let ledgers = replicated.map_or_else(|| before.ledgers.clone(), |replicated| replicated.ledgers);

            // A former leader's frames stay listed until this one knows them.
            let mut unreplicated = before.unreplicated.clone();
            for lost in current.ledgers.iter().map(|(epoch, ledger)| extent(*epoch, ledger)) {
                if unreplicated.get(&lost.epoch).is_none_or(|known| known.range.last <= lost.range.last) {
                    unreplicated.insert(lost.epoch, lost);
                }
            }

            unreplicated.retain(|epoch, lost| ledgers.get(epoch).map_or(0, Ledger::last) < lost.range.last);
            let next = NodeCheckpoint { ledgers, boots: current.boots.clone(), unreplicated };
            if std::mem::replace(before, next) != *before {
                self.changed.insert(*node);
            }
        }
    }

    /// The checkpoints to write. `None` stands for a node that was forgotten.
    pub fn changed(&self) -> impl Iterator<Item = (NodeId, Option<&NodeCheckpoint>)> {
        self.changed.iter().map(|node| (*node, self.checkpoint.get(node)))
    }

    /// Records that all changes are written, which lets agents delete the frames that they cover.
    pub fn written(&mut self) {
        self.changed.clear();
        let Some(marks) = &self.leadership.marks else { return };
        let written = self.checkpoint.iter().flat_map(|(node, written)| {
            written.ledgers.iter().map(|(epoch, ledger)| ((*node, *epoch), ledger.watermark()))
        });
        let written = written.collect();
        *marks.write().unwrap_or_else(PoisonError::into_inner) = written;
    }
}

/// All frames up to the last one of a ledger, as a loss.
fn extent(epoch: Epoch, ledger: &Ledger) -> Lost {
    let totals = ledger.pieces().iter().rev().find_map(|piece| piece.totals);
    let range = SeqRange { first: 1, last: ledger.last() };
    let cause = Cause::Earlier;
    Lost { epoch, range, cause, collected_total: totals.map_or(0, |totals| totals.after) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connections::delivery::{Delivery, FrameCounts};
    use quorate_common::model::session::Held;
    use std::collections::BTreeMap;

    const NODE: NodeId = NodeId(1);
    const EPOCH: Epoch = Epoch { order: 1, nonce: 1 };

    struct Leader {
        store: Arc<Db>,
        checkpointer: Checkpointer,
        delivery: Delivery,
    }

    impl Leader {
        /// Starts on an empty disk.
        fn after(former: Option<&Leader>) -> Leader {
            let checkpoint = former.map(|former| former.checkpointer.checkpoint.clone()).unwrap_or_default();
            let promotion =
                Promotion { term: 1, held: watch::channel(true).1, is_takeover: true, exports: true };
            let store = Arc::new(Db::default());
            let checkpointer = Checkpointer::resume(checkpoint, &store, promotion);
            let delivery = Delivery::new(NODE, store.clone());
            checkpointer.leadership.take_inherited(NODE).into_iter().for_each(|lost| delivery.inherit(lost));
            Leader { store, checkpointer, delivery }
        }

        fn receive(&self, seqs: std::ops::RangeInclusive<u64>) -> Checkpoint {
            for seq in seqs {
                let frame =
                    FrameCounts { seq, collected_total: seq * 10, sampled: 10, admitted: 10, outside: None };
                self.delivery.arrive(EPOCH, frame, None).unwrap();
            }
            self.store.export_ledgers()
        }

        /// A leader that has received 9 frames and replicated 4.
        fn first() -> Leader {
            let mut leader = Leader::after(None);
            leader.delivery.begin(EPOCH, &[]);
            let (replicated, current) = (leader.receive(1..=4), leader.receive(5..=9));
            leader.checkpointer.update(&current, Some(replicated));
            leader
        }
    }

    #[test]
    fn publishes_marks_only_once_written() {
        let Leader { store, mut checkpointer, .. } = Leader::first();
        assert_eq!(checkpointer.leadership.replicated(NODE, EPOCH), Some(0));
        assert_eq!(checkpointer.changed().count(), 1);
        checkpointer.written();
        assert_eq!(checkpointer.leadership.replicated(NODE, EPOCH), Some(4));
        checkpointer.update(&store.export_ledgers(), None);
        assert_eq!(checkpointer.changed().count(), 0);
        store.forget(NODE);
        checkpointer.update(&store.export_ledgers(), None);
        assert_eq!(checkpointer.changed().collect::<Vec<_>>(), [(NODE, None)]);
    }

    #[test]
    fn successor_waits_for_frames_that_the_agent_holds() {
        let next = Leader::after(Some(&Leader::first()));
        next.delivery.begin(EPOCH, &[Held { epoch: EPOCH, first: 3, last: 12 }]);
        assert_eq!(next.delivery.durable(EPOCH), (4, Vec::new()));
        next.receive(5..=12);
        let counts = next.delivery.counts();
        assert_eq!((counts.collected, counts.stored, counts.dropped), (120, 120, BTreeMap::new()));
    }

    #[test]
    fn later_successor_counts_the_frames_of_an_ended_epoch() {
        let mut second = Leader::after(Some(&Leader::first()));
        let current = second.store.export_ledgers();
        second.checkpointer.update(&current, Some(current.clone()));
        let third = Leader::after(Some(&second));
        third.delivery.begin(Epoch { order: 2, nonce: 2 }, &[]);
        let counts = third.delivery.durable_counts();
        assert_eq!((counts.stored, counts.dropped), (40, [(Cause::Earlier, 50)].into()));
    }
}
